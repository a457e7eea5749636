"""Forked processes, processes without a writable home directory, and closing a client."""

import asyncio
import contextlib
import json
import logging
import os
import shutil
import tempfile
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import quorate
from quorate import aio
from quorate.notary import ImmudbWrapper

if TYPE_CHECKING:
    from tests.harness import Cluster

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")

# No account has this ID, so there is no home directory in the user database either.
STRANGER = 54_321


def in_child(check: Callable[[], None]) -> None:
    child = os.fork()
    if child == 0:
        try:
            check()
        except BaseException:  # noqa: BLE001
            os.write(2, traceback.format_exc().encode())
            os._exit(1)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0


def open_files() -> list[str]:
    found = []
    for descriptor in Path("/proc/self/fd").iterdir():
        with contextlib.suppress(OSError):
            found.append(str(descriptor.readlink()))
    return found


def test_a_child_inherits_no_lock_file(ledger: quorate.Ledger) -> None:
    enough = threading.Event()

    def write() -> None:
        while not enough.is_set():
            ledger.put("k", "x")

    def has_no_lock_file() -> None:
        assert not [name for name in open_files() if name.endswith(".lock")]

    def fork_during_a_write(_: int) -> None:
        while not any(name.endswith(".lock") for name in open_files()):
            assert not writer.done()
        in_child(has_no_lock_file)

    with ThreadPoolExecutor(3) as pool:
        writer = pool.submit(write)
        try:
            list(pool.map(fork_during_a_write, range(10)))
        finally:
            enough.set()


def test_a_child_signs_with_the_key_of_its_parent(ledger: quorate.Ledger, cluster: Cluster) -> None:
    def write() -> None:
        index = str(ledger.put("k", "v").index)
        shown = json.loads(cluster.run("tx", index, "--ledger", ledger.name, "-o", "json").stdout)
        assert shown["author"] == "tests"
        assert shown["signed_by"]

    write()
    in_child(write)


def test_an_iterator_works_only_in_the_process_that_created_it(ledger: quorate.Ledger) -> None:
    written = ledger.put("k", "1")
    log, entries, awaited = ledger.subscribe(written.index), ledger.scan(), aio.Client().ledger().history("k")

    async def step() -> None:
        await awaited.__anext__()

    def check() -> None:
        for attempt in (log.__next__, entries.__next__, lambda: asyncio.run(step())):
            with pytest.raises(quorate.ClosedError, match="before the process forked"):
                attempt()
        assert next(ledger.scan()).text == "1"

    in_child(check)
    assert next(log).index == next(entries).index == written.index


def test_reading_needs_no_writable_home(ledger: quorate.Ledger, cluster: Cluster) -> None:
    written = ImmudbWrapper().notarize("ab" * 32, {})

    def check(home: Path, damaged: Path) -> None:
        if os.geteuid() == 0:
            os.setuid(STRANGER)
        for name in ("QUORATE_TRUST_DIR", "QUORATE_CACERT", "QUORATE_CONFIG", "XDG_STATE_HOME", "HOME"):
            os.environ.pop(name, None)
        os.environ["QUORATE_POLICY"] = str(home / "client")
        logged = BufferingHandler(10)
        logging.getLogger("quorate").addHandler(logged)
        if os.geteuid() == STRANGER:
            assert ImmudbWrapper().authenticate("ab" * 32) == written
            assert "no home directory" in logged.buffer.pop().getMessage()
        for directory in (home, home / "client", home / "missing"):
            os.environ["HOME"] = str(directory)
            assert ImmudbWrapper().authenticate("ab" * 32) == written
            assert "cannot be written" in logged.buffer.pop().getMessage()
        with pytest.raises(quorate.TrustStoreError):
            quorate.Client(known_only=True)
        with pytest.raises(quorate.TrustStoreError):
            quorate.Client(trust_dir=home / "named")
        os.environ["HOME"] = str(damaged)
        with pytest.raises(quorate.TrustStoreError, match="is damaged"):
            ImmudbWrapper().authenticate("ab" * 32)

    # The directories of pytest are closed to other users.
    with tempfile.TemporaryDirectory() as name:
        top, store = Path(name), ".local/state/quorate/trust"
        shutil.copytree(cluster.folder / "client", top / "home/client")
        for home in ("home", "damaged"):
            shutil.copytree(cluster.folder / "trust", top / home / store)
        next((top / "damaged" / store).glob(f"*{ledger.name}.trust")).write_text("damaged")
        ledger.put("newer than the stored checkpoint", "x")
        for path in (top, *top.rglob("*")):
            path.chmod(0o555)
        in_child(lambda: check(top / "home", top / "damaged"))


def test_close_ends_calls_iterators_and_connections(ledger_name: str) -> None:
    del ledger_name
    before = set(open_files())
    client = quorate.Client()
    ledger = client.ledger()
    log = ledger.subscribe(ledger.put("k", "1").size)
    sockets = {name for name in set(open_files()) - before if name.startswith("socket:")}
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(next, log)
        client.close()
        assert isinstance(waiting.exception(timeout=30), quorate.ClosedError)
    with pytest.raises(quorate.ClosedError, match="client is closed"):
        ledger.get("k")
    client.close()
    assert sockets
    deadline = time.monotonic() + 30
    while sockets & set(open_files()):
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_a_failing_trust_store_does_not_hide_a_write(
    ledger: quorate.Ledger, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    with quorate.Client(trust_dir=tmp_path) as client:
        client.ledger().put("k", "1")
        (stored,) = tmp_path.glob(f"*{ledger.name}.trust")
        # A directory has the name of the temporary file.
        stored.with_suffix(".new").mkdir()
        written = client.ledger().put("k", "2")
        with pytest.raises(quorate.TrustStoreError):
            client.ledger().put("k", "3")
    assert "the change is done, but the checkpoint" in caplog.text
    assert next(ledger.history("k")).index == written.index


def test_a_client_connects_again_after_with_but_not_after_close(ledger_name: str) -> None:
    del ledger_name
    with quorate.Client() as client:
        ledger = client.ledger()
        ledger.put("k", "1")
        entries = ledger.scan()
    assert next(entries) == ledger.get("k")

    async def main() -> None:
        async with aio.Client() as client:
            await client.ledger().get("k")
        waiting = asyncio.ensure_future(client.ledger().subscribe(prefix="never").__anext__())
        await asyncio.sleep(0)
        await client.close()
        for call in (waiting, client.ledgers()):
            with pytest.raises(quorate.ClosedError):
                await call

    asyncio.run(main())

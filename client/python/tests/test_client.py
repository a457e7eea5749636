import asyncio
import os
import pickle
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

import pytest
import quorate
from quorate import Transaction

if TYPE_CHECKING:
    from pathlib import Path

    from quorate import Ledger

    from tests.harness import Cluster


def test_a_value_keeps_what_was_said_about_it(ledger: Ledger) -> None:
    until = datetime.now(UTC) + timedelta(hours=1)
    written = ledger.put(b"\xff", "ä", content_type="text/plain", attributes={"b": "2", "a": "1"}, expires_at=until)
    entry = ledger.get(b"\xff")
    assert (entry.text, entry.content_type, entry.attributes) == ("ä", "text/plain", {"b": "2", "a": "1"})
    assert (entry.index, entry.revision, entry.expires_at) == (written.index, 1, until)
    assert abs(written.time - datetime.now(UTC)) < timedelta(minutes=1)


def test_keys_tell_why_they_have_no_value(ledger: Ledger) -> None:
    ledger.put("gone", "1")
    ledger.delete("gone")
    ledger.put("old", "1", expires_at=timedelta(seconds=-1))
    states = [entry.state for entry in ledger.get_many(["gone", "old", "never"])]
    assert states == ["deleted", "expired", "never_written"]
    newest, first = ledger.history("gone")
    assert (newest.deleted, newest.revision, first.value) == (True, 2, b"1")


def test_scans_are_complete_over_many_pages(ledger: Ledger) -> None:
    names = [f"k/{number:04}" for number in range(2_500)]
    for start in (0, 1_000, 2_000):
        transaction = Transaction()
        for name in names[start : start + 1_000]:
            transaction.put(name, name)
        ledger.commit(transaction)
    assert [entry.text for entry in ledger.scan("k/")] == names
    assert [entry.key.decode() for entry in ledger.scan(start="k/0010", end="k/0012")] == names[10:12]
    keys = ledger.scan(reverse=True, keys_only=True)
    assert next(keys) == quorate.Entry(
        key=b"k/2499",
        value=None,
        state="present",
        index=ledger.get("k/2499").index,
        revision=1,
        expires_at=None,
        content_type=None,
        attributes={},
    )


def test_a_request_is_done_once(ledger: Ledger) -> None:
    first = ledger.put("once", "1", idempotency_key="job-1")
    again = ledger.put("once", "1", idempotency_key="job-1")
    assert (first.known, again.known, again.index) == (False, True, first.index)
    with pytest.raises(quorate.IdempotencyKeyReusedError) as reused:
        ledger.put("once", "2", idempotency_key="job-1")
    assert reused.value.index == first.index


def test_errors_have_fields_and_can_be_pickled(ledger: Ledger) -> None:
    ledger.put("k", "1")
    with pytest.raises(quorate.RejectedError) as rejected:
        ledger.commit(Transaction().put("k", "2").require_revision("k", 7))
    copy = pickle.loads(pickle.dumps(rejected.value))  # noqa: S301
    assert (copy.reason, copy.precondition, copy.revision) == ("precondition_failed", 0, 1)
    assert str(copy) == str(rejected.value)
    with pytest.raises(quorate.InvalidArgumentError) as invalid:
        ledger.put("", "1")
    assert invalid.value.field == "writes[0].put.key"
    with pytest.raises(quorate.NotFoundError) as unknown, quorate.Client() as client:
        client.ledger("nowhere").get("k")
    assert unknown.value.reason == "unknown_ledger"
    with pytest.raises(TypeError, match="expected str or bytes, not int"):
        ledger.get(7)  # type: ignore[arg-type]
    with pytest.raises(ValueError, match="no time zone"):
        ledger.put("k", "1", expires_at=datetime(2030, 1, 1))  # noqa: DTZ001


def test_receipts_are_verified_offline(ledger: Ledger, cluster: Cluster, tmp_path: Path) -> None:
    policy = cluster.folder / "client"
    written = quorate.Client().ledger("default").put("app", "1.0", receipt=True)
    assert written.receipt is not None
    assert quorate.verify_receipt(written.receipt, policy).index == written.index
    absent = quorate.Client().ledger("default").state_receipt("never")
    assert quorate.verify_receipt(absent, policy, key="never").values == {b"never": None}
    with pytest.raises(quorate.UntrustedError, match="no write of this key"):
        quorate.verify_receipt(written.receipt, policy, key="other")
    Cluster = type(cluster)  # noqa: N806
    other = Cluster(tmp_path / "other")
    with pytest.raises(quorate.UntrustedError):
        quorate.verify_receipt(written.receipt, other.folder / "client")
    assert ledger.put("app", "1.0").receipt is None


def test_other_threads_run_while_one_waits(ledger: Ledger) -> None:
    start = ledger.put("first", "1").index + 1
    found: list[quorate.TransactionRecord] = []
    reader = threading.Thread(target=lambda: found.append(next(ledger.subscribe(start, prefix="wanted"))))
    reader.start()
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda number: ledger.put(f"other/{number}", "x"), range(200)))
    assert reader.is_alive()
    wanted = ledger.put("wanted", "y")
    reader.join(timeout=30)
    assert [record.index for record in found] == [wanted.index]


def test_no_thread_waits_for_the_next_call_of_another(ledger: Ledger) -> None:
    together = threading.Barrier(16, timeout=30)

    def write(thread: int) -> list[int]:
        revisions: list[int] = []
        for _ in range(20):
            together.wait()
            revisions += ledger.put(f"thread/{thread}", "x").revisions
        return revisions

    with ThreadPoolExecutor(16) as pool:
        assert list(pool.map(write, range(16))) == [list(range(1, 21))] * 16


def test_ctrl_c_ends_a_wait(ledger: Ledger) -> None:
    # A shell starts its background jobs with the signal ignored, and then the wait would never end.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    log = ledger.subscribe(ledger.put("last", "1").size)
    interrupt = threading.Timer(0.3, os.kill, (os.getpid(), signal.SIGINT))
    interrupt.start()
    start = time.monotonic()
    with pytest.raises(KeyboardInterrupt):
        next(log)
    interrupt.join()
    assert time.monotonic() - start < 10
    written = ledger.put("next", "1")
    assert next(log).index == written.index


@pytest.mark.parametrize("keys", ["ab", b"ab", bytearray(b"ab"), ""])
def test_one_key_is_not_a_list_of_keys(keys: Any, ledger: Ledger) -> None:
    with pytest.raises(TypeError, match="list of keys"):
        ledger.get_many(keys)
    with pytest.raises(TypeError, match="list of keys"):
        asyncio.run(quorate.aio.Client().ledger().get_many(keys))


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
def test_a_forked_process_has_connections_of_its_own(ledger: Ledger) -> None:
    ledger.put("parent", "1")
    child = os.fork()
    if child == 0:
        done = ledger.get("parent").text == "1" and ledger.put("child", "1").revisions == (1,)
        os._exit(0 if done else 1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    assert ledger.get("child").text == "1"

"""Measure the package: verified writes of 256 bytes beside the Rust client, and a large file beside ``sha256sum``.

``client/python/speed QUORATE_BINARY`` runs each in turn, several times, so that a busy machine slows all down.

The two do not do the same work. Python syncs its trust store to disk for each block, where ``quorate bench`` keeps it
in memory; but it writes one value to keys in a row, which is easier for the nodes. With ``--same-work`` it writes
random ones, and its trust store is still a file, but in memory.
"""

import argparse
import asyncio
import itertools
import json
import os
import random
import subprocess
import tempfile
import threading
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

import quorate
from quorate.notary import ImmudbWrapper

from tests.harness import Cluster

if TYPE_CHECKING:
    from collections.abc import Callable

    Write = Callable[[str, int], tuple[str, bytes]]

VALUE = os.urandom(256)


def in_a_row(prefix: str, number: int) -> tuple[str, bytes]:
    return f"{prefix}/{number}", VALUE


def at_random(_prefix: str, _number: int) -> tuple[str, bytes]:
    """Make a key and a value as ``quorate bench`` does."""
    return f"bench/{random.getrandbits(40):010x}", random.randbytes(256)  # noqa: S311


def of_threads(pair: Write, count: int, seconds: float) -> float:
    """Write from this many threads; return writes in a second."""
    ledger, numbers = quorate.Client().ledger(), itertools.count()
    done = [0] * count
    start = time.monotonic()

    def write(thread: int) -> None:
        while time.monotonic() < start + seconds:
            ledger.put(*pair("threads", next(numbers)))
            done[thread] += 1

    threads = [threading.Thread(target=write, args=(thread,)) for thread in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return sum(done) / (time.monotonic() - start)


def of_tasks(pair: Write, count: int, seconds: float) -> float:
    """Write from this many tasks of asyncio; return writes in a second."""
    numbers = itertools.count()

    async def write(ledger: quorate.aio.Ledger, end: float) -> int:
        for done in itertools.count():
            if time.monotonic() >= end:
                return done
            await ledger.put(*pair("tasks", next(numbers)))
        return 0

    async def main() -> float:
        ledger, start = quorate.aio.Client().ledger(), time.monotonic()
        done = await asyncio.gather(*(write(ledger, start + seconds) for _ in range(count)))
        return sum(done) / (time.monotonic() - start)

    return asyncio.run(main())


def of_rust(cluster: Cluster, count: int, seconds: float) -> float:
    """Write with ``quorate bench``; return writes in a second."""
    # The runs of Python include the time for connecting, too.
    as_the_library = ("--stream", "--connections", "1", "--warm-up", "0s")
    arguments = ("--clients", str(count), "--duration", f"{seconds:.0f}s", "-o", "json")
    document = json.loads(cluster.run("bench", "put", *arguments, *as_the_library).stdout)
    return float(document["transactions_per_second"])


def of_hashing(file: Path, mebibytes: int) -> dict[str, list[float]]:
    """Hash a file that is in the page cache; return MiB in a second. Notarizing includes the verified write."""
    with file.open("wb") as opened:
        opened.writelines(itertools.repeat(os.urandom(1 << 20), mebibytes))
        os.fsync(opened)
    wrapper = ImmudbWrapper()
    rates: dict[str, list[float]] = {"sha256sum": [], "notarize_file": []}
    for _ in range(3):
        start = time.monotonic()
        digest = subprocess.check_output(["sha256sum", file], text=True)[:64]
        between = time.monotonic()
        assert wrapper.notarize_file(file)["key"] == digest
        rates["notarize_file"].append(mebibytes / (time.monotonic() - between))
        rates["sha256sum"].append(mebibytes / (between - start))
    return rates


def show(rates: dict[str, list[float]], unit: str) -> None:
    """Print the medians, and their shares of the first."""
    for name, measured in rates.items():
        share = median(measured) / median(next(iter(rates.values())))
        print(f"{name:15} {median(measured):8,.0f} {unit:8} {share:4.0%}  {[round(rate) for rate in measured]}")  # noqa: T201


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=int, default=64)
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--mebibytes", type=int, default=1024, help="the size of the file")
    parser.add_argument("--same-work", action="store_true", help="random keys and values, trust store in /dev/shm")
    options = parser.parse_args()
    rates: dict[str, list[float]] = {"quorate bench": [], "asyncio": [], "threads": []}
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        cluster = stack.enter_context(Cluster(Path(folder) / "cluster"))
        cluster.use_api_key()
        os.environ.update(cluster.variables())
        if options.same_work:
            os.environ["QUORATE_TRUST_DIR"] = stack.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm"))
        pair = at_random if options.same_work else in_a_row
        runs = {
            "quorate bench": partial(of_rust, cluster),
            "asyncio": partial(of_tasks, pair),
            "threads": partial(of_threads, pair),
        }
        # In every order: the ledger grows, so whoever comes first has it easier.
        for name in itertools.chain.from_iterable(itertools.permutations(runs)):
            rates[name].append(runs[name](options.clients, options.seconds))
        show(rates, "writes/s")
        show(of_hashing(Path(folder) / "large", options.mebibytes), "MiB/s")


if __name__ == "__main__":
    main()

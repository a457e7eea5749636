"""An iterator never ends early and loses no item, whatever interrupts it."""

import asyncio
import contextlib
import fcntl
import itertools
import signal
from typing import TYPE_CHECKING, Any

import pytest
import quorate
from quorate import aio

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterator
    from pathlib import Path
    from types import FrameType


def test_a_cancelled_step_loses_no_item(ledger: quorate.Ledger) -> None:
    written = [ledger.put("k", str(number)).index for number in range(3)]

    async def indexes(items: AsyncIterator[Any], count: int) -> list[int]:
        """Cancel every step after it has begun, and again later each time, until one is fast enough."""
        found: list[int] = []
        for attempt in itertools.count():
            step = asyncio.ensure_future(items.__anext__())
            await asyncio.sleep(attempt / 1000)
            step.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                found.append((await step).index)
            if len(found) == count:
                break
        return found

    async def main() -> None:
        async with aio.Client() as client:
            same = client.ledger()
            assert await indexes(same.scan(), 1) == written[-1:]
            assert await indexes(same.history("k", oldest_first=True), 3) == written
            log = same.subscribe(written[0])
            assert await indexes(log, 3) == written
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(log.__anext__(), 0.05)
            later = await same.put("k", "later")
            assert (await log.__anext__()).index == later.index

    asyncio.run(main())


def test_signals_lose_no_item(ledger: quorate.Ledger) -> None:
    transaction, names = quorate.Transaction(), [b"%03d" % number for number in range(900)]
    for name in names:
        transaction.put(name, "x")
    ledger.commit(transaction)
    entries, found, interruptions = ledger.scan(), list[quorate.Entry](), 0

    def interrupt(_signal: int, frame: FrameType | None) -> None:
        if frame and frame.f_globals["__name__"].startswith("quorate"):
            raise KeyboardInterrupt

    before = signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, 0.0002, 0.0002)
    try:
        while True:
            try:
                found.extend(entries)
                break
            except KeyboardInterrupt:
                interruptions += 1
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)
    assert interruptions
    assert [entry.key for entry in found] == names


def test_a_timeout_is_not_the_end(ledger: quorate.Ledger) -> None:
    for items in (ledger.scan(timeout=0), ledger.history("k", timeout=0)):
        for _ in range(2):
            with pytest.raises(quorate.UnavailableError):
                next(items)


def test_iterators_continue_after_a_locked_trust_store(ledger: quorate.Ledger, tmp_path: Path) -> None:
    reader = quorate.Client(trust_dir=tmp_path, timeout=2).ledger()
    first = ledger.put("k", "1").index
    log = reader.subscribe(first)
    assert next(log).index == first
    (path,) = tmp_path.glob(f"*{ledger.name}.lock")
    with path.open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        second = ledger.put("k", "2").index
        iterators: list[Iterator[Any]] = [log, reader.scan(), reader.history("k")]
        for items in iterators:
            with pytest.raises(quorate.TrustStoreError, match=f"{ledger.name}.lock: another process held the lock"):
                next(items)
    assert [next(items).index for items in iterators] == [second] * 3
    assert [[item.index for item in items] for items in iterators[1:]] == [[], [first]]


def test_an_iterator_can_be_closed(ledger: quorate.Ledger) -> None:
    log: Any = ledger.subscribe()
    log.close()
    assert list(log) == []

    async def main() -> None:
        log: Any = aio.Client().ledger().subscribe()
        await log.aclose()
        assert [record async for record in log] == []

    asyncio.run(main())

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import quorate
from quorate import aio

if TYPE_CHECKING:
    from tests.harness import Cluster


def test_calls_run_at_once_and_can_be_cancelled(ledger_name: str) -> None:
    async def main() -> None:
        async with aio.Client() as client:
            ledger = client.ledger(ledger_name)
            written = await asyncio.gather(*(ledger.put(f"k/{number}", "x") for number in range(300)))
            assert len([entry async for entry in ledger.scan("k/")]) == 300
            log = ledger.subscribe(max(each.index for each in written) + 1)
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(log), 0.3)
            assert (await ledger.get("k/7")).text == "x"
            with pytest.raises(quorate.RejectedError):
                await ledger.commit(quorate.Transaction().put("k/7", "y").require_absent("k/7"))

    asyncio.run(main())


def test_loops_that_were_closed_leave_no_sockets(ledger_name: str) -> None:
    ledger, loops = aio.Client().ledger(ledger_name), []

    async def write() -> None:
        loops.append(asyncio.get_running_loop())
        await ledger.put("k", "x")

    asyncio.run(write())
    before = len(list(Path("/proc/self/fd").iterdir()))
    for _ in range(30):
        asyncio.run(write())
    # The client may have connected to more nodes.
    assert len(list(Path("/proc/self/fd").iterdir())) < before + 10


def test_both_clients_have_the_same_calls(cluster: Cluster) -> None:
    del cluster
    for name in ("Client", "Ledger"):
        threads, tasks = (
            {each for each in dir(getattr(module, name)) if not each.startswith("_")} for module in (quorate, aio)
        )
        assert threads == tasks

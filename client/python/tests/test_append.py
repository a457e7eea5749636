import asyncio

import pytest
import quorate
from quorate import aio


def test_events_get_keys_in_order(ledger_name: str) -> None:
    ledger = quorate.Client().ledger(ledger_name)
    first = ledger.append("a", b"\xff", "a", stream="s", content_type="text/plain", receipt=True)
    second = asyncio.run(aio.Client().ledger(ledger_name).append("b", stream="s"))
    entries = list(ledger.scan("events/s/"))
    assert [entry.value for entry in entries] == [b"a", b"\xff", b"a", b"b"]
    assert tuple(entry.key for entry in entries) == first.keys + second.keys
    assert entries[0].content_type == "text/plain"
    assert first.receipt
    assert first.ledger == second.ledger == ledger_name


def test_a_repeated_call_appends_nothing(ledger_name: str) -> None:
    ledger = quorate.Client().ledger(ledger_name)
    first, again = (ledger.append("a", "b", idempotency_key="once") for _ in range(2))
    assert (again.keys, again.known) == (first.keys, True)
    for events, stream in [(["a", "c"], "default"), (["a"], "default"), (["a", "b"], "other")]:
        with pytest.raises(quorate.IdempotencyKeyReusedError):
            ledger.append(*events, stream=stream, idempotency_key="once")
    with pytest.raises(quorate.InvalidArgumentError, match="stream"):
        ledger.append("a", stream="a/b")
    assert len(list(ledger.scan("events/"))) == 2


def test_events_are_found_by_commit_time(ledger_name: str) -> None:
    ledger = quorate.Client().ledger(ledger_name)
    first = ledger.put("tart", "plum")
    while (second := ledger.put("tart", "pear")).time == first.time:
        first = ledger.put("tart", "plum")
    assert first.index <= ledger.index_at(first.time) < second.index
    assert ledger.first_index_since(second.time) == second.index

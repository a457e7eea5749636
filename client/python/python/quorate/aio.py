"""The client for asyncio: the same calls as in `quorate`, to be awaited.

>>> import asyncio
>>> async def main():
...     async with quorate.aio.Client() as client:
...         ledger = client.ledger()
...         await asyncio.gather(*(ledger.put(f"task/{n}", str(n)) for n in range(3)))
...         return [entry.text async for entry in ledger.scan("task/")]
>>> asyncio.run(main())
['0', '1', '2']

Calls can be cancelled, but a cancelled write may still have been applied. An iterator continues
after a cancelled step, and loses no item.
"""

from collections.abc import AsyncIterator, Collection, Iterable, Mapping
from datetime import datetime
from pathlib import Path
from typing import Literal, Self, Unpack

from quorate import _native, _values
from quorate._authenticate import Authentication, authenticating, authentication
from quorate._client import Connection, key_range
from quorate._gate import GatePolicy, GateResult, checking_gate, gate_result
from quorate._settings import PathLike
from quorate._transaction import Transaction
from quorate._values import (
    Appended,
    CommitOptions,
    Committed,
    Entry,
    Expiry,
    HistoryEntry,
    ReadOptions,
    Text,
    TransactionRecord,
    committing,
    key_list,
    reading,
    to_bytes,
)
from quorate._withdraw import Withdrawal, withdrawal, withdrawing

__all__ = ["Client", "Ledger", "authenticate", "check_gate", "unsupport", "untrust"]


class Client(Connection):
    """A cluster. The arguments are those of `quorate.Client`."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, error: object, *_: object) -> None:
        flush = self._native.disconnect()
        if error is None:
            await flush.start()

    def ledger(self, name: str | None = None, *, single_ledger: bool = False) -> Ledger:
        """As `quorate.Client.ledger`."""
        name = _native.default_ledger(self._saved_ledger) if name is None else name
        return Ledger(self._native.ledger(name, single_ledger), name)

    async def create_ledger(self, name: str) -> Ledger:
        """As `quorate.Client.create_ledger`."""
        await self._native.create_ledger(name).start()
        return self.ledger(name)

    async def ledgers(self) -> list[str]:
        """As `quorate.Client.ledgers`."""
        return await self._native.list_ledgers().start()

    async def save_receipt(self, receipt: str, path: PathLike) -> None:
        """As `quorate.Client.save_receipt`."""
        await self._native.save_receipt(receipt, Path(path)).start()

    async def membership_file(self) -> bytes:
        """As `quorate.Client.membership_file`."""
        return await self._native.membership_file().start()

    async def flush(self) -> None:
        """As `quorate.Client.flush`."""
        await self._native.flush().start()

    async def close(self) -> None:
        """As `quorate.Client.close`."""
        await self._native.close().start()


class Ledger:
    """A ledger, as returned by `Client.ledger`. Every response is verified before it is returned."""

    def __init__(self, native: _native.Ledger, name: str) -> None:
        self._native = native
        self.name = name

    async def get(self, key: Text, **options: Unpack[ReadOptions]) -> Entry:
        """As `quorate.Ledger.get`."""
        return _values.entry(await self._native.get(to_bytes(key), reading(**options)).start())

    async def get_many(self, keys: Iterable[Text], **options: Unpack[ReadOptions]) -> list[Entry]:
        """As `quorate.Ledger.get_many`."""
        answers = await self._native.get_many(key_list(keys), reading(**options)).start()
        return [_values.entry(answer) for answer in answers]

    async def put(
        self,
        key: Text,
        value: Text,
        *,
        content_type: str | None = None,
        attributes: Mapping[str, str] | None = None,
        expires_at: Expiry = None,
        **options: Unpack[CommitOptions],
    ) -> Committed:
        """As `quorate.Ledger.put`."""
        return await self.commit(
            Transaction().put(key, value, content_type=content_type, attributes=attributes, expires_at=expires_at),
            **options,
        )

    async def delete(self, key: Text, **options: Unpack[CommitOptions]) -> Committed:
        """As `quorate.Ledger.delete`."""
        return await self.commit(Transaction().delete(key), **options)

    async def commit(self, transaction: Transaction, **options: Unpack[CommitOptions]) -> Committed:
        """As `quorate.Ledger.commit`."""
        call = self._native.commit(transaction._native, *committing(**options))  # noqa: SLF001
        return _values.committed(await call.start())

    async def append(
        self,
        *events: Text,
        stream: str = "default",
        content_type: str | None = None,
        **options: Unpack[CommitOptions],
    ) -> Appended:
        """As `quorate.Ledger.append`."""
        call = self._native.append(stream, [to_bytes(each) for each in events], content_type, committing(**options))
        return _values.appended(await call.start())

    def scan(
        self,
        prefix: Text = b"",
        *,
        start: Text | None = None,
        end: Text | None = None,
        reverse: bool = False,
        keys_only: bool = False,
        **options: Unpack[ReadOptions],
    ) -> AsyncIterator[Entry]:
        """As `quorate.Ledger.scan`."""
        stream = self._native.scan(
            _values.entry, to_bytes(prefix), key_range(prefix, start, end), reverse, keys_only, reading(**options)
        )
        return _Items(stream)

    def history(
        self, key: Text, *, oldest_first: bool = False, **options: Unpack[ReadOptions]
    ) -> AsyncIterator[HistoryEntry]:
        """As `quorate.Ledger.history`."""
        stream = self._native.history(_values.history_entry, to_bytes(key), oldest_first, reading(**options))
        return _Items(stream)

    def subscribe(self, start: int = 0, *, prefix: Text = b"", values: bool = True) -> AsyncIterator[TransactionRecord]:
        """As `quorate.Ledger.subscribe`."""
        return _Items(self._native.subscribe(_values.transaction_record, start, to_bytes(prefix), values))

    async def transaction(self, index: int) -> TransactionRecord:
        """As `quorate.Ledger.transaction`."""
        return _values.transaction_record(await self._native.transaction(index).start())

    async def index_at(self, time: datetime) -> int:
        """As `quorate.Ledger.index_at`."""
        return await self._native.index_at(_values.commit_micros(time)).start()

    async def first_index_since(self, time: datetime) -> int:
        """As `quorate.Ledger.first_index_since`."""
        return await self._native.first_index_since(_values.commit_micros(time)).start()

    async def receipt(self, index: int) -> str:
        """As `quorate.Ledger.receipt`."""
        return await self._native.receipt(index).start()

    async def state_receipt(self, key: Text) -> str:
        """As `quorate.Ledger.state_receipt`."""
        return await self._native.state_receipt(to_bytes(key)).start()


async def authenticate(
    ledger: Ledger,
    *artifacts: PathLike,
    author: str | None = None,
    components: bool = False,
    allow: Collection[Literal["unknown", "unsupported"]] = (),
) -> Authentication:
    """As `quorate.notary.authenticate`."""
    call = authenticating(ledger._native, artifacts, author, allow, components=components)  # noqa: SLF001
    return authentication(await call.start())


async def check_gate(ledger: Ledger, *artifacts: PathLike, policy: GatePolicy | PathLike) -> GateResult:
    """As `quorate.notary.check_gate`."""
    return gate_result(await checking_gate(ledger._native, artifacts, policy).start())  # noqa: SLF001


async def untrust(
    ledger: Ledger, *artifacts: PathLike, reason: str | None = None, advisory: str | None = None
) -> Withdrawal:
    """As `quorate.notary.untrust`."""
    call = withdrawing(ledger._native, artifacts, reason, advisory, is_untrust=True)  # noqa: SLF001
    return withdrawal(await call.start())


async def unsupport(
    ledger: Ledger, *artifacts: PathLike, reason: str | None = None, advisory: str | None = None
) -> Withdrawal:
    """As `quorate.notary.unsupport`."""
    call = withdrawing(ledger._native, artifacts, reason, advisory, is_untrust=False)  # noqa: SLF001
    return withdrawal(await call.start())


class _Items[T](AsyncIterator[T]):
    """The items of a stream. This is not a generator, because the first cancellation would end one."""

    def __init__(self, stream: _native.Stream[T]) -> None:
        self._stream = stream

    async def __anext__(self) -> T:
        while (item := self._stream.poll()) is None:
            await self._stream.ready().start()
        return item

    async def aclose(self) -> None:
        """End the iteration and the reading."""
        self._stream.close()

"""What calls return, and how their arguments are given."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Literal, TypedDict

if TYPE_CHECKING:
    from quorate import _shapes

Text = str | bytes
"""A key or a value. A ``str`` is encoded as UTF-8."""

Expiry = datetime | timedelta | None
"""When a value expires: a time with a time zone, or how long from now."""

KeyState = Literal["present", "never_written", "deleted", "expired", "erased"]
"""Whether a key has a value, and why not if it has none."""


class ReadOptions(TypedDict, total=False):
    """How to read."""

    at: int | None
    """As of which log index. Default: the present."""
    max_staleness: float | None
    """The maximum age of the response in seconds, which lets any node serve it. Default: it is up to date."""
    timeout: float | None
    """How many seconds the call may take."""


class CommitOptions(TypedDict, total=False):
    """How to commit."""

    idempotency_key: Text | None
    """Names the request, so that it can be repeated, also by another process."""
    receipt: bool
    """Whether to return the proof."""
    certified: bool
    """Whether to wait until enough nodes have signed it. Otherwise the result is not proven."""
    timeout: float | None
    """How many seconds the call may take."""


_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)


@dataclass(frozen=True)
class Entry:
    """What a key holds, or the proof that it holds nothing.

    >>> ledger.put("colour", "green").revisions
    (1,)
    >>> entry = ledger.get("colour")
    >>> entry.value, entry.text, entry.state, entry.revision
    (b'green', 'green', 'present', 1)
    >>> ledger.get("nothing").state
    'never_written'
    """

    key: bytes
    value: bytes | None
    """``None`` if there is none, see `state`; or if only keys were asked for."""
    state: KeyState
    index: int | None
    """The log index of the newest write."""
    revision: int
    """How often the key was written; 0: never."""
    expires_at: datetime | None
    content_type: str | None
    attributes: Mapping[str, str]

    @property
    def text(self) -> str | None:
        """The value as text."""
        return None if self.value is None else self.value.decode()


@dataclass(frozen=True)
class HistoryEntry:
    """A write in the history of a key."""

    index: int
    """The log index of the transaction."""
    revision: int
    """The number of the write, from 1."""
    time: datetime | None
    deleted: bool
    """Whether it deleted the key."""
    value: bytes | None
    """``None`` if the write was a delete, or the value was erased."""
    erased_at: int | None
    """The log index of the transaction that erased the value."""
    expires_at: datetime | None
    content_type: str | None
    attributes: Mapping[str, str]
    erased_in_trail: bool = False
    """Whether the value was erased after a rotation, so that `erased_at` is a log index of the control ledger."""


@dataclass(frozen=True)
class Committed:
    """A transaction that is in the ledger."""

    index: int
    """Its log index."""
    size: int
    """The size of the ledger that proves it."""
    time: datetime
    revisions: tuple[int, ...]
    """The new revision of each key, in the order of the writes."""
    known: bool
    """Whether it was committed before, by a request with the same idempotency key."""
    receipt: str | None
    """The proof, if it was asked for. Anybody can verify it offline, see `quorate.verify_receipt`."""


@dataclass(frozen=True)
class Appended(Committed):
    """A transaction that appended events."""

    keys: tuple[bytes, ...]
    """The key of each event, in order."""
    ledger: str = ""
    """The ledger that contains them. In a trail, it is the one that was current."""


@dataclass(frozen=True)
class Operation:
    """A change that a transaction made."""

    kind: Literal["put", "delete", "erase"]
    key: bytes
    revision: int
    value: bytes | None
    expires_at: datetime | None
    content_type: str | None
    attributes: Mapping[str, str]


@dataclass(frozen=True)
class TransactionRecord:
    """A transaction in the log."""

    index: int
    time: datetime
    author: str | None
    """Who made the request. The replicas verified this if it was signed; otherwise it is the leader's claim."""
    operations: tuple[Operation, ...]


@dataclass(frozen=True)
class Receipt:
    """What a receipt proves."""

    index: int
    """The log index of the transaction; for a receipt about what a key holds, that of the last leaf before it."""
    time: datetime
    author: str | None
    values: Mapping[bytes, bytes | None]
    """The values by key; ``None`` where there was none, or the receipt does not show it."""


def time_of(micros: int) -> datetime:
    """Make a time of microseconds since 1970."""
    return _EPOCH + timedelta(microseconds=micros)


def _optional_time(micros: int | None) -> datetime | None:
    return None if micros is None else time_of(micros)


def micros_of(expiry: Expiry) -> int | None:
    """Make microseconds since 1970 of an expiry."""
    if expiry is None:
        return None
    if isinstance(expiry, timedelta):
        expiry = datetime.now(UTC) + expiry
    if expiry.tzinfo is None:
        raise ValueError("expires_at has no time zone: write datetime.now(timezone.utc) + ..., or give a timedelta")
    return (expiry - _EPOCH) // _MICROSECOND


def commit_micros(time: datetime) -> int:
    """Convert a commit time to microseconds since 1970."""
    if time.tzinfo is None:
        raise ValueError("the time has no time zone: write datetime(..., tzinfo=timezone.utc)")
    return max(0, (time - _EPOCH) // _MICROSECOND)


def to_bytes(text: Text) -> bytes:
    """Encode a key or a value."""
    if isinstance(text, str):
        return text.encode()
    if isinstance(text, (bytes, bytearray, memoryview)):
        return bytes(text)
    raise TypeError(f"expected str or bytes, not {type(text).__name__}")


def key_list(keys: Iterable[Text]) -> list[bytes]:
    """Encode several keys. A single one is refused, because iterating over it would give its characters."""
    if isinstance(keys, (str, bytes, bytearray, memoryview)):
        raise TypeError(f"keys must be a list of keys, not a single {type(keys).__name__}: write [key], or use get")
    return [to_bytes(key) for key in keys]


def reading(
    *, at: int | None = None, max_staleness: float | None = None, timeout: float | None = None
) -> tuple[int | None, float | None, float | None]:
    """Put the options of a read in their order."""
    return at, max_staleness, timeout


def committing(
    *,
    idempotency_key: Text | None = None,
    receipt: bool = False,
    certified: bool = True,
    timeout: float | None = None,
) -> tuple[bytes | None, float | None, bool, bool]:
    """Put the options of a commit in their order."""
    return None if idempotency_key is None else to_bytes(idempotency_key), timeout, certified, receipt


def entry(answer: _shapes.EntryAnswer) -> Entry:
    """Name the parts of an answer."""
    key, value, state, index, revision, expires_at, (content_type, attributes) = answer
    return Entry(key, value, state, index, revision, _optional_time(expires_at), content_type, dict(attributes))


def history_entry(answer: _shapes.HistoryAnswer) -> HistoryEntry:
    """Name the parts of an answer."""
    index, revision, time, deleted, value, erased_at, erased_in_trail, expires_at, (content_type, attributes) = answer
    return HistoryEntry(
        index,
        revision,
        _optional_time(time),
        deleted,
        value,
        erased_at,
        _optional_time(expires_at),
        content_type,
        dict(attributes),
        erased_in_trail,
    )


def committed(answer: _shapes.CommittedAnswer) -> Committed:
    """Name the parts of an answer."""
    index, size, time, revisions, known, receipt = answer
    return Committed(index, size, time_of(time), tuple(revisions), known, receipt)


def appended(answer: tuple[_shapes.CommittedAnswer, list[bytes], str]) -> Appended:
    """Name the parts of an answer."""
    (index, size, time, revisions, known, receipt), keys, ledger = answer
    return Appended(index, size, time_of(time), tuple(revisions), known, receipt, tuple(keys), ledger)


def transaction_record(answer: _shapes.TransactionAnswer) -> TransactionRecord:
    """Name the parts of an answer."""
    index, time, author, operations = answer
    return TransactionRecord(index, time_of(time), author, tuple(_operation(each) for each in operations))


def _operation(answer: _shapes.OperationAnswer) -> Operation:
    kind, key, revision, value, expires_at, (content_type, attributes) = answer
    return Operation(kind, key, revision, value, _optional_time(expires_at), content_type, dict(attributes))

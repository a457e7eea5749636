"""The synchronous client."""

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Self, Unpack

from quorate import _native, _settings, _values, _warnings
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


class Connection:
    """The settings of a client, for threads or for asyncio."""

    def __init__(
        self,
        context: str | None = None,
        *,
        endpoints: str | Iterable[str] | None = None,
        policy: _settings.PathLike | Iterable[_settings.PathLike] | None = None,
        cacert: _settings.PathLike | None = None,
        api_key: str | None = None,
        cert: _settings.PathLike | None = None,
        cert_key: _settings.PathLike | None = None,
        trust_dir: _settings.PathLike | None = None,
        evidence_dir: _settings.PathLike | None = None,
        timeout: float | None = None,
        plaintext: bool = False,
        known_only: bool = False,
        max_age: float | None = None,
        act_as: str | None = None,
    ) -> None:
        settings = _settings.resolve(
            context=context,
            endpoints=endpoints,
            policy=policy,
            cacert=cacert,
            api_key=api_key,
            cert=cert,
            cert_key=cert_key,
            trust_dir=trust_dir,
            evidence_dir=evidence_dir,
            timeout=timeout,
            plaintext=plaintext,
            known_only=known_only,
            max_age=max_age,
            act_as=act_as,
        )
        self._native = _native.Client(settings)
        self._saved_ledger = settings["ledger"]
        if warning := self._native.warning():
            _warnings.report(warning)

    @property
    def cluster(self) -> str:
        """The name of the cluster, which is part of everything that it signs."""
        return self._native.cluster()


class Client(Connection):
    """A client for one cluster. It connects on first use and is thread-safe.

    Every argument has a variable of the command line that is used in its place, such as ``QUORATE_ENDPOINTS``. Without
    endpoints, the context is used that ``quorate context add`` or ``quorate dev`` saved. So this works wherever the
    command line does:

    >>> with quorate.Client() as client:
    ...     client.ledger("default").put("greeting", "hello").revisions
    (1,)

    Arguments:
        context: The name of a saved context.
        endpoints: The nodes, ``https://host:port`` each. List all of them.
        policy: The trust policy: files, or the client directory that ``quorate init`` writes.
        cacert: The CA certificate that verifies the nodes' certificates. Default: ``authority.crt`` beside the
            policy.
        api_key: The API key with which this client authenticates, and signs every write.
        cert, cert_key: A certificate and its private key in place of an API key. Ed25519 and ECDSA P-256 keys sign.
        trust_dir: Where the last verified checkpoints are kept. Default: that of the command line; if that
            cannot be written, it is only read, and a warning is logged.
        evidence_dir: Where evidence of contradictory signatures is saved. Default: beside `trust_dir`.
        timeout: How many seconds a call may take, with all its attempts. Default: ``QUORATE_TIMEOUT``, or 10.
        plaintext: Connect without TLS to endpoints that name no scheme.
        known_only: Refuse ledgers that `trust_dir` does not know yet. ``QUORATE_KNOWN_ONLY=true`` does too.
        max_age: How many seconds old the proof behind a verdict may be. Default: ``QUORATE_MAX_AGE``, or 300.
        act_as: The principal to write as, if the login has several. Default: ``QUORATE_AS``, or the first that may.

    The client renews a login that ``quorate login`` has saved.

    Leaving ``with`` flushes the client and releases its connections. Unlike after `close`, a later call connects again.
    """

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error: object, *_: object) -> None:
        flush = self._native.disconnect()
        # After an error, the caller wants to know of that one.
        if error is None:
            flush.wait()

    def ledger(self, name: str | None = None, *, single_ledger: bool = False) -> Ledger:
        """Return a ledger, by default ``QUORATE_LEDGER``, the context's or ``default``. A call checks the name.

        Under the name of a rotated trail, `Ledger.append` writes to the current ledger, and reads raise `RejectedError`
        with the reason ``trail_rotated``. With ``single_ledger``, the name means the first ledger alone.
        """
        name = _native.default_ledger(self._saved_ledger) if name is None else name
        return Ledger(self._native.ledger(name, single_ledger), name)

    def create_ledger(self, name: str) -> Ledger:
        """Create a ledger.

        >>> client.create_ledger("builds").get("x").state
        'never_written'
        """
        self._native.create_ledger(name).wait()
        return self.ledger(name)

    def ledgers(self) -> list[str]:
        """List the names of all ledgers."""
        return self._native.list_ledgers().wait()

    def save_receipt(self, receipt: str, path: _settings.PathLike) -> None:
        """Write a receipt to a file and, if nodes were ever replaced, the membership file beside it.

        Send both, so that a reader with an earlier policy can verify the receipt. The receipt is written first, and
        stays if the membership file cannot be fetched or written.
        """
        self._native.save_receipt(receipt, Path(path)).wait()

    def membership_file(self) -> bytes:
        """Return the proofs of all membership changes, for receipts that are not kept in files."""
        return self._native.membership_file().wait()

    def flush(self) -> None:
        """Wait until every response is proven consistent with what was trusted before, as leaving ``with`` does."""
        self._native.flush().wait()

    def close(self) -> None:
        """Flush the client, end its iterators and release its connections. Later calls raise `ClosedError`."""
        self._native.close().wait()


class Ledger:
    """A ledger, as returned by `Client.ledger`. Every response is verified before it is returned.

    Calls that read take these options:
        at: A log index as of which to read; `index_at` finds that of a time. Default: the present.
        max_staleness: The maximum age of the response in seconds, which lets any node serve it.
        timeout: How many seconds the call may take.

    Calls that write take these:
        idempotency_key: Names the request, so that it can be repeated, also by another process.
        receipt: Whether to return the proof.
        certified: Whether to wait until enough nodes have signed it. Otherwise the result is not proven.
        timeout: How many seconds the call may take.
    """

    def __init__(self, native: _native.Ledger, name: str) -> None:
        self._native = native
        self.name = name

    def get(self, key: Text, **options: Unpack[ReadOptions]) -> Entry:
        """Read a key.

        >>> first = ledger.put("pie", "apple")
        >>> _ = ledger.put("pie", "cherry")
        >>> ledger.get("pie").text, ledger.get("pie", at=first.index).text
        ('cherry', 'apple')
        """
        return _values.entry(self._native.get(to_bytes(key), reading(**options)).wait())

    def get_many(self, keys: Iterable[Text], **options: Unpack[ReadOptions]) -> list[Entry]:
        """Read up to 1,000 keys as of the same moment, in their order."""
        return [_values.entry(answer) for answer in self._native.get_many(key_list(keys), reading(**options)).wait()]

    def put(
        self,
        key: Text,
        value: Text,
        *,
        content_type: str | None = None,
        attributes: Mapping[str, str] | None = None,
        expires_at: Expiry = None,
        **options: Unpack[CommitOptions],
    ) -> Committed:
        """Set a key to a value."""
        return self.commit(
            Transaction().put(key, value, content_type=content_type, attributes=attributes, expires_at=expires_at),
            **options,
        )

    def delete(self, key: Text, **options: Unpack[CommitOptions]) -> Committed:
        """Delete a key, which must have been written before. Its history remains."""
        return self.commit(Transaction().delete(key), **options)

    def commit(self, transaction: Transaction, **options: Unpack[CommitOptions]) -> Committed:
        """Commit a transaction. It is applied exactly once, even if the client has to retry."""
        call = self._native.commit(transaction._native, *committing(**options))  # noqa: SLF001
        return _values.committed(call.wait())

    def append(
        self,
        *events: Text,
        stream: str = "default",
        content_type: str | None = None,
        **options: Unpack[CommitOptions],
    ) -> Appended:
        """Append 1 to 4,096 events to a stream, in order and in one transaction. Their keys are ``events/STREAM/ID``.

        If the ledger starts a trail, the events go to the trail's current ledger, which the result names.

        >>> len(ledger.append("ada logged in", "bob logged in", stream="logins").keys)
        2
        """
        call = self._native.append(stream, [to_bytes(each) for each in events], content_type, committing(**options))
        return _values.appended(call.wait())

    def scan(
        self,
        prefix: Text = b"",
        *,
        start: Text | None = None,
        end: Text | None = None,
        reverse: bool = False,
        keys_only: bool = False,
        **options: Unpack[ReadOptions],
    ) -> Iterator[Entry]:
        """List the keys that begin with `prefix`; or those from `start` up to, but not including, `end`.

        The list is proven complete, and shows the ledger as of one moment.

        >>> for name in ("ada", "bob"):
        ...     _ = ledger.put(f"user/{name}", name)
        >>> [entry.text for entry in ledger.scan("user/")]
        ['ada', 'bob']
        """
        return self._native.scan(
            _values.entry, to_bytes(prefix), key_range(prefix, start, end), reverse, keys_only, reading(**options)
        )

    def history(
        self, key: Text, *, oldest_first: bool = False, **options: Unpack[ReadOptions]
    ) -> Iterator[HistoryEntry]:
        """List every write of a key, newest first. The list is proven complete."""
        return self._native.history(_values.history_entry, to_bytes(key), oldest_first, reading(**options))

    def subscribe(self, start: int = 0, *, prefix: Text = b"", values: bool = True) -> Iterator[TransactionRecord]:
        """Follow the log from an index on: first the transactions that are there, then each new one.

        It waits for new ones and never ends. After Ctrl-C or an error, the same iterator continues where it was. To go
        on in another process, start at the last index plus 1.

        Arguments:
            start: The first log index.
            prefix: Only transactions that change a key that begins with this.
            values: Whether to include values and authors.

        >>> written = ledger.put("seen", "yes")
        >>> next(ledger.subscribe(written.index)).operations[0].value
        b'yes'
        """
        return self._native.subscribe(_values.transaction_record, start, to_bytes(prefix), values)

    def transaction(self, index: int) -> TransactionRecord:
        """Read the transaction at a log index."""
        return _values.transaction_record(self._native.transaction(index).wait())

    def index_at(self, time: datetime) -> int:
        """Return the log index for reading `at` a commit time.

        Such a read evaluates expiry at the last commit up to that time.

        >>> written = ledger.put("tart", "plum")
        >>> _ = ledger.put("tart", "pear")
        >>> ledger.get("tart", at=ledger.index_at(written.time)).text
        'plum'
        """
        return self._native.index_at(_values.commit_micros(time)).wait()

    def first_index_since(self, time: datetime) -> int:
        """Return the log index from which to `subscribe` to everything committed at or after a past time."""
        return self._native.first_index_since(_values.commit_micros(time)).wait()

    def receipt(self, index: int) -> str:
        """Return a receipt that proves the transaction at a log index offline."""
        return self._native.receipt(index).wait()

    def state_receipt(self, key: Text) -> str:
        """Return a receipt that proves a key's current value or its absence."""
        return self._native.state_receipt(to_bytes(key)).wait()


def key_range(prefix: Text, start: Text | None, end: Text | None) -> tuple[bytes, bytes | None] | None:
    """Make a range of the bounds of a scan, if there are any."""
    if start is None and end is None:
        return None
    if prefix:
        raise ValueError("give a prefix, or start and end")
    return to_bytes(start or b""), None if end is None else to_bytes(end)

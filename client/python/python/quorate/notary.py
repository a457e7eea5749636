"""Notarize files and commits: the interface of ``immudb_wrapper``, on Quorate.

An application that imports ``ImmudbWrapper`` from here instead works as before, with these settings:

=========================  ============================================================
``IMMUDB_ADDRESS``         the nodes, ``host:port`` each, separated by commas
``IMMUDB_DATABASE``        the ledger
``IMMUDB_PUBLIC_KEY_FILE`` the trust policy, or the client directory that contains it
``IMMUDB_USERNAME``        the signer in the records
``IMMUDB_PASSWORD``        the API key; without one, the ledger can be read if it is public
=========================  ============================================================

What is not set is taken from the settings of `quorate.Client`.

>>> wrapper = ImmudbWrapper(username="build@example.org")
>>> wrapper.authenticate_file(package)["error"]
'it was never notarized'
>>> wrapper.notarize_file(package, {"build": 4711})["value"]["Name"]
'app.deb'
>>> wrapper.authenticate_file(package)["verified"]
True

`quorate authenticate` and `quorate untrust` know the same records. For package URLs, SBOMs and directories, use
`authenticate` and `untrust`. To evaluate a gate policy, use `check_gate`.
"""

import contextlib
import hashlib
import json
import logging
import os
import re
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Any

from quorate import _git, _native
from quorate._authenticate import Authentication, Concern, Finding, Refusal, authenticate
from quorate._client import Client, Ledger
from quorate._errors import (
    FrozenError,
    IdempotencyKeyReusedError,
    InvalidArgumentError,
    NotFoundError,
    QuorateError,
    RejectedError,
    ServerError,
    UnavailableError,
)
from quorate._gate import Decision, GatePolicy, GateResult, check_gate
from quorate._settings import PathLike, variable
from quorate._transaction import Transaction
from quorate._values import Entry, Text, to_bytes
from quorate._withdraw import Withdrawal, unsupport, untrust

__all__ = [
    "Authentication",
    "Concern",
    "Decision",
    "Finding",
    "GatePolicy",
    "GateResult",
    "ImmudbWrapper",
    "Refusal",
    "Withdrawal",
    "authenticate",
    "check_gate",
    "unsupport",
    "untrust",
]

Answer = dict[str, Any]
"""``id``, ``key``, ``value``, ``timestamp``, ``verified``, ``refkey`` and ``revision``; or ``error``."""

_PIECE = 1 << 16
_JSON = "application/json"
_DIGEST = re.compile(rb"[0-9a-f]{64}")


@dataclass(frozen=True)
class _Reviewed:
    """The last write of a key that counts, and why the history or another identity makes it untrustworthy."""

    entry: Entry
    problem: str | None = None


class ImmudbWrapper:
    """Notarizes files and commits, and authenticates them.

    Every response is verified, and the latest verified checkpoint is saved for later calls and processes.

    A result has an ``error`` if an artifact is not trusted, or the ledger rejects the request. As in
    ``immudb_wrapper``, a refused key, an unknown ledger, an outage and a failed proof raise a `quorate.QuorateError`.

    Notarizing an untrusted artifact logs a warning, or raises `quorate.RetrustRequiredError` if the ledger is
    configured so. ``retrust=True`` states that it is intended. For the role ``builder``, it raises
    `quorate.DeniedError` instead.

    Arguments:
        username: The signer in the records.
        password: The API key of this machine.
        database: The ledger.
        immudb_address: The nodes, ``host:port`` each, separated by commas.
        root_service: The directory of the trust store. Any other value selects the default.
        public_key_file: The trust policy, or the client directory that contains it.
        timeout: How many seconds a call may take.
        max_grpc_message_length: Ignored, because responses of any size are accepted.
        logger: Where each new attempt is reported.
        max_retries: How many times to retry a call to which no node responded.
        retry_timeout: How many seconds to wait before that.
    """

    def __init__(  # noqa: PLR0917
        self,
        username: str | None = None,
        password: str | None = None,
        database: str | None = None,
        immudb_address: str | None = None,
        root_service: object = None,
        public_key_file: PathLike | None = None,
        timeout: float | None = None,
        max_grpc_message_length: int | None = None,  # noqa: ARG002
        logger: logging.Logger | None = None,
        max_retries: int = 5,
        retry_timeout: float = 10,
    ) -> None:
        self.username = username or _setting("USERNAME") or variable("SIGNER") or ""
        self._logger = logger or logging.getLogger(__name__)
        self._max_retries = max_retries
        self._retry_timeout = retry_timeout
        self._has_connected = False
        client = Client(
            endpoints=immudb_address or _setting("ADDRESS") or None,
            policy=public_key_file or _setting("PUBLIC_KEY_FILE") or None,
            api_key=password or _setting("PASSWORD") or None,
            trust_dir=root_service if isinstance(root_service, (str, os.PathLike)) else None,
            timeout=timeout or None,
        )
        self._ledger = client.ledger(database or _setting("DATABASE") or None)
        self._verdicts = Ledger(self._ledger._native.for_verdicts(), self._ledger.name)  # noqa: SLF001

    @classmethod
    def get_version(cls) -> str:
        """Return the version of this package."""
        return _native.VERSION

    @classmethod
    def read_only_username(cls) -> str:
        """Return ``IMMUDB_READ_ONLY_USERNAME``. Readers do not need a user name."""
        return _setting("READ_ONLY_USERNAME")

    @classmethod
    def read_only_password(cls) -> str:
        """Return ``IMMUDB_READ_ONLY_PASSWORD``: an API key, needed only for ledgers that are not public."""
        return _setting("READ_ONLY_PASSWORD")

    @classmethod
    def almalinux_database_address(cls) -> str:
        """Return ``IMMUDB_ADDRESS``."""
        return _setting("ADDRESS")

    @classmethod
    def almalinux_database_name(cls) -> str:
        """Return ``IMMUDB_DATABASE``."""
        return _setting("DATABASE")

    @staticmethod
    def get_size_format(value: float, factor: int = 1024, suffix: str = "B") -> str:
        """Format a number of bytes in human-readable form.

        >>> ImmudbWrapper.get_size_format(2683)
        '2.62 KB'
        """
        units = ["", "K", "M", "G", "T", "P", "E"]
        while value >= factor and len(units) > 1:
            value /= factor
            del units[0]
        return f"{value:.2f} {units[0]}{suffix}"

    def notarize_file(
        self, file: PathLike, user_metadata: dict[str, Any] | None = None, *, retrust: bool = False
    ) -> Answer:
        """Record a file as trusted, by its SHA-256."""
        digest, size = _hash_file(file)
        record = _native.file_record(_text(Path(file).name), self.get_size_format(size), digest, _text(self.username))
        return self.notarize(digest, _with_metadata(record, user_metadata or {}), retrust=retrust)

    def authenticate_file(self, file: PathLike | IO[bytes]) -> Answer:
        """Return the record of a file, named or open, or an ``error`` if it is not trusted."""
        return self.authenticate(_hash_file(file)[0])

    def notarize_git_repo(
        self, repo_path: PathLike, user_metadata: dict[str, Any] | None = None, *, retrust: bool = False
    ) -> Answer:
        """Record the commit that is checked out as trusted.

        A second record is for ``quorate authenticate git://``, which names commits by another hash.
        """
        commit = _git.head(repo_path)
        name, signer = _text(f"{_git.place(repo_path)}@{commit.id[:7]}"), _text(self.username)
        metadata = {"git": json.loads(commit.description), **(user_metadata or {})}
        record = _with_metadata(commit.record(name, self.get_size_format(_folder_size(repo_path)), signer), metadata)
        values = [(commit.object_key, commit.linking_record(signer)), (commit.key, _encode(record))]
        return self._notarize(values, commit, retrust=retrust)

    def authenticate_git_repo(self, repo_path: PathLike) -> Answer:
        """Return the record of the commit that is checked out, or an ``error`` if it is not trusted."""
        commit = _git.head(repo_path)

        def read() -> Answer:
            entries = self._verdicts.get_many([commit.key, commit.object_key])
            records = [self._review(entry, commit) for entry in entries]
            own = records[1].entry
            try:
                linked = None if own.value is None else commit.link(own.value)
            except ValueError as invalid:
                return {"error": _check(own) or str(invalid)}
            # A clone of another depth has other ancestors, and so another key, than the one that was notarized.
            if linked and linked != commit.key:
                records.insert(1, self._review(self._verdicts.get(linked), commit))
            return self._first_trusted(records)

        return self._attempt(read)

    def notarize(self, key: str, value: Any, *, retrust: bool = False) -> Answer:
        """Record the artifact with this hex-encoded SHA-256 as trusted."""
        digest, stored = to_bytes(key), _encode(value)
        if _DIGEST.fullmatch(digest) and _native.record_status(digest, stored):
            return self._notarize([(digest.decode(), stored)], None, retrust=retrust)
        # Such a value never lifts an untrust, so there is nothing to check before it is written.
        if retrust:
            raise ValueError("retrust=True needs a complete record: use notarize_file or notarize_git_repo")
        return self._write(key, value)

    def authenticate(self, key: Text) -> Answer:
        """Return the record under this hash, or an ``error`` if it is not trusted."""
        return self._attempt(lambda: self._first_trusted([self._review(self._verdicts.get(key))]))

    def verified_set(self, key: Text, value: Any) -> Answer:
        """Write a value: text, bytes, or any JSON-serializable object."""
        return self._without_login(lambda: self._write(key, value))

    def verified_get(self, key: Text, revision: int | None = None) -> Answer:
        """Read a value regardless of its status: the latest, a given revision (from 1), or the previous one (-1)."""

        def read() -> Answer:
            entry = self._ledger.get(key)
            if revision:
                wanted = revision if revision > 0 else entry.revision + revision
                index = next((write.index for write in self._ledger.history(key) if write.revision == wanted), None)
                if index is None:
                    return {"error": f"it has no revision {revision}: the newest is {entry.revision}"}
                entry = self._ledger.get(key, at=index)
            problem = _missing(entry)
            return {"error": problem} if problem else self._found(entry)

        return self._without_login(lambda: self._attempt(read))

    def _write(self, key: Text, value: Any) -> Answer:
        stored = _encode(value)
        transaction = Transaction().put(key, stored, content_type=None if isinstance(value, (str, bytes)) else _JSON)
        # So that a write whose answer was lost is not done again.
        name = uuid.uuid4().bytes

        def write() -> Answer:
            done = self._ledger.commit(transaction, idempotency_key=name)
            return _answer(to_bytes(key), _parse(stored), done.index, done.revisions[0], done.time)

        return self._attempt(write)

    def _notarize(self, values: list[tuple[str, bytes]], commit: _native.Commit | None, *, retrust: bool) -> Answer:
        """Write records in one transaction, and answer with the last one."""
        key, stored, name = values[-1][0].encode(), values[-1][1], uuid.uuid4().bytes

        def write() -> Answer:
            call = _native.notarize(self._ledger._native, values, commit, retrust, name)  # noqa: SLF001
            index, revision, micros, warnings = call.wait()
            for warning in warnings:
                self._logger.warning("%s", warning)
            return _answer(key, _parse(stored), index, revision, datetime.fromtimestamp(micros // 1_000_000, UTC))

        return self._attempt(write)

    def _review(self, entry: Entry, commit: _native.Commit | None = None) -> _Reviewed:
        """Apply the rule of all verdicts. The current value may not count: it can be retracted, or amend an untrust."""
        if not entry.revision or not _DIGEST.fullmatch(entry.key):
            return _Reviewed(entry)
        index, problem, free_form = _native.review(self._ledger._native, entry.key.decode(), commit).wait()  # noqa: SLF001
        if index is None:
            return _Reviewed(replace(entry, value=None, state="never_written", index=None, revision=0))
        if index != entry.index:
            entry = self._ledger.get(entry.key, at=index)
        for value in free_form:
            problem = problem or _check(replace(entry, value=value))
        return _Reviewed(entry, problem)

    def _first_trusted(self, records: list[_Reviewed]) -> Answer:
        """Return the first record that was ever written, if there is no problem with any that was."""
        records = [record for record in records if record.entry.revision] or records[:1]
        problems = [_check(record.entry) for record in records] + [record.problem for record in records]
        problem = next(filter(None, problems), None)
        return {"error": problem} if problem else self._found(records[0].entry)

    def _found(self, entry: Entry) -> Answer:
        assert entry.index is not None  # noqa: S101  # it has a value
        written = _time_in_immudb(entry) or self._ledger.transaction(entry.index).time
        return _answer(entry.key, _parse(entry.value), entry.index, entry.revision, written)

    def _attempt(self, call: Callable[[], Answer]) -> Answer:
        """Make a call, and return an ``error`` only if the ledger rejects this request. Other failures are raised."""
        try:
            answer = self._retry(call)
        except QuorateError as error:
            if not _is_rejection(error):
                raise
            answer = self._failure(error)
        self._has_connected = True
        return answer

    def _retry(self, call: Callable[[], Answer]) -> Answer:
        for _ in range(self._max_retries):
            try:
                return call()
            except UnavailableError as error:
                self._logger.warning("%s; trying again in %s s", error, self._retry_timeout)
                time.sleep(self._retry_timeout)
        return call()

    def _without_login(self, call: Callable[[], Answer]) -> Answer:
        """Make a call for which ``immudb_wrapper`` does not log in again, so that an outage is an ``error``.

        Its constructor logs in, and ours does not connect. So an outage is raised until a node has responded once.
        """
        try:
            return call()
        except (UnavailableError, ServerError) as error:
            if not self._has_connected:
                raise
            return self._failure(error)

    def _failure(self, error: QuorateError) -> Answer:
        self._logger.error("%s", error)
        return {"error": str(error)}


def _is_rejection(error: QuorateError) -> bool:
    """Say whether an error is about one request. In immudb, a wrong database is a failed login instead."""
    if isinstance(error, (NotFoundError, RejectedError)):
        return error.reason != "unknown_ledger"
    if isinstance(error, InvalidArgumentError):
        # Other fields come from the settings: the name of the ledger, or what the policy requires.
        return error.field.startswith(("key", "writes"))
    return isinstance(error, (FrozenError, IdempotencyKeyReusedError))


def _setting(name: str) -> str:
    return os.environ.get(f"IMMUDB_{name}", "")


def _answer(key: bytes, value: Any, index: int, revision: int, written: datetime) -> Answer:
    return {
        "id": index,
        "key": key.decode(errors="replace"),
        "value": value,
        "timestamp": int(written.timestamp()),
        "verified": True,
        "refkey": None,
        "revision": revision,
    }


def _parse(value: bytes | None) -> Any:
    """Read JSON; what is none stays a text, or bytes."""
    try:
        return json.loads(value or b"")
    except ValueError:
        pass
    try:
        return (value or b"").decode()
    except ValueError:
        return value


def _missing(entry: Entry) -> str | None:
    if entry.value is not None:
        return None
    return "it was never notarized" if entry.state == "never_written" else f"its record is {entry.state}"


def _check(entry: Entry) -> str | None:
    """Say why a value is not trusted. As in ``immudb_wrapper``, it need not be a record, nor have a status."""
    if entry.value is None:
        return _missing(entry)
    complete = _native.record_status(entry.key, entry.value)
    record = {"Status": complete[0], "Signer": complete[1]} if complete else _parse(entry.value)
    if not isinstance(record, dict):
        return None
    digest, status = (_text(record[field]) if field in record else None for field in ("Hash", "Status"))
    return _native.check_record(entry.key.decode(errors="replace"), digest, status, _text(record.get("Signer") or ""))


def _encode(value: Any) -> bytes:
    return to_bytes(value if isinstance(value, (str, bytes)) else json.dumps(value))


def _time_in_immudb(entry: Entry) -> datetime | None:
    """Say when an imported record was first written. SBOMs give that as the time of the build."""
    try:
        return datetime.fromisoformat(entry.attributes["immudb.time"])
    except KeyError, ValueError:
        return None


def _text(value: object) -> str:
    """Convert to valid Unicode. Python represents the undecodable bytes of a file name as unpaired surrogates."""
    return re.sub(r"[\ud800-\udfff]", "\ufffd", str(value))


def _with_metadata(encoded: str, metadata: dict[str, Any]) -> dict[str, Any]:
    record: dict[str, Any] = json.loads(encoded)
    record["Metadata"] |= metadata
    return record


def _folder_size(folder: PathLike) -> int:
    """Add up everything below a folder, ``.git`` and the folders themselves included."""
    total = 0
    for parent, folders, files in os.walk(folder):
        for name in folders + files:
            # A link that leads nowhere, or a file that git has just removed.
            with contextlib.suppress(OSError):
                total += Path(parent, name).stat().st_size
    return total


def _hash_file(file: PathLike | IO[bytes]) -> tuple[str, int]:
    """Hash a file from its beginning, in pieces, while other threads run."""
    if isinstance(file, (str, os.PathLike)):
        with Path(file).open("rb", buffering=0) as opened:
            return _hash_file(opened)
    if file.seekable():
        file.seek(0)
    digest, size = hashlib.sha256(), 0
    while piece := file.read(_PIECE):
        digest.update(piece)
        size += len(piece)
    return digest.hexdigest(), size

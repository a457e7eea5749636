"""Building a transaction."""

from collections.abc import Mapping

from quorate import _native
from quorate._values import Expiry, Text, micros_of, to_bytes


class Transaction:
    """A set of writes to one ledger that are applied atomically.

    Each method returns the transaction, so that they can be chained. It can write each key once.

    >>> move = quorate.Transaction().put("new", "1").put("count", "1").require_absent("new")
    >>> ledger.commit(move).revisions
    (1, 1)
    >>> ledger.commit(move)
    Traceback (most recent call last):
    ...
    quorate.RejectedError: rejected (precondition_failed): ...
    """

    def __init__(self) -> None:
        self._native = _native.Transaction()

    def put(
        self,
        key: Text,
        value: Text,
        *,
        content_type: str | None = None,
        attributes: Mapping[str, str] | None = None,
        expires_at: Expiry = None,
    ) -> Transaction:
        """Set a key to a value."""
        pairs = list((attributes or {}).items())
        self._native.put(to_bytes(key), to_bytes(value), content_type, pairs, micros_of(expires_at))
        return self

    def delete(self, key: Text) -> Transaction:
        """Delete a key, which must have been written before. Its history remains."""
        self._native.delete(to_bytes(key))
        return self

    def erase(self, key: Text, revision: int) -> Transaction:
        """Destroy the value of one revision of a key on every node, permanently. Requires the role ``eraser``."""
        self._native.erase(to_bytes(key), revision)
        return self

    def require_exists(self, key: Text) -> Transaction:
        """Commit only if the key has a value."""
        return self._require("exists", key)

    def require_absent(self, key: Text) -> Transaction:
        """Commit only if the key has no value: it was never written, was deleted, or has expired."""
        return self._require("absent", key)

    def require_revision(self, key: Text, revision: int) -> Transaction:
        """Commit only if the newest write of the key has this revision; 0: it was never written."""
        return self._require("revision", key, revision)

    def require_not_modified_after(self, key: Text, index: int) -> Transaction:
        """Commit only if the key was not written after this log index."""
        return self._require("not_modified_after", key, index)

    def _require(self, condition: str, key: Text, number: int = 0) -> Transaction:
        self._native.require(condition, to_bytes(key), number)
        return self

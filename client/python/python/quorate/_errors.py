"""Everything that can go wrong, grouped by what a caller can do about it."""

from typing import Any


class QuorateError(Exception):
    """A call failed. The subclasses say how, and have fields."""

    def __init__(self, message: str = "", **fields: Any) -> None:
        super().__init__(message)
        # As attributes, they are kept when the exception is pickled.
        self.__dict__.update(fields)


class UnavailableError(QuorateError):
    """No node responded in time."""

    outcome_unknown: bool
    """Whether a write may have been done: repeat it with the same idempotency key. Otherwise nothing was written."""
    attempts: int
    """How often the request was sent."""
    last: str
    """Why the last attempt failed."""


class RejectedError(QuorateError):
    """The cluster rejected the request deterministically. Nothing was written."""

    reason: str
    """A stable word, such as ``precondition_failed``."""
    field: str
    """The part of the request that it is about; may be empty."""
    precondition: int | None
    """Which condition of the transaction does not hold, from 0."""
    revision: int | None
    """The revision that the key of this condition has; 0 if it was never written."""


class FrozenError(QuorateError):
    """The ledger takes no writes until it is thawed. Nothing was written."""


class IdempotencyKeyReusedError(QuorateError):
    """The idempotency key belongs to another transaction. Nothing was written."""

    index: int
    """The log index of that transaction."""


class InvalidArgumentError(QuorateError, ValueError):
    """An argument is invalid."""

    field: str
    """Which one, such as ``writes[2].put.key``."""


class NotFoundError(QuorateError):
    """There is no such ledger, or no such log index. A key without a value is not an error."""

    reason: str
    """A stable word, such as ``unknown_ledger`` or ``out_of_range``."""


class DeniedError(QuorateError):
    """The caller is not allowed to do that."""

    reason: str
    """``unauthenticated`` if the cluster does not know who is calling; ``not_permitted``; ``operator_only``.

    The role ``builder`` gets ``lift_denied`` if it notarizes what is untrusted, and ``sealed`` for other such writes.
    """


class ServerError(QuorateError):
    """A node failed to serve the call, and trying again will not help."""

    endpoint: str
    """Which node."""
    code: str
    """The name of the gRPC status code."""


class UntrustedError(QuorateError):
    """A response or a receipt failed verification: do not rely on it, and do not retry."""

    endpoint: str | None
    """Which node gave the answer."""
    evidence: str | None
    """If somebody signed statements that contradict each other, the proof. Keep it: ``quorate evidence`` reads it."""


class UnknownSignersError(UntrustedError):
    """A receipt is consistent in itself, but neither the policy nor a membership file names the nodes that signed it.

    Nodes may have been replaced, but a forgery can look the same. Keep the policy, and ask for the membership file.
    """

    signers: tuple[str, ...]
    """The names on the unknown signatures."""


class RetrustRequiredError(QuorateError):
    """The ledger lifts an untrust only with ``retrust=True``, and the artifact is or may be untrusted."""


class NotAgreedError(QuorateError):
    """Fewer nodes agree than the settings require."""


class TrustStoreError(QuorateError):
    """The trust store cannot be read or written. A write that raises this has changed nothing."""


class ClosedError(QuorateError, RuntimeError):
    """The client was closed, or the iterator was created before this process was forked."""


class ConfigError(QuorateError, ValueError):
    """The settings of the client are incomplete or wrong."""

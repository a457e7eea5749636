"""The check of ``quorate authenticate --gate``. The crate ``quorate-gate`` reads the policy and decides."""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal

from quorate import _native
from quorate._authenticate import Refusal, artifact_names, refusals_of
from quorate._client import Ledger
from quorate._settings import PathLike


class GatePolicy:
    """A gate policy, given as the text of its file. An invalid one raises `ValueError`."""

    def __init__(self, text: str) -> None:
        self._native = _native.GatePolicy.parse(text)


@dataclass(frozen=True)
class Decision:
    """The result of a gate policy for one artifact. It is true only if the artifact may be used."""

    name: str
    sha256: str | None
    """``None`` for a directory entry that was not hashed."""
    allowed: bool
    """In report mode, this is true despite any refusals."""
    refusals: tuple[Refusal, ...]
    """The most severe comes first."""

    def __bool__(self) -> bool:
        return self.allowed


@dataclass(frozen=True)
class GateResult:
    """The result of `check_gate`. It is true only if there are artifacts, and all of them may be used."""

    allowed: bool
    mode: Literal["enforce", "report"]
    decisions: tuple[Decision, ...]

    def __bool__(self) -> bool:
        return self.allowed


def check_gate(ledger: Ledger, *artifacts: PathLike, policy: GatePolicy | PathLike) -> GateResult:
    """Evaluate a gate policy, or the one in a file, for artifacts that are named as for `authenticate`.

    If the policy cannot be evaluated, this raises an exception, also in report mode. No earlier result is reused.

    >>> result = check_gate(ledger, package, policy=GatePolicy('components = "require"'))
    >>> result.allowed, [refusal.rule for refusal in result.decisions[0].refusals]
    (False, ['unknown'])
    """
    return gate_result(checking_gate(ledger._native, artifacts, policy).wait())  # noqa: SLF001


def checking_gate(
    ledger: _native.Ledger, artifacts: Iterable[PathLike], policy: GatePolicy | PathLike
) -> _native.Call[str]:
    """Prepare the call of `check_gate`."""
    parsed = policy._native if isinstance(policy, GatePolicy) else _native.GatePolicy.read(policy)  # noqa: SLF001
    return _native.check_gate(ledger, parsed, artifact_names(artifacts))


def gate_result(answer: str) -> GateResult:
    """Convert the result of that call, which is the document ``gate``. It has at least one artifact."""
    report = json.loads(answer)
    artifacts = report["artifacts"]
    decisions = tuple(Decision(it["name"], it["sha256"], it["allowed"], refusals_of(it)) for it in artifacts)
    return GateResult(report["allowed"], artifacts[0]["mode"], decisions)

"""The check of ``quorate authenticate``. The crate ``quorate-verdict`` decides."""

import json
import os
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any, Literal

from quorate import _native
from quorate._client import Ledger
from quorate._settings import PathLike


@dataclass(frozen=True)
class Concern:
    """An untrusted component of an artifact, or one of its SBOMs or attestations that cannot be read."""

    component: str | None
    """The name of the component; ``None`` for a document."""
    sha256: str | None
    """The key of the record that untrusts the component, or of the package that a version range covers."""
    status: str
    """``untrusted`` or ``invalid``."""
    description: str
    """An explanation. It quotes the ledger, so escape it before displaying it."""
    advisory: str | None = None
    """The id of the advisory, if one of its version ranges decided the status."""


@dataclass(frozen=True)
class Refusal:
    """One reason to refuse an artifact. Its texts quote the ledger, so escape them before displaying them."""

    rule: str
    """``untrusted``, ``unreadable``, or a key of the policy."""
    reason: str
    next: str
    """What to do about it."""
    verdict: Literal["untrusted", "unsupported", "unknown"]


@dataclass(frozen=True)
class Finding:
    """The result for one artifact."""

    name: str
    sha256: str | None
    """``None`` for a directory entry that was not hashed."""
    status: str
    """A status of the command line, such as ``trusted``, ``untrusted`` or ``unknown``."""
    reason: str
    """An explanation; may be empty. It quotes the ledger, so escape it before displaying it."""
    concerns: tuple[Concern, ...] = ()
    """Its untrusted components and unreadable documents, for which it is refused."""
    advisory: str | None = None
    """The id of the advisory, if one of its version ranges decided the status."""
    refusals: tuple[Refusal, ...] = ()
    """Every reason to refuse it, with the next step. The most severe comes first."""


@dataclass(frozen=True)
class Authentication:
    """The result of `authenticate`. It is true only if all artifacts may be used."""

    passed: bool
    findings: tuple[Finding, ...]

    def __bool__(self) -> bool:
        return self.passed


def authenticate(
    ledger: Ledger,
    *artifacts: PathLike,
    author: str | None = None,
    components: bool = False,
    allow: Collection[Literal["unknown", "unsupported"]] = (),
) -> Authentication:
    """Check artifacts as ``quorate authenticate`` does, with the same names and options.

    Name a container image by a digest, as ``hash:HEX``: this package does not read images.

    >>> result = authenticate(ledger, package, "pkg:pypi/six@1.16.0")
    >>> result.passed, [finding.status for finding in result.findings]
    (False, ['unknown', 'unknown'])
    """
    call = authenticating(ledger._native, artifacts, author, allow, components=components)  # noqa: SLF001
    return authentication(call.wait())


def authenticating(
    ledger: _native.Ledger,
    artifacts: Iterable[PathLike],
    author: str | None,
    allow: Collection[str],
    *,
    components: bool,
) -> _native.Call[str]:
    """Prepare the call of `authenticate`."""
    if not set(allow) <= {"unknown", "unsupported"}:
        raise ValueError(f"allow must be a list of 'unknown' and 'unsupported', not {allow!r}")
    allowed = ("unknown" in allow, "unsupported" in allow)
    return _native.authenticate(ledger, artifact_names(artifacts), author, components, allowed)


def authentication(answer: str) -> Authentication:
    """Convert the result of that call, which is the document ``authentication``."""
    report = json.loads(answer)
    checked = (
        Finding(it["name"], it["sha256"], it["status"], it["reason"], _concerns_of(it), it["advisory"], refusals_of(it))
        for it in report["artifacts"]
    )
    unchecked = (Finding(it["name"], None, "unchecked", it["reason"]) for it in report.get("unchecked", ()))
    return Authentication(report["passed"], (*checked, *unchecked))


def _concerns_of(artifact: dict[str, Any]) -> tuple[Concern, ...]:
    return tuple(Concern(**concern) for concern in artifact["concerns"])


def refusals_of(artifact: dict[str, Any]) -> tuple[Refusal, ...]:
    """Convert the refusals of an artifact in a report."""
    return tuple(Refusal(it["rule"], it["reason"], it["next"], it["verdict"]) for it in artifact["refusals"])


def artifact_names(artifacts: Iterable[PathLike]) -> list[str]:
    """Name artifacts as the command line does. A path object is a path, even if it looks like ``hash:HEX``."""
    return [name if isinstance(name, str) else os.path.join(os.curdir, name) for name in artifacts]  # noqa: PTH118

"""The check of ``quorate authenticate``. The crate ``quorate-notary`` hashes the artifacts and decides."""

import os
from collections.abc import Collection
from dataclasses import dataclass
from typing import Literal, Optional

from quorate import _native
from quorate._client import Ledger
from quorate._settings import PathLike


@dataclass(frozen=True)
class Finding:
    """The result for one artifact."""

    name: str
    sha256: Optional[str]
    """``None`` for a directory entry that was not hashed."""
    status: str
    """A status of the command line, such as ``trusted``, ``untrusted`` or ``unknown``."""
    reason: str
    """An explanation; may be empty. It quotes the ledger, so escape it before displaying it."""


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
    author: Optional[str] = None,
    components: bool = False,
    allow: Collection[Literal["unknown", "unsupported"]] = (),
) -> Authentication:
    """Check artifacts as ``quorate authenticate`` does, with the same names and options.

    Name a container image by a digest, as ``hash:HEX``: this package does not read images.

    >>> result = authenticate(ledger, package, "pkg:pypi/six@1.16.0")
    >>> result.passed, [finding.status for finding in result.findings]
    (False, ['unknown', 'unknown'])
    """
    if not set(allow) <= {"unknown", "unsupported"}:
        raise ValueError(f"allow must be a list of 'unknown' and 'unsupported', not {allow!r}")
    # A path object is a path, even if it looks like `hash:HEX`.
    names = [name if isinstance(name, str) else os.path.join(os.curdir, name) for name in artifacts]  # noqa: PTH118
    allowed = ("unknown" in allow, "unsupported" in allow)
    passed, findings = _native.authenticate(ledger._native, names, author, components, allowed).wait()  # noqa: SLF001
    return Authentication(passed, tuple(Finding(*finding) for finding in findings))

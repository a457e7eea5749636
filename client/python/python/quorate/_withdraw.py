"""The writes of ``quorate untrust`` and ``quorate unsupport``. The crate ``quorate-notary`` makes them."""

import logging
from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from quorate import _native
from quorate._authenticate import artifact_names
from quorate._client import Ledger
from quorate._settings import PathLike

if TYPE_CHECKING:
    from quorate._shapes import WithdrawalAnswer


@dataclass(frozen=True)
class Withdrawal:
    """The result of `untrust` and `unsupport`."""

    names: tuple[str, ...]
    """The artifacts and version ranges that were recorded."""
    advisories: tuple[str, ...]
    """The ids under which the version ranges were recorded. ``quorate advisory withdraw ID`` lifts them."""


def untrust(ledger: Ledger, *artifacts: PathLike, reason: str | None = None, advisory: str | None = None) -> Withdrawal:
    """Record that artifacts, named as for `authenticate`, must not be used.

    A package URL can have a version range, which also covers versions that are recorded later. With ``advisory``,
    all package URLs are recorded under that id. Otherwise, each range gets its own.

    >>> untrust(ledger, "pkg:pypi/demo@<1.2", reason="backdoor", advisory="INC-7").advisories
    ('INC-7',)
    """
    return withdrawal(withdrawing(ledger._native, artifacts, reason, advisory, is_untrust=True).wait())  # noqa: SLF001


def unsupport(
    ledger: Ledger, *artifacts: PathLike, reason: str | None = None, advisory: str | None = None
) -> Withdrawal:
    """Like `untrust`, but record that the artifacts are no longer maintained."""
    return withdrawal(withdrawing(ledger._native, artifacts, reason, advisory, is_untrust=False).wait())  # noqa: SLF001


def withdrawing(
    ledger: _native.Ledger,
    artifacts: Iterable[PathLike],
    reason: str | None,
    advisory: str | None,
    *,
    is_untrust: bool,
) -> _native.Call[WithdrawalAnswer]:
    """Prepare the call of `untrust` or `unsupport`."""
    return _native.withdraw(ledger, artifact_names(artifacts), is_untrust, reason, advisory)


def withdrawal(answer: WithdrawalAnswer) -> Withdrawal:
    """Convert the result of that call, and log its warnings."""
    names, advisories, warnings = answer
    for warning in warnings:
        logging.getLogger("quorate.notary").warning("%s", warning)
    return Withdrawal(tuple(names), tuple(dict.fromkeys(advisories)))

"""Reports the client's warnings, each once in a process."""

import inspect
import logging
import warnings

_reported: set[str] = set()


class CredentialExpiryWarning(UserWarning):
    """The client's key or certificate, or the cluster's CA, expires soon. The message says when, and what to do."""


def report(message: str) -> None:
    """Warn of a credential that expires, and log anything else."""
    if message in _reported:
        return
    _reported.add(message)
    if " expires at " in message:
        warnings.warn(message, CredentialExpiryWarning, stacklevel=_level_of_caller())
    else:
        logging.getLogger("quorate").warning("%s", message)


def _level_of_caller() -> int:
    """Count the frames of this package, so that the warning names a line of the application."""
    level, frame = 0, inspect.currentframe()
    while frame is not None and frame.f_globals.get("__package__") == __package__:
        level, frame = level + 1, frame.f_back
    return level

"""The settings of a client: arguments, then the variables of the command line, then its context.

What belongs to one cluster never meets the endpoints of another. So a context is used as a whole or not at all, and the
variables are not looked at if a context is named as an argument.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any, Union

from quorate._errors import ConfigError

if sys.version_info >= (3, 11):
    import tomllib
else:
    import tomli as tomllib

if TYPE_CHECKING:
    from collections.abc import Iterable

    from quorate._shapes import Settings

PathLike = Union[str, "os.PathLike[str]"]

DEFAULT_TIMEOUT = 10.0


def resolve(
    *,
    context: str | None = None,
    endpoints: str | Iterable[str] | None = None,
    policy: PathLike | Iterable[PathLike] | None = None,
    cacert: PathLike | None = None,
    api_key: str | None = None,
    cert: PathLike | None = None,
    cert_key: PathLike | None = None,
    trust_dir: PathLike | None = None,
    evidence_dir: PathLike | None = None,
    timeout: float = DEFAULT_TIMEOUT,
    plaintext: bool = False,
    known_only: bool = False,
) -> Settings:
    """Put the settings together and read the files that they name."""
    variables = {} if context else _variables()
    endpoints = endpoints or variables.get("ENDPOINTS", [])
    saved = _context(context or variables.get("CONTEXT")) if context or not endpoints else {}
    policies = _policy_files(policy or variables.get("POLICY") or saved.get("policy", []))
    if not policies:
        raise ConfigError(
            "there is no trust policy, so no answer can be verified: give policy=FILE or QUORATE_POLICY; "
            "`quorate init` and `quorate dev` write one"
        )
    trust_dir = trust_dir or variables.get("TRUST_DIR") or saved.get("trust_dir") or default_trust_dir()
    cacert = cacert or variables.get("CACERT") or saved.get("cacert") or _beside(policies[0], "authority.crt")
    key, identity = _identity((api_key, None, cert, cert_key), variables, saved)
    evidence_dir = evidence_dir or variables.get("EVIDENCE_DIR") or Path(trust_dir).parent / "evidence"
    return {
        "endpoints": _words(endpoints or saved.get("endpoints", [])),
        "policies": [_read(path) for path in policies],
        "cacert": None if cacert is None else _read(cacert),
        "identity": identity,
        "api_key": key,
        "trust_dir": os.fspath(trust_dir),
        "evidence_dir": os.fspath(evidence_dir),
        "timeout": timeout,
        "plaintext": plaintext or saved.get("plaintext", False),
        "known_only": known_only,
    }


def _identity(
    arguments: tuple[str | None, PathLike | None, PathLike | None, PathLike | None],
    variables: dict[str, str],
    saved: dict[str, Any],
) -> tuple[str | None, tuple[bytes, bytes] | None]:
    """Find the API key, or the certificate and its private key."""
    for key, key_file, certificate, private in (
        arguments,
        tuple(variables.get(name) for name in ("API_KEY", "API_KEY_FILE", "CERT", "CERT_KEY")),
        tuple(saved.get(name) for name in ("api_key", "api_key_file", "cert", "cert_key")),
    ):
        if key:
            return key, None
        if key_file:
            return _read(key_file).decode(), None
        if certificate and private:
            return None, (_read(certificate), _read(private))
        if certificate or private:
            raise ConfigError("cert and cert_key go together, and one of them is missing")
    return None, None


def policy_bytes(policy: PathLike | Iterable[PathLike]) -> list[bytes]:
    """Read the files of a policy."""
    return [_read(path) for path in _policy_files(policy)]


def _policy_files(policy: PathLike | Iterable[PathLike]) -> list[Path]:
    """Name the files. A folder, such as the one for clients that ``quorate init`` writes, stands for those in it."""
    if isinstance(policy, str):
        policy = [part.strip() for part in policy.split(",") if part.strip()]
    elif isinstance(policy, os.PathLike):
        policy = [policy]
    files: list[Path] = []
    for path in map(Path, policy):
        files += sorted(path.glob("*.policy")) if path.is_dir() else [path]
    return files


def _words(endpoints: str | Iterable[str]) -> list[str]:
    return (endpoints if isinstance(endpoints, str) else " ".join(endpoints)).replace(",", " ").split()


def _variables() -> dict[str, str]:
    """Find the variables of the command line. An empty one counts as unset."""
    prefix = "QUORATE_"
    return {name[len(prefix) :]: value for name, value in os.environ.items() if name.startswith(prefix) and value}


def _beside(path: Path, name: str) -> Path | None:
    found = path.parent / name
    return found if found.is_file() else None


def _read(path: PathLike) -> bytes:
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise ConfigError(f"cannot read {os.fspath(path)}: {error.strerror}") from error


def _user_folder(variable: str, below_home: str) -> Path:
    """Find a base directory of the XDG specification, by which a relative one counts as unset."""
    base = Path(os.environ.get(variable) or "")
    return (base if base.is_absolute() else Path.home() / below_home) / "quorate"


def default_trust_dir() -> Path:
    """Find the trust store that the command line uses, too."""
    return _user_folder("XDG_STATE_HOME", ".local/state") / "trust"


def _context(name: str | None) -> dict[str, Any]:
    """Read a context that ``quorate context add`` or ``quorate dev`` saved; without a name, the default one."""
    path = Path(os.environ.get("QUORATE_CONFIG") or _user_folder("XDG_CONFIG_HOME", ".config") / "contexts.toml")
    try:
        saved = tomllib.loads(path.read_text("utf-8-sig"))
    except FileNotFoundError:
        saved = {}
    except (OSError, ValueError) as error:
        raise ConfigError(f"cannot read the contexts in {path}: {error}") from error
    name = name or saved.get("default")
    if name is None:
        raise ConfigError(
            "no cluster is named: give endpoints=, set QUORATE_ENDPOINTS, or save a context with `quorate context add`"
        )
    contexts: dict[str, Any] = saved.get("contexts", {})
    if name not in contexts:
        raise ConfigError(f"there is no context {name!r} in {path}; known: {', '.join(contexts) or 'none'}")
    found: dict[str, Any] = contexts[name]
    return found

"""The settings of a client: arguments, then the variables of the command line, then its context.

What belongs to one cluster never meets the endpoints of another. So the default context is not read if the endpoints
are an argument, and the variables that describe a cluster are not read if a context is an argument. The native part
reads variables and contexts with the code of the command line, and adds those that name no file or cluster.
"""

import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from quorate import _native
from quorate._errors import ConfigError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from quorate._shapes import Saved, Settings

PathLike = str | os.PathLike[str]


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
    timeout: float | None = None,
    plaintext: bool = False,
    known_only: bool = False,
    max_age: float | None = None,
    act_as: str | None = None,
) -> Settings:
    """Put the settings together and read the files that they name."""
    named = {"context": context, "api_key": api_key, "cert": cert, "cert_key": cert_key, "act_as": act_as}
    for argument, value in named.items():
        if value is not None and not str(value).strip():
            raise ConfigError(f"{argument} is empty; pass None to use the default, which may have more rights")

    def given(name: str) -> str | None:
        return None if context else variable(name)

    nodes = _texts(endpoints or given("ENDPOINTS") or [])
    policy = policy or given("POLICY")
    policies = _policy_files(policy or [])
    authority = _path(cacert or given("CACERT"))
    name = context or given("CONTEXT")
    # Variables that describe a cluster completely do not depend on a contexts file, unless a context is named too.
    uses_context = context or (not endpoints and (name or not nodes or not policy))
    file, name = (_contexts_file(), name) if uses_context else (None, None)
    saved = _native.saved_context(file, name, nodes, policies, authority)
    if not uses_context and not endpoints:
        saved["api_key_file"] = _saved_login(nodes, policies, authority)
    nodes = nodes or saved["endpoints"]
    if not nodes:
        raise ConfigError(
            "no cluster is named: give endpoints=, set QUORATE_ENDPOINTS, or save a context with `quorate context add`"
        )
    policies = policies if policy else _policy_files(saved["policy"])
    if not policies:
        raise ConfigError(
            "there is no trust policy, so no response can be verified: give policy=FILE or QUORATE_POLICY; "
            "`quorate init` and `quorate dev` write one"
        )
    named_store = _path(trust_dir or given("TRUST_DIR")) or saved["trust_dir"]
    store = named_store or _user_file("XDG_STATE_HOME", ".local/state", "trust")
    authority = authority or saved["cacert"] or _beside(policies[0], "authority.crt")
    if not (context or api_key or cert or cert_key):
        _native.check_identity_variables()
    key, key_file, pair = _identity(api_key, cert, cert_key, given, saved)
    return {
        "endpoints": nodes,
        "policies": [_read(path) for path in policies],
        "cacert": None if authority is None else _read(authority),
        "identity": None if pair is None else (_read(pair[0]), _read(pair[1])),
        "api_key": key if key_file is None else _read(key_file),
        "files": {
            "policies": [path.absolute() for path in policies],
            "cacert": None if authority is None else authority.absolute(),
            "identity": None if pair is None else (pair[0].absolute(), pair[1].absolute()),
            "api_key": None if key_file is None else key_file.absolute(),
        },
        "trust_dir": store,
        "trust_dir_is_default": named_store is None,
        "evidence_dir": _path(evidence_dir or given("EVIDENCE_DIR")) or (store and store.parent / "evidence"),
        "timeout": timeout,
        "plaintext": plaintext or saved["plaintext"],
        "known_only": known_only,
        "max_age": max_age,
        "act_as": act_as,
        "ledger": saved["ledger"],
    }


def variable(name: str) -> str | None:
    """Read ``QUORATE_<name>``. An empty one counts as unset, or raises `ConfigError` if that would be unsafe."""
    return _native.variable(f"QUORATE_{name}")


def _saved_login(nodes: list[str], policies: list[Path], authority: Path | None) -> Path | None:
    """Find the key of a login with a token to this cluster. A CI job sets the variables, and then logs in."""
    try:
        key = _native.saved_context(_contexts_file(), None, nodes, policies, authority)["api_key_file"]
        return key if key and key.with_suffix(".login").is_file() else None
    except ConfigError, OSError:
        return None


def _identity(
    api_key: str | None,
    cert: PathLike | None,
    cert_key: PathLike | None,
    given: Callable[[str], str | None],
    saved: Saved,
) -> tuple[bytes | None, Path | None, tuple[Path, Path] | None]:
    """Find the API key, its file, or the certificate and its key: in arguments, then variables, then the context."""
    named_file = None
    if not (api_key or cert or cert_key):
        api_key, named_file, cert, cert_key = map(given, ("API_KEY", "API_KEY_FILE", "CERT", "CERT_KEY"))
    for key, key_file, certificate, private in (
        (api_key, named_file, cert, cert_key),
        (None, saved["api_key_file"], saved["cert"], saved["cert_key"]),
    ):
        if key:
            return key.encode(), None, None
        if key_file:
            return None, Path(key_file), None
        if certificate and private:
            return None, None, (Path(certificate), Path(private))
        if certificate or private:
            raise ConfigError("cert and cert_key go together, and one of them is missing")
    return None, None, None


def read_policies(policy: PathLike | Iterable[PathLike]) -> tuple[list[Path], list[bytes]]:
    """Return the paths and the contents of the files of a policy."""
    paths = _policy_files(policy)
    return paths, [_read(path) for path in paths]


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


def _texts(endpoints: str | Iterable[str]) -> list[str]:
    return [endpoints] if isinstance(endpoints, str) else list(endpoints)


def _path(path: PathLike | None) -> Path | None:
    return None if path is None else Path(path)


def _beside(path: Path, name: str) -> Path | None:
    found = path.parent / name
    return found if found.is_file() else None


def _read(path: PathLike) -> bytes:
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise ConfigError(f"cannot read {os.fspath(path)}: {error.strerror}") from error


def _user_file(base_variable: str, below_home: str, name: str) -> Path | None:
    """Find a file in a base directory of the XDG specification, by which a relative one counts as unset."""
    base = Path(os.environ.get(base_variable) or "")
    try:
        return (base if base.is_absolute() else Path.home() / below_home) / "quorate" / name
    except KeyError, RuntimeError:
        # HOME is not set, and the user is not in the user database, as in many containers.
        return None


def _contexts_file() -> Path | None:
    return _path(variable("CONFIG")) or _user_file("XDG_CONFIG_HOME", ".config", "contexts.toml")

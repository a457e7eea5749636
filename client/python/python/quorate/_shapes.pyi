# What passes between Python and the native part. Only type checkers read this.

from pathlib import Path
from typing import Literal, TypedDict

from quorate._values import KeyState

_Described = tuple[str | None, list[tuple[str, str]]]
Reading = tuple[int | None, float | None, float | None]

EntryAnswer = tuple[bytes, bytes | None, KeyState, int | None, int, int | None, _Described]
HistoryAnswer = tuple[int, int, int | None, bool, bytes | None, int | None, bool, int | None, _Described]
CommittedAnswer = tuple[int, int, int, list[int], bool, str | None]
OperationAnswer = tuple[Literal["put", "delete", "erase"], bytes, int, bytes | None, int | None, _Described]
TransactionAnswer = tuple[int, int, str | None, list[OperationAnswer]]

WithdrawalAnswer = tuple[list[str], list[str], list[str]]

class Files(TypedDict):
    policies: list[Path]
    cacert: Path | None
    identity: tuple[Path, Path] | None
    api_key: Path | None

class Settings(TypedDict):
    endpoints: list[str]
    policies: list[bytes]
    cacert: bytes | None
    identity: tuple[bytes, bytes] | None
    api_key: bytes | None
    files: Files
    trust_dir: Path | None
    trust_dir_is_default: bool
    evidence_dir: Path | None
    timeout: float | None
    plaintext: bool
    known_only: bool
    max_age: float | None
    act_as: str | None
    ledger: str | None

class Saved(TypedDict):
    endpoints: list[str]
    policy: list[Path]
    cacert: Path | None
    cert: Path | None
    cert_key: Path | None
    api_key_file: Path | None
    trust_dir: Path | None
    plaintext: bool
    ledger: str | None

"""Client of Quorate, a replicated ledger database whose responses are all verified.

>>> import quorate
>>> with quorate.Client() as client:
...     ledger = client.ledger()
...     written = ledger.put("app-1.0.tar.gz", "built by job 4711", receipt=True)
...     ledger.get("app-1.0.tar.gz").text
'built by job 4711'

A response that fails verification raises `UntrustedError`. `quorate.aio` has the same calls for asyncio, and
`quorate.notary` has the interface of ``immudb_wrapper``.
"""

import os as _os

from quorate import _native, aio
from quorate._client import Client, Ledger
from quorate._errors import (
    ClosedError,
    ConfigError,
    DeniedError,
    FrozenError,
    IdempotencyKeyReusedError,
    InvalidArgumentError,
    NotAgreedError,
    NotFoundError,
    QuorateError,
    RejectedError,
    RetrustRequiredError,
    ServerError,
    TrustStoreError,
    UnavailableError,
    UnknownSignersError,
    UntrustedError,
)
from quorate._receipts import verify_receipt
from quorate._transaction import Transaction
from quorate._values import Appended, Committed, Entry, HistoryEntry, Operation, Receipt, TransactionRecord
from quorate._warnings import CredentialExpiryWarning

__all__ = [
    "Appended",
    "Client",
    "ClosedError",
    "Committed",
    "ConfigError",
    "CredentialExpiryWarning",
    "DeniedError",
    "Entry",
    "FrozenError",
    "HistoryEntry",
    "IdempotencyKeyReusedError",
    "InvalidArgumentError",
    "Ledger",
    "NotAgreedError",
    "NotFoundError",
    "Operation",
    "QuorateError",
    "Receipt",
    "RejectedError",
    "RetrustRequiredError",
    "ServerError",
    "Transaction",
    "TransactionRecord",
    "TrustStoreError",
    "UnavailableError",
    "UnknownSignersError",
    "UntrustedError",
    "aio",
    "verify_receipt",
]

__version__: str = _native.VERSION

_os.register_at_fork(before=_native.before_fork, after_in_parent=_native.after_fork, after_in_child=_native.after_fork)

# They are known by the names under which users find them.
for _name in __all__:
    if isinstance(_public := globals()[_name], type):
        _public.__module__ = __name__
del _name, _public

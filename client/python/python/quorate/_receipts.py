"""Receipts, verified offline."""

from collections.abc import Iterable
from typing import Optional, Union

from quorate import _native
from quorate._settings import PathLike, policy_bytes
from quorate._values import Receipt, Text, time_of, to_bytes


def verify_receipt(receipt: str, policy: Union[PathLike, Iterable[PathLike]], *, key: Optional[Text] = None) -> Receipt:
    """Verify a receipt by a trust policy alone, without any server.

    With `key`, the receipt has to be about that key. So it can also prove that there was no value.

    >>> written = ledger.put("app", "1.0", receipt=True)
    >>> quorate.verify_receipt(written.receipt, policy).values
    {b'app': b'1.0'}
    >>> quorate.verify_receipt(ledger.state_receipt("nothing"), policy, key="nothing").values
    {b'nothing': None}

    Raises:
        UntrustedError: If the policy does not support what the receipt says, or it is about another key.
    """
    about = None if key is None else to_bytes(key)
    index, time, author, values = _native.verify_receipt(receipt, policy_bytes(policy), about)
    return Receipt(index, time_of(time), author, dict(values))

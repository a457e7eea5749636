"""Receipts, verified offline."""

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Literal

from quorate import _native
from quorate._settings import PathLike, read_policies
from quorate._values import Receipt, Text, time_of, to_bytes


def verify_receipt(
    receipt: str | os.PathLike[str],
    policy: PathLike | Iterable[PathLike],
    *,
    key: Text | None = None,
    membership: PathLike | bytes | Literal[False] | None = None,
) -> Receipt:
    """Verify a receipt by a trust policy alone, without any server.

    >>> written = ledger.put("app", "1.0", receipt=True)
    >>> quorate.verify_receipt(written.receipt, policy).values
    {b'app': b'1.0'}
    >>> quorate.verify_receipt(ledger.state_receipt("nothing"), policy, key="nothing").values
    {b'nothing': None}

    Arguments:
        receipt: The text of the receipt, or the `pathlib.Path` of its file.
        policy: The trust policy: files, or a directory of them.
        key: The key that the receipt has to be about. With it, a receipt can also prove that there was no value.
        membership: The path or the contents of the membership file, which is needed after nodes were replaced.
            ``False`` accepts only the nodes that the policy names. Default: the files beside the receipt's file and
            beside the policy.

    Raises:
        UnknownSignersError: If nodes that neither the policy nor a membership file names have signed it.
        UntrustedError: If the policy does not support what the receipt says, or it is about another key.
    """
    about = None if key is None else to_bytes(key)
    paths, policies = read_policies(policy)
    if isinstance(receipt, os.PathLike):
        paths.append(Path(receipt))
        receipt = _native.read_receipt(paths[-1])
    source: list[Path] | Path | bytes
    if membership is None:
        source = paths
    elif membership is False:
        source = []
    else:
        source = membership if isinstance(membership, bytes) else Path(membership)
    index, time, author, values = _native.verify_receipt(receipt, policies, about, source)
    return Receipt(index, time_of(time), author, dict(values))

"""Receipts outlive the nodes that signed them, and a credential does not expire unannounced."""

import asyncio
import pickle
import subprocess
import sys
import warnings
from typing import TYPE_CHECKING, Any

import pytest
import quorate

from tests.harness import Cluster

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture(scope="module")
def replaced(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Run a cluster whose only node was replaced. Each node has signed a receipt, in `old/` and in `new/`."""
    with Cluster(tmp_path_factory.mktemp("replaced") / "cluster", nodes=1) as cluster:
        cluster.operate("access", "open")
        save_receipt(cluster, "old")
        cluster.operate("member", "add", str(cluster.join().number), "--promote")
        cluster.operate("member", "remove", "1")
        cluster.nodes.pop(1).kill()
        save_receipt(cluster, "new")
        yield cluster


def settings(cluster: Cluster) -> dict[str, Any]:
    """Name the current node, and the first day's policy of one ledger."""
    endpoints = cluster.variables()["QUORATE_ENDPOINTS"]
    return {"endpoints": endpoints, "policy": first(cluster), "trust_dir": cluster.folder / "python"}


def first(cluster: Cluster) -> Path:
    return cluster.folder / "client/default.policy"


def save_receipt(cluster: Cluster, name: str) -> None:
    (cluster.folder / name).mkdir()
    with quorate.Client(**settings(cluster)) as client:
        written = client.ledger("default").put("k", name, receipt=True)
        assert written.receipt
        client.save_receipt(written.receipt, cluster.folder / name / "k.tlog-proof")


def test_the_first_policy_verifies_a_receipt_of_later_nodes(replaced: Cluster, tmp_path: Path) -> None:
    assert not list(replaced.folder.glob("old/*.membership"))
    (file,) = replaced.folder.glob("new/*.membership")
    receipt, policy, values = file.with_name("k.tlog-proof"), first(replaced), {b"k": b"new"}
    assert quorate.verify_receipt(receipt, policy).values == values
    replaced.run("verify", f"--receipt={receipt}", f"--policy={policy}")
    with quorate.Client(**settings(replaced)) as client:
        fetched = client.membership_file()
    for membership in (file, str(file), fetched):
        assert quorate.verify_receipt(receipt.read_text(), policy, membership=membership).values == values
    for each in (policy, file):
        (tmp_path / each.name).write_bytes(each.read_bytes())
    assert quorate.verify_receipt(receipt.read_text(), tmp_path).values == values
    with pytest.raises(OSError, match="missing"):
        quorate.verify_receipt(receipt, policy, membership=tmp_path / "missing")


def test_unknown_signers_are_not_reported_as_an_alteration(replaced: Cluster) -> None:
    receipt, policy = replaced.folder / "new/k.tlog-proof", first(replaced)
    with pytest.raises(quorate.UnknownSignersError, match="no membership file was found") as raised:
        quorate.verify_receipt(receipt, policy, membership=False)
    error = pickle.loads(pickle.dumps(raised.value))  # noqa: S301
    assert isinstance(error, quorate.UntrustedError)
    assert (error.endpoint, error.evidence) == (None, None)
    assert [name.rsplit("/", 1)[1] for name in raised.value.signers] == ["2"]
    with pytest.raises(quorate.UnknownSignersError, match="it is not a membership file"):
        quorate.verify_receipt(receipt, policy, membership=b"damaged")

    text = receipt.read_text()
    index = quorate.verify_receipt(receipt, policy).index
    with pytest.raises(quorate.UntrustedError) as altered:
        quorate.verify_receipt(text.replace(f"index {index}\n", f"index {index - 1}\n"), policy)
    assert type(altered.value) is quorate.UntrustedError


def test_a_current_policy_verifies_an_old_receipt_through_its_anchor(replaced: Cluster, tmp_path: Path) -> None:
    receipt, current = tmp_path / "k.tlog-proof", replaced.folder / "current.policy"
    receipt.write_bytes((replaced.folder / "old/k.tlog-proof").read_bytes())
    replaced.operate("policy", "export", "--follow", f"--out={current}")
    with pytest.raises(quorate.UnknownSignersError):
        quorate.verify_receipt(receipt, current)
    replaced.operate("policy", "membership", str(receipt))

    async def save_another() -> None:
        async with quorate.aio.Client(**settings(replaced)) as client:
            await client.save_receipt(await client.ledger("default").state_receipt("k"), tmp_path / "state.tlog-proof")

    asyncio.run(save_another())
    assert quorate.verify_receipt(tmp_path / "state.tlog-proof", first(replaced)).values == {b"k": b"new"}
    assert quorate.verify_receipt(receipt, current).values == {b"k": b"old"}


def ending_in(days: int, cluster: Cluster, directory: Path) -> dict[str, Any]:
    """Return the settings of a client whose operator certificate was issued long ago, and has this many days left."""
    operator, ca = cluster.folder / "operator/operator", cluster.folder / "authority/authority"
    (directory / "index").write_text("")
    (directory / "ca.cnf").write_text(
        "[ca]\ndefault_ca=ca\ndatabase=index\nrand_serial=yes\nserial=serial\ncopy_extensions=copy\npolicy=names\n"
        "[names]\ncommonName=optional\n"
    )
    for command in (
        f"x509 -x509toreq -in {operator}.crt -key {operator}.key -copy_extensions copy -ext subjectAltName -out csr",
        (
            f"ca -batch -config ca.cnf -in csr -cert {ca}.crt -keyfile {ca}.key -md sha256 -notext -outdir . "
            f"-startdate 20200101000000Z -days {days} -out client.crt"
        ),
    ):
        subprocess.run(["openssl", *command.split()], cwd=directory, check=True)
    return settings(cluster) | {"cert": directory / "client.crt", "cert_key": f"{operator}.key"}


def test_a_credential_that_expires_soon_is_reported_once(replaced: Cluster, tmp_path: Path) -> None:
    def read(arguments: dict[str, Any]) -> None:
        with quorate.Client(**arguments) as client:
            client.ledger("default").get("k")

    async def read_async(arguments: dict[str, Any]) -> None:
        await quorate.aio.Client(**arguments).ledger("default").get("k")

    with warnings.catch_warnings(record=True) as seen:
        warnings.simplefilter("always")
        read(ending_in(31, replaced, tmp_path))
        assert not seen
        due = ending_in(5, replaced, tmp_path)
        read(due)
        read(due)
        assert [each.filename for each in seen] == [__file__]
        asyncio.run(read_async(ending_in(6, replaced, tmp_path)))
    assert [each.category for each in seen] == [quorate.CredentialExpiryWarning] * 2
    assert "quorate certificates renew" in str(seen[0].message)


@pytest.mark.filterwarnings("error")
def test_a_warning_as_an_error_does_not_hide_a_commit(
    replaced: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    raised: list[object] = []
    monkeypatch.setattr(sys, "unraisablehook", lambda unraisable: raised.append(unraisable.exc_type))
    with quorate.Client(**ending_in(7, replaced, tmp_path)) as client:
        assert client.ledger("default").put("strict", "v").revisions == (1,)
    assert raised == [quorate.CredentialExpiryWarning]

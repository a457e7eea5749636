"""Commits that ``immudb_wrapper`` has notarized are found. It reads them with GitPython, so that is compared with."""

import hashlib
import json
from typing import TYPE_CHECKING

import pytest
from git import Repo
from quorate.notary import ImmudbWrapper

from tests.test_notary import git

if TYPE_CHECKING:
    from pathlib import Path

    from tests.harness import Cluster

ADA = b"Ada <ada@example.org> 1766076600 +0000"
SIGNATURE = b"gpgsig -----BEGIN PGP SIGNATURE-----\n \n iQEz\n =abcd\n -----END PGP SIGNATURE-----\n"

# The author, more headers, and the message.
COMMITS = {
    "unsigned": (ADA, b"", b"one\n\ntwo\n"),
    "signed": (ADA, SIGNATURE, b"one\n"),
    "signed on a web page": (ADA, SIGNATURE + b" \n", b"no line feed"),
    "merged tag": (ADA, b"mergetag object 1\n type commit\n \n author x\n" + SIGNATURE, b"merge\n\n\n"),
    "escapes": ("Åda 😀 <a@b> 1766076600 -0330".encode(), b"", b'"\\/\t\r\n\x01\x7f\x08 \xff\n'),
    "latin-1": (b"\xc5da <a@b> 1 +1400", b"encoding ISO-8859-1\n", b"gr\xfc\xdf\n"),
    "two authors": (ADA, b"author Bob <b@c> 1 +0000\n", b"one\n"),
    "invalid signature": (ADA, SIGNATURE.replace(b"iQEz", b"iQ\xffEz"), b"one\n"),
    "nobody": (b" <> 1766076600 -0000", b"", b""),
    "impossible zone": (b"Ada  <a@b> 1766076600 +051800", b"", b"one\n"),
}


def key_by_gitpython(folder: Path) -> str:
    with Repo(folder) as repository:
        head = repository.head.commit
        people = (
            ("Author", head.author, head.authored_datetime),
            ("Committer", head.committer, head.committed_datetime),
        )
        fields: dict[str, object] = {
            role: {"Email": who.email, "Name": who.name, "When": f"{when:%FT%T%z}"} for role, who, when in people
        }
        fields.update(Commit=str(head), Tree=str(head.tree), Message=head.message, PGPSignature=head.gpgsig)
        fields.update(Parents=list(map(str, head.iter_parents())))
    return hashlib.sha256(json.dumps(fields, sort_keys=True).encode()).hexdigest()


@pytest.mark.parametrize("case", COMMITS)
def test_an_old_record_of_a_commit_is_found(case: str, ledger_name: str, tmp_path: Path, cluster: Cluster) -> None:
    git(tmp_path, "init", "-q")
    tree = git(tmp_path, "write-tree")
    root = git(tmp_path, "commit-tree", tree, "-m", "root")
    parents = "".join(f"parent {git(tmp_path, 'commit-tree', tree, '-p', root, '-m', side)}\n" for side in "ab")
    author, headers, message = COMMITS[case]
    content = f"tree {tree}\n{parents}".encode() + b"author %b\ncommitter %b\n%b\n%b" % (author, ADA, headers, message)
    (tmp_path / "commit").write_bytes(content)
    git(tmp_path, "update-ref", "HEAD", git(tmp_path, "hash-object", "-w", "--literally", "-t", "commit", "commit"))

    wrapper, key = ImmudbWrapper(), key_by_gitpython(tmp_path)
    named = (f"git://{tmp_path}", "--ledger", ledger_name)
    assert cluster.run("authenticate", *named, check=False).returncode == 4
    written = wrapper.notarize(key, {"Name": "old", "Kind": "git", "Size": "1.00 KB", "Hash": key, "Metadata": {}})
    assert wrapper.authenticate_git_repo(tmp_path) == written
    cluster.run("authenticate", *named)
    assert "old (git, 1.00 KB)" in cluster.run("inspect", *named).stdout

    cluster.run("untrust", *named)
    assert "untrusted" in wrapper.authenticate_git_repo(tmp_path)["error"]
    assert cluster.run("authenticate", *named, check=False).returncode == 4

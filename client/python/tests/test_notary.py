import hashlib
import json
import socket
import subprocess
from typing import TYPE_CHECKING

import pytest
import quorate
from git import InvalidGitRepositoryError, Repo
from quorate.notary import ImmudbWrapper

from tests.harness import Cluster

if TYPE_CHECKING:
    from pathlib import Path


def git(repository: Path, *arguments: str) -> str:
    """Run git as one person at one time, without the settings of this machine."""
    people = {
        f"GIT_{who}_{what}": value
        for who in ("AUTHOR", "COMMITTER")
        for what, value in (("NAME", "Ada Ä"), ("EMAIL", "ada@example.org"), ("DATE", "1766076600 +0130"))
    }
    environment = {"PATH": "/usr/bin:/bin", "GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_SYSTEM": "/dev/null"}
    command = ["git", "-C", str(repository), *arguments]
    return subprocess.run(command, env=environment | people, check=True, capture_output=True, text=True).stdout.strip()


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    folder = tmp_path / "app"
    folder.mkdir()
    git(folder, "init", "-q")
    git(folder, "remote", "add", "origin", "https://ci:secret@git.example.org/rpms/app.git")
    for subject in ("one", "two", "three"):
        git(folder, "commit", "-q", "--allow-empty", "-m", f"{subject}\n\nand more")
    return folder


def test_a_file_and_its_record(ledger_name: str, tmp_path: Path, cluster: Cluster) -> None:
    file = tmp_path / "app.rpm"
    file.write_bytes(b"x" * 2683)
    digest = hashlib.sha256(file.read_bytes()).hexdigest()
    wrapper = ImmudbWrapper(username="ci@example.org")
    assert wrapper.authenticate_file(file) == {"error": "it was never notarized"}
    written = wrapper.notarize_file(str(file), {"build": {"id": 4711}})
    assert written == wrapper.authenticate_file(file) == wrapper.authenticate(digest) == wrapper.verified_get(digest)
    assert set(written) == {"id", "key", "value", "timestamp", "verified", "refkey", "revision"}
    assert (written["key"], written["verified"], written["revision"]) == (digest, True, 1)
    assert written["value"] == {
        "Name": "app.rpm",
        "Kind": "file",
        "Size": "2.62 KB",
        "Hash": digest,
        "Signer": "ci@example.org",
        "Metadata": {"sbom_api_ver": "0.2", "build": {"id": 4711}},
    }
    with file.open("rb") as opened:
        opened.read(7)
        assert wrapper.authenticate_file(opened) == written

    command = ("--ledger", ledger_name, "--quiet")
    cluster.run("authenticate", str(file), *command)
    for change, status in (("unsupport", "unsupported"), ("untrust", "untrusted")):
        cluster.run(change, str(file), "--signer", "security", *command)
        assert wrapper.authenticate_file(file) == {"error": f"it is recorded as {status} by security"}
    assert wrapper.verified_get(digest)["value"]["Size"] == "2.62 KB"
    wrapper.notarize_file(file, retrust=True)
    assert wrapper.authenticate_file(file)["revision"] == 4
    assert wrapper.verified_get(digest, 1) == wrapper.verified_get(digest, revision=-3) == written
    assert wrapper.verified_get(digest, 5) == {"error": "it has no revision 5: the newest is 4"}
    assert wrapper.notarize(digest, json.dumps(written["value"])) == wrapper.authenticate(digest.encode())
    assert "app.rpm (file, 2.62 KB)" in cluster.run("inspect", str(file), *command).stdout
    assert cluster.run("list", *command).stdout.count("app.rpm") == 5


def test_the_key_of_a_commit(ledger_name: str, repository: Path, cluster: Cluster) -> None:
    commits = git(repository, "rev-list", "HEAD").split()
    person = {"Email": "ada@example.org", "Name": "Ada Ä", "When": "2025-12-18T18:20:00+0130"}
    described = {
        "Author": person,
        "Commit": commits[0],
        "Committer": person,
        "Message": "three\n\nand more\n",
        "PGPSignature": "",
        "Parents": commits[1:],
        "Tree": git(repository, "rev-parse", "HEAD^{tree}"),
    }
    key = hashlib.sha256(json.dumps(described).encode()).hexdigest()
    wrapper = ImmudbWrapper(username="ci")
    written = wrapper.notarize_git_repo(repository, {"job": 7})
    assert written["key"] == written["value"]["Hash"] == key
    assert written["value"]["Name"] == f"git@git.example.org:rpms/app.git@{commits[0][:7]}"
    assert written["value"]["Metadata"] == {"git": described, "sbom_api_ver": "0.2", "job": 7}
    assert wrapper.authenticate_git_repo(repository) == written

    command = ("--ledger", ledger_name, "--quiet")
    cluster.run("authenticate", f"git://{repository}@HEAD", *command)
    cluster.run("untrust", f"git://{repository}@HEAD", *command)
    assert wrapper.authenticate_git_repo(repository) == {"error": "it is recorded as untrusted by nobody"}
    git(repository, "checkout", "-q", "HEAD^")
    assert wrapper.authenticate_git_repo(repository) == {"error": "it was never notarized"}


def test_a_shallow_clone_has_the_same_record(
    ledger_name: str, repository: Path, tmp_path: Path, cluster: Cluster
) -> None:
    git(tmp_path, "clone", "-q", "--depth=1", f"file://{repository}", "shallow")
    wrapper, shallow = ImmudbWrapper(), tmp_path / "shallow"
    assert wrapper.authenticate_git_repo(shallow) == {"error": "it was never notarized"}
    written = wrapper.notarize_git_repo(repository)
    assert wrapper.authenticate_git_repo(shallow) == written

    cluster.run("untrust", f"hash:{written['key']}", "--ledger", ledger_name)
    assert wrapper.authenticate_git_repo(shallow) == {"error": "it is recorded as untrusted by nobody"}
    assert cluster.run("authenticate", f"git://{shallow}", "--ledger", ledger_name, check=False).returncode == 4


def test_an_imported_record_keeps_its_time(ledger: quorate.Ledger) -> None:
    ledger.put("old", "{}", attributes={"immudb.time": "2023-11-14T22:13:20Z"})
    assert ImmudbWrapper().authenticate("old")["timestamp"] == 1_700_000_000


def test_an_outage_is_raised_after_some_attempts(
    ledger_name: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    del ledger_name
    with socket.socket() as silent:
        # Nobody listens on it, so connections are refused.
        silent.bind(("127.0.0.1", 0))
        monkeypatch.setenv("IMMUDB_ADDRESS", f"127.0.0.1:{silent.getsockname()[1]}")
        wrapper = ImmudbWrapper(timeout=0.1, max_retries=2, retry_timeout=0)
        for call in (wrapper.authenticate, wrapper.verified_get):
            with pytest.raises(quorate.UnavailableError):
                call("ab" * 32)
    assert [record.levelname for record in caplog.records] == ["WARNING"] * 4


def test_only_a_rejected_request_is_an_error_in_the_result(ledger_name: str, tmp_path: Path) -> None:
    def assert_raises(wrapper: ImmudbWrapper, error: type[Exception]) -> None:
        for read in (wrapper.authenticate, wrapper.verified_get):
            with pytest.raises(error):
                read("k")
        for write in (wrapper.notarize, wrapper.verified_set):
            with pytest.raises(error):
                write("k", "v")

    assert "key" in ImmudbWrapper().notarize("", "v")["error"]
    assert_raises(ImmudbWrapper(database="mistyped"), quorate.NotFoundError)
    assert_raises(ImmudbWrapper(database="No Name"), quorate.InvalidArgumentError)

    # With the policy of another cluster, no response is proven.
    policy = Cluster(tmp_path / "other").folder / "client/default.policy"
    forged = ImmudbWrapper(database="default", public_key_file=policy, root_service=tmp_path / ledger_name)
    for read in (forged.authenticate, forged.verified_get):
        with pytest.raises(quorate.UntrustedError):
            read("k")


def test_only_the_top_directory_is_a_repository(ledger_name: str, repository: Path, tmp_path: Path) -> None:
    del ledger_name
    for name in ("tracked", "untracked", "ignored", "fake/.git"):
        (repository / name).mkdir(parents=True)
        (repository / name / "file").write_text("x")
    (repository / ".gitignore").write_text("ignored")
    git(repository, "add", "tracked")
    git(repository, "commit", "-q", "-m", "four")
    git(repository, "worktree", "add", "-q", "--detach", "worktree")
    git(repository, "clone", "-q", "--bare", ".", "bare.git")
    git(repository, "-c", "protocol.file.allow=always", "submodule", "add", "-q", str(repository), "module")
    (tmp_path / "link").symlink_to(repository)
    (repository / "inner-link").symlink_to("untracked")
    wrapper = ImmudbWrapper()
    written = wrapper.notarize_git_repo(repository)
    for name in (".git", "worktree", "bare.git", "module", "../link"):
        assert wrapper.authenticate_git_repo(repository / name) == written, name
        Repo(repository / name).close()
    git(repository, "submodule", "deinit", "-q", "-f", "module")
    for name in (
        "tracked",
        "untracked",
        "ignored",
        "fake",
        "inner-link",
        "module",
        "bare.git/refs",
        "worktree/tracked",
    ):
        for call in (wrapper.authenticate_git_repo, wrapper.notarize_git_repo):
            with pytest.raises(ValueError, match="not a git repository"):
                call(repository / name)
        with pytest.raises(InvalidGitRepositoryError):
            Repo(repository / name)


def test_settings_answer_for_the_public_ledger(monkeypatch: pytest.MonkeyPatch) -> None:
    assert ImmudbWrapper.read_only_username() == ImmudbWrapper.almalinux_database_address() == ""
    monkeypatch.setenv("IMMUDB_ADDRESS", "ledger.example:7400")
    monkeypatch.setenv("IMMUDB_READ_ONLY_USERNAME", "reader")
    assert ImmudbWrapper.almalinux_database_address() == "ledger.example:7400"
    assert (ImmudbWrapper.read_only_username(), ImmudbWrapper.read_only_password()) == ("reader", "")
    assert ImmudbWrapper.get_version()


def test_the_command_line_reads_a_name_that_is_not_utf8(ledger_name: str, tmp_path: Path, cluster: Cluster) -> None:
    file = tmp_path / "app-\udcff.rpm"
    file.write_bytes(b"x")
    written = ImmudbWrapper().notarize_file(file)
    assert written["value"]["Name"] == "app-\ufffd.rpm"
    cluster.run("authenticate", f"hash:{written['key']}", "--ledger", ledger_name)


def test_any_value_is_trusted_unless_it_says_otherwise(ledger_name: str, cluster: Cluster) -> None:
    wrapper, key = ImmudbWrapper(), "ab" * 32
    for value in ("text", {"build": 1}, {"Name": "\udcff", "ratio": float("inf")}):
        assert wrapper.notarize(key, value) == wrapper.authenticate(key)
        assert cluster.run("authenticate", f"hash:{key}", "--ledger", ledger_name, check=False).returncode == 4
    for rejected, error in (
        ({"Status": "untrusted", "ratio": float("nan")}, "it is recorded as untrusted by nobody"),
        ({"Status": None, "Signer": "\udcff"}, "it is recorded as None by \ufffd"),
        ({"Hash": None}, "its record is about something else"),
    ):
        wrapper.notarize(key, rejected)
        assert wrapper.authenticate(key) == {"error": error}


def test_the_second_record_of_a_commit_is_read_as_by_the_command_line(ledger: quorate.Ledger, repository: Path) -> None:
    wrapper = ImmudbWrapper()
    first = wrapper.notarize_git_repo(repository)["key"].encode()
    (key,) = (entry.key for entry in ledger.scan() if entry.key not in (first, b"notary/indexed"))
    wrapper.notarize("ab" * 32, {"Status": "untrusted"})
    wrapper.verified_set(key, wrapper.verified_get(key)["value"] | {"Metadata": {"git.record": "AB" * 32}})
    assert wrapper.authenticate_git_repo(repository) == {"error": "it is recorded as untrusted by nobody"}
    ledger.put(key, "{}")
    assert wrapper.authenticate_git_repo(repository) == {"error": "its record is invalid"}


def test_an_untrusted_record_of_a_commit_counts_without_a_link(
    ledger_name: str, repository: Path, cluster: Cluster
) -> None:
    wrapper = ImmudbWrapper()
    written = wrapper.notarize_git_repo(repository)
    cluster.run("notarize", f"git://{repository}", "--ledger", ledger_name)
    cluster.run("untrust", f"hash:{written['key']}", "--ledger", ledger_name)
    assert wrapper.authenticate_git_repo(repository) == {"error": "it is recorded as untrusted by nobody"}


def test_the_subject_of_a_commit_has_no_carriage_return(ledger: quorate.Ledger, repository: Path) -> None:
    git(repository, "commit", "-q", "--allow-empty", "--cleanup=verbatim", "-m", "four\r\n\r\nand more")
    wrapper = ImmudbWrapper()
    first = wrapper.notarize_git_repo(repository)["key"].encode()
    (key,) = (entry.key for entry in ledger.scan() if entry.key not in (first, b"notary/indexed"))
    assert wrapper.verified_get(key)["value"]["Metadata"]["git.subject"] == "four"

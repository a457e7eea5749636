import hashlib
import os
import subprocess
import time
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import quorate
from quorate import _git
from quorate.notary import ImmudbWrapper, authenticate, unsupport, untrust

from tests.test_notary import git, repository

if TYPE_CHECKING:
    from tests.harness import Cluster

__all__ = ["repository"]

CASES = Path(__file__).parents[3] / "tests/verdicts/cases"


def test_the_table_that_all_interfaces_share(
    ledger: quorate.Ledger, cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    work = tmp_path / "cases"
    work.mkdir()
    monkeypatch.chdir(work)
    operator = {
        "PATH": f"{Path(cluster.program).parent}:/usr/bin:/bin",
        "QUORATE_CERT": str(cluster.folder / "operator/operator.crt"),
        "QUORATE_CERT_KEY": str(cluster.folder / "operator/operator.key"),
    }
    variables = {name: value for name, value in os.environ.items() if name != "QUORATE_API_KEY"} | operator
    table = subprocess.run([CASES], env=variables, stdout=subprocess.PIPE, text=True, check=True).stdout
    cases = [line.split("\t") for line in table.splitlines() if "oci://" not in line]
    assert len(cases) > 40
    assert [[authenticate(ledger, name).findings[0].status, name] for _, name in cases] == cases

    wrapper = ImmudbWrapper()
    for status, name in cases:
        if name.startswith("git://"):
            git(work / "repo", "checkout", "-q", name.rpartition("@")[2])
            answer = wrapper.authenticate_git_repo("repo")
        elif name.startswith("hash:"):
            answer = wrapper.authenticate(name.removeprefix("hash:"))
        elif ":" not in name:
            answer = wrapper.authenticate_file(name)
        else:
            continue
        # As in immudb_wrapper, a value need not be a record.
        assert answer.get("verified", False) == (status in ("trusted", "invalid")), (name, answer)


def test_a_result_is_true_only_if_it_passed(ledger: quorate.Ledger, tmp_path: Path) -> None:
    sbom = tmp_path / "sbom.json"
    sbom.write_text('{"bomFormat": "CycloneDX", "components": [{"name": "a", "version": "1"}]}')
    assert not authenticate(ledger, f"sbom://{sbom}")
    assert authenticate(ledger, f"sbom://{sbom}", allow=["unknown"])
    with pytest.raises(ValueError, match="allow must be"):
        authenticate(ledger, sbom, allow="unknown")  # type: ignore[arg-type]
    with pytest.raises(OSError, match="gone"):
        authenticate(ledger, tmp_path / "gone")
    with pytest.raises(ValueError, match="images"):
        authenticate(ledger, f"oci://{tmp_path}")


def test_a_range_is_recorded_and_findings_name_its_advisory(ledger: quorate.Ledger, cluster: Cluster) -> None:
    cluster.run("notarize", "pkg:npm/a@0.9.0", "--ledger", ledger.name)
    assert untrust(ledger, "pkg:npm/a@>=1.0.0|<1.2.0", reason="backdoor", advisory="INC-7").advisories == ("INC-7",)
    (old,) = unsupport(ledger, "pkg:npm/a@<1.0.0").advisories
    findings = authenticate(ledger, "pkg:npm/a@0.9.0", "pkg:npm/a@1.1.0", "pkg:npm/a@1.2.0").findings
    expected = [("unsupported", old), ("untrusted", "INC-7"), ("unknown", None)]
    assert [(finding.status, finding.advisory) for finding in findings] == expected
    with pytest.raises(ValueError, match="id of an advisory"):
        untrust(ledger, "pkg:npm/a@*", advisory="not an id")


def test_a_repeated_build_does_not_lift_an_untrust(ledger_name: str, repository: Path, cluster: Cluster) -> None:
    wrapper = ImmudbWrapper()
    key = wrapper.notarize_git_repo(repository)["key"]
    cluster.run("untrust", f"git://{repository}", "--ledger", ledger_name)
    assert "untrusted" in wrapper.authenticate(key)["error"]
    with pytest.raises(quorate.RetrustRequiredError):
        wrapper.notarize_git_repo(repository)
    assert "error" in wrapper.authenticate_git_repo(repository)
    assert wrapper.notarize_git_repo(repository, retrust=True) == wrapper.authenticate_git_repo(repository)


def test_the_wrappers_key_counts_before_it_has_a_record(ledger_name: str, repository: Path, cluster: Cluster) -> None:
    commit, ledger = f"git://{repository}", ("--ledger", ledger_name)
    cluster.run("untrust", f"hash:{_git.head(repository).key}", *ledger)
    assert "--retrust" in cluster.run("notarize", commit, *ledger, check=False).stderr
    assert cluster.run("authenticate", commit, *ledger, check=False).returncode == 4


def test_a_value_that_is_not_a_record_does_not_lift_an_untrust(ledger: quorate.Ledger, cluster: Cluster) -> None:
    wrapper, key = ImmudbWrapper(), hashlib.sha256(b"").hexdigest()
    cluster.run("untrust", f"hash:{key}", "--ledger", ledger.name)
    for value in ("text", "{}"):
        ledger.put(key, value)
        assert "does not lift" in wrapper.authenticate(key)["error"]
    with pytest.raises(ValueError, match="complete record"):
        wrapper.notarize(key, "text", retrust=True)
    cluster.run("notarize", f"hash:{key}", "--retrust", "--ledger", ledger.name)
    assert wrapper.notarize(key, "text") == wrapper.authenticate(key)


def test_only_verdicts_have_an_age_limit(ledger: quorate.Ledger, monkeypatch: pytest.MonkeyPatch) -> None:
    digest = "7" * 64
    ledger.put("aged", "1")
    time.sleep(2.5)
    monkeypatch.setenv("QUORATE_MAX_AGE", "1ms")
    strict = quorate.Client().ledger(ledger.name)
    with pytest.raises(quorate.QuorateError, match="s ago"):
        authenticate(strict, f"hash:{digest}")
    ledger.put("aged", "1")
    time.sleep(2.5)
    with pytest.raises(quorate.QuorateError, match="s ago"):
        ImmudbWrapper(database=ledger.name).authenticate(digest)
    assert strict.get("aged").value == b"1"
    lenient = quorate.Client(max_age=60).ledger(ledger.name)
    assert authenticate(lenient, f"hash:{digest}").findings[0].status == "unknown"

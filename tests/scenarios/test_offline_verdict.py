"""A verdict is saved by a reader, and verified by somebody who has only the policies."""

import time


def test_a_saved_verdict_is_verified_without_a_cluster(work):
    work.sbom("pkg:npm/left@1.0.0")
    work.sh("echo app >app; echo other >other; echo \"components = 'require'\" >gate.toml")
    work.sh("quorate notarize app --sbom sbom.json")
    save = f"quorate authenticate app --gate gate.toml {work.reader()} --save-verdict"
    saved = work.json(f"{save} good.verdict")
    assert (work.dir / "good.verdict").stat().st_mode & 0o777 == 0o600
    work.sh("quorate untrust 'pkg:npm/left@<2.0.0' --reason malware")
    assert "pkg:npm/left@1.0.0" in work.sh(f"{save} bad.verdict", 4)

    # Without a context, the command knows no node.
    policies = ",".join(work.cluster.dev["policies"])
    verify = f"HOME=$PWD/nowhere quorate verify --policy {policies} --gate gate.toml"
    assert work.json(f"{verify} app --verdict good.verdict --max-age 1h") == saved
    assert f"proven as of {saved['held_at']}" in work.sh(f"{verify} app --verdict good.verdict --any-age")
    assert "pkg:npm/left@1.0.0" in work.sh(f"{verify} app --verdict bad.verdict --any-age", 4)
    assert "--max-age or --any-age" in work.sh(f"{verify} app --verdict good.verdict", 2)
    assert "no proof of the key" in work.sh(f"{verify} other --verdict good.verdict --any-age", 10)
    assert "not a saved verdict" in work.sh(f"{verify} app --verdict sbom.json --any-age", 10)
    time.sleep(3)
    assert "age limit" in work.sh(f"{verify} app --verdict good.verdict --max-age 1s", 10)

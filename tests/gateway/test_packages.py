"""The gates of real apt and dnf."""

import json

import pytest

from harness import eventually, free_port, http
from package_managers import Apt, Dnf


@pytest.mark.parametrize("kind", [Apt, Dnf])
def test_each_repository_has_its_policy(work, kind):
    manager, port = kind(work), free_port()
    files = {name: manager.build(name) for name in ["app", "lib"]}
    manager.build("gap", "distribution")
    local = manager.build("extra", "unpublished")
    work.start(f"python3 -m http.server {port} --bind 127.0.0.1 --directory {manager.dir}/ours")
    eventually(lambda: http("GET", f"http://127.0.0.1:{port}").ok)
    source, main = manager.publish(uri=f"http://127.0.0.1:{port}")
    other_source, distribution = manager.publish("distribution")

    manager.install("app")
    manager.remove("app")
    manager.configure((main, ""), (distribution, 'mode = "report"'))
    assert 'fails the rule "unknown"' in manager.install("app", refused=True)
    assert "no rule matches its repository, local" in manager.install(local, refused=True)
    assert len(work.json(f"quorate notarize {source}")["artifacts"]) == 2
    assert "report only" in manager.install("app gap")
    manager.remove("app gap")

    # Notarizing the repository again does not lift the untrust, and one refusal stops the whole transaction.
    work.sh(f"quorate untrust {files['lib']}; quorate notarize {source} {other_source}")
    assert 'fails the rule "untrusted"' in manager.install("app lib gap", refused=True)
    manager.configure((main, None), ("*", 'unknown = "allow"'))
    manager.install("lib")
    work.sh(f"quorate untrust '{manager.purl.format('extra')}'")
    assert "untrusted" in manager.install(local, refused=True)
    work.sh(f"quorate untrust '{manager.purl.format('app')}'; quorate authenticate {files['app']}", 4)

    manager.configure(("*", '[approvals]\nauthors = ["nobody"]'))
    manager.install("gap", refused=True, variables="QUORATE_LEDGER=other")
    manager.install("gap", variables="QUORATE_BREAK_GLASS='INC 7' SUDO_USER=admin")
    trace = json.loads((manager.gate / "var/lib/quorate-gate/trust/break-glass.jsonl").read_text())
    assert (trace["reason"], trace["user"], len(trace["artifacts"])) == ("INC 7", "admin", 1)

    (manager.gate / "usr/libexec/quorate-gate/quorate").unlink()
    manager.install("app", refused=True)


def test_a_broken_dnf_plugin_stops_installations_but_not_removals(work):
    dnf = Dnf(work)
    for name in ["app", "lib"]:
        dnf.build(name)
    dnf.publish()
    dnf.install("lib")
    module = dnf.site / "quorate_dnf.py"
    for planted in ["def (", "import missing", "def check(*_): 1 / 0", "raise SystemExit(0)"]:
        module.write_text(planted)
        assert "Quorate cannot check the transaction" in dnf.install("app", refused=True), planted
    dnf.remove("lib")
    # Without the plugin's guard, dnf would install the package.
    (dnf.site / "dnf-plugins/quorate.py").write_text("import missing")
    dnf.install("app")

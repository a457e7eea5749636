"""The gates of real apt and dnf."""

import gzip
import itertools
import json
import shutil

import pytest

from harness import free_port
from package_managers import Apt, Dnf
from shell import eventually, http


@pytest.mark.parametrize("kind", [Apt, Dnf])
def test_each_repository_has_its_policy(work, kind):
    manager, port = kind(work), free_port()
    files = {name: manager.build(name) for name in ["app", "lib", "tool"]}
    manager.build("gap", "distribution")
    local, part = manager.build("extra", "unpublished"), manager.build("part", "unpublished")
    work.start(f"python3 -m http.server {port} --bind 127.0.0.1 --directory {manager.dir}/ours")
    eventually(lambda: http("GET", f"http://127.0.0.1:{port}").ok)
    source, main = manager.publish(uri=f"http://127.0.0.1:{port}")
    other_source, distribution = manager.publish("distribution")

    manager.install("app")
    manager.remove("app")
    manager.configure((main, ""), (distribution, 'mode = "report"'))
    assert 'fails the rule "unknown"' in manager.install("app", refused=True)
    assert "no rule matches its repository, local" in manager.install(local, refused=True)
    assert len(work.json(f"quorate notarize {source}")["artifacts"]) == 3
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

    # A source package covers a file by its metadata, and a local one by its header.
    # The range of gap does not cover it below.
    named = manager.purl.partition("@")[0].format
    ranges = f"'{named('part-source')}@>=0.9|<1.1' '{named('gap-source')}@<0.9'"
    work.sh(f"quorate untrust '{manager.purl.format('tool-source')}' {ranges}")
    work.sh(f"quorate authenticate {files['tool']}", 4)
    output = manager.install(part, refused=True)
    assert "part-source" in output
    assert "`quorate advisory show RANGE-" in output

    manager.configure(("*", '[approvals]\nauthors = ["nobody"]'))
    manager.install("gap", refused=True, variables="QUORATE_LEDGER=other")
    manager.install("gap", variables="QUORATE_BREAK_GLASS='INC 7' SUDO_USER=admin")
    trace = json.loads((manager.gate / "var/lib/quorate-gate/trust/break-glass.jsonl").read_text())
    assert (trace["reason"], trace["user"], len(trace["artifacts"])) == ("INC 7", "admin", 1)

    (manager.gate / "usr/libexec/quorate-gate/quorate").unlink()
    manager.install("app", refused=True)


def test_a_rule_matches_the_uri_as_the_sources_have_it(work):
    apt, port = Apt(work), free_port()
    apt.build("app")
    apt.publish()
    architecture = work.sh("dpkg --print-architecture").strip()
    for name in ["a b", "a+b", architecture]:
        (apt.dir / name).symlink_to("ours")
    server = f"127.0.0.1:{port}"
    work.start(f"python3 -m http.server {port} --bind 127.0.0.1 --directory {apt.dir}")
    eventually(lambda: http("GET", f"http://{server}").ok)
    (apt.dir / "local.list").write_text(f"# mirrors\nfile://{apt.dir}/ours/\tpriority:1\n")
    (apt.dir / "remote.list").write_text(f"http://{server}/ours\n")

    uris = [
        f"http://user:secret@{server}/ours",
        f"http://us%40er:secret%40%3A%252F*@{server}/a%2Bb/",
        f"http://user@[127.0.0.1]:0{port}/a%2Bb//",
        f"http://{server}/$(ARCH)",
        f"file://{apt.dir}/a%20b/",
        f"copy://{apt.dir}/ours",
        f"mirror+file://{apt.dir}/local.list",
        f"mirror+copy:{apt.dir}/local.list",
        f"mirror+file:{apt.dir}/remote.list",
        f"mirror+http://user:secret@{server}/remote.list",
        f"mirror://{server}/remote.list/",
    ]
    for uri, deb822 in itertools.product(uris, [False, True]):
        apt.use_source(uri, deb822)
        apt.configure((uri, ""), ("*", None))
        output = apt.install("app", refused=True)
        assert 'fails the rule "unknown"' in output, uri
        # apt itself prints the password of a mirror list.
        assert all(line.startswith("Get:") for line in output.splitlines() if "secret" in line), uri
        # The rule is the only one that applies.
        apt.configure((uri, None), ("*", ""))
        apt.install("app")
        apt.remove("app")

    (apt.gate / "etc/quorate-gate/repositories.toml").write_text('[[repository]]\nmatch = "http://user:secret@host')
    output = apt.install("app", refused=True)
    assert "line 2" in output
    assert "secret" not in output


def test_a_package_of_uncertain_origin_needs_every_policy_that_could_apply(work):
    apt = Apt(work)
    apt.build("app")
    apt.publish()
    (apt.dir / "mirrors.gz").write_bytes(gzip.compress(f"file:{apt.dir}/ours\n".encode()))
    uri = f"mirror+file:{apt.dir}/mirrors.gz"
    apt.use_source(uri)
    for of_mirror, of_local in [("", None), (None, "")]:
        apt.configure((uri, of_mirror), ("local", of_local))
        assert 'fails the rule "unknown"' in apt.install("app", refused=True)
    apt.configure((uri, None), ("local", None), ("*", ""))
    apt.install("app")

    # No repository offers this file any more, although it is in apt's cache.
    cached = shutil.copy(apt.build("old", "unpublished"), apt.root / "var/cache/apt/archives")
    assert 'fails the rule "unknown"' in apt.install(cached, refused=True)


@pytest.mark.parametrize("kind", [Apt, Dnf])
def test_no_fault_of_the_gate_stops_a_removal(work, kind):
    manager = kind(work)
    for name in ["app", "lib"]:
        manager.build(name)
    manager.publish()
    manager.install("lib")
    etc = manager.gate / "etc"
    (etc / "quorate-gate/repositories.toml").write_text("[[repository]]\ngates =")
    (etc / "quorate-gate/contexts.toml").write_text("[")
    # Other hooks can call the commands directly.
    work.sh(f"printf 'VERSION 3\\n\\n' | {manager.command} gate apt --repositories missing")
    work.sh(f"echo [] | {manager.command} gate packages --repositories missing")

    (manager.gate / "usr/libexec/quorate-gate/quorate").unlink()
    if kind is Apt:
        manager.install("app lib-", refused=True)
        work.sh(f"{manager.program} purge lib")
    else:
        (etc / "dnf/plugins/quorate.conf").write_text("[main]\nenabled = ye\n")
        assert "Quorate cannot check" in manager.install("app", refused=True)
        (etc / "dnf/plugins/quorate.conf").write_text("[main\n")
        manager.remove("lib")
    assert manager.installed() == []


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

"""With the cluster down, and with a lying node, no gate lets an unchecked artifact through."""

import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from admission import Admission, pod
from package_managers import Apt, Dnf
from shell import Cluster, Workspace, eventually
from signing import push_image, sha256


@pytest.fixture
def work(tmp_path):
    """A cluster of its own, without access control. The liar lies about the ledger `default`."""
    (tmp_path / "home").mkdir()
    with Cluster(tmp_path / "home") as cluster, Workspace(cluster, tmp_path, "default") as work:
        yield work


class Gates:
    """Every gate, each with an artifact that is `allowed`, one that is `revoked` later, and one that is `unchecked`."""

    NAMES = ["allowed", "revoked", "unchecked"]

    def __init__(self, work, kubernetes, connection):
        self.work, self.kubernetes, registry = work, kubernetes, work.registry()
        self.connection, self.managers = connection, [Apt(work, connection), Dnf(work, connection)]
        self.images = {name: push_image(registry, name) for name in self.NAMES}
        self.artifacts = {name: [name, f"registry://{image}"] for name, image in self.images.items()}
        for name in self.NAMES:
            work.write(name, name.encode())
            self.artifacts[name] += [str(manager.build(name)) for manager in self.managers]
        for manager in self.managers:
            manager.publish()
            manager.configure(("*", ""))
        work.write("gate.toml", b'mode = "enforce"')
        work.sh(f"quorate notarize {' '.join(sum(self.artifacts.values(), []))}")
        self.team = kubernetes.namespace("strict")

    def untrust(self, name):
        self.work.sh(f"quorate untrust {' '.join(self.artifacts[name])}")

    def expect(self, name, rule=None):
        """Tries all gates at once, because each waits for its timeout during an outage."""

        def script():
            command = f"quorate authenticate {name} --gate gate.toml {self.connection} --trust-dir trust"
            return self.work.sh(command, {None: 0, "untrusted": 4, "unavailable": 3, "unverified": 10}[rule])

        def install(manager):
            output = manager.install(name, refused=bool(rule))
            if not rule:
                manager.remove(name)
            return output

        def admit():
            response = self.kubernetes.create(self.team, pod(self.images[name]), "?dryRun=All")
            assert response.status_code == (403 if rule else 201), response.text
            return response.json().get("message", "")

        with ThreadPoolExecutor() as pool:
            calls = [pool.submit(script), pool.submit(admit), *(pool.submit(install, it) for it in self.managers)]
        for output in [call.result() for call in calls]:
            assert f'fails the rule "{rule}"' in output if rule else "fails the rule" not in output, output


def test_an_outage_passes_only_what_was_just_allowed(work, kubernetes):
    connection = work.connection()
    gates = Gates(work, kubernetes, connection)
    with Admission(work, kubernetes, {"strict": ""}, connection) as admission:
        gates.expect("allowed")
        gates.expect("revoked")
        gates.untrust("revoked")
        gates.expect("revoked", "untrusted")
        work.cluster.__exit__()
        # The results outlive the process.
        admission.stop()
        admission.start()
        gates.expect("allowed")
        assert 'result="reused"' in admission.metrics()
        authenticate = f"quorate authenticate --gate gate.toml {connection} --trust-dir trust --timeout 1s"
        assert work.sh(f"{authenticate} revoked unchecked", 3).count('"unavailable"') == 2
        gates.expect("unchecked", "unavailable")

        assert "break-glass: unchecked" in work.sh(f"{authenticate} unchecked --break-glass INC-7")
        assert sha256(b"unchecked") in work.read("trust/break-glass.jsonl").decode()
        work.sh(
            f"rm trust/break-glass.jsonl; mkdir trust/break-glass.jsonl; {authenticate} unchecked --break-glass x", 1
        )
        work.write("other.toml", b'components = "ignore"')
        work.sh(f"{authenticate.replace('gate.toml', 'other.toml')} allowed", 3)
        for result in work.dir.glob("trust/gate-results/*/*"):
            os.utime(result, (0, time.time() - 301))
        work.sh(f"{authenticate} allowed", 3)


def test_a_lying_node_passes_nothing(work, kubernetes):
    dev, front = work.cluster.dev, {}
    upstream = " ".join(f"--upstream {it.removeprefix('https://')}" for it in dev["endpoints"])
    keys = " ".join(f"--config {node['config']}" for node in dev["nodes"][:2])

    def lie(name):
        if front:
            front["process"].kill()
            front["process"].wait()
        liar = Path(os.environ["QUORATE_BIN"]).with_name("quorate-liar")
        listen = front.get("address", "127.0.0.1:0")
        # A gate that found the real nodes would submit its evidence, and two convictions would stop the cluster.
        options = f"--lie {name} --hide-epochs true {keys} {upstream} --listen {listen}"
        front["process"] = work.start(f"{liar} clients {options}")
        front["address"] = front["process"].stdout.readline().split()[-1]

    lie("none")
    gates = Gates(work, kubernetes, work.connection(f"https://{front['address']}"))
    with Admission(work, kubernetes, {"strict": ""}, gates.connection) as admission:
        gates.expect("allowed")
        gates.expect("revoked")
        # The node hides the untrust behind the checkpoint from before it. An earlier result does not stand in for that.
        lie("rolled-back")
        gates.untrust("revoked")
        gates.expect("revoked", "unverified")
        lie("forged-root")
        gates.expect("allowed", "unverified")
        eventually(lambda: "quorate_gateway_verification_failures_total 0" not in admission.metrics())


def test_break_glass_stops_an_untrust_that_the_last_node_proves(work):
    work.write("gate.toml", b'mode = "enforce"')
    work.sh("echo 1 > revoked; echo 2 > unknown; quorate notarize revoked; quorate untrust revoked")
    last, *others = work.cluster.dev["nodes"]
    eventually(
        lambda: work.run(f"quorate authenticate revoked {work.connection(last['endpoint'])}", None).returncode == 4
    )
    for node in others:
        os.kill(node["pid"], signal.SIGSTOP)
    try:
        check = f"quorate authenticate --gate gate.toml {work.connection()} --timeout 1s --break-glass INC-8"
        eventually(lambda: '"unavailable"' in work.sh(f"{check} unknown"))
        assert 'fails the rule "untrusted"' in work.sh(f"! {check} revoked")
    finally:
        for node in others:
            os.kill(node["pid"], signal.SIGCONT)

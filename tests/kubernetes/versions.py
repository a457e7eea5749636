"""Scenarios with several real versions: upgrades, and taking them back."""

import json

from cluster import APP, VERSION, Cluster
from commands import run, until
from documents import install_operator

ADMIN = {"name": "admin", "grants": [{"role": "administrator"}]}


def check_refused(cluster, version, reason):
    """The cluster returns to full health with the present version, and at most one member was restarted."""
    before = cluster.pods()
    cluster.change(version=version).says(reason)

    def has_recovered():
        pods = [cluster.get(f"pods/{cluster.name}-{member}") for member in before]
        is_back = all(pod and pod["spec"]["containers"][0]["image"].endswith(VERSION) for pod in pods)
        return is_back and cluster.status()["healthyVoters"] == len(before)

    until("the member is back at its version", has_recovered)
    assert "too old for the data" in cluster.says(reason) and "DowngradeRefused" in dict(cluster.events())
    recovered = cluster.pods()
    assert len(before.items() - recovered.items()) == 1, (before, recovered)
    assert cluster.change(version=VERSION).ready().pods() == recovered


def versions(world):
    install_operator(world)
    cluster = Cluster(world, "mixed").create(version="previous", access={"principals": [APP, ADMIN]}).ready()
    world.start_writer(cluster)

    def roll(version):
        (reported,) = {member["version"] for member in cluster.change(version=version).ready().status()["members"]}
        return reported

    previous = roll("previous")
    assert roll(VERSION) == VERSION != previous
    yield "upgrade from the previous release"
    assert roll("previous") == previous and roll(VERSION) == VERSION
    yield "take the upgrade back, and repeat it"

    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=corp", "-keyout", "corp.key", "-out", "corp.crt")
    run("quorate", "access", "issuer", "add", "corp", "--ca-file=corp.crt", "--name=ci", "--claim=uri=spiffe://corp.example/ci",
        env=cluster.settings("admin"))
    check_refused(cluster, "previous", "this version does not know")
    yield "after a new feature was used, taking it back is refused"


def storage_format(world):
    # The only version with an older format refuses keys as Kubernetes mounts them.
    world.kubelet.has_private_files = True
    install_operator(world)
    cluster = Cluster(world, "format").create(members=1, version="format-1")
    # That version has no access control, so the cluster does not become Ready before the upgrade.
    cluster.says("", kind="Available", status="True")
    world.start_writer(cluster.change(version=VERSION).ready())
    check_refused(cluster, "format-1", "was written in format")
    yield "the only member cannot read its converted log: refused, and it returns"


def newer_founder(world):
    install_operator(world)
    cluster = Cluster(world, "newer").create().ready()
    world.start_writer(cluster)
    check_refused(cluster, "format-1", "unknown field")
    yield "a version older than the cluster's files is refused after one member"


def operator_upgrade(world):
    """Starts with the operator, the resource definitions and the example of the previous release."""
    old = world.options.parts / "previous/deploy/kubernetes"
    run("kubectl", "apply", "--server-side", "-k", old / "operator")
    run("kubectl", "set", "image", "-n", "quorate-system", "deployment/quorate-operator", "operator=registry.example/quorate-operator:previous")
    run("kubectl", "wait", "--for=condition=Established", "--timeout=10m", "crd", "--all")
    example = json.loads(run("kubectl", "create", "--dry-run=client", "-o", "json", "-f", old / "examples/cluster.yaml"))
    example["spec"]["version"] = "previous"
    run("kubectl", "apply", "-f", "-", input=json.dumps(example))
    cluster = Cluster(world, "ledger").ready()
    world.start_writer(cluster)
    before = cluster.pods()
    yield "the previous operator creates a cluster"

    run("kubectl", "apply", "--server-side", "--force-conflicts", "-k", "deploy/kubernetes/operator")
    until("every member is restarted", lambda: not any(uid in cluster.kubectl("get", "pods", "-o", "json") for uid in before.values()))
    assert cluster.ready().ids() == list(before)
    cluster.says("", kind="Spread", status="True")
    run("kubectl", "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", old / "examples")
    yield "the new operator takes it over; the previous examples still apply"

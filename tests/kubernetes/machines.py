"""Scenarios in which kubelets stop responding, so that Pods stay in Terminating."""

import re

from cluster import Cluster, condition
from commands import run, until
from documents import install_operator


def is_terminating(cluster, member):
    return "deletionTimestamp" in cluster.get(f"pods/{cluster.name}-{member}")["metadata"]


def dead_kubelet(world):
    install_operator(world)
    cluster = Cluster(world, "blind").create().ready()
    world.start_writer(cluster)
    old = cluster.leader()
    world.kubelet.lose(cluster.machine(old), keeps_running=True)
    until("the leader's Pod is evicted", lambda: is_terminating(cluster, old))
    # A new generation, so that the condition is from after the eviction.
    cluster.change(replaceAfterSeconds=0).says("")
    available = condition(cluster.get("quorateclusters/blind"), "Available")
    assert available["status"] == "True", available
    cluster.says("stuck in Terminating")
    assert cluster.leader() == old
    yield "the leader's kubelet dies, its process runs on: still Available"

    cluster.change(replaceAfterSeconds=5)
    until("it is replaced", lambda: f"blind-{old}" in cluster.status()["retiredVolumes"])
    assert len(cluster.change(replaceAfterSeconds=600).ready().ids()) == 3 and is_terminating(cluster, old)
    assert len(set(cluster.zones())) == 3, cluster.zones()
    yield "it is replaced in its zone, while its Pod stays in Terminating"


def two_machines(world):
    install_operator(world)
    cluster = Cluster(world, "intact").create(storage={"size": "1Gi", "storageClassName": "zonal"}).ready()
    world.start_writer(cluster)
    until("the client writes", world.writer.acknowledged)
    members = cluster.ids()
    lost = [cluster.machine(member) for member in [cluster.leader(), cluster.follower()]]
    for machine in lost:
        world.kubelet.lose(machine)
    for machine in lost:
        advice = cluster.says(f"kubectl taint node {machine}")
    commands = re.findall("`(kubectl .*?)`", advice)
    assert len(commands) == 2, advice
    manual = (world.root / "docs/kubernetes.md").read_text()
    for command in commands:
        assert re.sub(r"machine-\d+", "MACHINE", command) in manual, command
        run(*command.split())
    assert cluster.ready().ids() == members and not cluster.status()["retiredVolumes"]
    yield "two machines are lost: the status's advice brings their volumes back"

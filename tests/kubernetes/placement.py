"""Scenarios in which members must stay in different zones."""

from cluster import Cluster
from commands import run, until
from documents import install_operator

ZONE = "topology.kubernetes.io/zone"
ALL_ZONES = ["zone-0", "zone-1", "zone-2"]


def zones(world):
    install_operator(world)
    cluster = Cluster(world, "zoned").create().ready()
    world.start_writer(cluster)

    def replace(member):
        assert member not in cluster.change(replace=[member]).ready().ids()

    assert cluster.zones() == ALL_ZONES, cluster.zones()
    # Each zone has one free machine, so a replacement that ignores zones is right one time in three.
    for _ in range(4):
        old = min(cluster.ids())
        machine = cluster.machine(old)
        replace(old)
        assert cluster.zones() == ALL_ZONES, f"after replacing member {old}: {cluster.zones()}"
        assert machine not in map(cluster.machine, cluster.ids())
    cluster.says("", kind="Spread", status="True")
    assert sorted(member["zone"] for member in cluster.status()["members"]) == ALL_ZONES
    yield "four replacements each take the zone of their predecessor"

    old = min(cluster.ids())
    full = f"{ZONE}={world.kubelet.zone(cluster.machine(old))}"
    run("kubectl", "cordon", "-l", full)
    replace(old)
    cluster.says("no majority without them", kind="Spread")
    until("an Event warns", lambda: "SameZone" in dict(cluster.events()))
    run("kubectl", "uncordon", "-l", full)
    yield "a zone has no room: the condition Spread reports it"

    # The fourth member goes to the empty zone, and removing the newest members would empty it again.
    cluster.change(members=5).ready()
    cluster.change(members=3).ready().says("", kind="Spread", status="True")
    assert cluster.zones() == ALL_ZONES, cluster.zones()
    yield "scaling down keeps a member in each zone"

    cluster.change(placement={"neverShare": [ZONE]}).ready()
    replace(min(cluster.ids()))
    assert cluster.zones() == ALL_ZONES, cluster.zones()
    yield "with neverShare, a replacement needs no fourth zone"

"""Scenarios of a cluster's life: changes, faults, and changes that are taken back."""

import base64, json, shutil, signal, sys, time, urllib.request

from cluster import APP, VERSION, Cluster
from commands import apply, attempt, refused, run, until
from documents import install_operator

ACCOUNT = "--as=system:serviceaccount:quorate-system:quorate-operator"


def leading_operator(world):
    def look():
        lease = world.api.call("GET", "/apis/coordination.k8s.io/v1/namespaces/quorate-system/leases/quorate-operator")
        pod = lease["spec"].get("holderIdentity") and world.kubelet.pod(lease["spec"]["holderIdentity"], "quorate-system")
        return pod and not pod.is_lost() and pod
    return until("an operator leads", look)


def metrics(world):
    return urllib.request.urlopen(f"http://{leading_operator(world).address}:8080/metrics").read().decode()


def single(world):
    install_operator(world)
    apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "single"}, "spec": {"ports": [{"port": 80}]}})
    cluster = Cluster(world, "single").create(members=1, expose={"domain": "ledger.example"})
    cluster.says("the Service single exists and is not of this cluster")
    cluster.kubectl("delete", "service", "single")
    cluster.ready().quorate("put", "a", "b")
    yield "somebody else's Service of the same name is not overwritten"
    cluster.change(version="missing", resources={"limits": {"memory": 4_000_000_000}})
    until("the status says why", lambda: "failed to pull image" in str(cluster.status()))
    assert cluster.change(version="next").ready().quorate("get", "a").strip() == "b"
    yield "upgrade the only member, first to a bad image"
    cluster.change(expose=None, networkPolicy=False, access={"open": True}).ready()
    anonymous = cluster.settings() | {"QUORATE_TRUST_DIR": "anonymous-trust"}
    del anonymous["QUORATE_API_KEY"]
    run("quorate", "put", "a", "c", env=anonymous)
    left = cluster.kubectl("get", "service,networkpolicy", "-l", "quorate.dev/cluster=single", "-o", "name")
    assert left.split() == ["service/single", "service/single-members"], left
    yield "take back expose and the NetworkPolicy, open the cluster"
    members = cluster.change(members=3).ready().ids()
    run("kubectl", "cordon", "-l", "kubernetes.io/hostname")
    cluster.change(members=5).says("unschedulable")
    assert cluster.change(members=3).ready().ids() == members
    run("kubectl", "uncordon", "-l", "kubernetes.io/hostname")
    yield "scale up without a free machine, and take it back"
    cluster.delete()


def life(world):
    """A client that was set up when there was one member writes through all of these."""
    install_operator(world)
    cluster = Cluster(world, "life").create(members=1, placement={"neverShare": ["kubernetes.io/hostname"]}).ready()
    world.start_writer(cluster)
    yield "create one member"
    for scenarios in [scale, protection, upgrade, settings, failures]:
        yield from scenarios(world, cluster)
    ids, spec = cluster.ids(), cluster.get("quorateclusters/life")["spec"]
    cluster.delete()
    assert cluster.create(**spec).ready().ids() == ids
    yield "delete the QuorateCluster, and create it again"
    cluster.delete()


def scale(world, cluster):
    assert len(cluster.change(members=3).ready().ids()) == 3
    until("new clients ask for two of three", lambda: "group cosigners 2 " in cluster.get("configmaps/life-client")["data"]["policy"])
    yield "scale 1 → 3"
    cluster.change(members=5)
    until("a fourth member is invited", lambda: cluster.get("secrets/life-invitation"))
    frozen = leading_operator(world)
    frozen.main.signal(signal.SIGSTOP)
    until("the other operator takes over", lambda: leading_operator(world) is not frozen)
    frozen.main.signal(signal.SIGCONT)
    until("the former leader ends", lambda: frozen.main.status["restartCount"])
    assert len({cluster.pod(member).object["spec"]["nodeName"] for member in cluster.ready().ids()}) == 5
    yield "scale 3 → 5, while the operator freezes and another takes over"
    five = cluster.ids()
    gone = set(five) - set(cluster.change(members=3).ready().ids())
    assert len(gone) == 2
    for member in gone:
        assert f"life-{member}" in cluster.status()["retiredVolumes"] and not cluster.get(f"secrets/life-{member}-peer")
    yield "scale 5 → 3"


def protection(world, cluster):
    secrets = [value for secret in cluster.get("secrets")["items"] for value in secret["data"].values()]
    for member in cluster.ids():
        key = (cluster.pod(member).volumes.paths["data"] / "node/keys/cosigner.key").read_bytes().strip()
        assert not any(key in base64.b64decode(secret) for secret in secrets)
    refused("no\n", "kubectl", "auth", "can-i", "delete", "persistentvolumeclaims", ACCOUNT)
    refused("no\n", "kubectl", "auth", "can-i", "list", "secrets", ACCOUNT)
    first, second, _ = cluster.ids()
    connect = f"import socket, sys; socket.create_connection(('{cluster.pod(first).address}', sys.argv[1]), 2)"
    run(*leading_operator(world).enter(), sys.executable, "-c", connect, 7400)
    refused("timed out", *leading_operator(world).enter(), sys.executable, "-c", connect, 7401)
    yield "no cosigner key in a Secret, RBAC, NetworkPolicy"

    def evict(member):
        path = f"/api/v1/namespaces/default/pods/life-{member}/eviction"
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"life-{member}"}}
        return world.api.call("POST", path, eviction, absent=[429])

    cluster.change(paused=True).says("spec.paused")
    # At its next mount, every file of this volume is opened to the group.
    shutil.chown(cluster.pod(first).volumes.paths["data"], group=0)
    until("one member can be evicted", lambda: evict(first))
    until("its Pod stays away", lambda: "it has no Pod" in str(cluster.status()))
    assert not evict(second) and not cluster.get(f"pods/life-{first}")
    cluster.change(paused=False).ready()
    yield "pause; the budget allows one eviction and refuses a second"


def upgrade(world, cluster):
    seen = len(cluster.events())
    cluster.change(version="next").ready()
    steps = [reason for reason, _ in cluster.events()[seen:] if reason in ["Restarting", "Starting"]]
    assert steps == ["Restarting", "Starting"] * 3, steps
    assert all(cluster.pod(member).main.spec["image"].endswith(":next") for member in cluster.ids())
    yield "upgrade"
    before = cluster.pods()
    cluster.change(resources={"limits": {"memory": "lots"}}).says("its next Pod would be refused")
    cluster.change(resources=None, config="[limits").says("spec.config is not TOML")
    assert cluster.pods() == before
    cluster.change(config=None, version="missing").says("failed to pull image")
    cluster.change(version="next", config="limits.cals = 1").says("cals")
    after = cluster.change(config=None).ready().pods()
    assert len(after.items() & before.items()) == 2, (before, after)
    yield "a bad image or setting stops at one member, and is taken back"


def settings(world, cluster):
    before = cluster.pods()
    cluster.change(storage={"size": "2048Mi"}).ready()
    for member in cluster.ids():
        until("the volume grows", lambda: cluster.get(f"persistentvolumeclaims/life-{member}")["status"]["capacity"]["storage"] == "2Gi")
    yield "grow the volumes"

    def shut_out(variables):
        until("the key is refused", lambda: "revoked" in attempt("quorate", "put", "-l", "builds", "a", "b", env=variables).stderr)

    builder = {"name": "ci", "grants": [{"role": "writer", "ledger": "builds"}]}
    old = cluster.change(ledgers=["builds"], access={"principals": [APP, builder]}).ready().settings("ci")
    run("quorate", "put", "-l", "builds", "a", "b", env=old)
    refused("ci ", "quorate", "put", "a", "b", env=old)
    cluster.kubectl("delete", "secret", "life-key-ci")
    shut_out(old)
    new = cluster.settings("ci")
    run("quorate", "put", "-l", "builds", "a", "c", env=new)
    cluster.change(access={"principals": [APP]}).ready()
    shut_out(new)
    yield "add a ledger and a name, replace its key, remove it"

    cluster.change(expose={"domain": "ledger.example"}).ready()
    outside = ["bwrap", "--dev-bind", "/", "/", "--bind", world.network.outside, "/etc/resolv.conf", "quorate"]
    run(*outside, "put", "from", "outside", env=cluster.settings())
    replicas = json.loads(run(*outside, "status", "-o", "json", env=cluster.settings()))["replicas"]
    assert {int(replica["node"]) for replica in replicas if replica["node"]} == set(cluster.ids()), replicas
    assert cluster.pods() == before
    yield "expose: new certificates without a restart, a client outside"


def failures(world, cluster):
    old = cluster.leader()
    assert old not in cluster.change(replace=[old]).ready().ids() and len(cluster.ids()) == 3
    assert not cluster.get(f"services/life-{old}-external")
    yield "replace the leader"

    before, seen = cluster.pods(), len(cluster.events())
    operator = leading_operator(world).address
    world.network.cuts = [(operator, cluster.pod(cluster.follower()).address)]
    cluster.change(replaceAfterSeconds=1).says("waiting until member")
    time.sleep(5)
    world.network.cuts = [(operator, cluster.pod(member).address) for member in before]
    cluster.says("until a leader answers")
    cluster.change(members=5, version=VERSION).says("until a leader answers")
    cluster.change(members=3, version="next", replaceAfterSeconds=600).says("until a leader answers")
    world.network.cuts = []
    assert cluster.ready().pods() == before and all(reason == "Retrying" for reason, _ in cluster.events()[seen:])
    yield "the operator is cut off from one member, then all: it does nothing"

    old = cluster.leader()
    world.kubelet.lose(cluster.pod(old).object["spec"]["nodeName"])
    cluster.change(replaceAfterSeconds=10)
    until("it is replaced", lambda: f"life-{old}" in cluster.status()["retiredVolumes"])
    assert len(cluster.change(replaceAfterSeconds=600).ready().ids()) == 3
    yield "lose the leader's machine: replaced after 10 s"

    old = cluster.follower()
    cluster.kubectl("delete", "pvc", f"life-{old}")
    assert old not in cluster.ready().ids() and len(cluster.ids()) == 3
    yield "somebody deletes a volume: replaced first"

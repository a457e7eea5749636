"""Scenarios in which members really have different roots."""

import re, shutil, signal

from cluster import VERSION, Cluster
from commands import run, start, until
from documents import install_operator
from life import metrics

ROOT = r"[0-9a-f]{64}|[\w+/]{43}="


def check_fenced(world, cluster, member):
    message = cluster.says("", kind="RootsConsistent")
    assert len(set(re.findall(ROOT, message))) == 2, f"both roots should be in: {message}"
    until("it is fenced", lambda: [one["id"] for one in cluster.status()["members"] if one["fenced"]] == [member])
    assert any(reason == "RootsDiffer" for reason, _ in cluster.events())
    selector = ",".join(map("=".join, cluster.get(f"services/{cluster.name}")["spec"]["selector"].items()))
    assert f"pod/{cluster.name}-{member}" not in cluster.kubectl("get", "pods", "-o", "name", "-l", selector).split()
    until("an alert can fire", lambda: f'name="{cluster.name}",condition="RootsConsistent",status="False"}} 1' in metrics(world))


def configuration(cluster, member):
    """That of a member, for a program outside its container."""
    paths, folder = cluster.pod(member).volumes.paths, cluster.folder / f"node-{member}"
    shutil.copytree(paths["data"] / "node", folder, ignore=shutil.ignore_patterns("data"))
    with open(folder / "quorate.toml", "a") as file:
        print(f'[tls]\nauthority = "{paths["peer"]}/authorities.crt"', file=file)
        for kind in ["server", "peer"]:
            print(f'{kind}_certificate = "{paths[kind]}/tls.crt"\n{kind}_key = "{paths[kind]}/tls.key"', file=file)
    return ["--config", folder / "quorate.toml"]


def diverged(world):
    install_operator(world)
    # The lie costs two members: the victim diverges, and the leader is convicted.
    cluster = Cluster(world, "diverged").create(members=5).ready()
    victim, before = cluster.follower(), cluster.pods()
    pod, log = cluster.pod(victim), world.work / "logs/liar"
    configurations = [word for member in [victim, *set(before) - {victim}] for word in configuration(cluster, member)]
    liar = start(log, *pod.enter(), world.options.liar, "peers", "--lie", "another-block", *configurations,
                 "--listen", "0.0.0.0:7501", "--to", "127.0.0.1:7401")
    until("the liar listens", lambda: "listening" in log.read_text())
    # After a restart, the others reach this member through the liar.
    rules = ["prerouting priority 0; iifname eth0 tcp dport 7401 tcp dport set 7501", "output priority 0; tcp sport 7501 tcp sport set 7401"]
    for number, rule in enumerate(rules):
        run(*pod.enter(), "nft", f"table ip liar {{ chain way{number} {{ type filter hook {rule}; }}; }}")
    pod.main.signal(signal.SIGKILL)
    until("it is back", lambda: pod.main.status["restartCount"] and pod.main.status["ready"])
    culprit = cluster.leader()
    cluster.quorate("put", "one", "block")
    check_fenced(world, cluster, victim)
    world.start_writer(cluster)
    cluster.change(version="next", replaceAfterSeconds=1).says("spec.replace")
    assert cluster.pods() == before
    yield "a member gets another block: fenced, and nothing else is changed"
    cluster.change(version=VERSION, replaceAfterSeconds=600, replace=[victim, culprit]).ready()
    assert {victim, culprit}.isdisjoint(cluster.ids())
    assert cluster.get(f"persistentvolumeclaims/diverged-{victim}")
    yield "replace the fenced member"
    liar.kill()
    cluster.delete()


def snapshot(world):
    install_operator(world)
    cluster = Cluster(world, "snapshot").create(members=1).ready()
    disk = cluster.pod(1).volumes.paths["data"]

    def while_stopped(script):
        cluster.change(paused=True).says("spec.paused")
        cluster.kubectl("delete", "pod", "snapshot-1")
        run("sh", "-ec", script, cwd=disk)
        cluster.change(paused=False)

    while_stopped("cp -a node copy")
    cluster.quorate("put", "balance", "100")
    # The operator can only miss a write that it has seen, so make it look again.
    cluster.change(replaceAfterSeconds=0).ready()
    while_stopped("rm -r node; mv copy node")
    # A client that knows nothing of the first write. The Service may leave the member out already.
    newcomer = {"QUORATE_TRUST_DIR": "other-trust", "QUORATE_ENDPOINTS": "https://snapshot-1.snapshot-members.default.svc:7400"}
    run("quorate", "put", "balance", "0", env=cluster.settings() | newcomer)
    check_fenced(world, cluster, 1)
    yield "a single member is put back to a copy of its disk: fenced"
    cluster.delete()

"""Scenarios in which scheduled backups must go on without a person."""

import signal

from cluster import Cluster, resource
from commands import apply, run, until
from documents import install_operator
from integrations import start_store
from life import metrics

SCHEDULE = "quoratescheduledbackups/saved"
TARGET = {"s3": {"url": "s3://backups/saved", "secretName": "store"}}


def prepare(world):
    install_operator(world)
    start_store(world)
    cluster = Cluster(world, "saved").create(members=1).ready()
    world.start_writer(cluster)
    return cluster


def last_success(cluster):
    return cluster.get(SCHEDULE)["status"].get("lastSuccessfulTime")


def is_locked(world):
    return (world.work / "store/backups/saved/lock").exists()


def hold_run(world, cluster):
    """Returns the Pod of a run that holds the lock. The member is frozen, so that the run does not end at once."""
    until("a run holds the lock", lambda: is_locked(world))
    (found,) = cluster.get("pods?labelSelector=batch.kubernetes.io/job-name&fieldSelector=status.phase!=Failed")["items"]
    return world.kubelet.pod(found["metadata"]["name"])


def stalled(world):
    cluster = prepare(world)
    misspelt = {"s3": TARGET["s3"] | {"secretName": "stroe"}}
    cluster.change(backup={"schedule": "* * * * *", "target": misspelt, "startDeadlineSeconds": 20}).ready()
    cluster.says("stroe", path=SCHEDULE)
    until("an alert can fire", lambda: 'name="saved",condition="Ready",status="False",reason="Stalled"} 1' in metrics(world))
    cluster.change(backup={"target": TARGET}).ready().says("", status="True", path=SCHEDULE)
    assert last_success(cluster) and cluster.get(SCHEDULE)["status"]["observedGeneration"] == 2
    yield "a Job that cannot start is reported, and does not block later ones"


def terminated(world):
    cluster = prepare(world)
    cluster.pod(1).main.signal(signal.SIGSTOP)
    apply(resource("QuorateBackup", "drained", {"cluster": "saved", "target": TARGET}))
    pod = hold_run(world, cluster)
    process = pod.main.process
    pod.main.signal(signal.SIGTERM)
    code = process.wait()
    cluster.pod(1).main.signal(signal.SIGCONT)
    assert code == 128 + signal.SIGTERM and not is_locked(world), f"SIGTERM did not end the backup: it ended with {code}"
    cluster.says("", kind="Complete", status="True", path="quoratebackups/drained")
    yield "SIGTERM ends a backup that is process 1, and releases its lock"


def lost_run(world):
    cluster = prepare(world)
    busy = {pod["spec"]["nodeName"] for pod in world.api.list("/api/v1/pods")}
    machines = [node["metadata"]["name"] for node in world.api.list("/api/v1/nodes")]
    doomed = min(set(machines) - busy)
    others = set(machines) - {doomed}
    run("kubectl", "cordon", *machines)
    cluster.change(backup={"schedule": "* * * * *", "target": TARGET}).ready()
    until("a run waits for a machine", lambda: cluster.get("pods?labelSelector=batch.kubernetes.io/job-name")["items"])
    cluster.pod(1).main.signal(signal.SIGSTOP)
    run("kubectl", "uncordon", doomed)
    hold_run(world, cluster)
    world.kubelet.lose(doomed)
    cluster.pod(1).main.signal(signal.SIGCONT)
    run("kubectl", "uncordon", *others)
    assert is_locked(world)
    first = until("another Pod takes the lock over", lambda: last_success(cluster))
    # Its Job cannot end while the lost Pod is in Terminating.
    cluster.change(backup={"startDeadlineSeconds": 20})
    until("a later run succeeds", lambda: last_success(cluster) > first)
    cluster.says("", status="True", path=SCHEDULE)
    yield "a run loses its machine: the lock is taken over, and later runs succeed"


def continuous(world):
    cluster = prepare(world)
    run("age-keygen", "-o", "identity")
    recipient = run("age-keygen", "-y", "identity").strip()
    cluster.change(backup={"schedule": "continuous", "target": TARGET, "recipients": [recipient]}).ready()
    cluster.says("keeps the backup up to date", status="True", path=SCHEDULE)
    assert last_success(cluster) and is_locked(world)
    acknowledged = world.writer.acknowledged()
    world.stop_writer()
    cluster.change(backup={"schedule": "@yearly"})
    until("the continuous backup stops", lambda: not is_locked(world))
    yield "an encrypted backup follows the cluster, and stops when it gets a schedule"

    cluster.delete()
    restored = Cluster(world, "restored").create(members=1, restore={"from": TARGET, "policyConfigMap": "saved-identity"})
    restored.says("no identity was given")
    run("kubectl", "create", "secret", "generic", "age", "--from-file=identity")
    restored.change(restore={"identitySecretName": "age"}).ready().check_holds(acknowledged)
    yield "restore: refused without the secret key, done with it"

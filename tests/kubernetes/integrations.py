"""Scenarios with other people's programs: MinIO as the object store, and cert-manager."""

import os, secrets, ssl

from cluster import Cluster, resource
from commands import apply, run, start, until
from control_plane import HOST
from documents import install_operator
from life import metrics


def start_store(world):
    password = secrets.token_hex(16)
    (world.work / "store/backups").mkdir(parents=True)
    settings = {"MINIO_ROOT_USER": "test", "MINIO_ROOT_PASSWORD": password, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    start(world.work / "logs/minio", "minio", "server", world.work / "store", "--address", f"{HOST}:9000", env=os.environ | settings)
    apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "store"}, "stringData": {
        "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": password, "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_ENDPOINT_URL": f"http://{HOST}:9000", "AWS_ALLOW_HTTP": "true",
    }})


def start_cert_manager(world):
    run("kubectl", "apply", "--server-side", "-f", world.options.parts / "cert-manager-crds")
    run("kubectl", "wait", "--for=condition=Established", "--timeout=10m", "crd", "--all")
    start(world.work / "logs/cert-manager", "cert-manager")


def s3(world):
    install_operator(world)
    start_store(world)
    target = {"s3": {"url": "s3://backups/saved", "secretName": "store"}}
    cluster, schedule = Cluster(world, "saved").create().ready(), "quoratescheduledbackups/saved"
    world.start_writer(cluster)
    apply(resource("QuorateBackup", "wrong", {"cluster": "saved", "target": {"s3": target["s3"] | {"url": "s3://absent/a"}}}))
    cluster.change(backup={"schedule": "often", "target": target}).ready().says("spec.schedule", path=schedule)
    before_backup = until("the client writes", world.writer.acknowledged)
    cluster.change(backup={"schedule": "* * * * *"})
    until("a scheduled backup succeeds", lambda: cluster.get(schedule)["status"].get("lastSuccessfulTime"))
    until("a metric says so", lambda: 'seconds{namespace="default",name="saved"} 1' in metrics(world))
    cluster.change(backup={"suspend": True}).says("suspend", path=schedule)
    until("the wrong backup has failed", lambda: cluster.get("quoratebackups/wrong")["status"]["conditions"][0]["reason"] == "Failed")
    cluster.says("absent", kind="Complete", path="quoratebackups/wrong")
    yield "back up on a schedule; a wrong bucket or schedule is reported"

    world.stop_writer()
    cluster.delete()
    run("quorate", "init", "--name", "other.example", "--node", "1=localhost", "--out", "other")
    run("kubectl", "create", "configmap", "other", "--from-file=other/client/default.policy,other/client/_system.policy")
    again = Cluster(world, "again").create(members=1, restore={"from": target, "policyConfigMap": "other"})
    again.says("ended with code 10")
    again.change(restore={"policyConfigMap": "saved-identity"}).ready().check_holds(before_backup)
    yield "restore: refused with another cluster's policy, done with its own"
    again.delete()


def cert_manager(world):
    install_operator(world)
    cluster = Cluster(world, "managed").create(tls={"issuerRef": {"name": "ours"}})
    cluster.says("needs cert-manager")
    start_cert_manager(world)
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", 999, "-subj", "/CN=ours",
        "-keyout", "ours.key", "-out", "ours.crt")
    run("kubectl", "create", "secret", "tls", "ours", "--cert=ours.crt", "--key=ours.key")
    apply(resource("Issuer", "ours", {"ca": {"secretName": "ours"}}, "cert-manager.io/v1"))
    world.start_writer(cluster.ready())
    assert not cluster.get("secrets/managed-authority")
    yield "create three members"

    cluster.kubectl("delete", "secret", "managed-1-server", "managed-operator")
    until("the new certificate is in use",
          lambda: ssl.get_server_certificate((cluster.pod(1).address, 7400)) == cluster.secret("1-server", "tls.crt"))
    cluster.change(replace=[3]).ready()
    assert len(cluster.kubectl("get", "certificates", "-o", "name").split()) == 7
    yield "certificates are issued anew, and go with a replaced member"
    cluster.delete()

"""Scenarios in which the certificate authority gets a new key."""

import signal
import ssl

from cluster import Cluster, resource
from commands import apply, run, until
from documents import guide_commands, install_operator
from gateway import KEY, Gateway
from integrations import start_cert_manager
from platforms import PLAIN_GATEWAY

GROUP = "cert-manager.io/v1"
# Above the 5 s in which the test kubelet updates a volume plus the 30 s in which a node reads it.
OVERLAP = 45


def restart(cluster, member):
    """Established connections outlive a change of certificates, so only a restart shows whether the members trust each other."""
    main = cluster.pod(member).main
    restarts = main.status["restartCount"]
    main.signal(signal.SIGKILL)
    until(f"member {member} is back", lambda: main.status["restartCount"] > restarts and main.status["ready"])
    cluster.ready()


def published(cluster):
    return cluster.get(f"configmaps/{cluster.name}-client")["data"]["authority.crt"]


def finish_change(world, cluster, new):
    """Members end up with certificates of the new authority, and trust no other."""
    acknowledged = world.writer.acknowledged()
    world.stop_writer()
    cluster.change(tls={"authorityOverlapSeconds": OVERLAP})
    until("only the new authority is trusted", lambda: published(cluster) == new)
    for member in cluster.ids():
        assert ssl.get_server_certificate((cluster.pod(member).address, 7400)) == cluster.secret(f"{member}-server", "tls.crt")
    restart(cluster, cluster.leader())
    cluster.check_holds(acknowledged)


def renewed(world):
    install_operator(world)
    start_cert_manager(world)
    apply(
        resource("Issuer", "root", {"selfSigned": {}}, GROUP),
        resource("Certificate", "ca", {"isCA": True, "commonName": "ca", "secretName": "rekeyed-ca", "issuerRef": {"name": "root"}}, GROUP),
        resource("Issuer", "ours", {"ca": {"secretName": "rekeyed-ca"}}, GROUP),
    )
    cluster = Cluster(world, "rekeyed").create(tls={"issuerRef": {"name": "ours"}}).change(gateway=PLAIN_GATEWAY).ready()
    world.start_writer(cluster)

    def renew(suffix):
        """Does what `cmctl renew` does."""
        before, name = cluster.secret(suffix, "tls.crt"), "ca" if suffix == "ca" else f"rekeyed-{suffix}"
        issuing = {"type": "Issuing", "status": "True", "reason": "ManuallyTriggered"}
        world.api.call("PATCH", f"/apis/{GROUP}/namespaces/default/certificates/{name}/status",
                       [{"op": "add", "path": "/status/conditions/-", "value": issuing}], "json", absent=[])
        until(f"{name} has a new certificate", lambda: cluster.secret(suffix, "tls.crt") != before)

    old = cluster.secret("ca", "tls.crt")
    renew("ca")
    new, first = cluster.secret("ca", "tls.crt"), cluster.follower()
    renew(f"{first}-server")
    renew(f"{first}-peer")
    assert cluster.secret(f"{first}-peer", "ca.crt") == new != old
    # A new Pod, which mounts the renewed Secrets at once.
    uid = cluster.pods()[first]
    cluster.kubectl("delete", "pod", f"rekeyed-{first}")
    until("its next Pod is ready", lambda: (pod := cluster.get(f"pods/rekeyed-{first}")) and pod["metadata"]["uid"] != uid
          and any(status["ready"] for status in pod["status"].get("containerStatuses", [])))
    until("clients can load both authorities", lambda: published(cluster) == old + new)
    assert "NewAuthority" in dict(cluster.ready().events())
    yield "cert-manager rekeys its CA; one member is renewed and restarts"

    others = [f"{member}-{kind}" for member in cluster.ids() if member != first for kind in ["server", "peer"]]
    operator_key = cluster.secret("operator", "tls.key")
    for suffix in ["operator", *others]:
        renew(suffix)
    assert cluster.secret("operator", "tls.key") == operator_key
    restart(cluster, cluster.leader())
    yield "all are renewed; a client with only the old CA keeps writing"

    finish_change(world, cluster, new)
    Gateway(cluster).expect("PUT", KEY, {"value": "hello"}, Authorization=f"Bearer {cluster.secret('key-app', 'api-key')}")
    yield "after the overlap, members and gateway use only the new CA"


def built_in(world):
    install_operator(world)
    cluster = Cluster(world, "ledger").create().ready()
    operator_key = cluster.secret("operator", "tls.key")
    world.start_writer(cluster)
    old = published(cluster)
    (commands,) = guide_commands(world, "Changing the authority")
    run("bash", "-eo", "pipefail", "-c", commands)
    new = cluster.secret("authority", "tls.crt")
    until("clients can load both authorities", lambda: published(cluster) == old + new)
    restart(cluster, cluster.follower())
    yield "the built-in authority is replaced with the manual's commands"
    finish_change(world, cluster, new)
    assert cluster.secret("operator-in-use", "tls.key") == operator_key
    yield "after the overlap, members use only the new one"

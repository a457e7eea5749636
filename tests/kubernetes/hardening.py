"""Scenarios of hardened clusters."""

import json

from cluster import APP, VERSION, Cluster
from commands import refused, run, until
from documents import MANIFESTS, guide_commands, install_operator


def protection(cluster):
    """Whether the cluster is hardened, and whether it requires signed writes."""
    shown = json.loads(cluster.quorate("hardening", "show", "-o", "json"))
    return shown["hardened"], shown["signed_writes"]


def wait_until_listed(cluster, old_key):
    until("the new operator key is listed", lambda: cluster.secret("operator-listed", "tls.key") not in [None, old_key])
    assert cluster.secret("operator-listed", "tls.key") == cluster.secret("operator", "tls.key")


def hardened(world):
    install_operator(world)
    cluster = Cluster(world, "ledger").create(members=1, expose={"domain": "ledger.example"}).ready()
    assert protection(cluster) == (True, True)
    assert "offline" in dict(cluster.events())["RecoveryKey"]
    move_offline, put_back = guide_commands(world, "The recovery key")
    run("bash", "-eo", "pipefail", "-c", move_offline)
    yield "a new cluster is hardened; move the recovery key offline"

    cluster.change(expose=None).ready()
    # The trust store knows only the external name.
    run("rm", "-r", cluster.folder / "trust")
    cluster.change(access={"principals": [APP | {"grants": [*APP["grants"], {"role": "eraser", "ledger": "*"}]}]}).ready()
    cluster.quorate("put", "secret", "value")
    cluster.quorate("erase", "secret", "--revision", "1", "--i-understand", "secret")
    yield "take back expose; a principal that becomes an eraser can sign"

    key = cluster.secret("operator", "tls.key")
    cluster.kubectl("delete", "secret", "ledger-operator")
    wait_until_listed(cluster, key)
    key = cluster.secret("operator", "tls.key")
    cluster.change(paused=True).says("paused")
    cluster.kubectl("delete", "secret", "ledger-operator", "ledger-operator-listed")
    cluster.change(paused=False).says("put the Secret ledger-recovery back")
    run("bash", "-eo", "pipefail", "-c", put_back)
    wait_until_listed(cluster, key)
    yield "the operator key is rotated, then lost and recovered"

    world.start_writer(cluster.change(members=5).ready())
    assert len(cluster.change(members=3).ready().ids()) == 3
    yield "scale to five; a client that needs three follows back to three"

    acknowledged = world.writer.acknowledged()
    world.stop_writer()
    run("kubectl", "apply", "-f", f"{MANIFESTS}/examples/backup.yaml")
    cluster.says("", kind="Complete", status="True", path="quoratebackups/first")
    cluster.delete()
    source = {"from": {"volume": {"claimName": "backups", "path": "ledger"}}, "policyConfigMap": "ledger-identity"}
    restored = Cluster(world, "restored").create(restore=source)
    restored.ready().check_holds(acknowledged)
    assert protection(restored) == (True, True)
    audit = json.loads(restored.quorate("audit", "--once", "--dir", "audit", "-o", "json"))
    assert int(audit["ledgers"][0]["signatures"]) > len(acknowledged), audit
    yield "restore, grow to three, and audit the authority of the whole history"


def upgrade_step(world):
    install_operator(world)
    direct, gradual = (Cluster(world, name).create(members=1, version="previous") for name in ["direct", "gradual"])
    for cluster in [direct, gradual]:
        assert protection(cluster.ready().change(version=VERSION).ready()) == (False, False)
    world.start_writer(direct)
    yield "an upgrade does not harden a cluster"

    assert protection(direct.change(signedWrites=True).ready()) == (True, True)
    assert protection(gradual.change(hardened=True).ready()) == (True, False)
    assert protection(gradual.change(signedWrites=True).ready()) == (True, True)
    for field in ["hardened", "signedWrites"]:
        for unset in [False, None]:
            patch = json.dumps({"spec": {field: unset}})
            refused("cannot be undone", "kubectl", "patch", "quoratecluster/gradual", "--type=merge", "-p", patch)
    yield "signedWrites takes the step, with or without hardened"

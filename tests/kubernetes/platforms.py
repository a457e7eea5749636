"""Scenarios of what platforms require: IPv6, assigned users, fsGroup, and additions to Pods."""

import json
import signal

from cluster import Cluster, resource
from commands import apply, attempt, refused, run, until
from documents import install_operator
from gateway import KEY, Gateway

FIRST_USER = 1000680000
PLAIN_GATEWAY = {"api": True, "insecureHttp": True, "replicas": 1}


def check_gateway_and_backup(cluster):
    Gateway(cluster).expect("PUT", KEY, {"value": "hello"}, Authorization=f"Bearer {cluster.secret('key-app', 'api-key')}")
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    target = {"volume": {"claimName": "backups", "path": "a"}}
    apply(resource("PersistentVolumeClaim", "backups", claim, "v1"), resource("QuorateBackup", "once", {"cluster": cluster.name, "target": target}))
    cluster.says("", kind="Complete", status="True", path="quoratebackups/once")


def ipv6(world):
    install_operator(world)
    cluster = Cluster(world, "six").create().change(gateway=PLAIN_GATEWAY).ready()
    world.start_writer(cluster)
    assert all(":" in cluster.pod(member).address for member in cluster.ids())
    check_gateway_and_backup(cluster)
    yield "IPv6 only: operator, three members, gateway and backup"


def openshift(world):
    """OpenShift is recognised by its API group. Its rule about users is imitated with an admission policy."""
    install_operator(world)
    apply(resource("CustomResourceDefinition", "securitycontextconstraints.security.openshift.io", {
        "group": "security.openshift.io", "scope": "Cluster",
        "names": {"kind": "SecurityContextConstraints", "plural": "securitycontextconstraints"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}],
    }, "apiextensions.k8s.io/v1"))
    rules = [f"object.spec.securityContext.?{field}.orValue({FIRST_USER}) >= {FIRST_USER}" for field in ["runAsUser", "fsGroup"]]
    apply(resource("ValidatingAdmissionPolicy", "users", {
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}},
            "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
        },
        "validations": [{"expression": " && ".join(rules), "message": "the user must be in the namespace's range"}],
    }, "admissionregistration.k8s.io/v1"), resource("ValidatingAdmissionPolicyBinding", "users", {
        "policyName": "users", "validationActions": ["Deny"],
    }, "admissionregistration.k8s.io/v1"))
    run("kubectl", "annotate", "namespace", "default", f"openshift.io/sa.scc.uid-range={FIRST_USER}/10000")
    until("the API group is served", lambda: "security.openshift.io" in attempt("kubectl", "api-versions").stdout)
    run("kubectl", "delete", "pods", "--all", "-n", "quorate-system")

    fixed = Cluster(world, "fixed").create(members=1).change(pods={"securityContext": {"runAsUser": 65532}})
    fixed.says("must be in the namespace's range")
    fixed.delete()
    cluster = Cluster(world, "assigned").create().change(gateway=PLAIN_GATEWAY).ready()
    world.start_writer(cluster)
    assert (cluster.pod(1).volumes.paths["data"] / "node/keys/cosigner.key").stat().st_uid == FIRST_USER
    check_gateway_and_backup(cluster)
    yield "the platform assigns the user: members, gateway and backup"


def fs_group(world):
    install_operator(world)
    cluster = Cluster(world, "grouped").create(members=1).ready()
    world.start_writer(cluster)
    pod = cluster.pod(1)
    pod.volumes.apply_group()
    assert (pod.volumes.paths["data"] / "node/keys/cosigner.key").stat().st_mode & 0o060
    pod.main.signal(signal.SIGKILL)
    until("the container has restarted", lambda: pod.main.status["restartCount"] and pod.main.status["ready"])
    yield "a container restarts after fsGroup was applied again"


def additions(world):
    install_operator(world)
    run("kubectl", "create", "priorityclass", "ledger", "--value=1000")
    run("kubectl", "create", "serviceaccount", "ledger")
    run("kubectl", "create", "configmap", "extra", "--from-literal=ca.crt=text")
    pods = {
        "labels": {"team": "trust"}, "annotations": {"example.com/cost": "7"}, "priorityClassName": "ledger", "serviceAccountName": "ledger",
        "volumes": [{"name": "extra", "configMap": {"name": "extra"}}], "volumeMounts": [{"name": "extra", "mountPath": "/etc/extra"}],
        "env": [{"name": "TEAM", "value": "trust"}],
    }
    cluster = Cluster(world, "added").create(members=1, gateway=PLAIN_GATEWAY).ready()
    world.start_writer(cluster)
    cluster.change(pods=pods).ready()
    check_gateway_and_backup(cluster)
    found = [pod for pod in cluster.get("pods")["items"] if "deletionTimestamp" not in pod["metadata"]]
    assert sorted(pod["spec"]["containers"][0]["name"] for pod in found) == ["backup", "gateway", "quorate"]
    for pod in found:
        metadata, spec, container = pod["metadata"], pod["spec"], pod["spec"]["containers"][0]
        assert (metadata["labels"]["team"], metadata["annotations"]["example.com/cost"]) == ("trust", "7")
        assert (spec["priority"], spec["serviceAccountName"]) == (1000, "ledger")
        assert pods["volumeMounts"][0] in container["volumeMounts"] and pods["env"][0] in container["env"]
    for path in ["quorateclusters/added", "quoratebackups/once"]:
        found = cluster.get(path)
        assert found["status"]["observedGeneration"] == found["metadata"]["generation"], found
    yield "labels, annotations, priority, account and volumes reach every Pod"

    before = cluster.pods()
    patch = json.dumps({"spec": {"pods": {"labels": {"quorate.dev/member": "9"}}}})
    refused("the operator sets", "kubectl", "patch", "quoratecluster/added", "--type=merge", "-p", patch)
    cluster.change(pods={"priorityClassName": "absent"}).says("its next Pod would be refused")
    assert cluster.pods() == before
    yield "a wrong addition is refused before any member stops"

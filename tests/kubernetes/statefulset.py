"""Scenarios of the chart's StatefulSet: rollouts, changed Secrets, and what platforms require."""

import json
import os
import signal
import ssl

from cluster import Cluster, resource
from commands import apply, attempt, refused, run, until
from documents import MANIFESTS
from gateway import KEY, Gateway

CHART = f"{MANIFESTS}/chart"
FIRST_USER = 1000680000


class Nodes(Cluster):
    """Three nodes without an operator, in a namespace of the same name."""

    def __init__(self, world, name):
        super().__init__(world, name, name)
        self.files, self.api_key = self.folder / "cluster", None
        run("kubectl", "create", "namespace", name)
        hosts = [f"--node={node}={self.host(node)}" for node in self.ids()]
        run("quorate", "init", "--name=ledger.example/test", f"--out={self.files}", *hosts)
        self.store_secrets()

    def ids(self):
        return [1, 2, 3]

    def host(self, node):
        return f"{self.name}-{node}.{self.name}.{self.namespace}.svc"

    def store_secrets(self):
        for node in self.ids():
            files = ",".join(f"{self.files}/node-{node}/{part}" for part in ["", "keys", "tls"])
            create = ["create", "secret", "generic", f"{self.name}-{node}", f"--from-file={files}"]
            apply(json.loads(self.kubectl(*create, "--dry-run=client", "-o=json")))

    def helm(self, *options, chart=CHART, **values):
        return run("helm", "upgrade", "--install", self.name, chart, "-n", self.namespace, "--skip-crds", "--set=mode=statefulset",
                   *options, "-f", "-", input=json.dumps(values))

    def state(self):
        """The StatefulSet, if its controller has acted on the latest change."""
        found = self.world.api.call("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{self.name}")
        return found["status"].get("observedGeneration") == found["metadata"]["generation"] and found

    def ready(self, count=3):
        until(f"{count} nodes are ready", lambda: (state := self.state()) and state["status"].get("readyReplicas", 0) == count)
        return self

    def pods(self):
        """The uid of each node's Pod, unless it is being deleted."""
        found = {node: self.get(f"pods/{self.name}-{node}") for node in self.ids()}
        return {node: pod["metadata"]["uid"] for node, pod in found.items() if pod and "deletionTimestamp" not in pod["metadata"]}

    def images(self):
        return {self.pod(node).main.spec["image"].rpartition(":")[2] for node in self.ids()}

    def roll(self, *timeout):
        return [f"{MANIFESTS}/roll", self.namespace, self.name, *timeout]

    def settings(self, principal="app"):
        client = self.files / "client"
        variables = os.environ | {
            "QUORATE_ENDPOINTS": f"https://{self.host(2)}:7400", "QUORATE_POLICY": f"{client}/default.policy",
            "QUORATE_CACERT": f"{client}/authority.crt", "QUORATE_TRUST_DIR": f"{self.folder}/trust", "QUORATE_TIMEOUT": "2m",
        }
        self.api_key = self.api_key or run(
            "quorate", "access", "add", principal, "--role=notary", "--ledger=default", f"--policy={client}/_system.policy",
            f"--cert={self.files}/operator/operator.crt", f"--cert-key={self.files}/operator/operator.key", env=variables).strip()
        return variables | {"QUORATE_API_KEY": self.api_key}

    def add_clients(self):
        """Adds a gateway and the admission webhook, and writes through the gateway."""
        files = ",".join(f"{self.files}/client/{name}" for name in ["authority.crt", "default.policy", "_system.policy"])
        self.kubectl("create", "configmap", f"{self.name}-client", f"--from-file={files}")
        self.kubectl("create", "secret", "generic", "key", f"--from-literal=api-key={self.api_key}")
        self.helm(gateway={"enabled": True, "insecureHttp": True, "replicas": 1},
                  admission={"enabled": True, "replicas": 1, "apiKeySecretName": "key", "gates": {"trial": 'ledger = "default"'}})
        for part in ["gateway", "admission"]:
            self.kubectl("rollout", "status", "deployment", f"{self.name}-{part}")
        Gateway(self).expect("PUT", KEY, {"value": "hello"}, Authorization=f"Bearer {self.api_key}")


def start_nodes(world, name, **options):
    nodes = Nodes(world, name)
    nodes.helm(**options)
    world.start_writer(nodes.ready())
    return nodes


def strand(cluster, member):
    """Leaves a member's Pod Pending, because the only machine with its volume takes no Pods. Returns that machine."""
    machine = cluster.machine(member)
    run("kubectl", "cordon", machine)
    cluster.kubectl("delete", "pod", f"{cluster.name}-{member}")
    return machine


def restart_container(pod):
    before = pod.main.status["restartCount"]
    pod.main.signal(signal.SIGKILL)
    until("the container has restarted", lambda: pod.main.status["restartCount"] > before + (not pod.main.status["ready"]))
    assert pod.main.status["restartCount"] == before + 1, f"the node does not start again: {pod.main.log.read_text()[-500:]}"


def rollout(world):
    nodes = start_nodes(world, "rolled")
    machine = strand(nodes, 1)
    running = {node: uid for node, uid in nodes.ready(2).pods().items() if node != 1}
    for change in [lambda: nodes.kubectl("rollout", "restart", "statefulset"), lambda: nodes.helm(cluster={"version": "next"})]:
        change()
        until("the controller has seen the change", nodes.state)
        assert running.items() <= nodes.pods().items(), "the rollout stopped a second node of three"
    refused("not ready: rolled-1", *nodes.roll(5))
    assert running.items() <= nodes.pods().items(), "the script stopped a second node of three"
    yield "while node 1 is down, no restart, new image or roll stops another"

    run("kubectl", "uncordon", machine)
    run(*nodes.roll())
    assert nodes.images() == {"next"}
    yield "when node 1 is back, roll replaces the others"

    before = nodes.pods()
    nodes.helm(cluster={"version": "absent"})
    assert "replacing rolled-1" in until("roll has begun", lambda: attempt(*nodes.roll(5)).stdout)
    refused("not ready: rolled-1", *nodes.roll(5))
    nodes.helm(cluster={"version": "next"})
    run(*nodes.roll())
    assert nodes.images() == {"next"} and [nodes.pods()[node] == before[node] for node in nodes.ids()] == [False, True, True]
    yield "a wrong image stops one node, and reverting it restores that one"


def secrets(world):
    nodes = start_nodes(world, "renewed")
    pods = {node: nodes.pod(node) for node in nodes.ids()}
    run("quorate", "certificates", "renew", f"--authority={nodes.files}/authority", "--within=1000", *nodes.files.glob("node-*"))
    nodes.store_secrets()
    certificates = {node: (nodes.files / f"node-{node}/tls/server.crt").read_text() for node in pods}
    for node, pod in pods.items():
        mounted = pod.volumes.paths["nodes"] / f"renewed-{node}/tls/server.crt"
        until("the kubelet has the new Secret", lambda: attempt("cat", mounted).stdout == certificates[node])  # noqa: B023
        until("it has deleted the old one", lambda: len(list(pod.volumes.paths["nodes"].glob("..*"))) == 2)  # noqa: B023
        found = pod.main.execute("sh", "-c", "find / -path /usr -prune -o -path /proc -prune -o -name cosigner.key -print").stdout.split()
        assert found == ["/etc/quorate/keys/cosigner.key"], f"node {node} should see one key, and sees {found}"
        assert pod.main.execute("cat", *found).stdout == (nodes.files / f"node-{node}/keys/cosigner.key").read_text()
    yield "after its Secret changes, each node sees its own keys and no others"

    until("the new certificates are in use",
          lambda: {node: ssl.get_server_certificate((pod.address, 7400)) for node, pod in pods.items()} == certificates)
    assert not any(container.status["restartCount"] for pod in pods.values() for container in pod.containers)
    yield "renewed certificates are used without a restart"

    pods[3].volumes.apply_group()
    assert (pods[3].volumes.paths["data"] / "data").stat().st_mode & 0o070
    restart_container(pods[3])
    yield "a container restarts after fsGroup was applied again"


def ipv6(world):
    nodes = start_nodes(world, "six")
    assert all(":" in nodes.pod(node).address for node in nodes.ids())
    nodes.add_clients()
    yield "IPv6 only: StatefulSet, gateway and admission webhook"


def openshift(world):
    """Helm recognises OpenShift by its API group. The test kubelet assigns the namespace's user to a Pod that names none."""
    apply(resource("CustomResourceDefinition", "securitycontextconstraints.security.openshift.io", {
        "group": "security.openshift.io", "scope": "Cluster",
        "names": {"kind": "SecurityContextConstraints", "plural": "securitycontextconstraints"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}],
    }, "apiextensions.k8s.io/v1"))
    until("the API group is served", lambda: "security.openshift.io" in attempt("kubectl", "api-versions").stdout)
    nodes = Nodes(world, "assigned")
    run("kubectl", "annotate", "namespace", nodes.namespace, f"openshift.io/sa.scc.uid-range={FIRST_USER}/10000")
    nodes.helm()
    world.start_writer(nodes.ready())
    assert (nodes.pod(1).volumes.paths["data"] / "data").stat().st_uid == FIRST_USER
    nodes.add_clients()
    for pod in nodes.get("pods")["items"]:
        assert not pod["spec"]["securityContext"].keys() & {"runAsUser", "runAsGroup", "fsGroup"}, pod["metadata"]["name"]
    yield "OpenShift assigns the user: StatefulSet, gateway and admission webhook"

    nodes.helm(cluster={"pods": {"securityContext": {"runAsUser": FIRST_USER}}})
    nodes.helm("--reset-values")
    template = until("the controller has seen the change", nodes.state)["spec"]["template"]
    assert template["spec"]["securityContext"]["runAsUser"] == FIRST_USER
    yield "an upgrade keeps the user that running nodes were given"

"""The scenarios on a real kubelet. Each continues from the one before, and its docstring is its row in the table."""

import argparse
import json
import ssl
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from addresses import HOST
from cluster import APP, ROOT, VERSION, Cluster, Writer
from commands import attempt, refused, run, until
from control_plane import ControlPlane
from guest import ADDRESS, NAME, Guest, connect
from names import Names
from registry import PRIVATE, PUBLIC, Registry

MANIFESTS = ROOT / "deploy/kubernetes"
PULL = [{"name": "registry"}]
# All Pods share one emulated CPU, so the requests are small, the election timeout is long, and the Deployments have one replica.
MEMBER = {
    "origin": "ledger.example/prod", "imagePullSecrets": PULL,
    "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "512Mi"}},
    "config": "[raft]\nheartbeat_ms = 500\nelection_min_ms = 4000\nelection_max_ms = 8000\n",
}
VALUES = {
    "cluster": MEMBER | {
        "ledgers": ["builds"], "access": {"principals": [APP, {"name": "admission", "grants": [{"role": "reader", "ledger": "builds"}]}]},
    },
    "operator": {"replicas": 1, "imagePullSecrets": PULL},
    "admission": {
        "enabled": True, "replicas": 1, "apiKeySecretName": "ledger-key-admission", "pullSecrets": {"shop": ["registry"]},
        "gates": {"production": 'ledger = "builds"\n[approvals]\nauthors = ["app"]\n'},
        "volumes": [{"name": "registry", "configMap": {"name": "registry"}}],
        "volumeMounts": [{"name": "registry", "mountPath": f"/etc/docker/certs.d/{PRIVATE}"}],
    },
}
LISTING = "https://ledger-admission.default.svc:7480/admission/pods"
CREATE = ["kubectl", "create", "-f", "-"]
UNAVAILABLE = 3
# The writes, the failed writes, and the longest in milliseconds.
Writes = tuple[int, int, int]


class World:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.work = options, Path(options.work)
        connect()
        names = Names(self.work)
        with open("/etc/hosts", "a") as hosts:
            hosts.write(f"{ADDRESS} {NAME}\n")
        self.api = ControlPlane(self.work, grace_period=50, toleration=300)
        names.start()
        names.publish({PRIVATE: HOST})
        self.registry = Registry(self.work)
        until("the registry's name resolves", lambda: attempt("getent", "hosts", PRIVATE).returncode == 0)
        self.registry.push_sleeper("pause:1")
        for image in ["quorate", "quorate-operator"]:
            self.registry.push(f"localhost/{image}-test", f"{image}:{VERSION}")
        self.guest = Guest(self.work, self.api, options.system, f"{PUBLIC}/pause:1")
        self.cluster = Cluster(self, "ledger")

    def record(self, command: str, image: str) -> None:
        """Repeats the command while the cluster is unavailable: a client waits only a second for the list of the members."""
        def look() -> bool:
            ran = attempt("quorate", command, "--ledger=builds", f"registry://{PUBLIC}/{image}", env=self.cluster.settings())
            assert ran.returncode in [0, UNAVAILABLE], ran.stderr
            return bool(ran.returncode == 0)
        until(f"{command} succeeds", look)

    def pod(self, name: str, namespace: str = "default") -> dict[str, Any]:
        return dict(self.api.call("GET", f"/api/v1/namespaces/{namespace}/pods/{name}") or {})

    def ready_container(self, name: str, namespace: str = "default", other_than: str = "") -> dict[str, Any]:
        """Waits until the Pod's container is ready, and returns its status."""
        def look() -> dict[str, Any] | None:
            statuses = self.pod(name, namespace).get("status", {}).get("containerStatuses", [])
            return next((one for one in statuses if one["ready"] and one["containerID"] != other_than), None)
        return dict(until(f"{name} is ready", look))


def install(world: World) -> None:
    """helm install from a private registry: three hardened members and the webhook"""
    run("kubectl", "create", "namespace", "shop")
    for namespace in ["default", "shop"]:
        world.registry.create_pull_secret(namespace)
    run("kubectl", "create", "configmap", "registry", f"--from-file={world.work}/ca.crt")
    run("helm", "install", "ledger", MANIFESTS / "chart", "-f", "-", input=json.dumps(VALUES))
    world.cluster.ready()
    run("kubectl", "rollout", "status", "deployment", "ledger-admission")


def write(world: World) -> None:
    """the example Job writes and reads"""
    run("kubectl", "apply", "-f", MANIFESTS / "examples/client.yaml")
    run("kubectl", "wait", "--for=condition=Complete", "--timeout=30m", "job/hello")
    assert world.cluster.quorate("get", "greeting").strip() == "hello"


def delete_leader(world: World) -> Writes:
    """delete the leader's Pod while a client writes"""
    cluster = world.cluster
    writer = Writer(cluster)
    writer.check()
    leader = f"ledger-{cluster.leader()}"
    old = world.ready_container(leader)["containerID"]
    begun = time.monotonic()
    run("kubectl", "delete", "pod", leader)
    assert time.monotonic() - begun < 60, "the node did not stop within its grace period"
    assert world.ready_container(leader, other_than=old)["restartCount"] == 0
    cluster.ready()
    writes: Writes = writer.check()
    writer.process.kill()
    return writes


def workload(name: str, image: str) -> str:
    security = {
        "runAsNonRoot": True, "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    }
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "shop"}, "spec": {
        "containers": [{"name": "app", "image": f"{PRIVATE}/{image}", "securityContext": security}], "imagePullSecrets": PULL,
    }})


def admit(world: World) -> None:
    """a trusted image is pinned and runs; an unknown one is refused"""
    digest = world.registry.push_sleeper("app:1")
    world.record("notarize", "app:1")
    # This Pod names only the tag, so the webhook must learn its image from the kubelet.
    run(*CREATE, input=workload("early", "app:1"))
    world.ready_container("early", "shop")

    run("kubectl", "label", "namespace", "shop", "quorate.dev/gate=production")
    world.registry.push_sleeper("unknown:1")
    until("the webhook refuses", lambda: '"unknown"' in attempt(*CREATE, "--dry-run=server", input=workload("probe", "unknown:1")).stderr)
    run(*CREATE, input=workload("pinned", "app:1"))
    assert world.pod("pinned", "shop")["spec"]["containers"][0]["image"] == f"{PRIVATE}/app:1@{digest}"
    assert world.ready_container("pinned", "shop")["imageID"] == f"{PRIVATE}/app@{digest}"


def untrust(world: World) -> None:
    """an untrusted image is refused, and its running Pods are reported"""
    image = world.ready_container("early", "shop")["imageID"].removeprefix(f"{PRIVATE}/")
    # The tag moves on to an image that stays trusted.
    world.registry.push_sleeper("app:1")
    world.record("notarize", "app:1")
    world.record("untrust", image)
    refused('"untrusted"', *CREATE, input=workload("late", image))
    run(*CREATE, input=workload("fixed", "app:1"))
    world.ready_container("fixed", "shop")

    def reported() -> set[str]:
        events = world.api.list("/api/v1/namespaces/shop/events?fieldSelector=reason=ImageUntrusted")
        return {event["involvedObject"]["name"] for event in events}

    until("both Pods have an Event", lambda: len(reported()) >= 2)
    assert reported() == {"early", "pinned"}
    tls = ssl.create_default_context(cadata=world.cluster.secret("admission", "ca.crt"))
    request = urllib.request.Request(LISTING, headers={"Authorization": f"Bearer {world.cluster.secret('admission-listing-token', 'token')}"})
    with urllib.request.urlopen(request, context=tls) as response:
        listing = response.read().decode()
    assert all(f"untrusted shop/{name} " in listing for name in reported()) and "shop/fixed" not in listing, listing


SCENARIOS: list[Callable[[World], Writes | None]] = [install, write, delete_leader, admit, untrust]

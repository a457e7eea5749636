"""Scenarios of the test cluster itself. Others rely on its harsh behaviour, and would pass for the wrong reason without it."""

import re
import stat
import sys
import urllib.request

from addresses import HOST, IS_IPV6, bracketed
from cluster import IMAGE, VERSION
from commands import apply, attempt, refused, run, until
from names import METRICS, resolve

WAIT = "trap 'exit 0' TERM; sleep infinity & wait"
SERVE = "import socket; server = socket.create_server(('', 8080), family=socket.AF_INET6, dualstack_ipv6=True)\nwhile server.accept(): 0"


def core(kind, name, **content):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "labels": {"name": name}}} | content


def manifest(name, container=None, **spec):
    usual = {
        "name": "main", "image": f"{IMAGE}:{VERSION}", "command": ["sh", "-c", WAIT],
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    security = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}} | spec.pop("securityContext", {})
    return core("Pod", name, spec={"containers": [usual | (container or {})], "securityContext": security} | spec)


def stored(world, name):
    return world.api.call("GET", f"/api/v1/namespaces/default/pods/{name}")


def is_ready(world, name):
    return any((one["type"], one["status"]) == ("Ready", "True") for one in stored(world, name)["status"].get("conditions", []))


def started(world, name, container=None, **spec):
    apply(manifest(name, container, **spec))
    until(f"{name} is ready", lambda: is_ready(world, name))
    return world.kubelet.pod(name)


def shell(pod, script):
    ran = pod.main.execute("sh", "-ec", script)
    assert ran.returncode == 0, f"{script}: {ran.stderr}"
    return ran.stdout.strip()


def with_claim(name, storage_class):
    """Creates a claim, and returns the arguments of a Pod that mounts it."""
    apply(core("PersistentVolumeClaim", name, spec={
        "accessModes": ["ReadWriteOnce"], "storageClassName": storage_class, "resources": {"requests": {"storage": "1Gi"}}}))
    return {
        "container": {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}, "securityContext": {"fsGroup": 1000},
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
    }


def connect(host):
    return [sys.executable, "-c", f"import socket; socket.create_connection(('{host}', 8080), 2)"]


def everything(world):
    for scenarios in [network, containers, machines]:
        yield from scenarios(world)


def network(world):
    variable = {"name": "ADDRESSES", "valueFrom": {"fieldRef": {"fieldPath": "status.podIPs"}}}
    client = started(world, "client", {"env": [variable]})
    server = started(world, "server", {"command": ["python3", "-c", SERVE], "readinessProbe": {"tcpSocket": {"port": 8080}}})
    assert shell(client, "echo $ADDRESSES") == client.address and (":" in client.address) == IS_IPV6
    assert f"https://{bracketed(HOST)}:" in run("kubectl", "config", "view")
    assert not resolve("server.default.svc")
    service = core("Service", "server", spec={"type": "LoadBalancer", "selector": {"name": "server"}, "ports": [{"port": 8080}]})
    service["metadata"]["annotations"] = {"external-dns.alpha.kubernetes.io/hostname": "server.example"}
    apply(service)
    until("the name resolves", lambda: resolve("server.default.svc"))
    metrics = urllib.request.urlopen(f"http://{METRICS}/metrics").read().decode()
    for kind in ["denial", "success"]:
        assert re.search(f'^coredns_cache_entries.*type="{kind}"}} [1-9]', metrics, re.MULTILINE), f"CoreDNS caches no {kind}"
    until("the Service leads to the Pod", lambda: attempt(*client.enter(), *connect("server")).returncode == 0)
    assert shell(client, "getent hosts server").split()[0] == world.kubelet.services.named("server")["spec"]["clusterIP"]
    outside = ["bwrap", "--dev-bind", "/", "/", "--bind", world.network.outside, "/etc/resolv.conf"]
    until("a client outside connects", lambda: attempt(*outside, *connect("server.example")).returncode == 0)
    refused("not known", *outside, *connect("server.default.svc.cluster.local"))
    yield "names, cluster addresses and load balancers"

    apply(core("NetworkPolicy", "server", apiVersion="networking.k8s.io/v1", spec={"podSelector": {"matchLabels": {"name": "server"}},
          "ingress": [{"from": [{"podSelector": {"matchLabels": {"allowed": "yes"}}}], "ports": [{"port": 8080}]}]}))
    until("the policy drops packets", lambda: "timed out" in attempt(*client.enter(), *connect(server.address)).stderr)
    run("kubectl", "label", "pod", "client", "allowed=yes")
    until("the policy admits the client", lambda: attempt(*client.enter(), *connect(server.address)).returncode == 0)
    run("kubectl", "delete", "pod", "server", "--now")
    until("its old address is silent", lambda: "timed out" in attempt(*client.enter(), *connect(server.address)).stderr)
    yield "NetworkPolicy; the address of a deleted Pod does not respond"


def containers(world):
    apply(manifest("reader", {
        "envFrom": [{"secretRef": {"name": "variables"}}],
        "readinessProbe": {"exec": {"command": ["test", "-s", "/part/key"]}, "periodSeconds": 1},
        "volumeMounts": [{"name": "files", "mountPath": "/whole"}, {"name": "files", "mountPath": "/part", "subPathExpr": "$(PART)"}],
    }, volumes=[{"name": "files", "secret": {"secretName": "files", "items": [{"key": "key", "path": "one/key"}]}}]),
        core("Secret", "files", stringData={"key": "old"}))
    until("the status names the missing Secret", lambda: "CreateContainerConfigError" in str(stored(world, "reader")["status"]))
    apply(core("Secret", "variables", stringData={"PART": "one"}))
    until("the exec probe succeeds", lambda: is_ready(world, "reader"))
    reader = world.kubelet.pod("reader")
    apply(core("Secret", "files", stringData={"key": "new"}))
    until("the exec probe fails", lambda: not is_ready(world, "reader"))
    assert shell(reader, "cat /whole/one/key; ls /part") == "new"
    yield "a changed Secret empties its subPath mount"

    run("kubectl", "annotate", "namespace", "default", "openshift.io/sa.scc.uid-range=1000680000/10000")
    pod = started(world, "arbitrary", **with_claim("arbitrary", "local") | {"securityContext": {}})
    assert shell(pod, "umask 077; touch /data/key; id -u; id -G").split() == ["1000680000", "0", "1000680000"]
    pod.volumes.apply_group()
    assert stat.S_IMODE((pod.volumes.paths["data"] / "key").stat().st_mode) == 0o660
    run("kubectl", "annotate", "namespace", "default", "openshift.io/sa.scc.uid-range-")
    yield "OpenShift's user; fsGroup is applied again"


def machines(world):
    zonal, kubelet = with_claim("zonal", "zonal"), world.kubelet
    old = started(world, "zonal", **zonal)
    shell(old, "echo kept >/data/file")
    elsewhere = "machine-0" if kubelet.zone(old.machine) != "zone-0" else "machine-1"
    other = started(world, "other", nodeSelector={"kubernetes.io/hostname": elsewhere})
    kubelet.lose(old.machine, keeps_running=True)
    kubelet.lose(other.machine)
    for name in ["zonal", "other"]:
        until(f"{name} is evicted", lambda name=name: "deletionTimestamp" in stored(world, name)["metadata"])
        assert not is_ready(world, name)
    assert shell(old, "cat /data/file") == "kept" and other.main.process.returncode is not None
    yield "two machines are lost: their Pods stay in Terminating, and one runs on"

    run("kubectl", "taint", "node", old.machine, "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute")
    until("the garbage collector deletes the Pod", lambda: not stored(world, "zonal"))
    new = started(world, "zonal", **zonal)
    assert new.machine != old.machine and kubelet.zone(new.machine) == kubelet.zone(old.machine)
    assert shell(new, "cat /data/file") == "kept" and stored(world, "other")
    kubelet.recover(other.machine)
    until("the kubelet that returns ends its Pod", lambda: not stored(world, "other"))
    started(world, "other", nodeSelector={"kubernetes.io/hostname": elsewhere})
    yield "out of service: a zonal volume moves; the other machine returns"

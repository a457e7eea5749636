"""The kubelet of several machines in one process. It runs whatever Pods the scheduler binds, and knows nothing of the operator.

It only sends or withholds heartbeats. Kubernetes' own controllers taint a lost machine, and evict and collect its Pods.
"""

import http.server
import socket
import ssl
import threading
import time

from addresses import HOST, IS_IPV6
from commands import apply, now, until
from control_plane import Watch
from pod import Pod
from volumes import STORAGE_CLASSES, ZONE, provision

MACHINES = {f"machine-{number}": f"zone-{number % 3}" for number in range(6)}
# The Node of kube-proxy. It runs no Pods, and is never lost.
CONTROL_PLANE = "system"
LEASES, LOG_PORT = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", 10250
# Seconds between two heartbeats.
HEARTBEAT = 5


def healthy():
    conditions = {"Ready": "True", "MemoryPressure": "False", "DiskPressure": "False", "PIDPressure": "False"}
    times = {"lastHeartbeatTime": now(), "lastTransitionTime": now()}
    return [{"type": kind, "status": status, "reason": "KubeletReady"} | times for kind, status in conditions.items()]


class Kubelet(threading.Thread):
    def __init__(self, api, network, work, images):
        super().__init__(daemon=True)
        self.api, self.network, self.work, self.images = api, network, work, images
        # `pods` has those that the API server knows, by uid. `workers` also has deleted ones whose containers may still run.
        self.pods, self.workers, self.lost, self.switched_off = {}, [], set(), set()
        # Whether the Pod's user owns projected files, with mode 0400. No real kubelet does this.
        self.has_private_files = False
        self.changed, self.attaching = threading.Event(), threading.Lock()
        role = "node-role.kubernetes.io/control-plane"
        self.register(CONTROL_PLANE, {role: ""}, [{"key": role, "effect": "NoSchedule"}], pods=0)
        for name, zone in MACHINES.items():
            self.register(name, {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", ZONE: zone})
        self.nodes, self.namespaces, self.scheduled, self.claims, self.services, *self.mountable = [
            Watch(api, f"/api/v1/{plural}", self.changed)
            for plural in ["nodes", "namespaces", "pods", "persistentvolumeclaims", "services", "secrets", "configmaps"]
        ]
        self.policies = Watch(api, "/apis/networking.k8s.io/v1/networkpolicies", self.changed)
        threading.Thread(target=self.send_heartbeats, daemon=True).start()
        network.start(CONTROL_PLANE)
        apply(*STORAGE_CLASSES)
        self.serve_logs()
        until("the machines are ready", lambda: not any(self.nodes.named(name)["spec"].get("taints") for name in MACHINES))
        self.start()

    def register(self, name, labels, taints=(), pods=110):
        self.api.call("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": labels}, "spec": {"taints": taints},
            "status": {
                "capacity": {"cpu": "16", "memory": "64Gi", "pods": str(pods)}, "conditions": healthy(),
                "addresses": [{"type": "InternalIP", "address": HOST}], "daemonEndpoints": {"kubeletEndpoint": {"Port": LOG_PORT}},
            },
        })
        lease = {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": now("microseconds")}
        self.api.call("POST", LEASES, {"metadata": {"name": name}, "spec": lease})

    def send_heartbeats(self):
        while True:
            for node in self.nodes:
                name = node["metadata"]["name"]
                if name in self.lost:
                    continue
                self.api.call("PATCH", f"{LEASES}/{name}", {"spec": {"renewTime": now("microseconds")}})
                if any(condition["status"] == "Unknown" for condition in node["status"]["conditions"]):
                    self.api.call("PATCH", f"/api/v1/nodes/{name}/status", {"status": {"conditions": healthy()}})
            time.sleep(HEARTBEAT)

    def zone(self, machine):
        return self.nodes.named(machine)["metadata"]["labels"][ZONE] if self.nodes.named(machine) else MACHINES[machine]

    def lose(self, machine, keeps_running=False):
        """The machine's kubelet stops. So do its containers and its network, unless it keeps running: a second call can end that."""
        assert machine in MACHINES, f"there is no machine {machine}"
        self.lost.add(machine)
        if not keeps_running:
            self.switched_off.add(machine)
            for pod in self.on(machine):
                pod.wake.set()
            until(f"{machine} is off", lambda: all(
                (process := container.process) is None or process.returncode is not None
                for pod in self.on(machine) for container in pod.running()))

    def recover(self, machine):
        """A lost machine returns, with its disks."""
        self.switched_off.discard(machine)
        self.lost.remove(machine)
        for pod in self.on(machine):
            pod.wake.set()

    def on(self, machine):
        return [pod for pod in self.workers if pod.machine == machine]

    def is_out_of_service(self, machine):
        node = self.nodes.named(machine)
        return bool(node) and any(taint["key"] == "node.kubernetes.io/out-of-service" for taint in node["spec"].get("taints", []))

    def pod(self, name, namespace="default"):
        found = self.api.call("GET", f"/api/v1/namespaces/{namespace}/pods/{name}")
        assert found, f"there is no Pod {name} in the namespace {namespace}"
        return until(f"a machine has taken the Pod {name}", lambda: self.pods.get(found["metadata"]["uid"]))

    def run(self):
        while True:
            # The timeout is for what no watch reports, such as the network's cuts.
            self.changed.wait(0.5)
            self.changed.clear()
            for claim in self.claims:
                provision(self.api, self.work, claim, self.nodes)
            self.network.balance(self.api, self.services)
            self.network.enforce(self.policies, self.scheduled, self.namespaces)
            self.synchronise({pod["metadata"]["uid"]: pod for pod in self.scheduled if "nodeName" in pod["spec"]})
            time.sleep(0.05)

    def synchronise(self, bound):
        for uid in self.pods.keys() - bound.keys():
            pod = self.pods.pop(uid)
            pod.gone_since = time.monotonic()
            pod.wake.set()
        self.workers = [pod for pod in self.workers if pod.is_alive()]
        for uid, found in bound.items():
            if pod := self.pods.get(uid):
                if pod.object is not found:
                    pod.object = found
                    pod.wake.set()
            elif found["spec"]["nodeName"] not in self.lost:
                pod = self.pods[uid] = Pod(self, found)
                self.workers = [*self.workers, pod]
                pod.start()

    def serve_logs(self):
        """For `kubectl logs`, the API server asks /containerLogs/NAMESPACE/POD/CONTAINER."""
        kubelet = self

        class Logs(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                namespace, name, container = self.path.split("?")[0].split("/")[2:5]
                pod = kubelet.pod(name, namespace)
                (log,) = [one.log for one in pod.inits + pod.containers if one.spec["name"] == container]
                is_available = log.exists() and not pod.is_lost()
                self.send_response_only(200 if is_available else 400)
                self.end_headers()
                self.wfile.write(log.read_bytes() if is_available else b"the container has not started, or its machine is lost")

        class Server(http.server.ThreadingHTTPServer):
            address_family = socket.AF_INET6 if IS_IPV6 else socket.AF_INET

        server, tls = Server((HOST, LOG_PORT), Logs), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.api.certificate, self.api.key)
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()

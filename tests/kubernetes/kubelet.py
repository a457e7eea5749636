"""The kubelet of several machines in one process. It runs whatever Pods the scheduler binds, and knows nothing of the operator."""

import contextlib, copy, http.server, signal, ssl, threading, time

from commands import apply, run
from container import Container
from control_plane import HOST, path_of
from volumes import STORAGE_CLASS, Missing, Volumes, provision

MACHINES, LOG_PORT = 6, 10250
# Seconds between two looks at the API server, at the containers, and at the Secrets that a running Pod has mounted.
SYNC, TICK, REMOUNT = 0.4, 0.1, 5


class Pod(threading.Thread):
    def __init__(self, kubelet, pod):
        super().__init__(daemon=True)
        self.kubelet, self.object, self.reported, self.is_gone = kubelet, pod, None, False
        self.folder = kubelet.work / "pods" / pod["metadata"]["uid"]
        self.folder.mkdir(parents=True)
        self.keeper, self.address = kubelet.network.connect()
        self.volumes = Volumes(kubelet.api, kubelet.work, self.folder, pod)
        self.inits = [Container(self, spec) for spec in pod["spec"].get("initContainers", [])]
        (self.main,) = [Container(self, spec) for spec in pod["spec"]["containers"]]

    def enter(self):
        """The beginning of a command that runs in this Pod's network."""
        return ["nsenter", "-n", "-t", self.keeper.pid]

    def is_lost(self):
        return self.object["spec"]["nodeName"] in self.kubelet.lost

    def run(self):
        mounted, policy = 0, self.object["spec"]["restartPolicy"]
        while not (self.is_gone or self.is_lost() or "deletionTimestamp" in self.object["metadata"]):
            with contextlib.suppress(Missing):
                if time.monotonic() > mounted + REMOUNT:
                    self.volumes.update()
                    mounted = time.monotonic()
            if mounted:
                container = self.current()
                container.advance("OnFailure" if container in self.inits and policy == "Always" else policy)
            self.report()
            time.sleep(TICK)
        if self.is_lost():
            self.vanish()
        else:
            self.terminate()
        self.keeper.kill()
        self.keeper.wait()

    def current(self):
        return next((init for init in self.inits if init.exit_code() != 0), self.main)

    def terminate(self):
        container, meta = self.current(), self.object["metadata"]
        container.signal(signal.SIGTERM)
        end = time.monotonic() + meta.get("deletionGracePeriodSeconds", 0)
        while container.process and container.process.poll() is None:
            if time.monotonic() > end:
                container.signal(signal.SIGKILL)
            time.sleep(TICK)
        self.kubelet.api.call("DELETE", path_of("pods", self.object), {"gracePeriodSeconds": 0, "preconditions": {"uid": meta["uid"]}})

    def vanish(self):
        """No connection is closed, and the Pod keeps its last state. The node controller would only mark it as not ready."""
        run(*self.enter(), "ip", "link", "set", "eth0", "down")
        self.current().signal(signal.SIGKILL)
        self.main.status["ready"] = False
        self.report()

    def report(self):
        code, main = self.current().exit_code(), self.main.status
        has_run = "running" in main["state"] or main["restartCount"]
        status = {
            "phase": {None: "Running" if has_run else "Pending", 0: "Succeeded"}.get(code, "Failed"),
            "podIP": self.address, "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": str(main["ready"])}],
            "initContainerStatuses": [init.status for init in self.inits], "containerStatuses": [main],
        }
        if status != self.reported:
            self.reported = copy.deepcopy(status)
            patch = {"metadata": {"uid": self.object["metadata"]["uid"]}, "status": status}
            # 422: another Pod has this name by now.
            self.kubelet.api.call("PATCH", path_of("pods", self.object) + "/status", patch, "strategic-merge", (404, 409, 422))


class Kubelet(threading.Thread):
    def __init__(self, api, network, work, images):
        super().__init__(daemon=True)
        self.api, self.network, self.work, self.images = api, network, work, images
        self.pods, self.lost = {}, set()
        apply(STORAGE_CLASS)
        for number in range(MACHINES):
            self.register(f"machine-{number}", f"zone-{number % 3}")
        self.serve_logs()
        self.start()

    def register(self, name, zone):
        self.api.call("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}},
            "status": {
                "capacity": {"cpu": "16", "memory": "64Gi", "pods": "110"}, "conditions": [{"type": "Ready", "status": "True"}],
                "addresses": [{"type": "InternalIP", "address": HOST}], "daemonEndpoints": {"kubeletEndpoint": {"Port": LOG_PORT}},
            },
        })
        self.api.call("PATCH", f"/api/v1/nodes/{name}", {"spec": {"taints": None}})

    def lose(self, machine):
        """The machine and its disks are gone for good."""
        run("kubectl", "taint", "node", machine, "node.kubernetes.io/unreachable:NoSchedule")
        self.lost.add(machine)

    def pod(self, name, namespace="default"):
        return self.pods[self.api.call("GET", f"/api/v1/namespaces/{namespace}/pods/{name}")["metadata"]["uid"]]

    def run(self):
        api = self.api
        while True:
            for claim in api.list("/api/v1/persistentvolumeclaims"):
                provision(api, self.work, claim)
            bound = {pod["metadata"]["uid"]: pod for pod in api.list("/api/v1/pods") if "nodeName" in pod["spec"]}
            for uid in self.pods.keys() - bound.keys():
                self.pods.pop(uid).is_gone = True
            for uid, pod in bound.items():
                if uid not in self.pods:
                    self.pods[uid] = Pod(self, pod)
                    self.pods[uid].start()
                self.pods[uid].object = pod
            self.network.publish_names(api.list("/api/v1/services"), api.list("/apis/discovery.k8s.io/v1/endpointslices"))
            self.network.enforce(api.list("/apis/networking.k8s.io/v1/networkpolicies"), bound.values())
            time.sleep(SYNC)

    def serve_logs(self):
        """For `kubectl logs`, the API server asks /containerLogs/NAMESPACE/POD/CONTAINER."""
        kubelet = self

        class Logs(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                namespace, name = self.path.split("/")[2:4]
                self.send_response_only(200)
                self.end_headers()
                self.wfile.write(kubelet.pod(name, namespace).main.log.read_bytes())

        server, tls = http.server.HTTPServer((HOST, LOG_PORT), Logs), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.api.certificate, self.api.key)
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()

"""One Pod on one machine: its network, volumes and containers, and the status that a kubelet reports for it."""

import copy
import signal
import threading
import time

from addresses import HOST
from commands import now
from container import Container
from control_plane import path_of
from names import resolver
from volumes import Missing, Volumes

# Seconds between two looks at the probes, and until a changed Secret reaches a running Pod.
TICK, REMOUNT = 0.5, 5
# Seconds until the volume of a deleted Pod is detached from an unreachable machine by force. Kubernetes waits six minutes.
FORCED_DETACH = 60


def security_context(pod, namespace):
    """That of the Pod, with what OpenShift fills in if the namespace has a range of users."""
    given = pod["spec"].get("securityContext", {})
    if users := namespace["metadata"].get("annotations", {}).get("openshift.io/sa.scc.uid-range"):
        first = int(users.split("/")[0])
        return {"runAsUser": first, "fsGroup": first} | given
    return given


class Pod(threading.Thread):
    def __init__(self, kubelet, pod):
        super().__init__(daemon=True)
        meta, spec = pod["metadata"], pod["spec"]
        self.kubelet, self.object, self.machine, self.wake = kubelet, pod, spec["nodeName"], threading.Event()
        self.gone_since, self.reported, self.conditions, self.is_mounted, self.is_stopping = None, None, {}, False, False
        self.begun, self.start_time, self.next_mount, self.mounted_versions, self.problem = time.monotonic(), now(), 0, None, None
        self.hostname = spec.get("hostname", meta["name"][:63])
        self.security = security_context(pod, kubelet.api.call("GET", f"/api/v1/namespaces/{meta['namespace']}") or pod)
        self.folder = kubelet.work / "pods" / meta["uid"]
        self.folder.mkdir(parents=True)
        self.link = kubelet.network.connect()
        self.address = self.link.address
        qualified = f"{self.hostname}.{spec['subdomain']}.{meta['namespace']}.svc.cluster.local " if "subdomain" in spec else ""
        (self.folder / "hosts").write_text(f"127.0.0.1 localhost\n::1 localhost\n{self.address} {qualified}{self.hostname}\n")
        (self.folder / "resolv.conf").write_text(resolver(meta["namespace"]))
        self.volumes = Volumes(self)
        self.inits = [Container(self, one) for one in spec.get("initContainers", [])]
        self.containers = [Container(self, one) for one in spec["containers"]]
        self.main = self.containers[0]

    def enter(self):
        """The beginning of a command that runs in this Pod's network."""
        return self.link.enter()

    def is_lost(self):
        return self.machine in self.kubelet.lost

    def is_deleted(self):
        return self.gone_since or "deletionTimestamp" in self.object["metadata"]

    def is_overdue(self):
        return time.monotonic() > self.begun + self.object["spec"].get("activeDeadlineSeconds", float("inf"))

    def grace_period(self):
        usual = self.object["spec"]["terminationGracePeriodSeconds"]
        return max(2, 0 if self.gone_since else self.object["metadata"].get("deletionGracePeriodSeconds", usual))

    def running(self):
        return [container for container in self.inits + self.containers if container.process]

    def pause(self, seconds=TICK):
        self.wake.wait(seconds)
        self.wake.clear()

    def run(self):
        while self.phase() in ["Pending", "Running"]:
            if self.is_lost():
                self.run_unattended()
                continue
            self.advance()
            self.report()
            if self.phase() in ["Pending", "Running"]:
                self.pause()
        self.link.close()
        self.volumes.disks = []
        while self.is_lost() or not self.is_deleted():
            self.pause(None)
        uid = self.object["metadata"]["uid"]
        self.kubelet.api.call("DELETE", path_of("pods", self.object), {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})

    def advance(self):
        if self.is_deleted() or self.is_overdue():
            self.is_stopping = True
            for container in self.running():
                container.stop(self.grace_period())
                container.advance("Never")
            return
        self.mount()
        if not self.is_mounted:
            return
        policy = self.object["spec"]["restartPolicy"]
        for init in self.inits:
            init.advance("Never" if policy == "Never" else "OnFailure")
            if init.exit_code() != 0:
                return
        for container in self.containers:
            container.advance(policy)

    def mount(self):
        if time.monotonic() < self.next_mount:
            return
        versions = [watch.version for watch in self.kubelet.mountable] + [self.object["metadata"]["resourceVersion"]]
        try:
            if versions != self.mounted_versions:
                self.volumes.update()
                self.is_mounted, self.mounted_versions = True, versions
        except Missing as missing:
            self.warn("FailedMount", str(missing))
        self.next_mount = time.monotonic() + (REMOUNT if self.is_mounted else 1)

    def warn(self, reason, message):
        if message == self.problem:
            return
        self.problem, meta = message, self.object["metadata"]
        self.kubelet.api.call("POST", f"/api/v1/namespaces/{meta['namespace']}/events", {
            "metadata": {"generateName": f"{meta['name']}."}, "type": "Warning", "reason": reason, "message": message,
            "involvedObject": {"apiVersion": "v1", "kind": "Pod"} | {key: meta[key] for key in ["namespace", "name", "uid"]},
            "source": {"component": "kubelet"}, "firstTimestamp": now(), "lastTimestamp": now(), "count": 1,
        }, absent=(403, 404, 409))

    def run_unattended(self):
        """While the kubelet is lost, nothing is probed, restarted, stopped or reported, even if the Pod is deleted."""
        is_off = False
        while self.is_lost():
            is_detached = self.volumes.disks and self.gone_since and (
                self.kubelet.is_out_of_service(self.machine) or time.monotonic() > self.gone_since + FORCED_DETACH)
            if not is_off and self.machine in self.kubelet.switched_off:
                # First the link, so that no connection is closed.
                self.link.unplug()
                is_off = True
            if is_off or is_detached:
                for container in self.running():
                    container.signal(signal.SIGKILL)
                    container.process.wait()
            if is_detached:
                self.volumes.disks = []
            self.pause()
        if is_off:
            self.link.plug()

    def phase(self):
        codes = [container.exit_code() for container in self.containers]
        if None not in codes:
            return "Failed" if any(codes) or (self.is_stopping and not self.is_deleted()) else "Succeeded"
        if any(init.exit_code() for init in self.inits) or (self.is_stopping and not self.running()):
            return "Failed"
        return "Running" if all("containerID" in container.status for container in self.containers) else "Pending"

    def report(self):
        phase, stored = self.phase(), {one["type"]: one["status"] for one in self.object["status"].get("conditions", [])}
        are_ready = all(container.status["ready"] for container in self.containers)
        gates = [stored.get(gate["conditionType"]) == "True" for gate in self.object["spec"].get("readinessGates", [])]
        for kind, holds, reason in [
            ("PodReadyToStartContainers", self.is_mounted and phase in ["Pending", "Running"], None),
            ("Initialized", all(init.exit_code() == 0 for init in self.inits), "ContainersNotInitialized"),
            ("ContainersReady", are_ready, "ContainersNotReady"), ("Ready", are_ready and all(gates), "ContainersNotReady"),
        ]:
            if self.conditions.get(kind, {}).get("status") != str(holds):
                self.conditions[kind] = {"type": kind, "status": str(holds), "lastTransitionTime": now()}
                self.conditions[kind]["reason"] = None if holds else reason
        status = {
            "phase": phase, "startTime": self.start_time, "hostIP": HOST, "hostIPs": [{"ip": HOST}],
            "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": list(self.conditions.values()),
            "initContainerStatuses": [init.status for init in self.inits],
            "containerStatuses": [container.status for container in self.containers],
        }
        if phase == "Failed" and self.is_stopping and not self.is_deleted():
            status |= {"reason": "DeadlineExceeded", "message": "Pod was active on the node longer than the specified deadline"}
        # The node lifecycle controller marks the Pods of an unreachable machine as not ready, and a kubelet that returns corrects that.
        is_overwritten = stored.get("Ready") != self.conditions["Ready"]["status"]
        if (status != self.reported or is_overwritten) and not (self.gone_since or self.is_lost()):
            self.reported = copy.deepcopy(status)
            patch = {"metadata": {"uid": self.object["metadata"]["uid"]}, "status": status}
            # 422: another Pod has this name by now.
            self.kubelet.api.call("PATCH", path_of("pods", self.object) + "/status", patch, "strategic-merge", (404, 409, 422))

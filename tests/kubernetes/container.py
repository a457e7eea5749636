"""One container: a real program with its own processes and mounts, as the Pod's user, with probes and restarts.

An image is this machine's /usr, read-only, with one program added as its entry point.
"""

import contextlib
import http.client
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import threading
import time

from addresses import API_SERVICE, bracketed
from commands import PATIENCE, attempt, now, start
from volumes import Missing, entries, field

# The user and the home of deploy/container/Containerfile.
USER, HOME = 65532, "/var/lib/quorate"
# Seconds before a container is started again. A real kubelet doubles this up to five minutes.
BACK_OFF = 3
# Like the real kubelet, probes do not verify certificates.
UNVERIFIED = ssl._create_unverified_context()


def expand(text, variables):
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables.get(found[1], found[0]) if found[1] else "$", text)


class Container:
    def __init__(self, pod, spec):
        self.pod, self.spec, self.process, self.next_start, self.stopping_since = pod, spec, None, 0, None
        self.message = pod.folder / f"{spec['name']}.message"
        meta = pod.object["metadata"]
        self.log = pod.kubelet.work / "logs" / f"{meta['namespace']}.{meta['name']}.{spec['name']}.{pod.address}"
        self.status = {
            "name": spec["name"], "image": spec["image"], "imageID": "", "ready": False, "started": False, "restartCount": 0,
            "state": {"waiting": {"reason": "PodInitializing" if pod.object["spec"].get("initContainers") else "ContainerCreating"}},
        }

    def exit_code(self):
        """That of a container that will not run again."""
        return self.status["state"].get("terminated", {}).get("exitCode")

    def advance(self, restart_policy):
        if self.process and self.process.returncode is not None:
            self.ended(restart_policy)
        elif self.process and self.stopping_since:
            self.stop(self.pod.grace_period())
        elif self.process:
            self.probe()
        elif self.exit_code() is None and time.monotonic() > self.next_start:
            self.start()

    def wait(self, reason, message):
        self.status["state"] = {"waiting": {"reason": reason, "message": message}}
        self.next_start = time.monotonic() + BACK_OFF

    def environment(self):
        api, pod = self.pod.kubelet.api, self.pod.object
        variables = {"PATH": "/image:/usr/bin:/bin", "HOME": HOME, "HOSTNAME": self.pod.hostname} | self.service_links()
        for source in self.spec.get("envFrom", []):
            kind = "secret" if "secretRef" in source else "configMap"
            found = entries(api, pod, kind, source[f"{kind}Ref"])
            variables |= {source.get("prefix", "") + key: value.decode() for key, value in found.items()}
        for variable in self.spec.get("env", []):
            if "valueFrom" not in variable:
                variables[variable["name"]] = expand(variable.get("value", ""), variables)
                continue
            ((kind, source),) = variable["valueFrom"].items()
            assert kind != "resourceFieldRef", "the test cluster does not support resourceFieldRef"
            if kind == "fieldRef":
                variables[variable["name"]] = field(self.pod, source)
            elif source["key"] in (found := entries(api, pod, kind.removesuffix("KeyRef"), source)):
                variables[variable["name"]] = found[source["key"]].decode()
            elif not source.get("optional"):
                raise Missing(f"couldn't find key {source['key']} in {pod['metadata']['namespace']}/{source['name']}")
        return variables

    def service_links(self):
        services, variables = {"KUBERNETES": (API_SERVICE, 443)}, {}
        for service in self.pod.kubelet.services if self.pod.object["spec"]["enableServiceLinks"] else []:
            meta, spec = service["metadata"], service["spec"]
            if meta["namespace"] == self.pod.object["metadata"]["namespace"] and spec.get("clusterIP", "None") != "None":
                services[meta["name"].upper().replace("-", "_")] = spec["clusterIP"], spec["ports"][0]["port"]
        for name, (address, port) in services.items():
            variables |= {f"{name}_SERVICE_HOST": address, f"{name}_SERVICE_PORT": str(port)}
            variables[f"{name}_PORT"] = f"tcp://{bracketed(address)}:{port}"
        return variables

    def mounts(self, variables):
        volumes = self.pod.volumes
        words = ["--proc", "/proc", "--dev", "/dev", "--bind", self.message, self.spec["terminationMessagePath"]]
        for path in ["/usr", "/bin", "/lib", "/lib64", "/etc/nsswitch.conf", "/etc/ssl"]:
            words += ["--dir", os.path.dirname(path), "--ro-bind-try", path, path]
        for name in ["hosts", "resolv.conf"]:
            words += ["--ro-bind", self.pod.folder / name, f"/etc/{name}"]
        for mount in sorted(self.spec.get("volumeMounts", []), key=lambda mount: mount["mountPath"]):
            source = volumes.source(mount["name"], mount.get("subPath") or expand(mount.get("subPathExpr", ""), variables))
            is_read_only = mount.get("readOnly") or mount["name"] in volumes.projected
            path = mount["mountPath"].rstrip("/")
            words += ["--dir", os.path.dirname(path), "--ro-bind" if is_read_only else "--bind", source, path]
        return words

    def as_user(self):
        """The beginning of a command that runs with the container's user and variables."""
        security = self.pod.security | self.spec.get("securityContext", {})
        # The image's group applies only together with the image's user.
        group = security.get("runAsGroup", 0 if "runAsUser" in security else USER)
        groups = {group, security.get("fsGroup", group), *security.get("supplementalGroups", [])}
        return [
            "setpriv", "--reuid", security.get("runAsUser", USER), "--regid", group, "--groups", ",".join(map(str, groups)),
            "--inh-caps=-all", "--bounding-set=-all", "env", "-i", *[f"{name}={value}" for name, value in self.variables.items()],
        ]

    def start(self):
        image = self.spec["image"]
        if not (program := self.pod.kubelet.images.get(image)):
            return self.wait("ImagePullBackOff", f'Back-off pulling image "{image}": ErrImagePull: failed to pull image {image}')
        assert os.path.exists(program), f"the image {image} needs {program}, which tests/kubernetes/install builds"
        try:
            self.variables = self.environment()
        except Missing as missing:
            return self.wait("CreateContainerConfigError", str(missing))
        entry = "/image/" + re.search(r"([\w-]+):[^/]+$", image)[1]
        command = [expand(word, self.variables) for word in self.spec.get("command", [entry]) + self.spec.get("args", [])]
        self.message.write_text("")
        self.message.chmod(0o666)
        told, tell = os.pipe()
        process = start(
            self.log, *self.pod.enter(), "bwrap", "--unshare-pid", "--as-pid-1", "--unshare-uts", "--hostname", self.pod.hostname,
            "--info-fd", tell, *self.mounts(self.variables), "--dir", "/image", "--ro-bind", program, entry, "--remount-ro", "/",
            "--chdir", self.spec.get("workingDir", "/"), *self.as_user(), *command, pass_fds=[tell],
        )
        os.close(tell)
        with open(told) as info:
            self.pid, self.process = json.load(info)["child-pid"], process
        threading.Thread(target=self.await_exit, args=[process], daemon=True).start()
        self.begun, self.due, self.streaks, self.stopping_since = time.monotonic(), {}, {}, None
        self.status["restartCount"] += "lastState" in self.status
        self.status |= {"state": {"running": {"startedAt": now()}}, "imageID": image, "containerID": f"test://{self.pid}"}
        if "startupProbe" not in self.spec:
            self.passed("startupProbe")

    def await_exit(self, process):
        process.wait()
        self.pod.wake.set()

    def ended(self, restart_policy):
        code, message, self.process = self.process.returncode, self.message.read_text(errors="replace")[-4096:], None
        if code and not message and self.spec["terminationMessagePolicy"] == "FallbackToLogsOnError":
            message = self.log.read_text(errors="replace")[-2048:]
        state = {"terminated": {
            "exitCode": code, "message": message, "reason": "Error" if code else "Completed",
            "startedAt": self.status["state"]["running"]["startedAt"], "finishedAt": now(),
        }}
        self.status |= {"state": state, "ready": code == 0 and self in self.pod.inits, "started": False}
        if restart_policy == "Always" or (restart_policy == "OnFailure" and code):
            self.status["lastState"] = state
            self.wait("CrashLoopBackOff", f"back-off {BACK_OFF}s restarting failed container={self.spec['name']}")

    def probe(self):
        for kind in ["readinessProbe", "livenessProbe"] if self.status["started"] else ["startupProbe"]:
            probe = self.spec.get(kind)
            if not probe or time.monotonic() < self.due.get(kind, self.begun + probe.get("initialDelaySeconds", 0)):
                continue
            self.due[kind] = time.monotonic() + probe["periodSeconds"]
            is_good = self.succeeds(probe, probe["timeoutSeconds"])
            was_good, count = self.streaks.get(kind, (is_good, 0))
            count = count + 1 if was_good == is_good else 1
            self.streaks[kind] = is_good, count
            if is_good and count >= probe["successThreshold"]:
                self.passed(kind)
            elif not is_good and count >= probe["failureThreshold"]:
                self.status["ready"] = False
                if kind != "readinessProbe":
                    self.stop(self.pod.grace_period())

    def passed(self, kind):
        if kind == "startupProbe":
            self.status |= {"started": True, "ready": "readinessProbe" not in self.spec and self not in self.pod.inits}
        elif kind == "readinessProbe":
            self.status["ready"] = True

    def succeeds(self, action, timeout):
        """Runs a probe or a lifecycle hook."""
        with contextlib.suppress(OSError, http.client.HTTPException, subprocess.TimeoutExpired):
            if "exec" in action:
                return self.execute(*action["exec"]["command"], timeout=timeout).returncode == 0
            if "sleep" in action:
                time.sleep(min(action["sleep"]["seconds"], timeout))
                return True
            target = action.get("tcpSocket") or action["httpGet"]
            port = {port.get("name"): port["containerPort"] for port in self.spec.get("ports", [])}.get(target["port"], target["port"])
            if "tcpSocket" in action:
                socket.create_connection((self.pod.address, port), timeout).close()
                return True
            connection = (http.client.HTTPSConnection(self.pod.address, port, timeout=timeout, context=UNVERIFIED)
                          if target["scheme"] == "HTTPS" else http.client.HTTPConnection(self.pod.address, port, timeout=timeout))
            with contextlib.closing(connection):
                connection.request("GET", target["path"])
                return connection.getresponse().status < 400
        return False

    def execute(self, *command, timeout=PATIENCE):
        """Runs a command in the running container, like `kubectl exec`, and returns the completed process."""
        words = ["nsenter", "-t", self.pid, "--mount", "--pid", "--net", "--uts", "--root", "--wd", *self.as_user(), *command]
        return attempt(*words, stdin=subprocess.DEVNULL, timeout=timeout)

    def stop(self, grace_period):
        """Runs the preStop hook and sends SIGTERM. A call after the grace period sends SIGKILL."""
        if not self.stopping_since:
            self.stopping_since = time.monotonic()
            if hook := self.spec.get("lifecycle", {}).get("preStop"):
                self.succeeds(hook, grace_period)
            self.signal(signal.SIGTERM)
        elif time.monotonic() > self.stopping_since + grace_period:
            self.signal(signal.SIGKILL)

    def signal(self, number):
        if self.process:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

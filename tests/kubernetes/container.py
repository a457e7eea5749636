"""One container: a real program with its own processes and mounts, as the Pod's user, with probes and restarts.

An image is this machine's /usr, read-only, with one program added as its entry point.
"""

import contextlib, http.client, json, os, re, signal, ssl, time

from commands import start
from control_plane import HOST, PORT
from volumes import Missing, entries, field

# The user and the home of deploy/container/Containerfile.
USER, HOME = 65532, "/var/lib/quorate"
BACK_OFF = 3


def expand(text, variables):
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables.get(found[1], found[0]) if found[1] else "$", text)


class Container:
    def __init__(self, pod, spec):
        self.pod, self.spec, self.process, self.next_start = pod, spec, None, 0
        self.message = pod.folder / f"{spec['name']}.message"
        meta = pod.object["metadata"]
        self.log = pod.kubelet.work / "logs" / f"{meta['namespace']}.{meta['name']}.{spec['name']}.{pod.address}"
        self.status = {
            "name": spec["name"], "image": spec["image"], "imageID": "", "ready": False, "restartCount": 0,
            "state": {"waiting": {"reason": "ContainerCreating"}},
        }

    def exit_code(self):
        """That of a container that will not run again."""
        return self.status["state"].get("terminated", {}).get("exitCode")

    def advance(self, restart_policy):
        if self.process and self.process.poll() is None:
            self.probe()
        elif self.process:
            self.ended(restart_policy)
        elif self.exit_code() is None and time.monotonic() > self.next_start:
            try:
                self.start()
            except Missing as missing:
                self.status["state"] = {"waiting": {"reason": "CreateContainerError", "message": str(missing)}}

    def environment(self):
        api, pod = self.pod.kubelet.api, self.pod.object
        variables = {
            "PATH": "/image:/usr/bin:/bin", "HOME": HOME, "HOSTNAME": pod["metadata"]["name"],
            "KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": str(PORT),
        }
        for source in self.spec.get("envFrom", []):
            variables |= {key: value.decode() for key, value in entries(api, pod, "secret", source["secretRef"]).items()}
        for variable in self.spec.get("env", []):
            value = expand(variable.get("value", ""), variables)
            for kind, source in variable.get("valueFrom", {}).items():
                if kind == "fieldRef":
                    value = field(pod, source)
                else:
                    value = entries(api, pod, kind.removesuffix("KeyRef"), source)[source["key"]].decode()
            variables[variable["name"]] = value
        return variables

    def mounts(self, variables):
        words = ["--proc", "/proc", "--dev", "/dev", "--bind", self.message, self.spec["terminationMessagePath"]]
        for path in ["/usr", "/bin", "/lib", "/lib64", "/etc/hosts", "/etc/nsswitch.conf", "/etc/ssl"]:
            words += ["--dir", os.path.dirname(path), "--ro-bind-try", path, path]
        for mount in self.spec.get("volumeMounts", []):
            source = self.pod.volumes.paths[mount["name"]] / expand(mount.get("subPathExpr", ""), variables)
            is_read_only = mount.get("readOnly") or mount["name"] in self.pod.volumes.projected
            words += ["--dir", mount["mountPath"], "--ro-bind" if is_read_only else "--bind", source, mount["mountPath"]]
        return words

    def start(self):
        program = self.pod.kubelet.images.get(self.spec["image"])
        if not program:
            raise Missing(f"failed to pull image {self.spec['image']}")
        entry = "/image/" + re.search(r"([\w-]+):", self.spec["image"])[1]
        variables, security = self.environment(), self.pod.volumes.security
        command = [expand(word, variables) for word in self.spec.get("command", [entry]) + self.spec.get("args", [])]
        self.message.write_text("")
        self.message.chmod(0o666)
        told, tell = os.pipe()
        self.process = start(
            self.log, *self.pod.enter(), "bwrap", "--unshare-pid", "--as-pid-1", "--info-fd", tell, *self.mounts(variables),
            "--dir", "/image", "--ro-bind", program, entry, "--remount-ro", "/", "--chdir", "/",
            "setpriv", "--reuid", security.get("runAsUser", USER), "--regid", security.get("runAsGroup", USER),
            "--groups", security.get("fsGroup", USER), "--inh-caps=-all", "--bounding-set=-all",
            "env", "-i", *[f"{name}={value}" for name, value in variables.items()], *command, pass_fds=[tell],
        )
        os.close(tell)
        with open(told) as info:
            self.pid = json.load(info)["child-pid"]
        self.due, self.failures = {}, {}
        self.status |= {"state": {"running": {}}, "started": "startupProbe" not in self.spec, "ready": "readinessProbe" not in self.spec}

    def ended(self, restart_policy):
        code, message, self.process = self.process.returncode, self.message.read_text()[-4096:], None
        if code and not message and self.spec["terminationMessagePolicy"] == "FallbackToLogsOnError":
            message = self.log.read_text()[-2048:]
        state = {"terminated": {"exitCode": code, "message": message, "reason": "Error" if code else "Completed"}}
        self.status |= {"state": state, "ready": False, "started": False}
        if restart_policy == "Always" or (restart_policy == "OnFailure" and code):
            self.status |= {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": state}
            self.status["restartCount"] += 1
            self.next_start = time.monotonic() + BACK_OFF

    def probe(self):
        for kind in ["readinessProbe", "livenessProbe"] if self.status["started"] else ["startupProbe"]:
            probe = self.spec.get(kind)
            if not probe or time.monotonic() < self.due.get(kind, 0):
                continue
            self.due[kind] = time.monotonic() + probe["periodSeconds"]
            self.failures[kind] = 0 if self.answers(probe) else self.failures.get(kind, 0) + 1
            if self.failures[kind] == 0:
                self.status["ready" if kind == "readinessProbe" else "started"] = True
            elif self.failures[kind] >= probe["failureThreshold"]:
                self.status["ready"] = False
                if kind != "readinessProbe":
                    self.signal(signal.SIGKILL)

    def answers(self, probe):
        (port,) = [port["containerPort"] for port in self.spec["ports"] if port["name"] == probe["httpGet"]["port"]]
        connection = http.client.HTTPConnection(self.pod.address, port, timeout=probe["timeoutSeconds"])
        if probe["httpGet"]["scheme"] == "HTTPS":
            # Like the real kubelet, it does not verify the certificate.
            connection = http.client.HTTPSConnection(
                self.pod.address, port, timeout=probe["timeoutSeconds"], context=ssl._create_unverified_context())
        with contextlib.closing(connection), contextlib.suppress(OSError):
            connection.request("GET", probe["httpGet"]["path"])
            return connection.getresponse().status < 400
        return False

    def signal(self, number):
        if self.process:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

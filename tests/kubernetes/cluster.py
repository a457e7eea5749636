"""A QuorateCluster as its users see it: through the API server, and as verifying clients."""

import base64, json, os, pathlib, tomllib

from commands import apply, run, start, until

ROOT = pathlib.Path(__file__).resolve().parents[2]
IMAGE = "registry.example/quorate"
# The image tag in the shipped manifests (tools/set-version).
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
APP = {"name": "app", "grants": [{"role": "notary", "ledger": "*"}]}


def resource(kind, name, spec, group="quorate.dev/v1alpha1"):
    return {"apiVersion": group, "kind": kind, "metadata": {"name": name}, "spec": spec}


def manifest(name, **spec):
    usual = {"origin": "ledger.example/test", "image": IMAGE, "version": VERSION, "storage": {"size": "1Gi"}}
    return resource("QuorateCluster", name, usual | {"access": {"principals": [APP]}} | spec)


def condition(found, kind):
    """That of the present specification; empty while there is none."""
    current = (kind, found["metadata"]["generation"])
    conditions = found.get("status", {}).get("conditions", [])
    return next((one for one in conditions if (one["type"], one["observedGeneration"]) == current), {})


class Cluster:
    def __init__(self, world, name, namespace="default"):
        self.world, self.name, self.namespace = world, name, namespace
        self.folder = world.work / "clients" / name
        self.folder.mkdir(parents=True)

    def create(self, **spec):
        apply(manifest(self.name, **spec))
        return self

    def kubectl(self, *words):
        return run("kubectl", "-n", self.namespace, *words)

    def get(self, path):
        group = "apis/quorate.dev/v1alpha1" if path.startswith("quorate") else "api/v1"
        return self.world.api.call("GET", f"/{group}/namespaces/{self.namespace}/{path}")

    def status(self):
        return self.get(f"quorateclusters/{self.name}")["status"]

    def ids(self):
        return [member["id"] for member in self.status()["members"]]

    def leader(self):
        return int(until("a member leads", lambda: self.status().get("leader")).rsplit("-", 1)[1])

    def follower(self):
        return min(set(self.ids()) - {self.leader()})

    def pod(self, member):
        return self.world.kubelet.pod(f"{self.name}-{member}", self.namespace)

    def machine(self, member):
        return self.get(f"pods/{self.name}-{member}")["spec"]["nodeName"]

    def zones(self):
        return sorted(self.world.kubelet.zone(self.machine(member)) for member in self.ids())

    def pods(self):
        """The uid of each member's Pod."""
        return {member: self.pod(member).object["metadata"]["uid"] for member in self.ids()}

    def secret(self, suffix, key):
        found = self.get(f"secrets/{self.name}-{suffix}")
        return found and base64.b64decode(found["data"][key]).decode()

    def events(self):
        found = self.get(f"events?fieldSelector=involvedObject.kind=QuorateCluster,involvedObject.name={self.name}")["items"]
        return [(event["reason"], event["message"]) for event in sorted(found, key=lambda event: event["eventTime"])]

    def change(self, **spec):
        self.kubectl("patch", "quoratecluster", self.name, "--type=merge", "-p", json.dumps({"spec": spec}))
        return self

    def says(self, words, kind="Ready", status="False", path=None):
        """Waits for a condition with these words, and returns its message."""
        def look():
            found = condition(self.get(path or f"quorateclusters/{self.name}"), kind)
            return found.get("status") == status and words in found["message"] and found["message"]
        return until(f"{kind} of {path or self.name} is {status} with {words!r}", look)

    def ready(self):
        self.says("", status="True")
        return self

    def delete(self):
        self.kubectl("delete", "quoratecluster", self.name, "--cascade=foreground")

    def settings(self, principal="app"):
        """A client's variables, from what the operator publishes now. Its trust store stays the same."""
        published = self.get(f"configmaps/{self.name}-client")["data"]
        for name, text in published.items():
            (self.folder / name).write_text(text)
        return os.environ | {
            "QUORATE_ENDPOINTS": published["endpoints"], "QUORATE_API_KEY": self.secret(f"key-{principal}", "api-key"),
            "QUORATE_POLICY": f"{self.folder}/policy", "QUORATE_CACERT": f"{self.folder}/authority.crt",
            "QUORATE_TRUST_DIR": f"{self.folder}/trust", "QUORATE_TIMEOUT": "2m",
        }

    def quorate(self, *words):
        return run("quorate", *words, env=self.settings())

    def lacks(self, keys):
        """Those of the writer's keys that a listing, proven complete, does not show as written once."""
        items = json.loads(self.quorate("scan", "--prefix", "w/", "-o", "json"))["items"]
        found = {item["key"]["utf8"] for item in items if item["value"] == item["key"] and item["revision"] == "1"}
        return sorted(set(keys) - found)

    def check_holds(self, keys):
        lost = self.lacks(keys)
        assert keys and not lost, f"{self.name} lost acknowledged writes: {lost}"


class Writer:
    """deploy/operator/examples/writer.rs, with the settings of the moment at which it is started."""

    def __init__(self, cluster):
        self.cluster, self.log, self.counted = cluster, cluster.world.work / "logs" / f"writer.{cluster.name}", 0
        self.process = start(self.log, cluster.world.options.writer, env=cluster.settings())

    def lines(self):
        assert self.process.poll() is None, f"the writer ended: {self.log.read_text()[-2000:]}"
        return [line.split(" ", 2) for line in self.log.read_text().split("\n")[:-1]]

    def acknowledged(self):
        return [key for outcome, key, _ in self.lines() if outcome == "ok"]

    def check(self):
        """It still writes, and nothing is lost. Returns, since the last check: writes, failures, the longest in milliseconds."""
        before = len(self.acknowledged())
        until("the client writes", lambda: len(self.acknowledged()) > before)
        self.cluster.check_holds(self.acknowledged())
        lines = self.lines()[self.counted:]
        self.counted += len(lines)
        times = [int(took) for outcome, _, took in lines if outcome == "ok"]
        return len(times), len(lines) - len(times), max(times)

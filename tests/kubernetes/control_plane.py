"""Real etcd, kube-apiserver, kube-controller-manager and kube-scheduler as plain processes, and calls to them."""

import contextlib
import http.client
import json
import os
import secrets
import ssl
import threading

from addresses import API_SERVICE, HOST, SERVICES, bracketed
from commands import attempt, run, start, until

PORT = 6443
# Seconds without a heartbeat until a machine is unreachable, and from then until its Pods are evicted. Kubernetes' defaults are
# 50 and 300. The grace period spans several heartbeats, so that a busy CPU does not make a machine look lost.
GRACE_PERIOD, TOLERATION = 25, 10


def start_component(work, program, *words):
    # Less garbage collection, because several control planes share few CPUs.
    return start(work / "logs" / program, program, *words, env=os.environ | {"GOGC": "300"})


class ControlPlane:
    def __init__(self, work, grace_period=GRACE_PERIOD, toleration=TOLERATION):
        self.token, self.local = secrets.token_hex(16), threading.local()
        self.certificate, self.key = work / "server.crt", work / "server.key"
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=authority",
            "-keyout", work / "ca.key", "-out", work / "ca.crt")
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=server", "-CA", work / "ca.crt",
            "-CAkey", work / "ca.key", "-addext", f"subjectAltName=IP:{HOST},IP:{API_SERVICE}", "-addext", "basicConstraints=CA:FALSE",
            "-keyout", self.key, "-out", self.certificate)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(work / "ca.crt")
        (work / "tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        self.write_kubeconfig(work)
        # For the scenario gateway.admission.
        self.webhook_token = secrets.token_hex(32)
        user = {"name": "gated-admission.gated.svc:7480", "user": {"token": self.webhook_token}}
        (work / "webhooks.json").write_text(json.dumps({"apiVersion": "v1", "kind": "Config", "users": [user]}))
        webhooks = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "WebhookAdmissionConfiguration", "kubeConfigFile": f"{work}/webhooks.json"}
        # Every Pod of every scenario has to meet the restricted Pod Security Standard.
        (work / "admission.json").write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
            "plugins": [{"name": "PodSecurity", "configuration": {
                "apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration",
                "defaults": {"enforce": "restricted", "warn": "restricted"},
            }}, *({"name": f"{kind}AdmissionWebhook", "configuration": webhooks} for kind in ["Mutating", "Validating"])],
        }))
        start_component(work, "etcd", "--data-dir", work / "etcd", "--unsafe-no-fsync",
                        "--heartbeat-interval=500", "--election-timeout=2500")
        start_component(
            work, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--bind-address={HOST}", f"--advertise-address={HOST}",
            f"--tls-cert-file={self.certificate}", f"--tls-private-key-file={self.key}",
            "--service-account-issuer=https://kubernetes.default.svc", f"--service-account-key-file={self.key}",
            f"--service-account-signing-key-file={self.key}", f"--service-cluster-ip-range={SERVICES}",
            f"--token-auth-file={work}/tokens.csv", "--authorization-mode=RBAC", "--enable-priority-and-fairness=false",
            f"--default-unreachable-toleration-seconds={toleration}", f"--default-not-ready-toleration-seconds={toleration}",
            f"--admission-control-config-file={work}/admission.json")
        until("the API server is ready", lambda: attempt("kubectl", "get", "--raw", "/readyz").returncode == 0)
        common = [f"--kubeconfig={work}/kubeconfig", "--leader-elect=false", "--secure-port=0"]
        start_component(work, "kube-scheduler", *common)
        start_component(
            work, "kube-controller-manager", *common, f"--root-ca-file={work}/ca.crt", f"--flex-volume-plugin-dir={work}/plugins",
            f"--node-monitor-grace-period={grace_period}s", "--node-monitor-period=2s", "--node-eviction-rate=5")
        until("the controllers run", lambda: self.call("GET", "/api/v1/namespaces/default/serviceaccounts/default"))

    def write_kubeconfig(self, work):
        os.environ["KUBECONFIG"] = str(work / "kubeconfig")
        server = {"server": f"https://{bracketed(HOST)}:{PORT}", "certificate-authority": str(work / "ca.crt")}
        (work / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        }))

    def call(self, method, path, body=None, patch="merge", absent=(404, 409)):
        """The answer, or None if the object is gone or has changed."""
        kind = f"application/{patch}-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        try:
            self.local.connection.request(method, path, body and json.dumps(body), headers)
            answer = self.local.connection.getresponse()
        except (AttributeError, OSError):
            # The first call of this thread, or the server has closed an idle connection.
            self.local.connection = http.client.HTTPSConnection(HOST, PORT, context=self.tls)
            self.local.connection.request(method, path, body and json.dumps(body), headers)
            answer = self.local.connection.getresponse()
        text = answer.read()
        assert answer.status < 300 or answer.status in absent, f"{method} {path}: {text}"
        return json.loads(text) if answer.status < 300 else None

    def list(self, path):
        return self.call("GET", path)["items"]

    def changes(self, path, version):
        """Yields the events of a watch, until the server ends it."""
        with contextlib.closing(http.client.HTTPSConnection(HOST, PORT, context=self.tls)) as connection:
            connection.request("GET", f"{path}?watch=true&resourceVersion={version}", headers={"Authorization": f"Bearer {self.token}"})
            response = connection.getresponse()
            assert response.status == 200, f"watching {path}: {response.read()}"
            with contextlib.suppress(OSError, http.client.IncompleteRead):
                yield from map(json.loads, response)


class Watch(threading.Thread):
    """An up-to-date copy of all objects of one kind. Sets the event `changed` after each change."""

    def __init__(self, api, path, changed):
        super().__init__(daemon=True)
        self.api, self.path, self.changed = api, path, changed
        self.load()
        self.start()

    def __iter__(self):
        return iter(self.objects.values())

    def named(self, name):
        return next((one for one in self if one["metadata"]["name"] == name), None)

    def load(self):
        found = self.api.call("GET", self.path)
        self.objects = {one["metadata"]["uid"]: one for one in found["items"]}
        self.version = found["metadata"]["resourceVersion"]
        self.changed.set()

    def run(self):
        while True:
            for event in self.api.changes(self.path, self.version):
                if event["type"] == "ERROR":
                    break
                meta = event["object"]["metadata"]
                # A new dictionary, because other threads iterate over the old one.
                objects = self.objects | {meta["uid"]: event["object"]}
                if event["type"] == "DELETED":
                    del objects[meta["uid"]]
                self.objects, self.version = objects, meta["resourceVersion"]
                self.changed.set()
            self.load()


def path_of(plural, beside, name=None):
    """The path of a core object, or of another one in its namespace."""
    return f"/api/v1/namespaces/{beside['metadata']['namespace']}/{plural}/{name or beside['metadata']['name']}"

"""Real etcd, kube-apiserver, kube-controller-manager and kube-scheduler as plain processes, and calls to them."""

import http.client, json, os, secrets, ssl, threading

from commands import attempt, run, start, until

HOST, PORT = "10.99.0.1", 6443


class ControlPlane:
    def __init__(self, work):
        self.token, self.local = secrets.token_hex(16), threading.local()
        self.certificate, self.key = work / "server.crt", work / "server.key"
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=authority",
            "-keyout", work / "ca.key", "-out", work / "ca.crt")
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=server", "-CA", work / "ca.crt",
            "-CAkey", work / "ca.key", "-addext", f"subjectAltName=IP:{HOST}", "-addext", "basicConstraints=CA:FALSE",
            "-keyout", self.key, "-out", self.certificate)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(work / "ca.crt")
        (work / "tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        self.write_kubeconfig(work)
        # Every Pod of every scenario has to meet the restricted Pod Security Standard.
        (work / "admission.json").write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
            "plugins": [{"name": "PodSecurity", "configuration": {
                "apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration",
                "defaults": {"enforce": "restricted", "warn": "restricted"},
            }}],
        }))
        start(work / "logs/etcd", "etcd", "--data-dir", work / "etcd", "--unsafe-no-fsync")
        start(work / "logs/kube-apiserver", "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--bind-address={HOST}",
              f"--advertise-address={HOST}", f"--tls-cert-file={self.certificate}", f"--tls-private-key-file={self.key}",
              f"--service-account-issuer=https://{HOST}", f"--service-account-key-file={self.key}",
              f"--service-account-signing-key-file={self.key}", "--service-cluster-ip-range=10.98.0.0/24",
              f"--token-auth-file={work}/tokens.csv", "--authorization-mode=RBAC",
              # No proxy serves the addresses of Services, so webhooks are called at their endpoints.
              "--enable-aggregator-routing",
              f"--admission-control-config-file={work}/admission.json")
        until("the API server is ready", lambda: attempt("kubectl", "get", "--raw", "/readyz").returncode == 0)
        common = [f"--kubeconfig={work}/kubeconfig", "--leader-elect=false", "--secure-port=0"]
        start(work / "logs/kube-scheduler", "kube-scheduler", *common)
        # The kubelet of the tests sends no heartbeats, and itself says when a machine is lost.
        start(work / "logs/kube-controller-manager", "kube-controller-manager", *common, f"--root-ca-file={work}/ca.crt",
              "--controllers=*,-node-lifecycle-controller", f"--flex-volume-plugin-dir={work}/plugins")
        until("the controllers run", lambda: self.call("GET", "/api/v1/namespaces/default/serviceaccounts/default"))

    def write_kubeconfig(self, work):
        os.environ["KUBECONFIG"] = str(work / "kubeconfig")
        (work / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{HOST}:{PORT}", "certificate-authority": "ca.crt"}}],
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


def path_of(plural, beside, name=None):
    """The path of a core object, or of another one in its namespace."""
    return f"/api/v1/namespaces/{beside['metadata']['namespace']}/{plural}/{name or beside['metadata']['name']}"

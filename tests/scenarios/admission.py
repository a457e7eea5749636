"""A real Kubernetes control plane on the loopback interface, and the chart's admission control in it.

There is no kubelet. The gateway therefore runs as a local process, with the arguments, files and service account
that the chart gives its Pods, and the webhooks reach it by URL instead of through their Service.
"""

import base64
import json
import re
import secrets
import shlex
import subprocess

import requests
import yaml

from harness import free_port
from shell import NUMBERS, ROOT, Shell, eventually, require


class Kubernetes(Shell):
    def __init__(self, directory):
        super().__init__(directory, directory)
        for tool in ["etcd", "kube-apiserver", "kube-controller-manager", "helm"]:
            require(tool)
        token, etcd, peers, port = secrets.token_hex(16), *(free_port() for _ in range(3))
        self.url, self.certificate = f"https://127.0.0.1:{port}", directory / "server.crt"
        self.sh("""openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=server -keyout server.key -out server.crt \
            -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE""")
        self.write("tokens.csv", f"{token},admin,1,system:masters\n".encode())
        self.write_webhook_credentials()
        self.start(f"""etcd --unsafe-no-fsync --listen-client-urls http://127.0.0.1:{etcd} \
            --advertise-client-urls http://127.0.0.1:{etcd} --listen-peer-urls http://127.0.0.1:{peers}""")
        self.start(f"""kube-apiserver --etcd-servers=http://127.0.0.1:{etcd} --secure-port={port} \
            --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none \
            --tls-cert-file=server.crt --tls-private-key-file=server.key --service-account-issuer={self.url} \
            --service-account-key-file=server.key --service-account-signing-key-file=server.key \
            --service-cluster-ip-range=10.98.0.0/24 --token-auth-file=tokens.csv --authorization-mode=RBAC \
            --admission-control-config-file=admission.json \
            --feature-gates=ImageVolume=true --shutdown-watch-termination-grace-period=1s""")
        self.session = requests.Session()
        self.session.trust_env, self.session.verify = False, str(self.certificate)
        self.session.headers["Authorization"] = f"Bearer {token}"
        eventually(lambda: self.call("GET", "/readyz").ok, 180)
        cluster = {"server": self.url, "certificate-authority": str(self.certificate)}
        self.write(
            "kubeconfig",
            {
                "current-context": "test",
                "clusters": [{"name": "test", "cluster": cluster}],
                "users": [{"name": "admin", "user": {"token": token}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            },
        )
        self.start("""kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0 \
            --controllers=deployment,replicaset,serviceaccount""")

    def write_webhook_credentials(self) -> None:
        """The API server sends its token only to the webhooks at one port."""
        self.webhook_port, self.webhook_token = free_port(), secrets.token_hex(32)
        user = {"name": f"127.0.0.1:{self.webhook_port}", "user": {"token": self.webhook_token}}
        self.write("webhooks.json", {"apiVersion": "v1", "kind": "Config", "users": [user]})
        version = {"apiVersion": "apiserver.config.k8s.io/v1"}
        settings = version | {"kind": "WebhookAdmissionConfiguration", "kubeConfigFile": f"{self.dir}/webhooks.json"}
        plugins = [{"name": f"{it}AdmissionWebhook", "configuration": settings} for it in ["Mutating", "Validating"]]
        self.write("admission.json", version | {"kind": "AdmissionConfiguration", "plugins": plugins})

    def __exit__(self, *_):
        # A graceful shutdown takes long, and nothing needs it.
        for process in self.processes:
            process.kill()
        super().__exit__()

    def call(self, method, path, body=None, kind="application/json"):
        data = None if body is None else json.dumps(body)
        return self.session.request(method, self.url + path, data=data, headers={"Content-Type": kind}, timeout=60)

    def patch(self, path, body):
        return self.call("PATCH", path, body, "application/strategic-merge-patch+json")

    def items(self, path):
        return self.call("GET", path).json()["items"]

    def create(self, namespace, manifest, query=""):
        return self.call("POST", collection(namespace, manifest) + query, manifest)

    def namespace(self, gate=None, name=None):
        name = name or f"team-{next(NUMBERS)}"
        labels = {"quorate.dev/gate": gate} if gate else {}
        if not self.call("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}}).ok:
            self.label(name, "gate", gate)
        eventually(lambda: self.call("GET", f"/api/v1/namespaces/{name}/serviceaccounts/default").ok)
        return name

    def label(self, namespace, name, value):
        labels = {f"quorate.dev/{name}": value}
        self.patch(f"/api/v1/namespaces/{namespace}", {"metadata": {"labels": labels}}).raise_for_status()

    def events(self, namespace, reason):
        return [it for it in self.items(f"/api/v1/namespaces/{namespace}/events") if it["reason"] == reason]


def collection(namespace, manifest):
    version, kind = manifest["apiVersion"], manifest["kind"]
    scope = "" if kind.startswith("Cluster") or kind.endswith("Configuration") else f"/namespaces/{namespace}"
    return f"/{'api' if version == 'v1' else 'apis'}/{version}{scope}/{kind.lower()}s"


def pod(image, **spec):
    containers = [{"name": "app", "image": image}]
    metadata = {"name": f"pod-{next(NUMBERS)}"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": containers} | spec}


def workloads(image):
    labels = {"app": "app"}
    template = {"metadata": {"labels": labels}, "spec": pod(image)["spec"]}
    selected = {"selector": {"matchLabels": labels}, "template": template}
    job = {"template": {"spec": template["spec"] | {"restartPolicy": "Never"}}}
    kinds = [("apps/v1", kind, selected) for kind in ["Deployment", "StatefulSet", "DaemonSet"]]
    kinds += [("apps/v1", "ReplicaSet", selected | {"replicas": 0}), ("batch/v1", "Job", job)]
    kinds += [("batch/v1", "CronJob", {"schedule": "0 0 1 1 *", "jobTemplate": {"spec": job}})]
    kinds += [("v1", "ReplicationController", {"template": template})]
    return [{"apiVersion": api, "kind": kind, "metadata": {"name": "app"}, "spec": spec} for api, kind, spec in kinds]


class Admission:
    """Installs the chart with these gate policies, by name. The gates in `ports` are served by other gateways."""

    def __init__(self, work, kubernetes, gates, connection="", values=None, ports=None):
        self.work, self.kubernetes, self.ports, values = work, kubernetes, ports or {}, dict(values or {})
        self.port = kubernetes.webhook_port if "tokenSecretName" in values else free_port()
        self.namespace, self.dir = kubernetes.namespace(), work.dir / f"admission-{self.port}"
        self.url, self.webhooks = f"https://127.0.0.1:{self.port}", []
        gates = {name: f'ledger = "{work.ledger}"\n{text}' for name, text in gates.items()}
        pem = {it: (kubernetes.dir / f"server.{it}").read_text() for it in ["crt", "key"]}
        values |= {"enabled": True, "gates": gates, "apiKeySecretName": "key", "tlsSecretName": "tls"}
        values |= {"caBundle": pem["crt"], "endpoints": ["https://quorate.ledger.svc:7400"]}
        work.write("values.json", {"mode": "none", "operator": {"install": False}, "admission": values})
        chart = f"{ROOT}/deploy/kubernetes/chart"
        self.template = f"helm template quorate {chart} --namespace {self.namespace} -f values.json"
        installed = [self.install(it) for it in self.render()]
        manifests = {it["kind"]: it for it in installed}
        generated = {it["metadata"]["name"]: it["data"]["token"] for it in installed if it["kind"] == "Secret"}
        self.listing_token = secrets.token_hex(32)
        if "listingTokenSecretName" not in values:
            self.listing_token = base64.b64decode(generated["quorate-admission-listing-token"]).decode()

        account = f"/api/v1/namespaces/{self.namespace}/serviceaccounts/quorate-admission"
        token = kubernetes.call("POST", f"{account}/token", {"spec": {}}).json()["status"]["token"]
        files = {"tls/tls.crt": pem["crt"], "tls/tls.key": pem["key"]}
        files |= {"account/token": token, "account/ca.crt": pem["crt"], "account/namespace": self.namespace}
        files |= {"token/token": kubernetes.webhook_token, "listing-token/token": self.listing_token}
        files |= {f"gates/{name}": text for name, text in manifests["ConfigMap"]["data"].items()}
        for name, text in files.items():
            (self.dir / name).parent.mkdir(parents=True, exist_ok=True)
            (self.dir / name).touch(0o600)
            (self.dir / name).write_text(text)
        arguments = manifests["Deployment"]["spec"]["template"]["spec"]["containers"][0]["args"]
        kept = [it for it in arguments if it.startswith(("--tls", "--adm", "--timeout"))]
        self.options = f"""{shlex.join(kept).replace("/etc/quorate", str(self.dir))} \
            --kubernetes-url {kubernetes.url} --kubernetes-credentials {self.dir}/account"""
        self.connection = connection or work.reader()
        self.start()
        self.mistyped = kubernetes.namespace("mistyped")
        gated = kubernetes.namespace(next(iter(gates)))
        # The API server notices each new configuration after a moment.
        eventually(lambda: self.calls_for(gated) == 2)
        assert "no-defined-gate" in self.probe(self.mistyped).text

    def probe(self, namespace):
        """The image's name is invalid, so that no registry is asked."""
        return self.kubernetes.create(namespace, pod("INVALID"), "?dryRun=All")

    def calls_for(self, namespace):
        def calls():
            return sum(map(int, re.findall(r'requests_total{interface="admission",code="200"} (\d+)', self.metrics())))

        before = calls()
        self.probe(namespace)
        return calls() - before

    def render(self):
        """Also sets `paths`, by the webhook's name without its domain."""
        manifests, self.paths = [it for it in yaml.safe_load_all(self.work.run(self.template).stdout) if it], {}
        for webhook in (webhook for it in manifests for webhook in it.get("webhooks", [])):
            path = webhook["clientConfig"].pop("service")["path"]
            webhook["clientConfig"]["url"] = f"https://127.0.0.1:{self.ports.get(path.split('/')[2], self.port)}{path}"
            self.paths[webhook["name"].removesuffix(".quorate.dev")] = path
        return manifests

    def install(self, manifest):
        if manifest["kind"] == "Deployment":
            manifest["spec"]["replicas"] = 0
        namespace = manifest["metadata"].get("namespace", self.namespace)
        created = self.kubernetes.create(namespace, manifest, "?fieldValidation=Strict")
        assert created.ok, created.text
        if "webhooks" in manifest:
            self.webhooks.append(f"{collection(None, manifest)}/{manifest['metadata']['name']}")
        return manifest

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for path in self.webhooks:
            self.kubernetes.call("DELETE", path)
        self.stop()
        eventually(lambda: self.probe(self.mistyped).ok)
        for namespace in self.kubernetes.items("/api/v1/namespaces?labelSelector=quorate.dev/gate"):
            self.kubernetes.label(namespace["metadata"]["name"], "gate", None)

    def start(self):
        self.gateway = self.launch(self.port, self.connection)

    def launch(self, port: int, connection: str) -> subprocess.Popen[str]:
        return self.work.gateway(f"{self.options} {connection} --trust-dir {self.dir}/trust-{port}", port)

    def stop(self):
        self.gateway.kill()
        self.gateway.wait()

    def request(self, method, path, **options):
        with requests.Session() as session:
            session.trust_env = False
            verify = str(self.kubernetes.certificate)
            return session.request(method, self.url + path, verify=verify, timeout=60, **options)

    def read(self, path):
        return self.request("GET", path, headers={"Authorization": f"Bearer {self.listing_token}"})

    def listing(self):
        return self.read("/admission/pods").text

    def metrics(self):
        return self.read("/metrics").text

    def review(self, path, namespace, manifest):
        """Calls a webhook without the API server."""
        request = {"uid": "1", "kind": {"kind": manifest["kind"]}, "namespace": namespace, "object": manifest}
        return self.request("POST", path, json={"request": request})

    def admits(self, namespace, manifest):
        response = self.kubernetes.create(namespace, manifest)
        assert response.status_code == 201, response.text
        return response

    def refuses(self, namespace, manifest):
        return refusal(self.kubernetes.create(namespace, manifest))


def refusal(response):
    assert response.status_code == 403, response.text
    return response.json()["message"]


def pull_secret(name, registry, login):
    auths = {"auths": {registry: {"auth": base64.b64encode(login.encode()).decode()}}}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}
    return secret | {"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": json.dumps(auths)}}

"""Scenarios of the gateway, from the chart's values in both modes."""

import contextlib, http.client, json, ssl

from addresses import HOST
from cluster import APP, Cluster
from commands import attempt, refused, run, until
from control_plane import PORT
from documents import MANIFESTS, install_operator, sections

KEY = "/v1/ledgers/default/keys/greeting"
LOG = {"name": "log", "grants": [{"role": "notary", "ledger": "sigstore"}]}
PLAIN = {"enabled": True, "insecureHttp": True}
FULL = {"enabled": True, "console": True, "tlsSecretName": "gateway-tls", "args": ["--host=ledger.example"],
        "sigstore": {"secretName": "sigstore", "principal": "log"}}


class Gateway:
    def __init__(self, cluster):
        self.cluster, self.name, self.tls = cluster, f"{cluster.name}-gateway", None
        self.host = f"{self.name}.{cluster.namespace}.svc"

    def deploy(self, template, **values):
        rendered = run("helm", "template", self.cluster.name, f"{MANIFESTS}/chart", "-n", self.cluster.namespace,
                       "--show-only", f"templates/{template}.yaml", "-f", "-", input=json.dumps(values))
        run("kubectl", "-n", self.cluster.namespace, "apply", "--warnings-as-errors", "-f", "-", input=rendered)

    def call(self, method, path, body=None, **headers):
        """Returns the status and the body. It retries connections, because the Service's name follows a rollout with a delay."""
        def send():
            connection = (http.client.HTTPSConnection(self.host, 7480, timeout=60, context=self.tls) if self.tls
                          else http.client.HTTPConnection(self.host, 7480, timeout=60))
            with contextlib.closing(connection), contextlib.suppress(OSError):
                connection.request(method, path, body and json.dumps(body), headers | {"Content-Type": "application/json"})
                response = connection.getresponse()
                return response.status, response.read().decode()
        return until(f"{self.host} responds", send)

    def expect(self, *request, **headers):
        status, body = self.call(*request, **headers)
        assert status == 200, f"{request}: {status} {body}"
        return body

    def create_secrets(self, administrator):
        """Creates the log, and the Secrets that FULL names."""
        folder = self.cluster.folder
        administrator("sigstore", "create", "--url", f"https://{self.host}:7480", "--out", folder / "log")
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=gateway",
            "-addext", f"subjectAltName=DNS:{self.host}", "-addext", "basicConstraints=CA:FALSE",
            "-keyout", folder / "tls.key", "-out", folder / "tls.crt")
        self.cluster.kubectl("create", "secret", "generic", "sigstore", f"--from-file={folder}/log/log.key")
        self.cluster.kubectl("create", "secret", "tls", "gateway-tls", f"--cert={folder}/tls.crt", f"--key={folder}/tls.key")
        self.tls = ssl.create_default_context(cafile=folder / "tls.crt")

    def check_full(self):
        assert self.host in self.expect("GET", "/api/v2/checkpoint")
        self.expect("GET", "/console/")
        self.expect("GET", "/console/", Host="ledger.example")
        for kind, field in [("networkpolicy", "podSelector.matchLabels"), ("pdb", "selector.matchLabels"), ("service", "selector")]:
            labels = json.loads(self.cluster.kubectl("get", kind, self.cluster.name, "-o", f"jsonpath={{.spec.{field}}}"))
            pods = self.cluster.kubectl("get", "pods", "-o", "name", "-l", ",".join(map("=".join, labels.items())))
            assert pods and self.name not in pods, f"the members' {kind} selects {pods}"


def operator(world):
    install_operator(world)
    cluster = Cluster(world, "served")
    gateway, admin = Gateway(cluster), {"name": "admin", "grants": [{"role": "administrator"}]}

    def deploy(values, *principals):
        gateway.deploy("cluster", gateway=values, cluster={"origin": "example", "access": {"principals": [APP, admin, *principals]}})
        return cluster

    deploy(PLAIN).ready()
    gateway.expect("PUT", KEY, {"value": "hello"}, Authorization=f"Bearer {cluster.secret('key-app', 'api-key')}")
    assert cluster.quorate("get", "greeting").strip() == "hello"
    assert gateway.call("GET", KEY)[0] == 401
    members = cluster.pods()
    yield "the JSON API writes with a caller's key, and refuses without one"

    deploy(FULL).says("must be listed in spec.access.principals")
    deploy(FULL, LOG).says("served-gateway is not ready")
    gateway.create_secrets(lambda *words: run("quorate", *words, env=cluster.settings("admin")))
    cluster.ready()
    gateway.check_full()
    yield "TLS, console and Sigstore log; missing keys are reported"

    old = cluster.kubectl("get", "pods", "-o", "name", "-l", "app.kubernetes.io/component=gateway").split()
    cluster.kubectl("delete", "secret", "served-key-log")
    until("the Pods are replaced", lambda: not cluster.kubectl("get", "--ignore-not-found", *old))
    gateway.check_full()
    yield "rotating the log's API key replaces the Pods"

    deploy({}).ready()
    until("the gateway is gone", lambda: gateway.name not in cluster.kubectl("get", "deployments,services,pods"))
    assert cluster.pods() == members
    yield "remove the gateway; no member was restarted"
    cluster.delete()


def admission(world):
    """The chart's Pods with the manual's values. tests/scenarios covers the rules, with a registry."""
    install_operator(world)
    cluster = Cluster(world, "gated", "gated")
    values = (world.root / "docs/admission.md").read_text().split("```yaml\n")[1].split("```")[0]
    values = values.replace("builds", "default").replace("quorate-key", "gated-key")
    helm = ["helm", "upgrade", "--install", cluster.name, f"{MANIFESTS}/chart", "-n", cluster.namespace, "--skip-crds",
            "--create-namespace", "--set=cluster.origin=example,operator.install=false", "-f", "-"]
    for namespace in ["shop", cluster.namespace]:
        run("kubectl", "create", "namespace", namespace)
    run(*helm, input=values)
    reader = cluster.secret("admission-listing-token", "token")
    cluster.ready()
    cluster.kubectl("rollout", "status", "deployment", "gated-admission")
    listing = f"/api/v1/namespaces/{cluster.namespace}/services/https:gated-admission:gateway/proxy/admission/pods"

    def read_listing() -> bytes:
        with contextlib.closing(http.client.HTTPSConnection(HOST, PORT, context=world.api.tls)) as connection:
            connection.request("GET", listing, headers={"Authorization": f"Bearer {world.api.token}", "Quorate-Token": reader})
            return connection.getresponse().read()

    until("the webhook has read the ledger and the Pods", lambda: b"check: 2" in read_listing())
    refused("logged in", "kubectl", "get", "--raw", listing)
    for namespace in ["shop", cluster.namespace]:
        run("kubectl", "label", "namespace", namespace, "quorate.dev/gate=production")
    # The name is invalid, so that no registry is asked.
    create = ["kubectl", "create", "deployment", "app", "--image=team/INVALID/app", "--dry-run=server", "-n"]
    until("the webhook refuses", lambda: 'fails the rule "unreadable"' in attempt(*create, "shop").stderr)
    run(*create, cluster.namespace)
    yield "the chart's webhook refuses a workload, but not in its own namespace"

    def credentials() -> list[str]:
        paths = run("kubectl", "get", "validatingwebhookconfigurations", "-o=jsonpath={..path}").split()
        secrets = [cluster.secret("admission", "tls.crt"), cluster.secret("admission-listing-token", "token")]
        return [*secrets, *(it for it in paths if "/production/" in it)]

    def may_read(namespace: str, secret: str) -> bool:
        account = f"--as=system:serviceaccount:{cluster.namespace}:gated-admission"
        return attempt("kubectl", "auth", "can-i", "get", f"secret/{secret}", "-n", namespace, account).returncode == 0

    assert may_read("shop", "registry") and not may_read("shop", "other") and not may_read("default", "registry")
    before = credentials()
    run(*helm, input=values.replace("trial", "staging"))
    cluster.kubectl("rollout", "status", "deployment", "gated-admission")
    assert credentials() == before
    until("the new Pods refuse", lambda: 'fails the rule "unreadable"' in attempt(*create, "shop").stderr)
    yield "a new policy replaces the Pods, and keeps certificate and tokens"

    cluster.kubectl("delete", "secret", "gated-admission-path-seed")
    run(*helm, input=values.replace("trial", "staging"))
    assert set(credentials()) & set(before) == set(before[:2])
    assert 'fails the rule "unreadable"' in attempt(*create, "shop").stderr
    yield "deleting the seed replaces the paths, without an interruption"

    # As release 0.3.0 installed it.
    binding = ["clusterrolebinding", f"{cluster.namespace}-gated-admission-pull-secrets"]
    run("kubectl", "create", *binding, "--clusterrole=view")
    refused("admission.pullSecrets", *helm, "--set=admission.pullSecrets=null", input=values)
    run("kubectl", "delete", *binding)
    cluster.kubectl("create", "secret", "generic", "admission-token", f"--from-literal=token={world.api.webhook_token}")
    run(*helm, "--set=admission.tokenSecretName=admission-token", input=values)
    cluster.kubectl("rollout", "status", "deployment", "gated-admission")
    until("the new Pods refuse", lambda: 'fails the rule "unreadable"' in attempt(*create, "shop").stderr)
    yield "an API server that sends a token needs no secret paths"
    run("helm", "uninstall", cluster.name, "-n", cluster.namespace)
    run("kubectl", "delete", "namespace", "shop")


def statefulset(world):
    list(sections(world, "Kubernetes without an operator"))
    cluster = Cluster(world, "quorate", "ledger")
    gateway = Gateway(cluster)
    assert "PRIVATE KEY" not in json.dumps(cluster.get("configmaps/quorate-client"))
    yield "three nodes without an operator: start, write, renew certificates, restart"

    def administrator(*words):
        return run(
            "quorate", *words, "--endpoints=https://quorate-1.quorate.ledger.svc:7400", "--cacert=cluster/client/authority.crt",
            "--policy=cluster/client/default.policy,cluster/client/_system.policy", "--timeout=2m",
            "--cert=cluster/operator/operator.crt", "--cert-key=cluster/operator/operator.key")

    api_key = administrator("access", "add", "app", "--role=reader", "--ledger=default").strip()
    assert "hello" in gateway.expect("GET", KEY, Authorization=f"Bearer {api_key}")
    refused("either tlsSecretName or", "helm", "template", f"{MANIFESTS}/chart",
            "--set=mode=statefulset,gateway.enabled=true")
    gateway.create_secrets(administrator)
    administrator("access", "add", "log", "--role=notary", "--ledger=sigstore", "--out=api-key")
    cluster.kubectl("create", "secret", "generic", "quorate-key-log", "--from-file=api-key")
    gateway.deploy("gateway", mode="statefulset", gateway=FULL)
    cluster.kubectl("rollout", "status", "deployment", gateway.name)
    gateway.check_full()
    yield "their gateway: JSON API, TLS, console and Sigstore log"
    cluster.kubectl("delete", "deployment,service", gateway.name)
    cluster.kubectl("delete", "-k", f"{MANIFESTS}/plain")

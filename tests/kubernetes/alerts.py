"""Scenarios of the alerts: the real Prometheus finds the Pods through the API server, as the chart's PodMonitors tell it to."""

import contextlib
import http.client
import json
import re
import urllib.parse

from chart import parse, render
from cluster import APP, Cluster
from commands import run, start, until
from documents import DRY_RUN
from statefulset import CHART, Nodes, strand

MONITORING = {"podMonitor": {"enabled": True, "interval": "2s"}, "prometheusRule": {"enabled": True}}
# The other alerts also respond to a busy machine.
WATCHED = re.compile(r"Quorate(\w+Missing|ClusterDegraded|ClusterNotReady|ClusterBadlySpread|Backup\w+)")
PORT = 9090


def label_name(name):
    return re.sub(r"\W", "_", name)


def scrape_config(world, monitor):
    """What the Prometheus Operator makes of a PodMonitor. A field that is not translated here is an error."""
    namespace, spec = monitor["metadata"]["namespace"], dict(monitor["spec"])
    (endpoint,) = map(dict, spec.pop("podMetricsEndpoints"))
    kept = {f"label_{label_name(name)}": re.escape(value) for name, value in spec.pop("selector")["matchLabels"].items()}
    kept["container_port_name"] = endpoint.pop("port")
    job = f"{namespace}/{monitor['metadata']['name']}"
    relabelings = [
        {"action": "drop", "sourceLabels": ["__meta_kubernetes_pod_phase"], "regex": "Failed|Succeeded"},
        *({"action": "keep", "sourceLabels": [f"__meta_kubernetes_pod_{name}"], "regex": value} for name, value in kept.items()),
        *({"sourceLabels": [f"__meta_kubernetes_{source}"], "targetLabel": target}
          for source, target in [("namespace", "namespace"), ("pod_container_name", "container"), ("pod_name", "pod")]),
        {"targetLabel": "job", "replacement": job}, *endpoint.pop("relabelings"),
    ]
    names = [] if spec.pop("namespaceSelector", None) == {"any": True} else [namespace]
    tls = dict(endpoint.pop("tlsConfig", {}))
    if "ca" in tls:
        source = tls.pop("ca")["secret"]
        tls["ca_file"] = str(world.work / "scraped.crt")
        template = f'{{{{index .data "{source["key"]}" | base64decode}}}}'
        certificate = run("kubectl", "-n", namespace, "get", "secret", source["name"], f"-o=go-template={template}")
        (world.work / "scraped.crt").write_text(certificate)
    config = {
        "job_name": f"podMonitor/{job}", "scrape_interval": endpoint.pop("interval"), "honor_labels": endpoint.pop("honorLabels", False),
        "scheme": endpoint.pop("scheme", "http"), "tls_config": snake_case(tls), "relabel_configs": list(map(snake_case, relabelings)),
        "kubernetes_sd_configs": [{"role": "pod", "kubeconfig_file": str(world.work / "kubeconfig"), "namespaces": {"names": names}}],
    }
    if "authorization" in endpoint:
        source = endpoint.pop("authorization")["credentials"]
        template = f'{{{{index .data "{source["key"]}" | base64decode}}}}'
        token = run("kubectl", "-n", namespace, "get", "secret", source["name"], f"-o=go-template={template}")
        config["authorization"] = {"credentials": token}
    assert not spec and not endpoint, f"translate {spec} and {endpoint}"
    return config


def snake_case(fields):
    return {re.sub("[A-Z]", lambda letter: f"_{letter[0].lower()}", name): value for name, value in fields.items()}


class Prometheus:
    def __init__(self, world, resources):
        self.dashboard = json.loads((world.root / "deploy/monitoring/cluster.json").read_text())
        groups = resources["PrometheusRule", "books"]["spec"]["groups"]
        # promtool tests how long each alert waits.
        for rule in (rule for group in groups for rule in group["rules"]):
            rule.pop("for", None)
        (world.work / "rules.yml").write_text(json.dumps({"groups": groups}))
        (world.work / "prometheus.yml").write_text(json.dumps({
            "global": {"evaluation_interval": "2s"}, "rule_files": ["rules.yml"],
            "scrape_configs": [scrape_config(world, found) for (kind, _), found in resources.items() if kind == "PodMonitor"],
        }))
        # Debian's build cannot discover Pods.
        self.process = start(world.work / "logs/prometheus", world.options.parts / "conda/bin/prometheus", "--config.file=prometheus.yml",
                             "--storage.tsdb.path=series", f"--web.listen-address=127.0.0.1:{PORT}")

    def query(self, query):
        assert self.process.poll() is None, "Prometheus has ended: see its log"
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", PORT)) as connection, contextlib.suppress(ConnectionError):
            connection.request("GET", f"/api/v1/query?{urllib.parse.urlencode({'query': query})}")
            response = connection.getresponse()
            assert response.status in [200, 503], response.read()
            return json.load(response)["data"]["result"] if response.status == 200 else []
        return []

    def jobs(self):
        """How many targets of each job respond."""
        return {one["metric"]["job"]: int(one["value"][1]) for one in self.query("sum by (job) (up)")}

    def firing(self):
        alerts = [one["metric"] for one in self.query("ALERTS")]
        return {
            f"{name[1]} {alert.get('job') or alert['namespace'] + '/' + alert['name']}"
            for alert in alerts if (name := WATCHED.fullmatch(alert["alertname"]))
        }

    def expect(self, *alerts):
        until(f"exactly these alerts fire: {alerts}", lambda: self.firing() == set(alerts))

    def expect_ready(self, job, share):
        (query,) = [panel["targets"][0]["expr"] for panel in self.dashboard["panels"] if panel["title"] == "Nodes ready"]
        until(f"the panel shows {share} for {job}", lambda: float(self.query(query.replace("$job", job))[0]["value"][1]) == share)


def install(world):
    """Returns an operator's cluster and a StatefulSet, with their monitoring resources. The operator runs in another namespace."""
    managed, plain = Cluster(world, "managed", "managed"), Nodes(world, "plain")
    releases = {
        "books": {"mode": "none", "operator": {"allNamespaces": True}},
        "managed": {
            "operator": {"install": False}, "cluster": {"origin": "example", "access": {"principals": [APP]}},
            "gateway": {"enabled": True, "insecureHttp": True, "replicas": 1},
            "admission": {"enabled": True, "replicas": 1, "apiKeySecretName": "managed-key-app", "gates": {"trial": 'ledger = "default"'}},
        },
        "plain": {"mode": "statefulset"},
    }
    resources = {}
    for name, values in releases.items():
        objects = parse(render(values | {"monitoring": MONITORING}, "-n", name, name=name))
        resources |= {key: found for key, found in objects.items() if found["apiVersion"].startswith("monitoring.coreos.com/")}
        assert resources, "the chart has no PodMonitor"
        run("helm", "install", name, CHART, "-n", name, "--create-namespace", "-f", "-", input=json.dumps(values))
    # The operator's release scrapes these members already.
    del resources["PodMonitor", "managed-nodes"]
    return managed.ready(), plain.ready(), resources


def alerts(world):
    managed, plain, resources = install(world)
    world.start_writer(managed)
    prometheus = Prometheus(world, resources)
    jobs = {"books/books-operator": 2, "managed/managed": 3, "managed/managed-gateway": 1, "managed/managed-admission": 1, "plain/plain": 3}
    until(f"Prometheus scrapes {jobs}", lambda: prometheus.jobs() == jobs)
    until("the operator's labels are kept",
          lambda: prometheus.query('quorate_operator_cluster_condition{namespace="managed",condition="Spread"}'))
    prometheus.expect_ready("managed/managed", 1)
    prometheus.expect()
    yield "the PodMonitors find members, gateway, webhook and operator"

    definitions = world.options.parts / "prometheus-crds"
    if definitions.exists():
        run("kubectl", "apply", "--server-side", "-f", definitions)
        run("kubectl", "wait", "--for=condition=Established", "--timeout=10m", "crd", "--all")
        run(*DRY_RUN, "-f", "-", input="\n".join(map(json.dumps, resources.values())))
        yield "the Prometheus Operator's definitions accept the resources"
    else:
        yield "SKIPPED: the Prometheus Operator's definitions are not installed"

    machines = {strand(managed, managed.follower()), strand(plain, 1)}
    prometheus.expect("NodeMissing plain/plain",
                      *[f"{name} managed/managed" for name in ["NodeMissing", "ClusterDegraded", "ClusterNotReady"]])
    for job in ["managed/managed", "plain/plain"]:
        prometheus.expect_ready(job, 2 / 3)
    run("kubectl", "uncordon", *machines)
    prometheus.expect()
    yield "a Pending member raises alerts, with and without the operator"

    managed.change(backup={"schedule": "often", "target": {"volume": {"claimName": "a", "path": "a"}}})
    plain.kubectl("scale", "statefulset/plain", "--replicas=0")
    prometheus.expect("BackupFailing managed/managed", "ClusterMissing plain/plain")
    yield "so do a broken schedule, and a cluster whose Pods are all gone"

    run("kubectl", "-n", "books", "scale", "deployment/books-operator", "--replicas=0")
    managed.kubectl("scale", "deployment/managed-gateway", "--replicas=0")
    prometheus.expect("OperatorMissing managed/managed", "GatewayMissing managed/managed-gateway", "ClusterMissing plain/plain")
    yield "so do an operator and a gateway without Pods"

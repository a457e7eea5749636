"""Prometheus scrapes three nodes, a gateway, a witnessing auditor, a continuous backup and a capture: every panel shows a number, every
rule finds its series, and the alerts follow when processes are killed.

Usage: monitoring.py QUORATE PROMETHEUS NEW_FOLDER"""

import json
import re
import string
import sys
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from database import PASSWORD, binaries, capture_key, database
from servers import free_address, new_cluster, put_over_http, until

SHIPPED = Path(__file__).resolve().parents[2] / "deploy/monitoring"
# These need a Kubernetes API server. tests/scenarios/test_admission.py checks their names and labels.
ADMISSION = re.compile(r'quorate_gateway_(admissions|flagged_pods|break_glass|recheck)|interface="admission"')


class Prometheus:
    """One with the shipped configuration, but for addresses and times."""

    def __init__(self, program, cluster, auditor, gateway, backup, capture):
        config = (SHIPPED / "prometheus.yml").read_text().replace("15s", "2s").replace("auditor.example:7490", auditor)
        config = config.replace("gateway.example:7480", gateway).replace("backup.example:7470", backup)
        config = config.replace("capture.example:7460", capture)
        config = re.sub(r"ledger-(\d)\.example:7402", lambda node: cluster.nodes[int(node[1])].http, config)
        (cluster.home / "prometheus.yml").write_text(config)
        # How long an alert waits is tested by promtool.
        (cluster.home / "alerts.yml").write_text(re.sub(r" +for: .*\n", "", (SHIPPED / "alerts.yml").read_text()))
        self.address = free_address()
        server = cluster.spawn("prometheus", program, "--config.file=prometheus.yml", "--storage.tsdb.path=series",
                               f"--web.listen-address={self.address}")
        until("Prometheus", lambda: "Server is ready" not in server.log())

    def get(self, path, **query):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(query)}", timeout=300) as answer:
                return json.load(answer)["data"]
        except urllib.error.HTTPError as error:
            sys.exit(f"{path} {query}: {error.read().decode()}")

    def shows(self, query, labels):
        """Whether the query gives a number with these labels."""
        found = self.get("query", query=query)["result"]
        return any(one["value"][1] != "NaN" and set(labels) <= set(one["metric"]) for one in found)

    def rules(self):
        return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]

    def expect(self, what, *firing):
        """Waits until these alerts fire, and no other but those that a busy machine causes."""
        load = {"DiskSlow", "DiskFillsUp", "NodeSlow", "LeaderFlapping", "CallsFail", "ConnectionsRefused", "OverLimit",
                "WitnessBehind", "AuditorBehind", "AuditTrailIncomplete", "CaptureBehind"}

        def unexpected():
            rules = self.rules()
            broken = [(rule["name"], rule.get("lastError")) for rule in rules if rule["health"] != "ok"]
            return broken or ({rule["name"].removeprefix("Quorate") for rule in rules if rule["alerts"]} - load) ^ set(firing)

        until(f"the alerts of {what}", unexpected)
        print(f"{what}: {', '.join(firing) or 'no alert'}")


def start_cluster(cluster):
    """Gives the auditor, and where its metrics are."""
    metrics, witness = free_address(), free_address()
    vkey = re.search(r"auditor\.example\+\S+", cluster.run("audit", "key", "--dir", "audit", "--name", "auditor.example").stdout)[0]
    for config in cluster.home.glob("cluster/node-*/quorate.toml"):
        config.write_text(f'{config.read_text()}\n[[witness]]\nname = "auditor"\nurl = "http://{witness}"\nvkey = "{vkey}"\n')
    cluster.start()
    auditor = cluster.spawn("auditor", cluster.program, "audit", "--dir", "audit", "--listen", metrics, "--show-private-ledgers",
                            "--witness-listen", witness, "--witness-logs", "cluster/client/default.policy", **cluster.variables())
    return auditor, metrics


def start_gateway(cluster):
    """Returns a gateway that serves the JSON API and a Sigstore log, and its address."""
    address = free_address()
    cluster.operate("sigstore", "create", "--url", f"http://{address}", "--out", "sigstore")
    command = [cluster.program, "gateway", "--listen", address, "--api", "--sigstore-key", "sigstore/log.key"]
    gateway = cluster.spawn("gateway", *command, **cluster.variables())
    gateway.wait_for(address)
    return gateway, address


def dashboard_queries(node):
    """Each with the labels that its legend or variable needs."""
    chosen = {"job": "quorate", "auditor": "quorate-auditor", "gateway": "quorate-gateway", "instance": node, "__rate_interval": "5m"}
    for file in SHIPPED.glob("*.json"):
        dashboard = json.loads(file.read_text())
        for target in (target for panel in dashboard["panels"] for target in panel["targets"]):
            yield string.Template(target["expr"]).substitute(chosen), re.findall(r"{{(\w+)}}", target["legendFormat"])
        for variable in dashboard["templating"]["list"]:
            for query, label in re.findall(r"label_values\((.*), (\w+)\)", variable["query"]):
                yield string.Template(query).substitute(chosen), [label]


def rule_queries(rules):
    """What the rules read of nodes and auditors; the first metric of each with the labels that its summary names."""
    for rule in rules:
        labels = re.findall(r"\$labels\.(\w+)", rule["annotations"]["summary"])
        for selector in re.findall(r"quorate_(?!operator_)\w+(?:\{.*?\})?", rule["query"]):
            # A result of a witness has a series only once it has happened.
            yield selector.replace("other_root", "accepted"), labels
            labels = []


def main(quorate, program, folder):
    with database(binaries()) as url, new_cluster(quorate, folder) as cluster:
        nodes = cluster.nodes
        auditor, metrics = start_cluster(cluster)
        gateway, address = start_gateway(cluster)
        api_key = cluster.operate("access", "add", "app", "--role", "notary", "--ledger", "default").strip()
        backup = free_address()
        cluster.spawn("backup", cluster.program, "backup", "create", "--out", "backup", "--follow", "--listen", backup,
                      *cluster.as_operator, **cluster.variables())
        captured = free_address()
        capture = cluster.spawn("capture", cluster.program, "table", "capture", url, "accounts", "--listen", captured,
                                PGPASSWORD=PASSWORD, QUORATE_API_KEY=capture_key(cluster), **cluster.variables())
        prometheus = Prometheus(program, cluster, metrics, address, backup, captured)
        queries = [*dashboard_queries(nodes[1].http), *rule_queries(prometheus.rules())]
        queries = [(query, labels) for query, labels in queries if not ADMISSION.search(query)]
        assert len(queries) > 80, queries

        def empty():
            for command in (["put", "key", "value"], ["get", "key"], ["status"]):
                cluster.run(*command, check=False)
            put_over_http(address, api_key, "key", "value")
            return [query for query in queries if not prometheus.shows(*query)]

        until("a number from every query", empty)
        print(f"{len(queries)} queries of dashboards and rules gave numbers")
        prometheus.expect("a healthy cluster")
        nodes[3].kill()
        prometheus.expect("one node killed", "NodeDown")
        nodes[2].kill()
        auditor.kill()
        gateway.kill()
        capture.kill()
        prometheus.expect("two nodes, the auditor, the gateway and the capture killed",
                          "NodeDown", "NodeNotReady", "NoLeader", "AuditorDown", "GatewayUnavailable", "BackupBehind", "CaptureDown")
        nodes[1].kill()
        prometheus.expect("all killed", "NodeDown", "NoLeader", "AuditorDown", "GatewayUnavailable", "BackupBehind", "CaptureDown",
                          "NotScraped")


if __name__ == "__main__":
    main(*sys.argv[1:])

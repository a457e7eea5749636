#!/usr/bin/env python3
"""Makes alert rules and Grafana dashboards from the files beside this one and the metrics that `quorate metrics` lists."""

import argparse
import json
import re
import subprocess
import sys
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
PAGES = HERE.parents[1] / "docs"
SHIPPED = HERE.parents[1] / "deploy/monitoring"
# Helm reads no file outside a chart.
CHART_RULES = HERE.parents[1] / "deploy/kubernetes/chart/alerts.yml"
DATA_SOURCE = {"type": "prometheus", "uid": "${datasource}"}
# Each colour of a number, by the value at which it begins.
COLOURS = {
    "plain": {None: "text", 1: "text"},
    "zero": {None: "green", 1: "red"},
    "some": {None: "red", 1: "green"},
    "quorum": {None: "red", 0.51: "orange", 1: "green"},
}
# What MEMBERS stands for in a query: how many nodes each job should have. A Pod that is deleted or cannot be scheduled is no target,
# so `up` does not say that. The number comes from the Kubernetes operator, from a label that the chart's PodMonitor adds, or from the
# last day. That is rounded down to an odd number, because a cluster has one more node while one is being replaced.
MEMBERS = """(
  max by (job) (label_join(max by (namespace, name) (quorate_operator_cluster_members), "job", "/", "namespace", "name"))
  or 3 * group by (job) (up{expected_nodes="3"})
  or 5 * group by (job) (up{expected_nodes="5"})
  or 7 * group by (job) (up{expected_nodes="7"})
  or 2 * ceil(max_over_time(count by (job) (quorate_ready)[1d:5m]) / 2) - 1
)"""


def operator_metrics():
    """Those of the Kubernetes operator. From its source, so that it need not be built for this."""
    source = (HERE.parents[1] / "deploy/operator/src/metrics.rs").read_text("utf-8")
    names = dict(re.findall(r'const (\w+): &str = "(quorate_\w+)"', source))
    return [{"name": names[name], "help": text} for name, text in re.findall(r'(\w+),\s*"gauge",\s*"(.*)\."', source)]


def metrics_in(query, metrics):
    """The metrics that a query names. One that the program does not export is an error."""
    names = dict.fromkeys(name.removesuffix("_bucket") for name in re.findall(r"quorate_\w+", query))
    if unknown := [name for name in names if name not in metrics]:
        sys.exit(f"`quorate metrics` does not list {', '.join(unknown)}: correct the query {query}")
    return [metrics[name] for name in names]


def meaning(query, metrics):
    return " ".join(f"{metric['name']}: {metric['help']}." for metric in metrics_in(query, metrics))


def check_documented(name, page):
    if not page.startswith("operations/"):
        sys.exit(f"{name}: choose a page below docs/operations, because the chart's manualUrl rewrites only those links")
    file, _, anchor = page.partition("#")
    text = (PAGES / file).read_text("utf-8") if (PAGES / file).is_file() else ""
    anchors = [title.lower().replace(" ", "-") for title in re.findall(r"^#+ (.*)", text, re.MULTILINE)]
    if not text or (anchor and anchor not in anchors):
        sys.exit(f"{name}: there is no docs/{page}")
    if f"`{name}`" not in (PAGES / "reference/metrics.md").read_text("utf-8"):
        sys.exit(f"{name}: add it to docs/reference/metrics.md")


def rules(alerts, metrics, manual):
    """The rule file. A string of JSON is one of YAML, too."""
    lines = ["# Generated from tools/monitoring by `make generate`.", "groups:"]
    for severity, group in alerts.items():
        lines += [f"  - name: quorate-{severity}", "    rules:"]
        for name, alert in group.items():
            check_documented(name, alert["page"])
            query = alert["expr"].replace("MEMBERS", MEMBERS)
            lines += [
                f"      - alert: {name}",
                "        expr: |-",
                *(f"          {line}" for line in query.splitlines()),
                *([f"        for: {alert['for']}"] if "for" in alert else []),
                "        labels:",
                f"          severity: {severity}",
                "        annotations:",
                f"          summary: {json.dumps(alert['summary'])}",
                f"          description: {json.dumps(meaning(query, metrics))}",
                f"          runbook_url: {json.dumps(manual + '/' + alert['page'])}",
            ]
    return "\n".join(lines) + "\n"


def series(selector, values):
    labels = {"job": '"ledger"', "instance": '"a"'} | dict(re.findall(r'(\w+)=("[^"]*")', selector))
    pairs = ",".join(f"{label}={value}" for label, value in labels.items())
    return {"series": f"{selector.partition('{')[0]}{{{pairs}}}", "values": values}


def query_test(inputs, query, value, step=1):
    """A test for promtool: with these series, the query gives this number after 30 steps, or with None nothing."""
    samples = [] if value is None else [{"labels": "{}", "value": value}]
    return {
        "interval": f"{step}m",
        "input_series": [series(*item) for item in inputs.items()],
        "promql_expr_test": [{"expr": query, "eval_time": f"{30 * step}m", "exp_samples": samples}],
    }


def test_files(alerts, dashboards, metrics):
    """Each alert is tested with a rule file of its own, because promtool evaluates every rule that it has at every step."""
    files = {}
    for severity, group in alerts.items():
        for name, alert in group.items():
            firing, step = f'count(ALERTS{{alertname="{name}",alertstate="firing"}})', alert.get("step", 1)
            tests = [
                query_test(case, firing, value, step) for kind, value in (("fires", 1), ("quiet", None))
                for case in (alert[kind] if isinstance(alert[kind], list) else [alert[kind]])
            ]
            files[f"tests/{name}.rules"] = rules({severity: {name: alert}}, metrics, "")
            files[f"tests/{name}.yml"] = json.dumps({"rule_files": [f"{name}.rules"], "evaluation_interval": f"{step}m", "tests": tests})
    tests = [
        query_test(case["series"], expand(source["expr"], 'job="ledger"'), case["value"])
        for panels in dashboards.values() for source in panels.values() for case in source.get("shows", [])
    ]
    return files | {"tests/panels.yml": json.dumps({"tests": tests})}


def expand(query, scope):
    return query.replace("@", scope).replace("MEMBERS", MEMBERS)


def query_of(source, metric):
    """The query that suits the type of a metric."""
    labels = ",".join(["@", *re.findall(r"\{(.*)\}", source["metric"])])
    name, by = metric["name"], source.get("by", [])
    return {
        "gauge": f"max by ({', '.join(by)}) ({name}{{{labels}}})",
        "counter": f"sum by ({', '.join(by)}) (rate({name}{{{labels}}}[$__rate_interval]))",
        "histogram": f"histogram_quantile(0.99, sum by ({', '.join([*by, 'le'])}) "
                     f"(rate({name}_bucket{{{labels}}}[$__rate_interval])))",
    }[metric["type"]].replace(" by () ", "")


def panel(title, source, scope, metrics):
    metric = metrics_in(source.get("expr") or source["metric"], metrics)[0]
    query = expand(source.get("expr") or query_of(source, metric), scope)
    is_stat = "stat" in source
    units = {"seconds": "s", "bytes": "bytes", "total": "short" if is_stat else "ops"}
    defaults = {"unit": source.get("unit") or units.get(metric["name"].rpartition("_")[2], "short")}
    if is_stat:
        steps = [{"color": colour, "value": value} for value, colour in COLOURS[source["stat"]].items()]
        defaults["thresholds"] = {"mode": "absolute", "steps": steps}
    else:
        defaults |= {"min": 0, "custom": {"showPoints": "never", "fillOpacity": 10}}
    legend = " ".join("{{" + label + "}}" for label in source.get("by", [])) or title
    return {
        "type": "stat" if is_stat else "timeseries",
        "title": title,
        "description": meaning(query, metrics),
        "datasource": DATA_SOURCE,
        # A number is that of now: the last one of a range would stay green after its node has died.
        "targets": [{"refId": "A", "expr": query, "legendFormat": legend, "instant": is_stat}],
        "fieldConfig": {"defaults": defaults, "overrides": []},
    }


def variable(name, label, values):
    return {"type": "query", "name": name, "label": label, "datasource": DATA_SOURCE,
            "query": f"label_values({values})", "refresh": 2, "sort": 1}


def dashboard(name, sources, metrics):
    scope = 'job="$job"'
    variables = [{"type": "datasource", "name": "datasource", "label": "Data source", "query": "prometheus"},
                 variable("job", "Cluster", "quorate_ready, job")]
    if name == "node":
        variables.append(variable("instance", "Node", f"up{{{scope}}}, instance"))
        scope += ',instance="$instance"'
    if name == "trust":
        variables.append(variable("auditor", "Auditor", "quorate_audit_ready, job"))
    if name == "gateway":
        variables[-1] = variable("gateway", "Gateways", "quorate_gateway_ready, job")
        scope = 'job="$gateway"'
    panels, x, y = [], 0, 0
    for number, (title, source) in enumerate(sources.items(), 1):
        width, height = (6, 4) if "stat" in source else (12, 8)
        place = {"id": number, "gridPos": {"x": x, "y": y, "w": width, "h": height}}
        panels.append(panel(title, source, scope, metrics) | place)
        x, y = (x + width, y) if x + width < 24 else (0, y + height)
    return {
        "uid": f"quorate-{name}",
        "title": f"Quorate: {name}",
        "description": "Generated from tools/monitoring/dashboards.toml by `make generate`.",
        "tags": ["quorate"],
        "schemaVersion": 39,
        "time": {"from": "now-1h", "to": "now"},
        "refresh": "30s",
        "graphTooltip": 1,
        "links": [{"type": "dashboards", "tags": ["quorate"], "includeVars": True, "keepTime": True}],
        "templating": {"list": variables},
        "panels": panels,
    }


def default_manual() -> str:
    """The URL of the manual, which follows from `repository` in Cargo.toml."""
    return subprocess.check_output([sys.executable, HERE.parent / "set-version", "--print-manual"], text=True).strip()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("quorate", help="the binary")
    parser.add_argument("out", type=Path, help="the folder to write to")
    parser.add_argument("--manual", metavar="URL", default=default_manual(),
                        help="where those who get an alert can read docs/ (default: %(default)s)")
    parser.add_argument("--tests", action="store_true", help="write tests/*.yml too, for `promtool test rules`")
    args = parser.parse_args()
    listed = json.loads(subprocess.check_output([args.quorate, "metrics", "-o", "json"]))
    metrics = {metric["name"]: metric for metric in listed["metrics"] + operator_metrics()}
    alerts, kubernetes, dashboards = (
        tomllib.loads((HERE / f"{name}.toml").read_text("utf-8")) for name in ("alerts", "kubernetes", "dashboards"))
    alerts = {severity: group | kubernetes[severity] for severity, group in alerts.items()}
    files = {"alerts.yml": rules(alerts, metrics, args.manual.rstrip("/"))}
    for name, sources in dashboards.items():
        files[f"{name}.json"] = json.dumps(dashboard(name, sources, metrics), indent=2) + "\n"
    if args.tests:
        files |= test_files(alerts, dashboards, metrics)
    for name, text in files.items():
        (args.out / name).parent.mkdir(parents=True, exist_ok=True)
        (args.out / name).write_text(text, "utf-8")
    if args.out.resolve() == SHIPPED:
        CHART_RULES.write_text(files["alerts.yml"], "utf-8")


if __name__ == "__main__":
    main()

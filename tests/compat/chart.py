#!/usr/bin/env python3
"""Checks that correct values for earlier charts still have the same effect, and that Helm refuses every mistake in them.

Usage: tests/compat/chart.py

It uses the helm in the variable HELM or in PATH, and needs no cluster.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
CHART = HERE.parents[1] / "deploy/kubernetes/chart"

# A copy of the chart gets this template, which converts the manifests to JSON, because the standard library cannot read YAML.
PROBE = """
{{- $objects := list }}
{{- range $name := splitList " " "TEMPLATES" }}
{{- range regexSplit "(?m)^---$" (include (print $.Template.BasePath "/" $name) $) -1 }}
{{- with fromYaml . }}
{{- $objects = append $objects . }}
{{- end }}
{{- end }}
{{- end }}
probe: {{ toJson $objects }}
"""

CLUSTER, OPERATOR = "QuorateCluster/books", "Deployment/books-operator"
# What chart/plain.yaml installs.
OBJECTS = {CLUSTER, OPERATOR, "ServiceAccount/books-operator"}
OBJECTS |= {f"{kind}/books-operator{suffix}" for kind in ["Role", "RoleBinding"] for suffix in ["", "-lease"]}
FIELDS = {
    (CLUSTER, "spec.version"): "1.10",
    (CLUSTER, "spec.members"): 5,
    (CLUSTER, "spec.ledgers"): ["orders"],
    (OPERATOR, "spec.template.spec.containers.0.image"): "registry.example/quorate-operator:1.10",
    (OPERATOR, "spec.replicas"): 1,
}

# The other files in chart/, which earlier charts installed in part, and what the error must name.
REFUSED_FILES = {
    "unknown-keys.yaml": ["nameOverride", "ingress", "replicas", "class", "comment", "pullPolicy", "limit"],
    "statefulset.yaml": ["nodeSelector", "storageClassName", "version", "imagePullSecrets"],
    "numeric-tags.yaml": ["version"],
    "loose-types.yaml": ["origin", "version", "install", "replicas"],
    "operator-only.yaml": ["members", "storage", "size"],
    "shared.yaml": ["className", "monitoring", "pods"],
}
ADMISSION = "mode: statefulset, admission: {enabled: true, apiKeySecretName: a, gates: {a: b}"
SCRAPED = "monitoring: {podMonitor: {enabled: true}}"
REFUSED = {
    "{mode: StatefulSet}": "mode",
    "{cluster: {origin: a, hardend: true}}": "hardend",
    "{cluster: {origin: a, hardened: 'true'}}": "hardened",
    "{cluster: {origin: a}, hardened: true, strictValues: false}": "hardened",
    "{cluster: {origin: a, access: {principals: [{name: a, grants: [{role: raeder, ledger: a}]}]}}}": "role",
    "{mode: statefulset, cluster: {signedWrites: true}}": "cluster.signedWrites has no effect",
    "{mode: none, cluster: {backup: {schedule: a, target: {}}}}": "cluster.backup has no effect",
    "{mode: none, gateway: {enabled: true, insecureHttp: true}}": "gateway.enabled needs nodes",
    "{cluster: {origin: a}, gateway: {enabled: true}}": "either tlsSecretName or insecureHttp",
    "{mode: statefulset, admission: {enabled: 'true'}}": "enabled",
    "{mode: statefulset, admission: {enabled: null}}": "enabled",
    "{mode: statefulset, admission: {enabled: true}}": "at least one policy",
    f"{{{ADMISSION}, pullSecretNamespaces: a}}}}": "pullSecretNamespaces",
    # An empty name or list would grant every Secret.
    f"{{{ADMISSION}, pullSecretNamespaces: ['']}}}}": "pullSecretNamespaces",
    f"{{{ADMISSION}, pullSecrets: {{shop: []}}}}}}": "admission.pullSecrets.shop is empty",
    f"{{{ADMISSION}, caBundle: a}}}}": "admission.caBundle has no effect",
    f"{{{ADMISSION}, tlsSecretName: a}}, {SCRAPED}}}": "set monitoring.podMonitor.tlsConfig",
    f"{{mode: statefulset, gateway: {{enabled: true, tlsSecretName: a}}, {SCRAPED}}}": "set monitoring.podMonitor.tlsConfig",
    "{mode: none, monitoring: {podMonitor: {tlsConfig: {insecureSkipVerify: true}}}}": "insecureSkipVerify",
}
# The manual of 0.3.0 recommends the first, and its values.yaml has the second.
UNUSED = ["strictValues: true", "strictValues: false\nadmission: {pullSecrets: null}", "x-anchors: [1]"]

PARENT = {
    "apiVersion": "v2",
    "name": "parent",
    "version": "1.0.0",
    "dependencies": [{"name": "quorate", "version": "*", "condition": "quorate.enabled"}],
}


class Helm:
    """Renders a copy of the chart, without the user's Kubernetes and Helm settings."""

    def __init__(self, binary: str, work: Path) -> None:
        self.binary, self.parent = binary, work / "parent"
        self.chart = shutil.copytree(CHART, self.parent / "charts/quorate")
        (self.parent / "Chart.yaml").write_text(json.dumps(PARENT))
        templates = " ".join(sorted(path.name for path in (self.chart / "templates").glob("*.yaml")))
        (self.chart / "templates/probe.yaml").write_text(PROBE.replace("TEMPLATES", templates))
        (work / "kubeconfig").touch(0o600)
        self.environment = {"PATH": os.environ.get("PATH", ""), "HOME": str(work), "KUBECONFIG": str(work / "kubeconfig")}

    def template(self, values: str, chart: Path | None = None) -> subprocess.CompletedProcess[str]:
        command = [self.binary, "template", "books", str(chart or self.chart), "--kube-version=1.34.0", "--values=-"]
        return subprocess.run(command, input=values, env=self.environment, capture_output=True, text=True, timeout=300, check=False)


def field(value: Any, path: str) -> Any:
    for step in path.split("."):
        value = value[int(step)] if isinstance(value, list) else (value or {}).get(step)
    return value


def check_refusal(helm: Helm, values: str, messages: list[str], chart: Path | None = None) -> list[str]:
    ran = helm.template(values, chart)
    if ran.returncode == 0:
        return ["should be refused"]
    return [f"the error lacks {message!r}: {ran.stderr.strip()}" for message in messages if message not in ran.stderr]


def check_plain(helm: Helm) -> list[str]:
    values = (HERE / "chart/plain.yaml").read_text()
    ran = helm.template(values)
    if ran.returncode != 0:
        return [f"refused: {ran.stderr.strip()}"]
    probe = json.loads(re.findall(r"^probe: (.*)$", ran.stdout, re.MULTILINE)[0])
    objects = {f"{found['kind']}/{found['metadata']['name']}": found for found in probe}
    problems = [f"{name} is {'unexpected' if name in objects else 'missing'}" for name in sorted(OBJECTS ^ objects.keys())]
    for (name, path), expected in FIELDS.items():
        if (actual := field(objects.get(name), path)) != expected:
            problems.append(f"{path} of {name} is {actual!r} instead of {expected!r}")
    return problems + [f"{unused!r} changes the result" for unused in UNUSED if helm.template(values + unused).stdout != ran.stdout]


def check_subchart(helm: Helm) -> list[str]:
    problems = check_refusal(helm, "quorate: {cluster: {origin: a, hardend: true}}", ["hardend"], helm.parent)
    for is_enabled in [True, False]:
        values = {"global": {"a": 1}, "other": 1, "quorate": {"enabled": is_enabled, "cluster": {"origin": "a"}}}
        ran = helm.template(json.dumps(values), helm.parent)
        if ran.returncode != 0 or ("kind: QuorateCluster" in ran.stdout) != is_enabled:
            problems.append(f"wrong result for {values}: {ran.stderr.strip()}")
    return problems


def main() -> int:
    binary = shutil.which(os.environ.get("HELM") or "helm")
    if not binary:
        print("SKIPPED: the chart's values need helm, in PATH or in the variable HELM")
        return 0
    with tempfile.TemporaryDirectory(prefix="quorate-chart-") as work:
        helm = Helm(binary, Path(work))
        results = {"plain.yaml": check_plain(helm), "as a subchart": check_subchart(helm)}
        results |= {name: check_refusal(helm, (HERE / "chart" / name).read_text(), words) for name, words in REFUSED_FILES.items()}
        results |= {values: check_refusal(helm, values, [message]) for values, message in REFUSED.items()}
    for name, problems in results.items():
        for problem in problems:
            print(f"FAILED: {name}: {problem}")
    if any(results.values()):
        return 1
    print(f"chart: correct values render as expected, and {len(REFUSED_FILES) + len(REFUSED)} invalid ones are refused")
    return 0


if __name__ == "__main__":
    sys.exit(main())

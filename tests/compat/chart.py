#!/usr/bin/env python3
"""Checks that values files written for the chart of 10e1df9 still have the same effect, and that the notes warn about them.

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
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
CHART = HERE.parents[1] / "deploy/kubernetes/chart"
VERSION = re.findall(r'^appVersion: "?([^"\s]+)', (CHART / "Chart.yaml").read_text(), re.MULTILINE)[0]

# `helm template` omits the notes, and `helm install --dry-run` contacts a cluster in some versions of Helm. So a copy of the chart gets
# this template, which also converts the manifests to JSON, because the standard library cannot read YAML.
PROBE = """
{{- $objects := list }}
{{- range $name := splitList " " "TEMPLATES" }}
{{- range regexSplit "(?m)^---$" (include (print $.Template.BasePath "/" $name) $) -1 }}
{{- with fromYaml . }}
{{- $objects = append $objects . }}
{{- end }}
{{- end }}
{{- end }}
probe: {{ dict "objects" $objects "notes" (include (print .Template.BasePath "/NOTES.txt") .) | toJson }}
"""

CLUSTER, OPERATOR, NODES = "QuorateCluster/books", "Deployment/books-operator", "StatefulSet/books"
POD = "spec.template.spec"
IMAGE = f"{POD}.containers.0.image"
LEASE = {OPERATOR, "ServiceAccount/books-operator", "Role/books-operator-lease", "RoleBinding/books-operator-lease"}
WITH_OPERATOR = LEASE | {CLUSTER, "Role/books-operator", "RoleBinding/books-operator"}
ONLY_OPERATOR = LEASE | {"ClusterRole/books-operator", "ClusterRoleBinding/books-operator"}
WITHOUT_OPERATOR = {NODES, "Service/books", "PodDisruptionBudget/books", "NetworkPolicy/books"}


@dataclass(frozen=True)
class Case:
    """What a file in chart/ installs. A field that is None must be absent. Each warning is given by how it begins."""

    objects: set[str]
    fields: dict[tuple[str, str], object]
    warnings: list[str]


CASES = {
    "plain.yaml": Case(
        WITH_OPERATOR,
        {
            (CLUSTER, "spec.version"): "1.10",
            (CLUSTER, "spec.members"): 5,
            (CLUSTER, "spec.ledgers"): ["orders"],
            (OPERATOR, IMAGE): "registry.example/quorate-operator:1.10",
            (OPERATOR, "spec.replicas"): 1,
        },
        [],
    ),
    "unknown-keys.yaml": Case(
        WITH_OPERATOR,
        {
            (CLUSTER, "spec.members"): 3,
            (CLUSTER, "spec.replicas"): None,
            (CLUSTER, "spec.storage"): {"size": "20Gi"},
            (CLUSTER, "spec.access.principals"): [{"name": "app", "grants": [{"role": "writer", "ledger": "default"}]}],
            (OPERATOR, IMAGE): f"registry.example/quorate-operator:{VERSION}",
            (OPERATOR, f"{POD}.containers.0.resources"): {"requests": {"cpu": "50m", "memory": "64Mi"}},
        },
        [
            "nameOverride is unknown: correct or remove it",
            "ingress is unknown",
            "cluster.replicas is unknown",
            "cluster.storage.class is unknown",
            "cluster.access.principals[0].comment is unknown",
            "operator.pullPolicy is unknown",
            "operator.resources.limit is unknown",
        ],
    ),
    "statefulset.yaml": Case(
        WITHOUT_OPERATOR,
        {
            (NODES, IMAGE): "registry.example/quorate:1.5",
            (NODES, "spec.replicas"): 5,
            (NODES, f"{POD}.nodeSelector"): None,
            (NODES, "spec.volumeClaimTemplates.0.spec.storageClassName"): "1",
            (NODES, "spec.volumeClaimTemplates.0.spec.resources.requests.storage"): "20Gi",
        },
        [
            "cluster.backup needs the operator, and has no effect on a StatefulSet: remove it",
            "cluster.ledgers needs the operator",
            "cluster.placement.nodeSelector.ledger must be of type string",
            "cluster.storage.storageClassName must be of type string",
            "cluster.version was read as the number 1.5,",
            "operator.imagePullSecrets must be an array whose items are of type object",
        ],
    ),
    "numeric-tags.yaml": Case(
        WITH_OPERATOR,
        {(CLUSTER, "spec.version"): "2", (OPERATOR, IMAGE): "registry.example/quorate-operator:1.1"},
        [
            "cluster.version was read as the number 2, which may not be the tag that you wrote: put it in quotes",
            "operator.version was read as the number 1.1,",
        ],
    ),
    "loose-types.yaml": Case(
        WITH_OPERATOR,
        {(CLUSTER, "spec.origin"): "2026", (CLUSTER, "spec.version"): VERSION, (OPERATOR, "spec.replicas"): None},
        [
            "cluster.origin must be of type string",
            "cluster.version was read as the number 0,",
            "operator.install must be of type boolean",
            "operator.replicas must be of the form",
        ],
    ),
    "operator-only.yaml": Case(
        ONLY_OPERATOR,
        {(OPERATOR, IMAGE): f"registry.example/quorate-operator:{VERSION}"},
        ["cluster.members must be", "cluster.storage must be", "cluster.size is unknown", "gateway.enabled needs nodes"],
    ),
    "shared.yaml": Case(
        WITHOUT_OPERATOR,
        {(NODES, IMAGE): f"registry.example/quorate:{VERSION}", (NODES, "spec.replicas"): 3},
        [
            "gateway.enabled needs a choice of protocol",
            "gateway.className is unknown",
            "admission.enabled needs a policy",
            "monitoring must be of type object",
            "cluster.pods must be of type object",
        ],
    ),
}

# These never gave a working installation, or configure a component that the chart of 10e1df9 lacks.
REFUSED = {
    "{mode: none, operator: {version: 20260131}}": "operator.version was read as the number 2.0260131e+07",
    "{mode: none, operator: {version: {tag: a}}}": "operator.version is not an image tag",
    "{mode: none, operator: {imagePullSecrets: [a]}}": "operator.imagePullSecrets must be",
    "{mode: statefulset, cluster: {members: three}}": "cluster.members must be",
    "{mode: StatefulSet}": "mode",
    "{cluster: {origin: a, hardened: 'true'}}": "cluster.hardened must be of type boolean",
    "{mode: statefulset, gateway: {enabled: true, insecureHttp: true, replica: 1}}": "gateway.replica is unknown",
    "{mode: statefulset, admission: {enabled: true, apiKeySecretName: a, gates: {a: b}, pullSecretNamespaces: a}}": (
        "admission.pullSecretNamespaces must be of type array"
    ),
}


class Helm:
    """Renders a copy of the chart, without the user's Kubernetes and Helm settings."""

    def __init__(self, binary: str, work: Path) -> None:
        self.binary = binary
        self.chart = shutil.copytree(CHART, work / "chart")
        templates = " ".join(sorted(path.name for path in (self.chart / "templates").glob("*.yaml")))
        (self.chart / "templates/probe.yaml").write_text(PROBE.replace("TEMPLATES", templates))
        (work / "kubeconfig").touch(0o600)
        self.environment = {"PATH": os.environ.get("PATH", ""), "HOME": str(work), "KUBECONFIG": str(work / "kubeconfig")}

    def template(self, values: str, *options: str) -> subprocess.CompletedProcess[str]:
        command = [self.binary, "template", "books", str(self.chart), "--kube-version=1.34.0", "--values=-", *options]
        return subprocess.run(command, input=values, env=self.environment, capture_output=True, text=True, timeout=300, check=False)


def field(value: Any, path: str) -> Any:
    for step in path.split("."):
        value = value[int(step)] if isinstance(value, list) else (value or {}).get(step)
    return value


def check_refusal(helm: Helm, values: str, messages: list[str], *options: str) -> list[str]:
    ran = helm.template(values, *options)
    if ran.returncode == 0:
        return [" ".join(["should be refused", *options])]
    return [f"the error lacks {message!r}: {ran.stderr.strip()}" for message in messages if message not in ran.stderr]


def check_case(helm: Helm, values: str, case: Case) -> list[str]:
    ran = helm.template(values)
    if ran.returncode != 0:
        return [f"refused: {ran.stderr.strip()}"]
    probe = json.loads(re.findall(r"^probe: (.*)$", ran.stdout, re.MULTILINE)[0])
    objects = {f"{found['kind']}/{found['metadata']['name']}": found for found in probe["objects"]}
    problems = [f"{name} is {'unexpected' if name in objects else 'missing'}" for name in sorted(case.objects ^ objects.keys())]
    for (name, path), expected in case.fields.items():
        if (actual := field(objects.get(name), path)) != expected:
            problems.append(f"{path} of {name} is {actual!r} instead of {expected!r}")
    warnings = re.findall(r"^WARNING: (.*)$", probe["notes"], re.MULTILINE)
    if len(warnings) != len(case.warnings) or not all(any(line.startswith(start) for line in warnings) for start in case.warnings):
        problems.append(f"the warnings should begin with {case.warnings}, but the notes are:\n{probe['notes']}")
    if case.warnings:
        problems += check_refusal(helm, values, case.warnings, "--set=strictValues=true")
    elif helm.template(values, "--set=strictValues=true").stdout != ran.stdout:
        problems.append("strictValues changes the result")
    return problems


def main() -> int:
    binary = shutil.which(os.environ.get("HELM") or "helm")
    if not binary:
        print("SKIPPED: the chart's values need helm, in PATH or in the variable HELM")
        return 0
    with tempfile.TemporaryDirectory(prefix="quorate-chart-") as work:
        helm = Helm(binary, Path(work))
        results = {name: check_case(helm, (HERE / "chart" / name).read_text(), case) for name, case in CASES.items()}
        results |= {values: check_refusal(helm, values, [message]) for values, message in REFUSED.items()}
    for name, problems in results.items():
        for problem in problems:
            print(f"FAILED: {name}: {problem}")
    if any(results.values()):
        return 1
    print(f"chart: {len(CASES)} values files of 10e1df9 render as expected, and {len(REFUSED)} invalid ones are refused")
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""Helm renders correct values for the chart, and refuses every mistake in them. It needs no cluster."""

import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from shell import ROOT, Shell, require

CHART = ROOT / "deploy/kubernetes/chart"
PLAIN = """
cluster: {origin: ledger.example/books, version: "1.10", members: 5, ledgers: [orders]}
operator: {version: "1.10", replicas: "1"}
"""
ADMISSION = "mode: statefulset, admission: {enabled: true, apiKeySecretName: a, gates: {a: b}"
SCRAPED = "monitoring: {podMonitor: {enabled: true}}"
CAPTURE = "mode: statefulset, capture: {enabled: true, apiKeySecretName: a"
# Values, and what the error must name.
REFUSED = {
    "{cluster: {origin: a, version: 1.10}}": "version",
    "{cluster: {origin: a, storage: {size: 1Gi, class: fast}}}": "class",
    "{mode: none, operator: {resources: {limit: {memory: 128Mi}}}}": "limit",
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
    f"{{mode: statefulset, gateway: {{enabled: true, tlsSecretName: a}}, {SCRAPED}}}": (
        "set monitoring.podMonitor.tlsConfig"
    ),
    "{mode: none, monitoring: {podMonitor: {tlsConfig: {insecureSkipVerify: true}}}}": "insecureSkipVerify",
    "{mode: none, capture: {enabled: true, url: 'postgres://a', tables: [a], apiKeySecretName: a}}": "needs nodes",
    "{mode: statefulset, capture: {enabled: true, url: 'postgres://a', tables: [a]}}": "set capture.apiKeySecretName",
    f"{{{CAPTURE}, tables: [a]}}}}": "set capture.url",
    f"{{{CAPTURE}, url: 'postgres://a'}}}}": "at least one table",
    f"{{{CAPTURE}, url: 'postgres://a', tables: [a], excluded: [a.b]}}}}": "excluded",
    f"{{{CAPTURE}, url: 'postgres://a:secret@b/c', tables: [a]}}}}": "capture.url contains a password",
    f"{{{CAPTURE}, url: 'postgres://b/c?password=secret', tables: [a]}}}}": "capture.url contains a password",
}


def template(directory: Path, values: str, code: int = 0, chart: Path = CHART) -> subprocess.CompletedProcess[str]:
    shell = Shell(directory, directory)
    shell.write("values.yaml", values.encode())
    return shell.run(f"{require('helm')} template books {chart} --kube-version=1.34.0 --values=values.yaml", code)


def test_correct_values_take_effect(tmp_path: Path) -> None:
    documents = yaml.safe_load_all(template(tmp_path, PLAIN).stdout)
    objects = {f"{found['kind']}/{found['metadata']['name']}": found for found in documents if found}
    roles = {f"{kind}/books-operator{suffix}" for kind in ["Role", "RoleBinding"] for suffix in ["", "-lease"]}
    assert objects.keys() == {
        "QuorateCluster/books",
        "Deployment/books-operator",
        "ServiceAccount/books-operator",
        *roles,
    }
    cluster = objects["QuorateCluster/books"]["spec"]
    assert (cluster["version"], cluster["members"], cluster["ledgers"]) == ("1.10", 5, ["orders"])
    operator = objects["Deployment/books-operator"]["spec"]
    assert operator["template"]["spec"]["containers"][0]["image"] == "registry.example/quorate-operator:1.10"
    assert operator["replicas"] == 1


@pytest.mark.parametrize(("mode", "nodes"), [("operator", 1), ("statefulset", 3)])
def test_the_capture_gets_names_as_data_and_is_scraped(tmp_path: Path, mode: str, nodes: int) -> None:
    capture = {
        "enabled": True,
        "url": "postgresql://capture@db:5432/shop",
        "passwordSecretName": "database",
        "apiKeySecretName": "key",
        "ledger": "shop",
        "tables": ["users", '"a: b; $(PGPASSWORD)"'],
        "appendOnly": ["log"],
        "exclude": ["users.hash"],
        "alterTables": True,
    }
    values = {"mode": mode, "cluster": {"origin": "a"}, "capture": capture} | yaml.safe_load(SCRAPED)
    documents = yaml.safe_load_all(template(tmp_path, yaml.safe_dump(values)).stdout)
    specs = {it["kind"]: it["spec"] for it in documents if it and it["metadata"]["name"] == "books-capture"}
    assert (specs["Deployment"]["replicas"], specs["Deployment"]["strategy"]) == (1, {"type": "Recreate"})
    pod = specs["Deployment"]["template"]
    (container,) = pod["spec"]["containers"]
    assert container["args"][0].count("https://") == nodes
    assert container["args"][4:] == [
        *["--ledger=shop", "--append-only=log", "--exclude=users.hash", "--alter-tables"],
        *["--", capture["url"], "users", '"a: b; $$(PGPASSWORD)"'],
    ]
    password = {"name": "PGPASSWORD", "valueFrom": {"secretKeyRef": {"name": "database", "key": "password"}}}
    assert password in container["env"]
    assert specs["PodMonitor"]["selector"]["matchLabels"] == pod["metadata"]["labels"]
    assert specs["PodMonitor"]["podMetricsEndpoints"][0]["port"] == container["ports"][0]["name"]


# The manual of 0.3.0 recommends the first, and its values.yaml has the second.
@pytest.mark.parametrize(
    "unused", ["strictValues: true", "strictValues: false\nadmission: {pullSecrets: null}", "x-anchors: [1]"]
)
def test_unused_values_change_nothing(tmp_path: Path, unused: str) -> None:
    assert template(tmp_path, PLAIN + unused).stdout == template(tmp_path, PLAIN).stdout


@pytest.mark.parametrize("values", REFUSED)
def test_a_mistake_is_refused(tmp_path: Path, values: str) -> None:
    assert REFUSED[values] in template(tmp_path, values, 1).stderr


def test_a_subchart_checks_only_its_own_values(tmp_path: Path) -> None:
    parent = tmp_path / "parent"
    shutil.copytree(CHART, parent / "charts/quorate")
    dependency = {"name": "quorate", "version": "*", "condition": "quorate.enabled"}
    (parent / "Chart.yaml").write_text(
        yaml.safe_dump({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]})
    )
    assert "hardend" in template(tmp_path, "quorate: {cluster: {origin: a, hardend: true}}", 1, parent).stderr
    for is_enabled in [True, False]:
        values = {"global": {"a": 1}, "other": 1, "quorate": {"enabled": is_enabled, "cluster": {"origin": "a"}}}
        assert ("kind: QuorateCluster" in template(tmp_path, yaml.safe_dump(values), 0, parent).stdout) == is_enabled

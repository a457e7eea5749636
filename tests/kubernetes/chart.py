"""Scenarios of the chart's values, and of releases that an earlier chart has installed."""

import json

from cluster import APP, VERSION
from commands import refused, run, until
from documents import DRY_RUN, MANIFESTS
from statefulset import CHART, Nodes

# The commit whose manifests tests/kubernetes/install keeps, and whose image has the tag `previous`.
PREVIOUS = "10e1df9"
RESOURCES = {"requests": {"cpu": 1, "memory": "2Gi"}, "limits": {"memory": 4294967296}}
PULL = [{"name": "pull"}]
PLACEMENT = {"nodeSelector": {"pool": "ledgers"}, "tolerations": [{"key": "ledgers", "operator": "Exists"}]}
# Between them, they use every value of the previous chart.
PREVIOUS_VALUES = [
    {"cluster": {"origin": "a.example/b"}},
    {"mode": "none", "global": {"a": 1}, "operator": {"allNamespaces": True, "image": "a/b", "replicas": "1", "imagePullSecrets": PULL}},
    {"operator": {"install": False}, "cluster": {
        "origin": "a", "image": "a/b", "members": 5, "storage": {"size": "2Gi", "storageClassName": "zonal"}, "resources": RESOURCES,
        "imagePullSecrets": PULL, "placement": PLACEMENT | {"neverShare": ["a"], "spreadOver": []}, "networkPolicy": False,
        "tls": {"issuerRef": {"name": "a", "kind": "ClusterIssuer"}}, "expose": {"domain": "a.example", "annotations": {"a": "b"}},
        "access": {"open": False, "principals": [APP]}, "ledgers": ["a"], "config": "[log]", "replace": [2], "replaceAfterSeconds": 0,
        "backup": {"schedule": "@daily", "target": {"s3": {"url": "s3://a/b", "secretName": "a"}}}, "paused": True,
        "restore": {"from": {"volume": {"claimName": "a", "path": "b"}}, "policyConfigMap": "a"},
    }},
    {"mode": "statefulset", "operator": {"resources": None}, "cluster": {
        "origin": "ignored", "members": 5, "imagePullSecrets": PULL, "storage": {"size": "2Gi", "storageClassName": "zonal"},
        "resources": RESOURCES,
    }},
]
ADMISSION = {"enabled": True, "apiKeySecretName": "key", "gates": {"trial": 'ledger = "default"'}}
GATEWAY = {"enabled": True, "insecureHttp": True}


def render(values, *options, chart=CHART, name="books"):
    return run("helm", "template", name, chart, *options, "-f", "-", input=json.dumps(values))


def parse(manifests):
    """The objects in a YAML stream, by kind and name."""
    text, objects = run("kubectl", "label", "--local", "-f", "-", "-o=json", "none-", input=manifests).strip(), {}
    while text:
        found, end = json.JSONDecoder().raw_decode(text)
        objects[found["kind"], found["metadata"]["name"]], text = found, text[end:].strip()
    return objects


def previous_manifests(world):
    return world.options.parts / "previous" / MANIFESTS


def comparable(objects):
    """Leaves out what has changed on purpose: hardening, the operator's permissions, and how a StatefulSet's Pods are managed."""
    for (kind, _), found in objects.items():
        found.pop("rules", None)
        if kind == "QuorateCluster":
            found["spec"].pop("hardened", None)
        if kind == "Deployment":
            # The previous chart did not set it.
            found["spec"]["template"]["spec"]["containers"][0]["livenessProbe"].setdefault("failureThreshold", 6)
        if kind == "StatefulSet":
            found["spec"].pop("updateStrategy", None)
            pod = found["spec"]["template"]["spec"]
            pod["initContainers"], pod["volumes"] = None, pod["volumes"][-1]
            pod["containers"] = pod["containers"][0] | {"command": None, "env": None, "volumeMounts": None}
    return objects


def check_refusals(previous):
    """tests/scenarios/test_chart.py has the other mistakes."""
    values = "{mode: none, operator: {pods: {labels: {app.kubernetes.io/name: a}}}}"
    refused("the chart sets app.kubernetes.io/name", "helm", "template", CHART, "-f", "-", input=values)
    where = ["--namespace", "loose", "--create-namespace", "--skip-crds"]
    correct = {"cluster": {"origin": "ledger.example/books"}}
    run("helm", "install", "loose", f"{previous}/chart", *where, "-f", "-", input=json.dumps(correct | {"nameOverride": "ledger"}))
    refused("nameOverride", "helm", "upgrade", "loose", CHART, *where, "--reuse-values")
    run("helm", "upgrade", "loose", CHART, *where, "-f", "-", input=json.dumps(correct))
    run("helm", "uninstall", "loose", *where[:2])


def check_additions():
    pods = {
        "labels": {"team": "trust"}, "annotations": {"cost": "7"}, "priorityClassName": "ledger", "serviceAccountName": "ledger",
        "volumes": [{"name": "extra", "configMap": {"name": "extra"}}], "volumeMounts": [{"name": "extra", "mountPath": "/etc/extra"}],
        "env": [{"name": "TEAM", "value": "trust"}], "securityContext": {"runAsUser": 1000680000, "fsGroup": 0},
    }
    own, cluster = PLACEMENT | {"pods": pods}, {"origin": "a", "placement": PLACEMENT | {"neverShare": ["rack"]}, "pods": pods}
    objects = {}
    for mode in ["operator", "statefulset"]:
        manifests = render({"mode": mode, "cluster": cluster, "operator": own, "admission": ADMISSION | own, "gateway": GATEWAY})
        run(*DRY_RUN, "-f", "-", input=manifests)
        objects |= parse(manifests)
    assert objects["QuorateCluster", "books"]["spec"]["pods"] == pods
    templates = {name: found["spec"]["template"] for (kind, name), found in objects.items() if kind in ["Deployment", "StatefulSet"]}
    assert sorted(templates) == ["books", "books-admission", "books-gateway", "books-operator"]
    for name, template in templates.items():
        given = template["metadata"] | template["spec"] | template["spec"]["containers"][0]
        given["securityContext"] = template["spec"]["securityContext"]
        for field, value in (pods | PLACEMENT).items():
            if isinstance(value, dict):
                assert value.items() <= given[field].items(), (name, field)
            else:
                assert value == given[field] or value[0] in given[field][1:], (name, field)
        assert "runAsGroup" not in given["securityContext"], name
    assert "rack" in str(templates["books"]["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"])
    assert {subject["name"] for found in objects.values() for subject in found.get("subjects", [])} == {"ledger"}
    assert "65532" not in render({"mode": "none", "operator": {"pods": {"securityContext": {}}}})
    rules = render({"mode": "none", "monitoring": {"prometheusRule": {"enabled": True, "backupMaxAgeHours": 170}}})
    assert "> 170 * 3600" in rules and "offset 170h" in rules
    rules = render({"mode": "none", "monitoring": {"prometheusRule": {"enabled": True, "manualUrl": "https://wiki.example/docs/"}}})
    assert rules.count("runbook_url:") == rules.count('runbook_url: "https://wiki.example/docs/operations/') > 0
    assert "65532" not in render({"mode": "none"}, "--api-versions=security.openshift.io/v1")


def values(world):
    previous = previous_manifests(world)
    run("kubectl", "apply", "--server-side", "-k", f"{MANIFESTS}/chart/crds")
    run("kubectl", "wait", "--for=condition=Established", "--timeout=10m", "crd", "--all")
    tags = ["--set-string=cluster.version=1.10,operator.version=1.10"]
    for number, given in enumerate(PREVIOUS_VALUES):
        old, new = (comparable(parse(render(given, *tags, chart=chart))) for chart in [f"{previous}/chart", CHART])
        assert old == new, f"{given} used to render\n{old}\nand now renders\n{new}"
        # These images do not exist, so nothing runs.
        release = [f"release-{number}", "--namespace", f"release-{number}", "--create-namespace", "--skip-crds"]
        run("helm", "install", release[0], f"{previous}/chart", *release[1:], *tags, "-f", "-", input=json.dumps(given))
        run("helm", "upgrade", release[0], CHART, *release[1:], "--reuse-values")
        assert "hardened: true" not in run("helm", "get", "manifest", *release[:3])
        run("helm", "uninstall", *release[:3])
    yield f"values for {PREVIOUS} render the same, and their releases upgrade"
    check_refusals(previous)
    yield f"a release of {PREVIOUS} with unknown keys upgrades once they are corrected"
    check_additions()
    yield "labels, account, volumes, placement and user reach every Pod"


def upgrade(world):
    previous, nodes = previous_manifests(world), Nodes(world, "kept")
    nodes.helm(chart=f"{previous}/chart", cluster={"version": "previous"})
    world.start_writer(nodes.ready())
    before = nodes.pods()
    assert "deploy/kubernetes/roll kept kept" in nodes.helm("--reuse-values", "--wait", cluster={"version": VERSION})
    assert until("the controller has seen the change", nodes.state)["spec"]["updateStrategy"] == {"type": "OnDelete"}
    assert nodes.pods() == before
    run(*nodes.roll())
    assert nodes.images() == {VERSION}
    nodes.helm()
    assert "replacing" not in run(*nodes.roll())
    yield f"helm upgrades a StatefulSet of {PREVIOUS} in place, and roll its nodes"

    for manifests in [previous, MANIFESTS]:
        run("kubectl", "apply", "-k", f"{manifests}/plain")
    assert run("kubectl", "get", "statefulset/quorate", "-o=jsonpath={.spec.updateStrategy.type}") == "OnDelete"
    yield "kubectl applies the plain manifests over the previous ones"

"""Admission control at a real API server, with images in a real registry."""

import itertools
import json
import signal
import sys

import pytest

from admission import Admission, Kubernetes, pod, pull_secret, refusal, workloads
from shell import ROOT, Workspace, eventually, http
from signing import push_image

GATES = {"strict": "", "trial": 'mode = "report"'}
LIBRARY = "pkg:npm/left-pad@1.3.0"


@pytest.fixture
def admission(work, kubernetes):
    with Admission(work, kubernetes, GATES) as admission:
        yield admission


def test_the_schema_of_the_values_is_current(work: Workspace) -> None:
    written = work.run(f"{sys.executable} {ROOT}/deploy/kubernetes/values_schema.py").stdout
    assert written == (ROOT / "deploy/kubernetes/chart/values.schema.json").read_text(), "run deploy/kubernetes/render"


def test_a_gateway_without_a_credential_for_its_webhooks_does_not_start(work: Workspace) -> None:
    work.write("gate.toml", b'mode = "enforce"')
    command = "quorate gateway --listen 127.0.0.1:0 --admission gate.toml --kubernetes-url https://127.0.0.1:1"
    assert "--admission-token-file or --admission-webhooks" in work.sh(command, 2)


def test_every_image_of_every_workload_is_pinned_and_checked(work, kubernetes, admission):
    registry, team = work.registry(), kubernetes.namespace("strict")
    good, bad = f"{registry}/good:1", f"{registry}/bad:1"
    digest = push_image(registry, "good").split("@")[1]
    push_image(registry, "bad")
    work.sh(f"quorate notarize registry://{good}")

    created = admission.admits(team, pod(good, initContainers=[{"name": "init", "image": good}])).json()
    assert {created["spec"][it][0]["image"] for it in ["containers", "initContainers"]} == {f"{good}@{digest}"}
    assert f"{bad}@sha256:" in admission.refuses(team, pod(bad))
    for spec in [
        {"initContainers": [{"name": "init", "image": bad}]},
        {"volumes": [{"name": "v", "image": {"reference": bad}}]},
    ]:
        assert '"unknown"' in admission.refuses(team, pod(good, **spec))
    assert "has no image" in admission.refuses(team, pod(f"{registry}/good:2"))
    path = f"/api/v1/namespaces/{team}/pods/{created['metadata']['name']}"
    for subresource, field, name in [
        ("", "containers", "app"),
        ("/ephemeralcontainers", "ephemeralContainers", "debug"),
    ]:
        refusal(kubernetes.patch(path + subresource, {"spec": {field: [{"name": name, "image": bad}]}}))
        changed = kubernetes.patch(path + subresource, {"spec": {field: [{"name": name, "image": good}]}})
        assert changed.json()["spec"][field][0]["image"] == f"{good}@{digest}"
    for refused, admitted in zip(workloads(bad), workloads(good), strict=True):
        admission.refuses(team, refused)
        assert f"{good}@{digest}" in json.dumps(admission.admits(team, admitted).json()["spec"])

    work.sh(f"quorate untrust hash:{digest[7:]}")
    assert '"untrusted"' in admission.refuses(team, pod(good))
    assert kubernetes.patch(f"/apis/apps/v1/namespaces/{team}/deployments/app", {"spec": {"replicas": 0}}).ok
    assert kubernetes.patch(path, {"spec": {"activeDeadlineSeconds": 60}}).ok

    reported = admission.admits(kubernetes.namespace("trial"), pod(bad))
    assert "report only" in reported.headers["Warning"] and reported.json()["spec"]["containers"][0]["image"] == bad
    for name in [None, "kube-system", "ledger", admission.namespace]:
        admission.admits(kubernetes.namespace(name and "strict", name), pod(bad))
    for namespace, allowed in [("kube-system", True), (admission.namespace, True), (team, False)]:
        response = admission.review(admission.paths["check.strict"], namespace, pod(bad))
        assert response.json()["response"]["allowed"] == allowed


def test_a_trusted_configuration_with_other_layers_is_refused(work, kubernetes, admission):
    registry, team = work.registry(), kubernetes.namespace("strict")
    good, evil = push_image(registry, "app"), push_image(registry, "app", "evil", b"backdoor")
    work.sh(f"quorate notarize registry://{good}")
    kind = {"Accept": "application/vnd.oci.image.manifest.v1+json"}
    url = f"http://{registry}/v2/app/manifests"
    manifest, other = (http("GET", f"{url}/{it.split('@')[1]}", headers=kind).json() for it in [good, evil])
    for tag, change in [("forged", {"layers": other["layers"]}), ("annotated", {"annotations": {"a": "b"}})]:
        http("PUT", f"{url}/{tag}", json=manifest | change, headers={"Content-Type": kind["Accept"]}).raise_for_status()
    assert "damaged or was changed" in admission.refuses(team, pod(f"{registry}/app:forged"))
    admission.admits(team, pod(f"{registry}/app:annotated"))
    # The manifest that was notarized needs no download.
    layer = manifest["layers"][0]["digest"][7:]
    next(work.dir.glob(f"registry/**/{layer}/data")).unlink()
    admission.admits(team, pod(good))


def test_pull_secrets(work: Workspace, kubernetes: Kubernetes) -> None:
    """The default installation, whose API server sends no token, as on a managed platform."""
    team, neighbour, other = (kubernetes.namespace("strict") for _ in range(3))
    work.sh(f"quorate notarize registry://{push_image(work.registry(), 'app')}")
    private = work.registry(private=True)
    image = f"{private}/app:1"
    values = {"pullSecrets": {team: ["missing", "wrong", "right"], neighbour: ["wrong"]}}
    with Admission(work, kubernetes, GATES, values=values) as admission:
        assert f"admission.pullSecrets.{team}" in admission.refuses(team, pod(image))
        for name, login in [("wrong", "ci:guess"), ("right", "ci:secret")]:
            for namespace in [team, neighbour, other]:
                admission.admits(namespace, pull_secret(name, private, login))
        secrets = [{"name": name} for name in ["missing", "wrong", "right"]]
        admission.refuses(team, pod(image, imagePullSecrets=secrets[:2]))
        pinned = admission.admits(team, pod(image, imagePullSecrets=secrets)).json()["spec"]["containers"][0]["image"]
        # What was read for one namespace admits nothing in another.
        for namespace, reference in itertools.product([neighbour, other], [image, pinned]):
            message = admission.refuses(namespace, pod(reference, imagePullSecrets=secrets[2:]))
            assert f"add right to the chart's value admission.pullSecrets.{namespace}" in message
        admission.refuses(team, workloads(image)[0])
        kubernetes.patch(f"/api/v1/namespaces/{team}/serviceaccounts/default", {"imagePullSecrets": secrets[2:]})
        admission.admits(team, workloads(image)[0])

        manifest = pod(pinned, imagePullSecrets=secrets)
        check_callers(admission, team, neighbour, manifest)
        check_new_paths(admission, team, image)
        check_errors(admission, team, image)


def check_callers(admission: Admission, team: str, neighbour: str, manifest: dict[str, object]) -> None:
    """Only the path of its own namespace gets an answer about a private image, although the webhook has read it."""
    own = admission.paths[f"{team}.namespace.check.strict"]
    assert admission.review(own, team, manifest).json()["response"]["allowed"]
    shared = admission.paths["check.strict"]
    for path in ["/admission/strict/check", "/admission/strict/pin", shared.replace("no.namespace", team)]:
        assert admission.review(path, team, manifest).status_code == 401
    assert admission.review(admission.paths[f"{neighbour}.namespace.check.strict"], team, manifest).status_code == 403
    assert "without credentials" in admission.review(shared, team, manifest).json()["response"]["status"]["message"]
    assert admission.request("GET", "/admission/pods", headers={"Quorate-Token": own.split("/")[-1]}).status_code == 401


def check_new_paths(admission: Admission, team: str, image: str) -> None:
    """Each `helm template` generates other tokens. Applying them fails no request."""
    old = set(admission.paths.values())
    configurations = [it for it in admission.render() if "webhooks" in it]
    assert not old & set(admission.paths.values())
    for path, configuration in zip(admission.webhooks, configurations, strict=True):
        change = {"webhooks": configuration["webhooks"]}
        admission.kubernetes.call("PATCH", path, change, "application/merge-patch+json").raise_for_status()
        for _ in range(3):
            assert admission.kubernetes.create(team, pod(image), "?dryRun=All").status_code == 201


def check_errors(admission: Admission, team: str, image: str) -> None:
    """The API server shows the URL of a webhook that is down, but only that of the user's own namespace."""
    kubernetes, tokens = admission.kubernetes, {it.split("/")[-1] for it in admission.paths.values()}
    own = {admission.paths[f"{team}.namespace.check.strict"].split("/")[-1]}

    def shown(text: str) -> set[str]:
        return {it for it in tokens if it in text}

    assert not shown(admission.metrics() + admission.gateway.log.read_text())
    # A user can also make a call fail, with a short timeout.
    admission.gateway.send_signal(signal.SIGSTOP)
    # The API server drops the connection if its own timeout expires while it reports that of the webhook, so this
    # waits for a response. It is wrapped in a list, because one with an error status is false.
    [response] = eventually(lambda: [kubernetes.create(team, pod(image), "?timeout=300ms")])
    assert not response.ok and shown(f"{response.headers} {response.text}") <= own
    admission.stop()
    response = kubernetes.create(team, pod(image))
    assert response.status_code == 500 and shown(f"{response.headers} {response.text}") == own


def test_pods_that_predate_the_gate_are_rechecked_by_the_digest_that_they_run(work, kubernetes, admission):
    registry, team = work.registry(), kubernetes.namespace()
    running, tag = push_image(registry, "app"), f"{registry}/app:1"
    work.sbom(LIBRARY)
    work.sh(f"quorate notarize registry://{running} --sbom sbom.json")
    name = admission.admits(team, pod(tag)).json()["metadata"]["name"]
    status = {"name": "app", "image": tag, "imageID": f"docker-pullable://{running}", "ready": True, "restartCount": 0}
    path = f"/api/v1/namespaces/{team}/pods/{name}"
    kubernetes.patch(
        f"{path}/status", {"status": {"phase": "Running", "containerStatuses": [status]}}
    ).raise_for_status()
    admission.admits(team, pod(f"{registry}/gone@sha256:{'0' * 64}"))
    work.sh(f"quorate notarize registry://{push_image(registry, 'app', content=b'new')}")
    deployment = workloads(tag)[0]
    admission.admits(team, deployment)
    replica_sets = f"/apis/apps/v1/namespaces/{team}/replicasets"
    eventually(lambda: kubernetes.items(replica_sets))
    kubernetes.label(team, "gate", "strict")
    eventually(lambda: f"unchecked {team}/" in admission.listing())

    # The controller creates a ReplicaSet from a template that is not pinned. A pinned copy would make it create more.
    kubernetes.call("DELETE", f"{replica_sets}/{(old := kubernetes.items(replica_sets)[0]['metadata'])['name']}")
    eventually(lambda: [it for it in kubernetes.items(replica_sets) if it["metadata"]["uid"] != old["uid"]])
    assert [it["spec"]["template"]["spec"]["containers"][0]["image"] for it in kubernetes.items(replica_sets)] == [tag]

    assert f"untrusted {team}/" not in admission.listing()
    work.sh("quorate untrust 'pkg:npm/left-pad@>=1.0.0,<2.0.0' --advisory DEMO-1")
    assert "DEMO-1" in admission.refuses(team, pod(running))
    (event,) = eventually(lambda: kubernetes.events(team, "ImageUntrusted"))
    assert event["involvedObject"]["name"] == name and LIBRARY in event["message"]
    assert f"untrusted {team}/{name} app: {running} fails" in admission.listing()
    gateway = f"--admission {admission.url} --admission-cacert {kubernetes.certificate}"
    gateway += f" --admission-token-file {admission.dir}/listing-token/token"
    assert [it["pod"] for it in work.json(f"quorate impact DEMO-1 {gateway}")["pods"]["containers"]] == [name]
    series = f'quorate_gateway_flagged_pods{{pod_namespace="{team}",verdict="untrusted"}}'
    assert f"{series} 1" in admission.metrics()
    assert admission.request("GET", "/admission/pods").status_code == 401
    assert team not in admission.request("GET", "/metrics").text
    assert "deletionTimestamp" not in kubernetes.call("GET", path).json()["metadata"]
    kubernetes.call("DELETE", path)
    eventually(lambda: f"{series} 0" in admission.metrics())
    work.sh(f"quorate untrust hash:{'0' * 64}")
    eventually(lambda: f"untrusted {team}/" in admission.listing())


def test_break_glass_leaves_a_trace_and_works_without_the_webhook(work, kubernetes, admission):
    registry, team, other = work.registry(), kubernetes.namespace("strict"), kubernetes.namespace("strict")
    trial = kubernetes.namespace("trial")
    unknown, untrusted, good = (push_image(registry, name) for name in ["unknown", "untrusted", "good"])
    work.sh(f"quorate untrust registry://{untrusted}; quorate notarize registry://{good}")
    name = admission.admits(other, pod(good)).json()["metadata"]["name"]
    kubernetes.label(team, "break-glass", "INC-7")
    assert "break-glass" in eventually(lambda: kubernetes.create(team, pod(unknown)) or None).headers["Warning"]
    admission.refuses(team, pod(untrusted))
    assert "INC-7" in eventually(lambda: kubernetes.events(team, "BreakGlass"))[0]["message"]
    eventually(lambda: "quorate_gateway_break_glass_namespaces 1" in admission.metrics())
    assert 'quorate_gateway_admissions_total{gate="strict",result="break_glass"} 1' in admission.metrics()
    eventually(lambda: float(admission.metrics().split("\nquorate_gateway_recheck_timestamp_seconds ")[1].split()[0]))
    assert f"break-glass: Pod {team}/" in admission.gateway.log.read_text()

    admission.stop()
    assert kubernetes.create(other, pod(good)).status_code == 500
    for namespace in [team, trial]:
        admission.admits(namespace, pod(unknown))
    assert kubernetes.patch(f"/api/v1/namespaces/{other}/pods/{name}", {"metadata": {"labels": {"a": "b"}}}).ok


def test_an_api_server_that_sends_a_token(work: Workspace, kubernetes: Kubernetes) -> None:
    """It has tokens and named pull secrets. The checks share it, because an installation takes seconds."""
    team, other = kubernetes.namespace("strict"), kubernetes.namespace("strict")
    registry, private = work.registry(), work.registry(private=True)
    values = {"pullSecrets": {team: ["granted"]}, "tokenSecretName": "a", "listingTokenSecretName": "b"}
    gates = {"strict": f'exempt_images = ["{registry}/mesh/*"]'}
    with Admission(work, kubernetes, gates, values=values) as admission:
        work.sh(f"quorate notarize registry://{push_image(registry, 'app')}")
        for namespace, name, code in [(team, "other", 403), (other, "granted", 403), (team, "granted", 201)]:
            admission.admits(namespace, pull_secret(name, private, "ci:secret"))
            manifest = pod(f"{private}/app:1", imagePullSecrets=[{"name": name}])
            assert kubernetes.create(namespace, manifest).status_code == code
        check_updates(admission, team, registry)

        push_image(registry, "mesh/proxy")
        assert "@sha256:" in admission.admits(other, pod(f"{registry}/mesh/proxy:1")).text
        admission.admits(other, workloads(f"{registry}/mesh/auto")[1])
        admission.refuses(other, pod(f"{registry}/mesh/auto"))

        assert admission.request("GET", "/admission/pods").status_code == 401
        impact = f"quorate impact --admission {admission.url} --admission-cacert {kubernetes.certificate}"
        assert "--admission-token-file" in work.sh(impact, 1)
        work.sh(f"{impact} --admission-token-file {admission.dir}/listing-token/token")
        (admission.dir / "token/token").write_text("a-token-that-the-api-server-lacks")
        eventually(lambda: "asked for the client to provide credentials" in admission.probe(team).text)
        assert 'requests_total{interface="admission",code="401"}' in admission.metrics()


def check_updates(admission: Admission, team: str, registry: str) -> None:
    work, kubernetes, tag = admission.work, admission.kubernetes, f"{registry}/app:1"
    for workload in workloads(tag):
        admission.admits(team, workload)
    work.sh(f"quorate untrust registry://{tag}")
    push_image(registry, "app", content=b"moved")

    def update(path: str, spec: dict[str, object]) -> str:
        group = "api" if path.startswith("replicationc") else "apis/batch" if "jobs" in path else "apis/apps"
        response = kubernetes.patch(f"/{group}/v1/namespaces/{team}/{path}", {"spec": spec})
        assert response.ok, response.text
        return str(response.headers.get("Warning", ""))

    doomed = "new Pods will be refused"
    for kind in ["deployments", "jobs"]:
        assert "stays pinned" in update(f"{kind}/app", {"template": {"spec": pod(tag)["spec"]}})
    assert doomed in update("daemonsets/app", {"template": {"metadata": {"annotations": {"restartedAt": "now"}}}})
    for path in ["statefulsets/app", "statefulsets/app/scale", "replicationcontrollers/app/scale"]:
        assert doomed in update(path, {"replicas": 2})
        assert not update(path, {"replicas": 0})
    assert not update("cronjobs/app", {"suspend": True})
    assert doomed in update("cronjobs/app", {"suspend": False})
    # Scaling down does not bring in another image.
    update("statefulsets/app", {"replicas": 2})
    smuggled = {"replicas": 1, "template": {"spec": pod(push_image(registry, "unknown"))["spec"]}}
    refusal(kubernetes.patch(f"/apis/apps/v1/namespaces/{team}/statefulsets/app", {"spec": smuggled}))

"""Measures admission in a large, busy cluster. `tests/scenarios/run BINARY --bench` runs it if it is named."""

import json
import os
import random
import statistics
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ssl import create_default_context

from admission import Admission, pod
from shell import eventually, http
from signing import push_image, sha256

SCALE = float(os.environ.get("BENCH_SCALE", "1"))
IMAGES, COMPONENTS = max(10, round(500 * SCALE)), 200
PODS = 10 * IMAGES
# Two lifetimes of a cached decision.
SECONDS = max(5, 130 * SCALE)
ADMISSIONS_PER_SECOND = 20
PUTS_PER_SECOND, NOTARIZATIONS_PER_SECOND = 90, 9
REGISTRY_DELAY = 0.35
ARCHITECTURES = ["amd64", "arm64", "arm", "386", "ppc64le", "s390x", "riscv64", "mips64le"]


def ticks(rate, seconds):
    """Yields each scheduled time, as soon as it has come."""
    start = time.perf_counter()
    for number in range(int(rate * seconds)):
        due = start + number / rate
        time.sleep(max(0, due - time.perf_counter()))
        yield due


@contextmanager
def unrelated_writes(work):
    """A hundred writes a second to the gate's ledger: puts, notarizations, and one attestation."""
    key, stop = work.read(work.principal("notary")).decode().strip(), threading.Event()
    url = f"{work.cluster.dev['gateway']['url']}/v1/ledgers/{work.ledger}"

    def notarize():
        body = {"artifacts": [{"id": f"sha256:{os.urandom(32).hex()}", "name": "other"}]}
        http("POST", f"{url}/notarize", json=body, headers={"Authorization": f"Bearer {key}"}).raise_for_status()

    def attest():
        subject = {"digest": {"sha256": os.urandom(32).hex()}}
        statement = {"_type": "https://in-toto.io/Statement/v1", "predicateType": "urn:test", "subject": [subject]}
        work.write("statement.json", statement | {"predicate": {}})
        work.sh("quorate attest statement.json")

    def repeat(write, rate):
        for _ in ticks(rate, 3600):
            if stop.is_set():
                return
            write()

    puts = work.start(f"quorate bench put --rate {PUTS_PER_SECOND} --duration 1h")
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(repeat, notarize, NOTARIZATIONS_PER_SECOND), pool.submit(repeat, attest, 1)]
        try:
            yield
        finally:
            stop.set()
        assert puts.poll() is None, puts.log.read_text()
        puts.kill()
    for writer in writers:
        writer.result()


def test_busy_cluster(work, kubernetes):
    registry, ci = work.registry(), work.principal("notary")
    images = [push_image(registry, f"app-{number}") for number in range(IMAGES)]
    work.sbom(*(f"pkg:npm/library-{number}@1.0.0" for number in range(COMPONENTS)))
    references = " ".join(f"registry://{it}" for it in images)
    work.sh(f"quorate notarize {references} --sbom sbom.json --api-key-file {ci}")
    team = kubernetes.namespace()
    for number in range(PODS):
        kubernetes.create(team, pod(images[number % IMAGES])).raise_for_status()

    with Admission(work, kubernetes, {"gate": f'[approvals]\nauthors = ["{ci}"]'}) as admission:
        kubernetes.label(team, "gate", "gate")
        tls = create_default_context(cafile=kubernetes.certificate)
        connection = HTTPSConnection("127.0.0.1", admission.port, context=tls)

        def admit(image):
            review = {"request": {"uid": "1", "kind": {"kind": "Pod"}, "namespace": team, "object": pod(image)}}
            for step in ["pin", "check"]:
                connection.request("POST", admission.paths[f"{step}.gate"], json.dumps(review).encode())
                assert json.load(connection.getresponse())["response"]["allowed"]

        def findings():
            return admission.read("/admission/pods.json").json()

        for image in images:
            admit(image)
        eventually(lambda: int(findings()["pods"]) == PODS)
        with unrelated_writes(work):
            choice, times = random.Random(1).choice, []
            # From the scheduled time, so that a pause counts for every request that it delays.
            for due in ticks(ADMISSIONS_PER_SECOND, SECONDS):
                admit(choice(images))
                times.append(1000 * (time.perf_counter() - due))
            median, p99 = (statistics.quantiles(times, n=100)[it] for it in [49, 98])
            print(f"\nknown image: median {median:.1f} ms, 99th percentile {p99:.1f} ms, maximum {max(times):.1f} ms")
            slow = Counter(number // ADMISSIONS_PER_SECOND for number, it in enumerate(times) if it > 50)
            print(f"admissions over 50 ms, by the second in which they were due: {dict(slow)}")

            delays = []
            for number, image in enumerate(images[:10], 1):
                started = time.perf_counter()
                work.sh(f"quorate untrust registry://{image}")
                eventually(lambda expected=number * PODS // IMAGES: len(findings()["containers"]) == expected)
                delays.append(time.perf_counter() - started)
            print(f"untrust to listing: median {statistics.median(delays):.1f} s, maximum {max(delays):.1f} s")


def push_attested_index(registry, name):
    """Pushes `name:1` with an SBOM and provenance for each platform, laid out as BuildKit does."""
    api, oci = f"http://{registry}/v2/{name}", "application/vnd.oci.image."

    def blob(media_type, content):
        data = json.dumps(content).encode()
        location = http("POST", f"{api}/blobs/uploads/").headers["Location"]
        http("PUT", f"{location}&digest=sha256:{sha256(data)}", data=data).raise_for_status()
        return {"mediaType": media_type, "digest": f"sha256:{sha256(data)}", "size": len(data)}

    def manifest(kind, tag=None, **fields):
        data = json.dumps({"schemaVersion": 2, "mediaType": oci + kind} | fields).encode()
        digest, headers = f"sha256:{sha256(data)}", {"Content-Type": oci + kind}
        http("PUT", f"{api}/manifests/{tag or digest}", data=data, headers=headers).raise_for_status()
        return {"mediaType": oci + kind, "digest": digest, "size": len(data)}

    def image(layers, **platform):
        rootfs = {"type": "layers", "diff_ids": [it["digest"] for it in layers]}
        config = blob(oci + "config.v1+json", platform | {"rootfs": rootfs})
        return manifest("manifest.v1+json", config=config, layers=layers) | {"platform": platform}

    parts = []
    for architecture in ARCHITECTURES:
        built = image([blob(oci + "layer.v1.tar", architecture)], os="linux", architecture=architecture)
        documents = [blob("application/vnd.in-toto+json", [it, built]) for it in ["sbom", "provenance"]]
        notes = {"vnd.docker.reference.type": "attestation-manifest", "vnd.docker.reference.digest": built["digest"]}
        parts += [built, image(documents, os="unknown", architecture="unknown") | {"annotations": notes}]
    manifest("index.v1+json", "1", manifests=parts)


@contextmanager
def distant(registry):
    class Proxy(BaseHTTPRequestHandler):
        def do_GET(self):
            time.sleep(REGISTRY_DELAY)
            response = http(self.command, f"http://{registry}{self.path}", headers=dict(self.headers))
            self.send_response_only(response.status_code)
            for header in response.headers.items():
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(response.content)

        def do_HEAD(self):
            self.do_GET()

    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server:
        server.socket.listen(128)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def test_distant_registry(work, kubernetes):
    registry = work.registry()
    push_attested_index(registry, "app")
    work.sh(f"quorate notarize registry://{registry}/app:1")
    with Admission(work, kubernetes, {"gate": ""}) as admission, distant(registry) as address:
        team, started = kubernetes.namespace("gate"), time.perf_counter()
        admission.admits(team, pod(f"{address}/app:1"))
        print(f"\ndistant image, admitted at the first attempt: {time.perf_counter() - started:.1f} s")

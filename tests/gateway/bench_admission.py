"""Measures admission in a large, busy cluster (docs/performance.md). Only `make gate-figures` runs it."""

import json
import os
import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPSConnection
from ssl import create_default_context

from admission import Admission, pod
from harness import eventually, http
from signing import push_image

PODS, IMAGES, COMPONENTS = 5000, 500, 200
# Two lifetimes of a cached decision.
SECONDS = 130
ADMISSIONS_PER_SECOND = 20
PUTS_PER_SECOND, NOTARIZATIONS_PER_SECOND = 90, 9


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
                connection.request("POST", f"/admission/gate/{step}", json.dumps(review).encode())
                assert json.load(connection.getresponse())["response"]["allowed"]

        def findings():
            return admission.request("GET", "/admission/pods.json").json()

        for image in images:
            admit(image)
        eventually(lambda: findings()["pods"] == PODS)
        with unrelated_writes(work):
            choice, times = random.Random(1).choice, []
            # From the scheduled time, so that a pause counts for every request that it delays.
            for due in ticks(ADMISSIONS_PER_SECOND, SECONDS):
                admit(choice(images))
                times.append(1000 * (time.perf_counter() - due))
            median, p99 = (statistics.quantiles(times, n=100)[it] for it in [49, 98])
            print(f"\nknown image: median {median:.1f} ms, 99th percentile {p99:.1f} ms, maximum {max(times):.1f} ms")

            delays = []
            for number, image in enumerate(images[:10], 1):
                started = time.perf_counter()
                work.sh(f"quorate untrust registry://{image}")
                eventually(lambda expected=number * PODS // IMAGES: len(findings()["containers"]) == expected)
                delays.append(time.perf_counter() - started)
            print(f"untrust to listing: median {statistics.median(delays):.1f} s, maximum {max(delays):.1f} s")

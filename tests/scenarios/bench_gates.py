"""Measures the gates (docs/performance.md). `tests/scenarios/run BINARY --bench` runs it if it is named."""

import itertools
import json
import os
import statistics
import subprocess
import time
from http.client import HTTPSConnection
from ssl import create_default_context

from admission import Admission, pod
from package_managers import Apt
from signing import push_image, sha256

ROUNDS, COMPONENTS, PACKAGES = 50, 200, 500


def seconds(call):
    started = time.perf_counter()
    call()
    return time.perf_counter() - started


def report(name, times):
    median, worst = (1000 * it for it in [statistics.median(times), max(times)])
    print(f"\n{name}: median {median:.1f} ms, maximum {worst:.1f} ms", end="")


def test_admission(work, kubernetes):
    registry, ci = work.registry(), work.principal("notary")
    work.sbom(*(f"pkg:npm/library-{number}@1.0.0" for number in range(COMPONENTS)))
    plain, with_sbom = ([push_image(registry, f"{kind}-{it}") for it in range(ROUNDS)] for kind in ["plain", "sbom"])
    for images, option in [(plain, ""), (with_sbom, "--sbom sbom.json")]:
        work.sh(f"quorate notarize {' '.join(f'registry://{it}' for it in images)} {option} --api-key-file {ci}")
    with Admission(work, kubernetes, {"gate": f'[approvals]\nauthors = ["{ci}"]'}) as admission:
        tls = create_default_context(cafile=kubernetes.certificate)
        connection = HTTPSConnection("127.0.0.1", admission.port, context=tls)

        def call(image):
            review = {"request": {"uid": "1", "kind": {"kind": "Pod"}, "namespace": "team", "object": pod(image)}}
            for step in ["pin", "check"]:
                connection.request("POST", admission.paths[f"{step}.gate"], json.dumps(review).encode())
                assert json.load(connection.getresponse())["response"]["allowed"]

        for name, images in [("no SBOM", plain), (f"{COMPONENTS} components", with_sbom)]:
            report(
                f"both webhooks, {name}, new image, with the registry",
                [seconds(lambda it=it: call(it)) for it in images],
            )
            report(f"both webhooks, {name}, known image", [seconds(lambda it=it: call(it)) for it in images])
            # An erasure discards every cached decision.
            work.sh(f"quorate put '{name}' x && quorate erase '{name}' --revision 1 --i-understand '{name}'")
            report(f"both webhooks, {name}, evaluated again", [seconds(lambda it=it: call(it)) for it in images])

        # The same request in a gated namespace and in another, alternately.
        namespaces, times = [kubernetes.namespace("gate"), kubernetes.namespace()], ([], [])

        def create(namespace):
            kubernetes.create(namespace, pod(with_sbom[0]), "?dryRun=All").raise_for_status()

        for _, side in itertools.product(range(ROUNDS * 4), [0, 1]):
            times[side].append(seconds(lambda it=namespaces[side]: create(it)))
        report("API server, known image, with the gate", times[0])
        report("API server, without the gate", times[1])


def test_packages(work):
    apt, ci, lines = Apt(work), work.principal("notary"), []
    paths = [work.dir / f"p{number}.deb" for number in range(PACKAGES)]
    for number, path in enumerate(paths):
        # 4 KiB to 4 MiB, and 0.7 MiB on average.
        path.write_bytes(os.urandom(4096 << (number % 11)))
        lines.append(f"p{number} - - none < 1.0 all none {path}\n")
    # The packages are spread over the transactions of a repository twenty times as large.
    digests = [sha256(path.read_bytes()) for path in paths]
    digests = [it for digest in digests for it in [digest, *(os.urandom(32).hex() for _ in range(19))]]
    index = [f"Package: p{number}\nVersion: 1.0\nSHA256: {digest}\n" for number, digest in enumerate(digests)]
    work.write("Packages", "\n".join(index).encode())
    work.sh(f"quorate notarize apt://Packages --api-key-file {ci}")
    hook = [apt.command, "gate", "apt", "--repositories", apt.gate / "etc/quorate-gate/repositories.toml"]
    transaction = f"VERSION 3\n\n{''.join(lines)}".encode()

    def run(command):
        return seconds(
            lambda: subprocess.run(command, input=transaction, env=work.env, check=True, capture_output=True)
        )

    for name, policy in [("default policy", ""), ("required author", f'[approvals]\nauthors = ["{ci}"]')]:
        apt.configure(("*", policy))
        ours, theirs = zip(*((run(hook), run(["sha256sum", *paths])) for _ in range(5)), strict=True)
        report(f"{PACKAGES} packages, {name}", ours)
        report("sha256sum", theirs)

"""Measures saved verdicts, for ADVISORIES and COMPONENTS. `tests/scenarios/run BINARY --bench` runs it if named."""

import contextlib
import gzip
import hashlib
import json
import os
import statistics
import time

from shell import Cluster, Workspace

ADVISORIES, COMPONENTS = int(os.environ.get("ADVISORIES", 250_000)), int(os.environ.get("COMPONENTS", 1_000))
RUNS = 5


def advisory(number):
    events = [{"introduced": "0"}, {"fixed": "1.0.0"}]
    affected = {"package": {"ecosystem": "npm", "name": f"p{number}"}, "ranges": [{"type": "SEMVER", "events": events}]}
    return {"id": f"MAL-2026-{number}", "modified": "2026-01-05T00:00:00Z", "affected": [affected]}


def component(number, has_hash):
    """One in ten has an advisory for its earlier versions."""
    name = f"clean{number}" if number % 10 else f"p{number}"
    hashes = [{"alg": "SHA-256", "content": hashlib.sha256(name.encode()).hexdigest()}]
    return {"name": name, "purl": f"pkg:npm/{name}@1.0.0", "hashes": hashes if has_hash else []}


def seconds(work, command):
    started = time.perf_counter()
    work.sh(command)
    return time.perf_counter() - started


def measure(work, name, artifact):
    saved = seconds(work, f"quorate authenticate {artifact} --save-verdict verdict")
    verify = f"quorate verify {artifact} --verdict verdict --max-age 1h"
    work.sh("touch stop")
    verified = statistics.median(seconds(work, verify) for _ in range(RUNS))
    file = work.read("verdict")
    expanded = len(gzip.decompress(file.partition(b"\n")[2]))
    print(f"{name}: {len(file)} bytes with the SBOM ({expanded} expanded), ", end="")
    print(f"saved in {saved:.2f} s, verified in {verified:.2f} s (median of {RUNS})")


def test_size_and_time(tmp_path):
    with contextlib.ExitStack() as stack:
        work = stack.enter_context(Workspace(stack.enter_context(Cluster(tmp_path, nodes=1)), tmp_path))
        work.write("feed.jsonl", "\n".join(json.dumps(advisory(it)) for it in range(ADVISORIES)).encode())
        print(f"\n{ADVISORIES} advisories imported in {seconds(work, 'quorate advisory import feed.jsonl'):.0f} s")
        for artifact, has_hash in [("urls", False), ("hashes", True)]:
            components = [component(number, has_hash) for number in range(COMPONENTS)]
            work.write("sbom.json", {"bomFormat": "CycloneDX", "components": components})
            work.sh(f"echo {artifact} >{artifact}; quorate notarize {artifact} --sbom sbom.json")
            measure(work, f"{COMPONENTS} components with {artifact}", artifact)
        work.sh("rm stop")
        work.start("bash -c 'until [ -e stop ]; do quorate put busy x >/dev/null; done'")
        measure(work, "the same while the ledger grows", "hashes")

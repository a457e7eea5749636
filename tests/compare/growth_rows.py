"""The jobs of tests/compare/growth whose cost could grow with the history of a ledger."""

import contextlib
import itertools
import json
from collections.abc import Callable, Iterator

import distance
import osv
import sboms
from growth_bench import Bench, Cost, cyclonedx, digest, expect
from harness import port_of

ROUND_TRIP_S = 0.04
# The length of each part of a stored document but the last.
PART_BYTES = 512 << 10


def grow(sizes: list[int]) -> Iterator[tuple[int, range]]:
    """Each size, with the numbers of the items that must be added to reach it."""
    return ((size, range(earlier, size)) for earlier, size in itertools.pairwise([0, *sizes]))


def parts(sbom: str) -> dict[str, str]:
    return {f"sbom/{digest(sbom)}/{number}": sbom[start:start + PART_BYTES] for number, start in enumerate(range(0, len(sbom), PART_BYTES))}


@contextlib.contextmanager
def far_node(bench: Bench) -> Iterator[Callable[..., Cost]]:
    """Starts the node, and yields a function that measures a command at a distance from it."""
    def command(*words: str) -> Cost:
        with network.distant(map(port_of, bench.cluster.endpoints)):
            return bench.command(*words)

    with distance.delayed(ROUND_TRIP_S) as network, bench.started():
        yield command


def nightly(bench: Bench) -> None:
    urls = [f"pkg:npm/library-{number}@1.0.0" for number in range(2_000)]
    gate = ["authenticate", bench.write("app", "build"), "--gate", bench.write("gate.toml", 'components = "require"')]

    def attach(sbom: str) -> None:
        bench.run("notarize", "app", "--sbom", "-", given=sbom)

    def store(sbom: str) -> None:
        """As release 0.3.0 does: the record names the document, and no list of its components."""
        bench.put_all(parts(sbom))
        bench.run("notarize", "app", "--attr", f"sbom.sha256={digest(sbom)}", "--attr", f"sbom.size={len(sbom)}")

    with bench.started():
        for name, record in (("recorded", attach), ("already stored", store)):
            bench.use_ledger(record.__name__)
            for size, nights in grow([1, *bench.sizes(365)]):
                for night in nights:
                    record(cyclonedx(urls, night))
                for check in ("no cache", "second check"):
                    cost = bench.command(*gate, home=f"{record.__name__}-{size}")
                    bench.report(f"Gate, 2,000 components, {name}: {check}", size, "SBOMs", cost)
            # A gate that skipped the components would look fast.
            bench.run("untrust", urls[-1])
            bench.command(*gate, home=f"{record.__name__}-{size}", code=4)


def provenance(bench: Bench) -> None:
    statement = {"_type": "https://in-toto.io/Statement/v1", "subject": [{"digest": {"sha256": digest("build")}}],
                 "predicateType": "https://slsa.dev/provenance/v1"}
    policy = bench.write("gate.toml", '[[attestations]]\ntype = "https://slsa.dev/provenance"\nauthors = ["bench"]')
    gate = ["authenticate", bench.write("app", "build"), "--gate", policy]
    with far_node(bench) as far:
        bench.run("notarize", "app")
        bench.command(*gate, code=4)
        for size, builds in grow([1, *bench.sizes(100)]):
            # Each build has its own transaction, whose author the gate must prove.
            for build in builds:
                bench.run("attest", bench.write("build.json", json.dumps(statement | {"predicate": {"build": build}})))
            bench.report("Gate that requires provenance, 40 ms away", size, "attestations", far(*gate))


def records(bench: Bench) -> None:
    gate = ["authenticate", bench.write("app", "build"), "--gate", bench.write("gate.toml", '[approvals]\nauthors = ["bench"]')]
    with far_node(bench) as far:
        for size, builds in grow(bench.sizes(365, 3_650)):
            for _ in builds:
                bench.api("POST", "notarize", {"artifacts": [{"id": f"sha256:{digest('build')}", "name": "app"}]})
            listed = bench.command("list", "--latest")
            expect("rows of the file", listed.output.count(" app "), 1)
            bench.report("`list --latest`", size, "records", listed)
            # At a distance, the time shows how many of the calls are sequential.
            bench.report("Gate with `authors`, 40 ms away", size, "records", far(*gate))
            explained = far("explain", "app")
            expect("explain names the author", "bench" in explained.output, True)
            bench.report("`explain`, 40 ms away", size, "records", explained)


def advisory(bench: Bench) -> None:
    with bench.started():
        for size, numbers in grow(bench.sizes(5_000, 50_000)):
            feed = (osv.record(f"MAL-2026-{number}", "npm", f"bad-{number}", [("introduced", "0")]) for number in numbers)
            bench.run("advisory", "import", "-", given="\n".join(map(json.dumps, feed)))
            shown = bench.command("advisory", "show", f"MAL-2026-{size - 1}")
            expect("the advisory names its package", f"pkg:npm/bad-{size - 1}" in shown.output, True)
            bench.report("`advisory show`", size, "advisories", shown)


def rotations(bench: Bench) -> None:
    with bench.started():
        bench.cluster.operate("trail", "create", "audit")
        bench.ledger, appended = "audit", []
        for size, months in grow(bench.sizes(12, 120)):
            for _ in months:
                bench.cluster.operate("trail", "rotate", "audit")
            for call in ("no cache", "second call"):
                appended.append(f"{size}: {call}")
                bench.report(f"`append`: {call}", size, "rotations", bench.command("append", appended[-1], home=f"home-{size}"))
        expect("the events", bench.run("events", "--raw").splitlines(), appended)


def backup(bench: Bench) -> None:
    with bench.started():
        operator = bench.cluster.folder / "cluster/operator"
        # The operator's certificate takes the place of the API key, which cannot read the system's ledgers.
        create = ["backup", "create", "--out", "backup", "--cert", operator / "operator.crt", "--cert-key", operator / "operator.key"]
        for size in bench.sizes(100, 1_000):
            bench.cluster.load(["put", "--ledgers", str(size)], 1, warm_up="0s")
            bench.run(*create)
            bench.report("Unchanged backup", size, "ledgers", bench.command(*create))
        bench.run("backup", "verify", "backup")


def impact(bench: Bench) -> None:
    with bench.started():
        # A process for each artifact would take minutes, so the others are copies of this record.
        bench.run("notarize", bench.write("app", "build"))
        model = json.loads(bench.run("get", digest("build"), "--raw"))
        for size, numbers in grow(bench.sizes(1_000, 10_000)):
            for batch in itertools.batched(numbers, 100, strict=False):
                values: dict[str, str] = {}
                for number in batch:
                    sbom, key = sboms.varied(number, 200), digest(str(number))
                    metadata = {"sbom.sha256": digest(sbom), "sbom.size": str(len(sbom))}
                    values |= parts(sbom) | {key: json.dumps(model | {"Name": f"app-{number}", "Hash": key, "Metadata": metadata})}
                bench.put_all(values)
            cost = bench.command("impact", sboms.RARE, "-o", "json", home=f"home-{size}")
            expect("affected artifacts", len(cost.json()["artifacts"]), len(range(0, size, 10)))
            bench.report("First `impact`, 200 components each", size, "SBOMs", cost)

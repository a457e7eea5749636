"""Times the main features through each interface, at a usual size and at ten times that, for tests/compare/growth."""

import functools
import itertools
import json
import pathlib
import urllib.parse

from etcd import build
from growth_bench import Bench, cyclonedx, digest, expect

# The most artifacts in one request of the JSON API.
PER_REQUEST = 500


def pages(bench: Bench, path: str) -> int:
    """Reads every page of a listing, and counts its items."""
    count, cursor = 0, ""
    while True:
        page = bench.api("GET", f"{path}&cursor={urllib.parse.quote(cursor)}")
        count, cursor = count + len(page["items"]), page["next_cursor"]
        if not cursor:
            return count


def values(bench: Bench, factor: int, go: pathlib.Path) -> None:
    (size,) = bench.sizes(100_000 * factor)
    value = "v" * min(size, 1_000_000)
    bench.report("put: command line", len(value), "bytes", bench.command("put", "cli", "-", given=value))
    bench.report("put: JSON API", len(value), "bytes", bench.requests(lambda: bench.api("PUT", "keys/api", {"value": value})))
    bench.report("put: Go", len(value), "bytes", bench.command("put", "go", given=value, program=go))
    # Each interface reads what another one wrote.
    for name, cost in (("command line", bench.command("get", "go", "--raw")), ("Go", bench.command("get", "api", program=go)),
                       ("JSON API", bench.requests(lambda: bench.api("GET", "keys/cli")["value"]["utf8"]))):
        expect(f"the value through {name}", cost.output.strip('"'), value)
        bench.report(f"get: {name}", len(value), "bytes", cost)
    damaged = json.dumps({"value": value})[:-2]
    bench.report("put, truncated body: JSON API", len(value), "bytes", bench.requests(lambda: bench.api("PUT", "keys/api", damaged, 400)))


def listings(bench: Bench, factor: int, go: pathlib.Path) -> None:
    keys, revisions = bench.sizes(10_000 * factor, 200 * factor)
    bench.put_all({f"key/{digest(str(number))[:16]}": "v" * 100 for number in range(keys)})
    for revision in range(revisions):
        bench.api("PUT", "keys/counter", {"value": f"revision-{revision}"})
    for job, size, unit, words, path, mark in (("scan", keys, "keys", ["--prefix", "key/"], "keys?prefix=key/&limit=1000", "key/"),
                                               ("history", revisions, "revisions", ["counter"], "history/counter?limit=1000", "revision-")):
        for name, cost in (("command line", bench.command(job, *words)), ("Go", bench.command(job, words[-1], program=go))):
            expect(f"the items of {job} through {name}", cost.output.count(mark), size)
            bench.report(f"{job}: {name}", size, unit, cost)
        cost = bench.requests(functools.partial(pages, bench, path))
        expect(f"the items of {job} through the JSON API", cost.json(), size)
        bench.report(f"{job}: JSON API", size, unit, cost)


def artifacts(bench: Bench, factor: int, go: pathlib.Path) -> None:
    (size,) = bench.sizes(500 * factor)
    hashes = "".join(f"{digest(f'cli {number}')}  file-{number}\n" for number in range(size))
    ids = [{"id": f"sha256:{digest(f'api {number}')}", "name": f"file-{number}"} for number in range(size)]

    def post(operation: str) -> list[str]:
        responses = [bench.api("POST", operation, {"artifacts": batch}) for batch in itertools.batched(ids, PER_REQUEST, strict=False)]
        return [artifact["status"] for response in responses for artifact in response["artifacts"]]

    for job, code, status in (("notarize", 0, "trusted"), ("authenticate", 0, "trusted"), ("untrust", 0, "untrusted"),
                              ("authenticate, untrusted", 4, "untrusted")):
        operation = job.partition(",")[0]
        bench.report(f"{job}: command line", size, "artifacts", bench.command(operation, "--hashes", "-", given=hashes, code=code))
        cost = bench.requests(functools.partial(post, operation))
        expect(f"the statuses after {job}", cost.json(), [status] * size)
        bench.report(f"{job}: JSON API", size, "artifacts", cost)
    listed = bench.command("list")
    expect("listed records", listed.output.count("file-"), 4 * size)
    bench.report("list: command line", 4 * size, "records", listed)
    damaged = bench.command("notarize", "--hashes", "-", given=f"{hashes}not a hash\n", code=2)
    bench.report("notarize, damaged last line: command line", size, "artifacts", damaged)
    (builds,) = bench.sizes(100 * factor)
    for _ in range(builds):
        bench.api("POST", "notarize", {"artifacts": [{"id": f"sha256:{digest('go')}", "name": "go"}]})
    for operation in ("notarize", "authenticate"):
        bench.report(f"{operation}, one artifact: Go", builds, "records", bench.command(operation, digest("go"), program=go))


def components(bench: Bench, factor: int, _go: pathlib.Path) -> None:
    """The Go client parses no SBOMs."""
    (size,) = bench.sizes(2_000 * factor)
    urls = [f"pkg:pypi/module-{number}@2.{number % 7}" for number in range(size)]
    app, sbom, request = bench.write("app", "build"), cyclonedx(urls), {"artifacts": [{"id": f"sha256:{digest('build')}"}]}
    damaged = bench.command("notarize", app, "--sbom", "-", given=sbom[:-5], code=2)
    bench.report("notarize, truncated SBOM: command line", size, "components", damaged)
    bench.report("notarize with an SBOM: command line", size, "components", bench.command("notarize", app, "--sbom", "-", given=sbom))
    for state, code in (("an SBOM", 0), ("a tenth untrusted", 4)):
        if code:
            bench.report("untrust packages: command line", len(urls[::10]), "packages", bench.command("untrust", *urls[::10]))
        bench.report(f"authenticate with {state}: command line", size, "components", bench.command("authenticate", app, code=code))
        cost = bench.requests(lambda: bench.api("POST", "authenticate", request)["passed"])
        expect(f"passed with {state}", cost.json(), code == 0)
        bench.report(f"authenticate with {state}: JSON API", size, "components", cost)
        bench.report(f"explain with {state}: command line", size, "components", bench.command("explain", app))


def events(bench: Bench, factor: int, _go: pathlib.Path) -> None:
    (size,) = bench.sizes(10_000 * factor)
    lines = "".join(f'{{"user": "user-{number % 100}", "action": "login", "number": {number}}}\n' for number in range(size))
    bench.report("append: command line", size, "events", bench.command("append", given=lines))
    read = bench.command("events", "--raw")
    expect("the events", read.output, lines)
    bench.report("events: command line", size, "events", read)
    counted = bench.command("sql", "SELECT count(*) FROM events WHERE json ->> 'action' = 'login'", "-o", "csv")
    expect("the events in SQL", counted.output.split()[-1], str(size))
    bench.report("sql, first query: command line", size, "events", counted)
    bench.report("export: command line", size, "events", bench.command("export", "--out", "range.jsonl", "--overwrite"))
    verify = ["verify", "--range", "range.jsonl", "--policy", bench.write("range.policy", bench.run("policy", "export"))]
    bench.report("verify an export: command line", size, "events", bench.command(*verify))
    bench.write("range.jsonl", "logon".join((bench.folder / "range.jsonl").read_text().rsplit("login", 1)))
    bench.report("verify, changed last row: command line", size, "events", bench.command(*verify, code=10))


def interfaces(bench: Bench) -> None:
    go = build("go-load", "./once", bench.folder)
    with bench.started():
        for group, factor in itertools.product((values, listings, artifacts, components, events), (1, 10)):
            bench.use_ledger(f"{group.__name__}-{factor}")
            group(bench, factor, go)

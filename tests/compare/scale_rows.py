"""The measurements of tests/compare/scale on loopback. docs/performance.md describes their methods."""

import argparse
import concurrent.futures
import functools
import json
import pathlib
import shutil
import statistics
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any

from etcd import Etcd
from harness import Process
from machine import Run, longest_sync_s, restart_under_load_s, say
from quorate import Quorate
from report import mebibytes, medians, rate, seconds
from runs import THROUGHPUT, alternate, binaries, clusters, put, stable_leader
from scale_table import Results
from shares import outside

JOIN_WRITERS = ["put", "--clients", "16", "--wait", "certified"]
JOIN_BASELINE_RUNS = 3
LIMIT_S = 7_200
FIRST_WRITES_PER_SECOND = 125
LOADING_CACHE_BYTES_PER_KEY = 100
# With many ledgers, nodes sign up to four seconds after a write.
DEFERRED_SIGNATURES_S = 6
# Each write picks a ledger at random, so this many reach 99% of the ledgers.
WRITES_PER_LEDGER = 5


def with_cpu_per_write(party: Quorate, load: list[str], duration: int, warm_up: int) -> Run:
    """CPU time and writes both include the warm-up."""
    def used() -> dict[str, float]:
        followers = [member.processor_s() for member in party.members if member is not leader]
        return {"leader": leader.processor_s(), "follower": statistics.fmean(followers), "generator": outside()["client"]}

    with stable_leader(party) as leader:
        proposed, before = party.proposed(), used()
        run = party.load(load, duration, warm_up=f"{warm_up}s")
        after, writes = used(), party.proposed() - proposed
    party.settle()
    return run | {f"{who}_cpu_us": 1e6 * (after[who] - before[who]) / max(1, writes) for who in after}


def write_to_all_ledgers(options: argparse.Namespace, party: Quorate, members: list[Process], count: int) -> None:
    # Every connection looks up every ledger before the run.
    load, writes = [*put(options.clients, "committed"), "--ledgers", str(count), "--connections", "1"], 0
    while writes < WRITES_PER_LEDGER * count:
        writes += party.load(load, 2, [party.clients[member.name] for member in members], warm_up="0s")["operations"]


def create_ledgers(options: argparse.Namespace, counts: list[tuple[Quorate, int]]) -> None:
    """In all clusters at once, because a client creates one ledger at a time."""
    def create(party: Quorate, count: int) -> None:
        write_to_all_ledgers(options, party, party.members, count)
        party.settle()

    say(f"creating {options.ledgers:,} ledgers")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for creating in [pool.submit(create, *pair) for pair in counts]:
            creating.result()


def ledgers(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    def write(party: Quorate, count: int, wait: str) -> Run:
        # A client's first certified write to each ledger also fetches and verifies a checkpoint.
        warm_up = 1 + (count // FIRST_WRITES_PER_SECOND if wait == "certified" else 0)
        return with_cpu_per_write(party, [*put(options.clients, wait), "--ledgers", str(count)], options.seconds, warm_up)

    # Separate clusters, so that whatever idle ledgers cost does not lower the baseline.
    with clusters(options, folder) as many, Quorate(options.quorate, folder / "one") as one:
        sides = [("one ledger", one, 1), *((f"{options.ledgers:,} ledgers, {age} binary", many[age], options.ledgers) for age in many)]
        create_ledgers(options, [(party, count) for _, party, count in sides])
        for wait, compared in (("committed", sides[:2]), ("certified", sides)):
            loads = [functools.partial(write, party, count, wait) for _, party, count in compared]
            runs = alternate(f"ledgers, {wait}", options.rounds, *loads)
            results.ratio(f"ledgers_{wait}", THROUGHPUT, runs[1], runs[0])
            if runs[2:]:
                results.ratio("ledgers_gain", THROUGHPUT, runs[1], runs[2])
            for (name, _, _), run in zip(compared, map(medians, runs), strict=True):
                results.detail(f"{name}, {wait}", f"{rate(run)}; CPU per write: leader {run['leader_cpu_us']:,.0f} µs, each follower "
                               f"{run['follower_cpu_us']:,.0f} µs, load generator {run['generator_cpu_us']:,.0f} µs")


def idle_once(options: argparse.Namespace, party: Quorate) -> Run:
    """The cores that the leader and one follower use while the other follower is up, and while it is down."""
    def cores() -> float:
        time.sleep(DEFERRED_SIGNATURES_S)
        before = sum(member.processor_s() for member in remaining)
        time.sleep(options.seconds)
        return (sum(member.processor_s() for member in remaining) - before) / float(options.seconds)

    with stable_leader(party):
        absent = party.follower()
        remaining = [member for member in party.members if member is not absent]
        up = cores()
        absent.kill()
        # Its signature is missing only from ledgers that have grown since it stopped.
        write_to_all_ledgers(options, party, remaining, options.ledgers)
        down = cores()
    absent.start()
    party.wait_ready(absent)
    party.settle()
    return {"up_cores": up, "down_cores": down}


def idle(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    with clusters(options, folder) as parties:
        create_ledgers(options, [(party, options.ledgers) for party in parties.values()])
        runs = alternate("idle", options.rounds, *(functools.partial(idle_once, options, party) for party in parties.values()))
    for age, side in zip(parties, runs, strict=True):
        results.ratio("idle", "down_cores", side, [{"down_cores": run["up_cores"]} for run in side], age=age)
        run = medians(side)
        results.detail(f"two idle nodes, {age} binary",
                       f"{run['up_cores']:.1%} of a core with all nodes up, {run['down_cores']:.1%} with one down")


def restart(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    def measure(party: Quorate | Etcd, load: Callable[[int, int], Run]) -> Run:
        return {"seconds": restart_under_load_s(party, load), "left_s": party.settle()}

    with Quorate(options.quorate, folder / "quorate") as ours, Etcd(options.etcd, folder / "etcd", options.etcd_load) as theirs:
        say(f"restart: {options.restart_keys:,} single writes on each side")
        ours.write_at_least(put(options.clients, "committed"), options.restart_keys)
        theirs.load("fill", options.clients, 1, keys=options.restart_keys)
        ours.settle()
        theirs.settle()
        runs = alternate("restart", options.rounds,
                         lambda: measure(ours, lambda clients, duration: ours.load(put(clients, "certified"), duration)),
                         lambda: measure(theirs, functools.partial(theirs.load, "retry")))
    results.ratio("restart", "seconds", *runs)
    results.detail("restart: Quorate; etcd", "; ".join(seconds(medians(side)["seconds"]) for side in runs))


def kept_cluster(options: argparse.Namespace) -> pathlib.Path | None:
    """Where --keep stores the cluster for `join`. The name identifies the binary that wrote it."""
    writer = options.digests["before" if options.before else "quorate"]
    return options.keep / f"join-{options.join_keys}-{writer}" if options.keep else None


def loaded_cluster(options: argparse.Namespace, folder: pathlib.Path) -> pathlib.Path:
    """A stopped cluster. The old binary writes it if there is one, so that both binaries can open it."""
    loaded = kept_cluster(options) or folder / "loaded"
    if loaded.exists():
        say(f"join: using {loaded}")
        return loaded
    with Quorate(options.before or options.quorate, folder / "loading") as party:
        party.fill(options.join_keys)
        party.settle()
        party.shut_down()
    # Renamed last, so that an interrupted load is never reused.
    return party.folder.rename(loaded)


def join_once(options: argparse.Namespace, program: pathlib.Path, loaded: pathlib.Path, folder: pathlib.Path) -> Run:
    def write() -> Run:
        return party.load(JOIN_WRITERS, options.join_seconds, warm_up="0s")

    def keep_writing() -> list[Run]:
        runs = [write()]
        while not ended.is_set():
            runs.append(write())
        return runs

    ended = threading.Event()
    with Quorate(program, folder, copy_of=loaded) as party, concurrent.futures.ThreadPoolExecutor() as pool:
        party.settle()
        # Cold caches would lower the baseline, and so overstate the writers' share.
        party.load(JOIN_WRITERS, options.join_warm_up)
        before = [write() for _ in range(JOIN_BASELINE_RUNS)]
        writing, sync = pool.submit(keep_writing), pool.submit(longest_sync_s, folder, ended.is_set)
        begin = time.monotonic()
        try:
            party.add_node(LIMIT_S)
        finally:
            ended.set()
        took, during, longest_sync = time.monotonic() - begin, writing.result(), sync.result()
        snapshots = party.metric("quorate_snapshots_sent_total")
    shutil.rmtree(folder)
    # The last run continues after the join has ended.
    baseline, meanwhile = (statistics.fmean(run[THROUGHPUT] for run in runs) for runs in (before, during[:-1] or during))
    if not baseline or any(run["max_us"] is None for run in (*before, *during)):
        raise RuntimeError(f"the writers completed nothing in {options.join_seconds} s with {program}: raise --join-seconds")
    return {"seconds": took, "baseline_per_second": baseline, "share": meanwhile / baseline, "longest_sync_s": longest_sync,
            "snapshots": snapshots, "longest_wait_s": max(run["max_us"] for run in during) / 1e6,
            "longest_wait_before_s": max(run["max_us"] for run in before) / 1e6}


def join(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    loaded = loaded_cluster(options, folder)
    programs = binaries(options)
    joins = [functools.partial(join_once, options, program, loaded, folder / "copy") for program in programs.values()]
    runs = alternate("join", options.join_rounds, *joins)
    if options.before:
        results.ratio("join", "seconds", *runs)
        results.ratio("join_writers", "share", *runs)
    for name, run in zip(programs, map(medians, runs), strict=True):
        results.detail(f"join, {name} binary", f"{seconds(run['seconds'])}, from {'a snapshot' if run['snapshots'] else 'the log'}; "
                       f"writers keep {run['share']:.0%} of {run['baseline_per_second']:,.0f}/s; "
                       f"longest wait {seconds(run['longest_wait_s'])} "
                       f"({seconds(run['longest_wait_before_s'])} before the join); longest sync of another process "
                       f"{seconds(run['longest_sync_s'])}")


def scan_once(party: Quorate, expected: int) -> Run:
    """Times `quorate scan` into a file, and then checks the file."""
    def key_only(fields: dict[str, Any]) -> Any:
        return fields["key"]["utf8"] if fields.get("state") == "present" and fields.get("value") else fields

    def used() -> tuple[float, float, float]:
        return time.monotonic(), outside()["client"], sum(member.processor_s() for member in party.members)

    path = party.folder / "scan.json"
    with path.open("wb") as output:
        before = used()
        done = subprocess.run([party.program, "scan", "-o", "json"], env=party.environment(), stdout=output, stderr=subprocess.PIPE,
                              text=True, timeout=LIMIT_S, check=False)
        took, client, nodes = (end - begin for begin, end in zip(before, used(), strict=True))
    if done.returncode:
        raise RuntimeError(f"{party.program} scan: exit code {done.returncode}\n{done.stderr[-2000:]}")
    listed = json.loads(path.read_bytes(), object_hook=key_only)
    path.unlink()
    keys = {item for item in listed["items"] if isinstance(item, str)}
    if not (listed["complete"] and listed["verified"] and len(keys) == len(listed["items"]) == expected):
        raise RuntimeError(f"the scan by {party.program} is incomplete: {len(listed['items']):,} items with {len(keys):,} distinct keys "
                           f"instead of {expected:,} (complete: {listed['complete']}, verified: {listed['verified']})")
    return {"seconds": took, "client_cpu_s": client, "nodes_cpu_s": nodes}


def scan(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    with clusters(options, folder) as parties:
        for party in parties.values():
            party.fill(options.scan_keys)
            party.settle()
        runs = alternate("scan", options.rounds, *(functools.partial(scan_once, party, options.scan_keys) for party in parties.values()))
    if options.before:
        results.ratio("scan", "seconds", *runs)
    for name, run in zip(parties, map(medians, runs), strict=True):
        results.detail(f"scan, {name} binary",
                       f"{seconds(run['seconds'])}; CPU: client {seconds(run['client_cpu_s'])}, nodes {seconds(run['nodes_cpu_s'])}")


def large(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    values = ["--value-bytes", str(options.large_value_bytes)]
    memory: list[Run] = []

    def overwrite(party: Quorate, keys: int) -> Run:
        load = [*put(options.clients, "committed"), "--keys", str(keys), "--distribution", "uniform", *values]
        return party.profile(load, options.large_seconds) | {"left_s": party.settle()}

    def note_memory(when: str) -> None:
        now, peak = node.memory_bytes(), node.memory_bytes(peak=True)
        memory.append({"when": when, "resident_bytes": now, "peak_bytes": peak})
        results.detail(f"large node: memory {when}", f"{mebibytes(now)}; peak since its start {mebibytes(peak)}")
        say(": ".join(results.details[-1]))

    with Quorate(options.quorate, folder / "many", nodes=1) as many:
        (node,) = many.members
        begin = time.monotonic()
        # With the default cache, most writes of random keys would miss it.
        with many.state_cache(max(LOADING_CACHE_BYTES_PER_KEY * options.large_keys, 128 << 20)):
            many.fill(options.large_keys, *values)
            many.settle()
            results.detail("large node: loading and compaction, with a cache for all keys", seconds(time.monotonic() - begin))
        many.settle()
        note_memory("after a start with default settings")
        with Quorate(options.quorate, folder / "few", nodes=1) as few:
            few.fill(options.small_keys, *values)
            few.settle()
            runs = alternate("large", options.rounds,
                             lambda: overwrite(many, options.large_keys), lambda: overwrite(few, options.small_keys))
        results.ratio("large_overwrites", THROUGHPUT, *runs)
        for keys, run in zip((options.large_keys, options.small_keys), map(medians, runs), strict=True):
            results.detail(f"overwrites with {keys:,} keys", f"{rate(run)}; CPU time of the compaction afterwards {seconds(run['left_s'])}")
        note_memory("after the overwrites")
        results.detail("large node: restart after kill -9", seconds(many.restart_s(node)))
        note_memory("after the restart")
        results.detail("large node: first overwrites after the restart", rate(overwrite(many, options.large_keys)))
        note_memory("after the restart and more overwrites")
    results.runs["large_memory"] = memory
    results.values["large_memory"] = [max(reading["peak_bytes"] for reading in memory) / (1 << 30)]

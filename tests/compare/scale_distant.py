"""The measurements of tests/compare/scale with distant nodes. docs/performance.md describes their methods."""

import argparse
import concurrent.futures
import contextlib
import functools
import itertools
import pathlib
import time
from collections.abc import Callable, Iterator

import distance
from etcd import Etcd
from harness import port_of
from machine import Run, say
from quorate import Quorate
from report import medians, rate
from runs import THROUGHPUT, alternate, clusters, put, stable_leader
from scale_table import Results

WAITS = ("committed", "certified")
GET = ["verified-get", "--keys", "1000"]
# A rate has stopped rising when twice the clients raise it by less than this factor.
RISING = 1.05


def reconnect(party: Quorate | Etcd) -> None:
    """Connections that were opened before the delay would start with TCP's estimates for loopback."""
    party.stop()
    party.start()


def next_to(network: distance.Network, party: Quorate | Etcd, role: str, load: Callable[..., Run]) -> Run:
    """Runs a load that connects to the leader or a follower without delay. Every other node is distant from it too."""
    with stable_leader(party) as leader:
        near = party.clients[(leader if role == "leader" else party.follower()).name]
        with network.distant(port_of(endpoint) for endpoint in party.clients.values() if endpoint != near):
            cpu, begin = network.cpu_s(), time.monotonic()
            run = load(endpoints=[near])
            return run | {"delay_cores": (network.cpu_s() - cpu) / (time.monotonic() - begin)}


def distant_latencies(options: argparse.Namespace, network: distance.Network, party: Quorate, results: Results) -> None:
    round_trip_s = network.round_trip_s()
    results.detail("measured round trip", f"{round_trip_s * 1000:.1f} ms")
    loads = {"get": [*GET, "--clients", "1", "--no-load"], **{wait: put(1, wait) for wait in WAITS}}
    for role, (name, load) in itertools.product(("follower", "leader"), loads.items()):
        say(f"distant: one client next to the {role}, {name}")
        runs = [next_to(network, party, role, functools.partial(party.load, load, options.seconds)) for _ in range(options.rounds)]
        results.ratio(f"{role}_{name}", "p50_us", runs, [{"p50_us": round_trip_s * 1e6}] * len(runs))
        # Latencies cluster at whole round trips, so the median alone can hide a slower group.
        run = medians(runs)
        results.detail(f"one client next to {'the' if role == 'leader' else 'a'} {role}: {name}, in round trips",
                       f"mean {options.seconds / max(1, run['operations']) / round_trip_s:.2f}, "
                       f"p99 {run['p99_us'] / 1e6 / round_trip_s:.2f}")


@contextlib.contextmanager
def distant_parties(options: argparse.Namespace, folder: pathlib.Path) -> Iterator[tuple[distance.Network, Quorate, Etcd]]:
    with (distance.delayed(options.round_trip_ms / 1000) as network, Quorate(options.quorate, folder / "quorate") as ours,
          Etcd(options.etcd, folder / "etcd", options.etcd_load) as theirs, network.distant([*ours.peer_ports, *theirs.peer_ports])):
        reconnect(ours)
        reconnect(theirs)
        yield network, ours, theirs


def distant(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    with distant_parties(options, folder) as (network, ours, theirs):
        ours.load(GET, 1, warm_up="0s")
        distant_latencies(options, network, ours, results)

        def write(party: Quorate | Etcd, load: Callable[..., Run]) -> Run:
            return next_to(network, party, "leader", load) | {"left_s": party.settle()}

        clients = options.distant_clients
        runs = alternate(f"distant, {clients:,} clients", options.rounds,
                         lambda: write(ours, functools.partial(ours.load, put(clients, "certified"), options.distant_seconds)),
                         lambda: write(theirs, functools.partial(theirs.load, "put", clients, options.distant_seconds)))
    results.ratio("distant_writes", THROUGHPUT, *runs)
    for name, run in zip(("certified writes", "etcd's puts"), map(medians, runs), strict=True):
        results.detail(f"{clients:,} clients next to the leader: {name}", f"{rate(run)}; the delay used {run['delay_cores']:.0%} of a core")


def climb(options: argparse.Namespace, network: distance.Network, party: Quorate | Etcd, load: Callable[..., Run], results: Results) -> Run:
    """Doubles the clients until the rate stops rising, and returns the best run."""
    runs: list[Run] = []
    clients = options.distant_clients
    while len(runs) < 2 or (runs[-1][THROUGHPUT] > RISING * runs[-2][THROUGHPUT] and clients <= options.peak_clients):
        say(f"peak: {party.name}, {clients:,} clients")
        runs.append(next_to(network, party, "leader", functools.partial(load, clients)) | {"clients": clients})
        party.settle(0.5)
        clients *= 2
    is_rising = runs[-1][THROUGHPUT] > RISING * runs[-2][THROUGHPUT]
    steps = "; ".join(f"{run['clients']:,}: {rate(run)}" for run in runs)
    results.detail(f"{party.name}, by the number of clients", steps + ("; **still rising**" if is_rising else ""))
    return max(runs, key=lambda run: run[THROUGHPUT])


def peak(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    """A certified write takes two round trips and etcd's put takes one, so a fixed number of clients compares only their latency."""
    def certified(clients: int, endpoints: list[str]) -> Run:
        # On shared streams, as the client library sends them. Beyond its peak, the leader may refuse writes, which do not count.
        run = ours.load([*put(clients, "certified"), "--stream"], options.peak_seconds, endpoints, errors=True)
        if run["other_errors"]:
            raise RuntimeError(f"{run['other_errors']} writes of {clients:,} clients failed")
        return run

    def puts(clients: int, endpoints: list[str]) -> Run:
        # Like `quorate bench`, this has a warm-up, and counts only the calls that end in the measured time.
        run = theirs.load("put", clients, options.peak_seconds + 1, endpoints=endpoints)
        return run | {THROUGHPUT: run["steady_per_second"]}

    with distant_parties(options, folder) as (network, ours, theirs):
        runs = alternate("peak", options.rounds, lambda: climb(options, network, ours, certified, results),
                         lambda: climb(options, network, theirs, puts, results))
    results.ratio("peak_writes", THROUGHPUT, *runs)


def get_beside_writers(wait: str, options: argparse.Namespace, party: Quorate, endpoints: list[str]) -> Run:
    writers = ["put", "--rate", str(options.write_rate), "--wait", wait]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        # The longer warm-up makes the writers outlast the reader.
        writing = pool.submit(party.load, writers, options.seconds, endpoints=[party.clients[party.leader().name]], warm_up="1500ms")
        run = party.load([*GET, "--clients", "1", "--no-load"], options.seconds, endpoints=endpoints)
        return run | {"mean_us": 1e6 * options.seconds / max(1, run["operations"]), "writes_per_second": writing.result()[THROUGHPUT]}


def independent_gets(options: argparse.Namespace, party: Quorate, endpoints: list[str]) -> Run:
    """Clients that each wait for their response would fall into step, and then share every round trip."""
    # `quorate bench` reports no mean, so it comes from the node.
    spent, gets = party.calls("Get", "sum"), party.calls("Get")
    run = party.load([*GET, "--rate", str(options.read_rate), "--no-load"], options.seconds, endpoints=endpoints)
    return run | {"mean_us": 1e6 * (party.calls("Get", "sum") - spent) / (party.calls("Get") - gets), "writes_per_second": 0}


def reads(options: argparse.Namespace, folder: pathlib.Path, results: Results) -> None:
    loads: dict[str, Callable[..., Run]] = {f"beside_{wait}": functools.partial(get_beside_writers, wait) for wait in WAITS}
    loads["independent"] = independent_gets
    with (distance.delayed(options.round_trip_ms / 1000) as network, clusters(options, folder) as parties,
          network.distant(port for party in parties.values() for port in party.peer_ports)):
        for party in parties.values():
            reconnect(party)
            party.load(GET, 1, warm_up="0s")
        round_trip_us = 1e6 * network.round_trip_s()
        results.detail("reads: measured round trip", f"{round_trip_us / 1000:.1f} ms")
        for role, (name, load) in itertools.product(("leader", "follower"), loads.items()):
            what = f"gets next to the {role}, {name.replace('_', ' ')}{'' if name == 'independent' else ' writers'}"
            sides = [functools.partial(next_to, network, party, role, functools.partial(load, options, party))
                     for party in parties.values()]
            for age, runs in zip(parties, alternate(what, options.rounds, *sides), strict=True):
                results.ratio(f"{role}_{name}", "p50_us", runs, [{"p50_us": round_trip_us}] * len(runs), age=age)
                run = medians(runs)
                results.detail(f"{what}, {age} binary",
                               f"mean {run['mean_us'] / round_trip_us:.2f} round trips, p99 {run['p99_us'] / round_trip_us:.2f}; "
                               f"{run[THROUGHPUT]:,.0f} gets/s, {run['writes_per_second']:,.0f} writes/s")

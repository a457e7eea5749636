"""The results of tests/compare/scale as Markdown tables."""

import dataclasses
import statistics
from typing import Any

from machine import Run
from report import describe, spread

# The names are formatted with the command's options.
BESIDE_WRITERS = "nodes {round_trip_ms} ms apart: a verified get beside {write_rate:,}"
INDEPENDENT_GETS = "nodes {round_trip_ms} ms apart: {read_rate:,} independent verified gets/s"
NAMES = {
    "ledgers_committed": "{clients:,} clients over {ledgers:,} ledgers ÷ over one: committed",
    "ledgers_certified": "{clients:,} clients over {ledgers:,} ledgers ÷ over one: certified",
    "ledgers_gain": "{clients:,} clients over {ledgers:,} ledgers: certified writes ÷ the old binary's",
    "idle": "{ledgers:,} idle ledgers: CPU time of two nodes while the third is down ÷ while it is up",
    "follower_get": "nodes {round_trip_ms} ms apart, one client next to a follower: verified get, in round trips",
    "leader_get": "the same, next to the leader: verified get",
    "leader_committed": "the same, next to the leader: committed write",
    "leader_certified": "the same, next to the leader: certified write",
    "follower_committed": "the same, next to a follower: committed write",
    "follower_certified": "the same, next to a follower: certified write",
    "distant_writes": "nodes {round_trip_ms} ms apart, {distant_clients:,} clients: certified writes ÷ etcd's puts",
    "peak_writes": "nodes {round_trip_ms} ms apart, each system at its best number of clients: certified writes ÷ etcd's puts",
    "leader_beside_committed": f"{BESIDE_WRITERS} committed writes/s, next to the leader, in round trips",
    "leader_beside_certified": f"{BESIDE_WRITERS} certified writes/s, next to the leader",
    "follower_beside_committed": f"{BESIDE_WRITERS} committed writes/s, next to a follower",
    "follower_beside_certified": f"{BESIDE_WRITERS} certified writes/s, next to a follower",
    "leader_independent": f"{INDEPENDENT_GETS}, next to the leader, in round trips",
    "follower_independent": f"{INDEPENDENT_GETS}, next to a follower",
    "restart": "restart after kill -9 under load, with {restart_keys:,} keys ÷ etcd's",
    "join": "a node joins at {join_keys:,} keys: time ÷ the old binary's",
    "join_writers": "the same: the writers' share of their throughput ÷ with the old binary",
    "scan": "complete scan of {scan_keys:,} keys with proofs: time ÷ the old binary's",
    "large_memory": "one node with {large_keys:,} keys and {large_value_bytes:,}-byte values: peak memory in GiB",
    "large_overwrites": "the same: committed overwrites ÷ with {small_keys:,} keys",
}
# A result of the old binary follows that of the new one.
ROWS = dict(row for key, name in NAMES.items() for row in ((key, name), (f"{key}_old", "the same with the old binary")))


@dataclasses.dataclass
class Results:
    # For each key of ROWS, one value per round.
    values: dict[str, list[float]] = dataclasses.field(default_factory=dict)
    details: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    # Every run, for the JSON output.
    runs: dict[str, list[Run]] = dataclasses.field(default_factory=dict)

    def ratio(self, key: str, field: str, dividends: list[Run], divisors: list[Run], *, age: str = "new") -> None:
        key = key if age == "new" else f"{key}_{age}"
        if not all(run[field] for run in (*dividends, *divisors)):
            raise RuntimeError(f"{key}: a run completed no operation; make the runs longer")
        self.values[key] = [a[field] / b[field] for a, b in zip(dividends, divisors, strict=True)]
        self.runs |= {key: dividends, f"{key}_baseline": divisors}

    def detail(self, name: str, text: str) -> None:
        self.details.append((name, text))

    def rows(self, options: dict[str, Any]) -> list[dict[str, Any]]:
        return [{"key": key, "name": name.format(**options), "median": statistics.median(values), "values": values}
                for key, name in ROWS.items() if (values := self.values.get(key))]


def tables(report: dict[str, Any]) -> str:
    binaries = "; ".join(f"{role}: {version}" for role, version in report["versions"].items())
    lines = [f"{binaries}.", f"All processes on one machine: {describe(report['machine'])}.",
             "Load average {:.1f} before, {:.1f} after.".format(*report["load_average"]), "",
             "| | median | range | rounds |", "|---|---|---|---|"]
    lines += [f"| {row['name']} | {row['median']:.2f} | {spread(row['values'])} | {len(row['values'])} |" for row in report["rows"]]
    lines += ["", "| details (medians) | |", "|---|---|", *(f"| {name} | {text} |" for name, text in report["details"])]
    return "\n".join(lines)

"""The targets of tests/compare/scale, and its results as Markdown tables."""

import dataclasses
import statistics
from collections.abc import Sequence
from typing import Any

from machine import Run
from report import Goal, bounds_of, describe, verdict

# The names are formatted with the command's options.
BESIDE_WRITERS = "nodes {round_trip_ms} ms apart: a verified get beside {write_rate:,}"
INDEPENDENT_GETS = "nodes {round_trip_ms} ms apart: {read_rate:,} independent verified gets/s"
GOALS: dict[str, Goal] = {
    "ledgers_committed": ("{clients:,} clients over {ledgers:,} ledgers ÷ over one: committed", 0.6, 0.8, False),
    "ledgers_certified": ("{clients:,} clients over {ledgers:,} ledgers ÷ over one: certified", 0.25, 0.5, False),
    "ledgers_gain": ("{clients:,} clients over {ledgers:,} ledgers: certified writes ÷ the old binary's", 1.2, None, False),
    "idle": ("{ledgers:,} idle ledgers: CPU time of two nodes while the third is down ÷ while it is up", 1.5, None, True),
    "follower_get": ("nodes {round_trip_ms} ms apart, one client next to a follower: verified get, in round trips", 1.3, 1.1, True),
    "leader_get": ("the same, next to the leader: verified get", 1.3, 1.1, True),
    "leader_committed": ("the same, next to the leader: committed write", 1.09, None, True),
    "leader_certified": ("the same, next to the leader: certified write", 2.16, None, True),
    "follower_committed": ("the same, next to a follower: committed write", None, None, True),
    "follower_certified": ("the same, next to a follower: certified write", None, None, True),
    "distant_writes": ("nodes {round_trip_ms} ms apart, {distant_clients:,} clients: certified writes ÷ etcd's puts", 1.0, 2.0, False),
    "leader_beside_committed": (f"{BESIDE_WRITERS} committed writes/s, next to the leader, in round trips", 1.3, None, True),
    "leader_beside_certified": (f"{BESIDE_WRITERS} certified writes/s, next to the leader", 1.3, None, True),
    "follower_beside_committed": (f"{BESIDE_WRITERS} committed writes/s, next to a follower", None, None, True),
    "follower_beside_certified": (f"{BESIDE_WRITERS} certified writes/s, next to a follower", None, None, True),
    "leader_independent": (f"{INDEPENDENT_GETS}, next to the leader, in round trips", 1.2, None, True),
    "follower_independent": (f"{INDEPENDENT_GETS}, next to a follower", 1.2, None, True),
    "restart": ("restart after kill -9 under load, with {restart_keys:,} keys ÷ etcd's", 1.0, 0.5, True),
    "join": ("a node joins at {join_keys:,} keys: time ÷ the old binary's", 0.4, 0.2, True),
    "join_writers": ("the same: the writers' share of their throughput ÷ with the old binary", 1.0, None, False),
    "scan": ("complete scan of {scan_keys:,} keys with proofs: time ÷ the old binary's", 0.7, None, True),
    "large_memory": ("one node with {large_keys:,} keys and {large_value_bytes:,}-byte values: peak memory in GiB", 1.5, 1.0, True),
    "large_overwrites": ("the same: committed overwrites ÷ with {small_keys:,} keys", 0.4, 0.7, False),
}
# A result of the old binary follows that of the new one, and has no target.
ROWS: dict[str, Goal] = dict(row for key, goal in GOALS.items()
                             for row in ((key, goal), (f"{key}_old", ("the same with the old binary", None, None, goal[3]))))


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
        return [{"key": key, "name": goal[0].format(**options), "median": statistics.median(values), "values": values,
                 "at_least": goal[1], "aim": goal[2], "less_is_better": goal[3], "verdict": verdict_of(goal, values)}
                for key, goal in ROWS.items() if (values := self.values.get(key))]


def verdict_of(goal: Goal, values: Sequence[float]) -> str:
    """Of the values as they are printed."""
    result = verdict(goal, round(statistics.median(values), 2))
    in_range = any(verdict(goal, round(value, 2)) != "missed" for value in values)
    return "missed, but within the range" if result == "missed" and in_range else result


def tables(report: dict[str, Any]) -> str:
    binaries = "; ".join(f"{role}: {version}" for role, version in report["versions"].items())
    lines = [f"{binaries}.", f"All processes on one machine: {describe(report['machine'])}.",
             "Load average {:.1f} before, {:.1f} after.".format(*report["load_average"]), "",
             "| | median | range | rounds | at least | aim | |", "|---|---|---|---|---|---|---|"]
    for row in report["rows"]:
        values = row["values"]
        spread = f"{min(values):.2f}–{max(values):.2f}" if len(values) > 1 else "–"
        lines.append(f"| {row['name']} | {row['median']:.2f} | {spread} | {len(values)} | {bounds_of(ROWS[row['key']])} | "
                     f"{row['verdict']} |")
    lines += ["", "| details (medians) | |", "|---|---|", *(f"| {name} | {text} |" for name, text in report["details"])]
    return "\n".join(lines)

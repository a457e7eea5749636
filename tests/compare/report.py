"""The results of tests/compare/etcd as Markdown tables, and the formatting that other benchmarks share."""

import statistics
from collections.abc import Sequence
from typing import Any

from machine import Run
from shares import COLUMNS

NAMES = {
    "committed": "put, committed, 256 clients",
    "streamed": "put, committed, 256 clients, together on streams",
    "one_client": "put, committed, 1 client: p50",
    "certified": "put, certified and verified, 256 clients",
    "certified_streamed": "put, certified, 256 clients, together on streams",
    "certified_share": "put, certified ÷ committed, both by 256 clients",
    "batched": "put in batches of 1,000, certified and verified",
    "verified_get": "verified get of the newest value, 64 clients",
    "shared_get": "verified get, 64 clients, sharing calls",
    "immudb_set": "put, committed, 64 clients; immudb: Set",
    "immudb_verified_set": "put, certified, 64 clients; immudb: VerifiedSet",
    "immudb_batch": "batches of 1,000, 4 clients, certified; immudb: SetAll",
    "immudb_verified_get": "verified get, 64 clients; immudb: VerifiedGet",
    "written": "written to disk per entry and node",
    "memory": "memory of the largest node after all runs",
    "failover": "failover: kill -9 of the leader to the next write, median",
}


def medians(runs: list[Run]) -> Run:
    """For each figure, the median of the runs that have it."""
    figures = {field: [figure for run in runs if (figure := run[field]) is not None] for field in runs[0]}
    return {field: statistics.median(found) if found else None for field, found in figures.items()}


def rate(run: Run) -> str:
    p50, p99 = ("–" if run[field] is None else f"{run[field] / 1000:,.1f} ms" for field in ("p50_us", "p99_us"))
    return f"{run['operations_per_second']:,.0f}/s, p50 {p50}, p99 {p99}"


def seconds(value: float) -> str:
    return f"{value:,.2f} s" if value >= 1 else f"{value * 1000:,.0f} ms"


def mebibytes(count: float) -> str:
    return f"{count / (1 << 20):,.0f} MiB"


def spread(values: Sequence[float]) -> str:
    return f"{min(values):.2f}–{max(values):.2f}" if len(values) > 1 else "–"


def describe(machine: dict[str, Any]) -> str:
    return (f"{machine['cores']} cores, {machine['processor']}, {machine['memory_gib']} GiB, Linux {machine['kernel']}, "
            f"{machine['file_system']}")


def table(report: dict[str, Any]) -> str:
    lines = [
        f"{', '.join(report['versions'])}: 3 members each on one machine ({describe(report['machine'])}), the load generators on it too.",
        f"TLS: {report['tls']}. fsync on everywhere; keys of 16 bytes in random order, values of 256 bytes.",
        (f"{report['keys']:,} keys before, which are read. Medians of {report['rounds']} alternating pairs of "
         f"{report['seconds']} s; load average {report['load_average'][0]:.1f} before, "
         f"{report['load_average'][1]:.1f} after. Figures move with the machine: the ratios are what counts."), ""]
    for party in report["settings"]:
        lines.append(f"* {party}: {report['settings'][party]}")
    lines += ["", "| | Quorate | compared with | ratio | range |", "|---|---|---|---|---|"]
    lines += [f"| {row['name']} | {row['here']} | {row['there']} | {row['ratio']:.2f} | {spread(row.get('ratios', []))} |"
              for row in report["rows"]]
    lines += ["", "| of itself | Quorate | etcd |", "|---|---|---|"]
    lines += [f"| {name} | {here} | {there} |" for name, here, there in report["alone"]]
    lines += ["", f"| % of all cores, mean | {' | '.join(COLUMNS)} |", "|---" * (1 + len(COLUMNS)) + "|"]
    for name, runs in report["profiles"].items():
        shares = (f"{100 * statistics.fmean(run[column] for run in runs):.0f}" for column in COLUMNS)
        lines.append(f"| {name} | {' | '.join(shares)} |")
    return "\n".join(lines)

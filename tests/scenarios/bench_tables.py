"""Measures a capture beside PostgreSQL's own subscriber. `tests/scenarios/run BINARY --bench` runs it if named."""

import os
import re
import statistics
import subprocess
import threading
import time

import pytest

from pgbench import Bench

SECONDS, ROUNDS = int(os.environ.get("SECONDS_PER_RUN", 15)), 3
MIB = 1 << 20


def throughput(bench, *options):
    bench.primary.sql("CHECKPOINT")
    return float(re.search(r"tps = ([\d.]+)", bench.start_load("-T", SECONDS, *options).communicate()[0])[1])


def timed(bench, *arguments):
    """Returns the seconds and the peak memory of a command."""
    started, environment = time.perf_counter(), bench.cluster.environment | bench.cluster.variables()
    process = subprocess.Popen(
        [bench.cluster.program, *arguments, "--quiet"], env=environment, stdout=subprocess.DEVNULL
    )
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, arguments
    return f"{time.perf_counter() - started:.2f} s, {usage.ru_maxrss >> 10} MiB"


def delays(bench, rate):
    """The seconds from each commit until another client has received and verified its record."""
    command = [bench.cluster.program, "watch", "--prefix=_tables/log/", "--output=json"]
    environment, seconds = bench.cluster.environment | bench.cluster.variables(), []

    def receive(lines):
        for line in lines:
            now = time.time()
            seconds.extend(now - int(it) / 1e6 for it in re.findall(r'\\"time\\":(\d+)', line))

    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as watch:
        (receiver := threading.Thread(target=receive, args=[watch.stdout])).start()
        throughput(bench, "-R", rate)
        time.sleep(3)
        watch.terminate()
        receiver.join()
    assert len(seconds) > 0.9 * rate * SECONDS
    return statistics.quantiles(seconds, n=100)


def test_beside_a_native_subscriber(tmp_path):
    with Bench(tmp_path, scale=10, fsync="on") as bench:
        subscriber, native, captured = bench.subscribe(), [], []
        subscriber.sql("DROP SUBSCRIPTION native")
        bench.start_capture()
        (slot,) = bench.primary.sql("SELECT slot_name FROM pg_replication_slots").split()
        position = "SELECT confirmed_flush_lsn >= '{}' FROM pg_replication_slots WHERE slot_name = '" + slot + "'"

        def catch_up():
            end = bench.primary.sql("SELECT pg_logical_emit_message(true, 'quorate', repeat('0', 32))")
            while bench.primary.sql(position.format(end)) != "t":
                time.sleep(0.1)

        # Each runs alone, and neither has a backlog when a run starts.
        for _ in range(ROUNDS):
            captured.append(throughput(bench))
            catch_up()
            bench.capture.stop()
            subscriber.sql(f"{bench.subscription} WITH (copy_data = false)")
            native.append(throughput(bench))
            subscriber.sql("DROP SUBSCRIPTION native")
            bench.capture.start()
            bench.capture.wait_for(bench.address)
            catch_up()
        ratio = statistics.median(it / other for it, other in zip(captured, native, strict=True))
        print(f"\ntransactions/s beside the subscriber {native}, beside the capture {captured}: {ratio:.2f}")
        rate = round(statistics.median(captured) / 2)
        percentiles = delays(bench, rate)
        print(f"at {rate}/s, certified after {percentiles[49]:.2f} s (median) and {percentiles[98]:.2f} s (99%)")


@pytest.mark.parametrize("scale", [1, 10])
def test_time_and_memory(tmp_path, scale):
    with Bench(tmp_path, scale, fsync="on") as bench:
        started, verify = time.perf_counter(), ["table", "verify", bench.primary.url()]
        bench.start_capture()
        seconds, memory = time.perf_counter() - started, bench.capture.memory_bytes(peak=True) // MIB
        print(f"\n{scale * 100_000} rows: baseline {seconds:.1f} s, {memory} MiB")
        print("first verification", timed(bench, *verify), "; second", timed(bench, *verify))
        print("history of a row", timed(bench, "table", "history", "pgbench_accounts", "aid=7"))
        print("query", timed(bench, "sql", "SELECT sum(abalance) FROM pgbench_accounts"))
        print("export", timed(bench, "table", "export", "pgbench_accounts"))
        bench.primary.sql("UPDATE pgbench_accounts SET abalance = 1")
        print("verification after one transaction that updates every row", timed(bench, *verify))
        print(f"the capture's peak after it {bench.capture.memory_bytes(peak=True) // MIB} MiB")

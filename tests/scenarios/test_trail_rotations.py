"""A trail is rotated under a file follower and an OpenTelemetry SDK, while every kind of process is killed.

An auditor and a continuous backup run throughout. At the end, the backup alone has to bring the trail back.

QUORATE_ROTATIONS sets the number of rotations, and QUORATE_SEED the moments of the kills. The cluster is hardened.
"""

import base64
import csv
import json
import os
import random
import re
import shutil
import signal
import threading
import time
from collections import Counter
from pathlib import Path

import pytest
from opentelemetry.exporter.otlp.proto.http.log_exporter import OTLPLogExporter
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor

from harness import free_port
from shell import Cluster, Shell, Workspace, eventually, http

ROTATIONS = int(os.environ.get("QUORATE_ROTATIONS", "4"))
SEED = int(os.environ.get("QUORATE_SEED", "1"))
USERS = ["ada", "bob", "cy", "dee", "eve"]
# A drop waits for a minute after a ledger's last write. With this retention, long runs drop ledgers without waiting.
MAINTAIN = "quorate trail maintain audit --every {every} --keep {keep} --archive-to archives"
ROTATE = MAINTAIN.format(every="1ms", keep="65s")
AUDIT = "quorate audit --dir audit --values --read-archives"


class Writers:
    """Writes the same numbered events to a file and through the SDK, each with a key that is confined to its stream."""

    def __init__(self, work):
        self.work, self.port, self.count, self.stopping = work, free_port(), 0, threading.Event()
        work.sh("quorate access add files --role writer --prefix events/file/ --out files.key")
        work.sh("quorate access grant files --role writer --prefix events.positions/file/")
        # The trail starts with a ledger that is in use. One principal is older than it, and one newer.
        work.write("app.log", self.line())
        work.sh("quorate append --stream file --file app.log --api-key-file files.key")
        work.sh("quorate trail create audit")
        work.sh("quorate access add sdk --role writer --prefix events/sdk/ --out sdk.key")
        self.start_follower()
        self.start_gateway()
        key = work.read("sdk.key").decode().strip()
        headers = {"Authorization": f"Bearer {key}", "Quorate-Ledger": "audit", "Quorate-Stream": "sdk"}
        exporter = OTLPLogExporter(endpoint=f"{self.gateway.url}/v1/logs", headers=headers, timeout=120)
        self.provider = LoggerProvider()
        batching = {"schedule_delay_millis": 100, "max_queue_size": 100_000}
        self.provider.add_log_record_processor(BatchLogRecordProcessor(exporter, **batching))
        self.logger = self.provider.get_logger("shop")
        self.emit()
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()

    def start_follower(self):
        self.follower = self.work.start("quorate append --stream file --file app.log --follow --api-key-file files.key")

    def start_gateway(self):
        self.gateway = self.work.gateway("--api --idempotency-minutes 1", self.port)

    def line(self):
        return json.dumps({"body": event(self.count)}).encode() + b"\n"

    def emit(self):
        self.logger.emit(body=event(self.count), attributes={"log.record.uid": str(self.count)})
        self.count += 1

    def write(self):
        with (self.work.dir / "app.log").open("ab", buffering=0) as file:
            while not self.stopping.wait(0.02):
                file.write(self.line())
                self.emit()

    def have_reached(self, ledger):
        for process in self.follower, self.gateway:
            assert process.poll() is None, process.log.read_text()
        time.sleep(0.1)
        keys = self.work.run(f"quorate scan -l {ledger} --single-ledger --prefix events/ --keys-only", None).stdout
        return "events/file/" in keys and "events/sdk/" in keys

    def stop(self):
        self.stopping.set()
        self.thread.join()
        assert self.provider.force_flush(120_000)
        self.provider.shutdown()
        kill(self.follower)
        self.work.sh("quorate append --stream file --file app.log --api-key-file files.key")


def event(number):
    return {"n": number, "user": f"user-{USERS[number % len(USERS)]}"}


def kill(process):
    process.kill()
    process.wait()


def kill_leader(work):
    """`quorate dev` starts the node again."""
    nodes = work.cluster.dev["nodes"]
    eventually(lambda: work.run("quorate status", None).returncode == 0 and all(map(is_ready, nodes)))
    leader = work.json("quorate member list")["leader"]
    config = next(node["config"] for node in nodes if node["id"] == leader)
    tasks = Path(f"/proc/{work.cluster.process.pid}/task")
    children = [pid for file in tasks.glob("*/children") for pid in file.read_text().split()]
    [pid] = [pid for pid in children if config in Path(f"/proc/{pid}/cmdline").read_text()]
    return lambda: os.kill(int(pid), signal.SIGKILL)


def is_ready(node):
    return http("GET", f"{node['http']}/readyz").ok


def rotate_with_kills(work, writers):
    chance, kills, durations = random.Random(SEED), Counter(), []
    current = "audit"
    for number in range(ROTATIONS):
        eventually(lambda: writers.have_reached(current))  # noqa: B023
        # `quorate dev` gives up a node that dies too often.
        victim = "node" if number % 12 == 3 else ["follower", "gateway", "rotation", "rotation"][number % 4]
        kill_node = kill_leader(work) if victim == "node" else None
        started, rotation = time.monotonic(), work.start(ROTATE)
        # The shortest run only rotated, and the latest may also have archived.
        duration = chance.choice([min(durations), durations[-1]]) if durations else 0.2
        time.sleep(chance.uniform(0.1, 1) * duration)
        is_during = rotation.poll() is None
        if victim == "follower":
            kill(writers.follower)
            writers.start_follower()
        elif victim == "gateway":
            kill(writers.gateway)
            writers.start_gateway()
        elif victim == "rotation":
            kill(rotation)
        else:
            kill_node()
        code = rotation.wait(timeout=120)
        if victim in ("follower", "gateway"):
            assert code == 0, rotation.stdout.read() + rotation.log.read_text()
            durations.append(time.monotonic() - started)
        kills[victim] += is_during
        # The next run of the timer completes whatever was interrupted.
        if code != 0:
            kills["failed runs"] += code > 0
            resumed = work.json(MAINTAIN.format(every="1d", keep="65s"))
            kills["interrupted after the freeze"] += len(resumed["completed"])
            if resumed["current"] == current:
                work.sh(ROTATE)
        current = f"audit.trail.{number + 2:06}"
    eventually(lambda: writers.have_reached(current))
    return kills


def check_delivery(rows, count, erased=()):
    """Each event is there exactly once, in order. The gateway recognises the SDK's retries by log.record.uid."""
    expected = [number for number in range(count) if event(number)["user"] not in erased]
    for stream in "file", "sdk":
        numbers = [row["n"] for row in rows if row["stream"] == stream]
        assert len(numbers) == count and [number for number in numbers if number is not None] == expected, stream


def query(work):
    select = "SELECT ledger, stream, json -> 'body' ->> 'n' AS n FROM events ORDER BY ledger, log_index, position"
    return work.json(f'quorate sql "{select}"')["rows"]


def erase(work, user):
    select = f"""quorate sql "SELECT ledger, key, revision FROM events WHERE json -> 'body' ->> 'user' = '{user}'" """
    work.sh(f"{select} -o json > selected.json")
    work.sh("quorate erase --file selected.json --i-understand audit --max 100000")


def files_with(directory, text):
    """The files that hold a text, also as part of a value in base64."""
    files = [path for path in directory.rglob("*") if path.is_file()]
    return [path for path in files if text.encode() in decoded(path)]


def decoded(path):
    content = path.read_bytes()
    if path.suffix != ".jsonl":
        return content
    return content + b"".join(base64.b64decode(text) for text in re.findall(rb'"value":"([^"]*)"', content))


def check_export(work, count, erased):
    work.sh("quorate export --out all.csv")
    offline = f"HOME={work.dir / 'auditor'} quorate verify --range all.csv --policy auditor.policy --ledger audit"
    work.sh(offline)
    with (work.dir / "all.csv").open(encoding="utf-8-sig", newline="") as file:
        rows = list(csv.DictReader(file))
    lines = [row["value"] for row in rows if row["key"].startswith("events/file/") and row["operation"] == "put"]
    expected = [None if event(number)["user"] in erased else {"body": event(number)} for number in range(count)]
    assert [json.loads(line or "null") for line in lines] == expected
    assert len({row["ledger"] for row in rows}) == ROTATIONS + 1
    work.sh("sed -i '/audit.trail.000003/d' all.csv")
    work.sh(offline, 10)


def check_point_reads(work):
    """Reads one event of each user from the first, a middle and the last rotated ledger."""
    select = "SELECT ledger, key, json -> 'body' ->> 'user' AS user FROM events WHERE stream = 'file'"
    rows = work.json(f'quorate sql "{select}"')["rows"]
    ledgers = sorted({row["ledger"] for row in rows})[:-1]
    chosen = [ledgers[0], ledgers[len(ledgers) // 2], ledgers[-1]]
    samples = {(row["ledger"], row["user"]): row["key"] for row in rows if row["ledger"] in chosen}
    assert {None, "user-cy"} <= {user for _, user in samples}
    for (ledger, user), key in samples.items():
        read = work.json(f"quorate get {key} -l {ledger} --single-ledger", 0 if user else 4)
        assert read["state"] == ("present" if user else "erased") and (user is None or user in read["value"]["utf8"])
    # The first ledger would prove that this event does not exist.
    newest = max(rows, key=lambda row: row["ledger"])
    assert work.run(f"quorate get {newest['key']}", None).returncode not in (0, 4)


def check_auditor(work, auditor):
    assert auditor.poll() is None, auditor.log.read_text()
    auditor.terminate()
    auditor.wait(timeout=60)
    report = work.sh(f"{AUDIT} --once -o json")
    assert all(f"audit.trail.{number + 2:06}" in report for number in range(ROTATIONS))


def check_restore(work, count, erased):
    """Restores a cluster from the backup, with no archive left."""
    policies = ",".join(work.cluster.dev["policies"])
    ports = [free_port() for _ in range(3)]
    work.sh(f"quorate backup verify backup --policy {policies}")
    node = f"--node 1=127.0.0.1:{':'.join(map(str, ports))}"
    work.sh(f"quorate backup restore backup --policy {policies} --out new {node}")
    with Shell(work.dir, work.dir / "new") as restored:
        restored.env |= {
            "QUORATE_LEDGER": "audit",
            "QUORATE_ENDPOINTS": f"https://127.0.0.1:{ports[0]}",
            "QUORATE_POLICY": "new/client/_system.policy",
            "QUORATE_CACERT": "new/client/authority.crt",
            "QUORATE_CERT": "new/operator/operator.crt",
            "QUORATE_CERT_KEY": "new/operator/operator.key",
        }
        restored.start("quorate server --config new/node-1/quorate.toml")
        eventually(lambda: is_ready({"http": f"http://127.0.0.1:{ports[2]}"}))
        restored.sh("quorate backup accept --reason 'nothing was lost'")
        restored.sh("quorate trail verify audit", 10)
        restored.sh("quorate backup restore-archives backup --out archives")
        restored.sh("quorate trail verify audit")
        check_delivery(query(restored), count, erased)
        check_point_reads(restored)


def test_a_trail_survives_rotations_and_kills(tmp_path, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    (tmp_path / "work").mkdir()
    with Cluster(tmp_path, options="--hardened") as cluster, Workspace(cluster, tmp_path / "work", "audit") as work:
        work.sh("quorate access close --yes; quorate ledger create audit")
        # An auditor gets the policy long before the first rotation.
        work.sh("quorate policy export --out auditor.policy")
        backup, auditor = work.start("quorate backup create --follow --out backup"), work.start(AUDIT)
        writers = Writers(work)
        try:
            kills = rotate_with_kills(work, writers)
        finally:
            writers.stopping.set()
        writers.stop()

        rows = query(work)
        check_delivery(rows, writers.count)
        assert len({(row["ledger"], row["stream"]) for row in rows}) == 2 * (ROTATIONS + 1)
        with pytest.raises(AssertionError):
            check_delivery([*rows, rows[0]], writers.count)

        # The first erasure finds rotated ledgers on the nodes, and the second only archives.
        erase(work, "user-ada")
        check_point_reads(work)
        work.sh(MAINTAIN.format(every="1d", keep="0s"))
        *rotated, _ = work.json("quorate trail show audit")["ledgers"]
        assert [ledger["state"] for ledger in rotated] == ["dropped"] * ROTATIONS
        erase(work, "user-bob")
        erased = ["user-ada", "user-bob"]
        check_delivery(query(work), writers.count, erased)
        check_auditor(work, auditor)
        backup.terminate()
        assert backup.wait(timeout=60) == 0, backup.log.read_text()
        for directory in work.dir / "archives", work.dir / "backup", tmp_path / ".cache":
            assert [bool(files_with(directory, user)) for user in [*erased, "user-cy"]] == [False, False, True]
        check_export(work, writers.count, erased)

        work.sh("quorate trail verify audit")
        shutil.rmtree(rotated[2]["archive"])
        verified = work.json("quorate trail verify audit", 10)["ledgers"]
        problems = [(ledger["name"], problem["kind"]) for ledger in verified for problem in ledger["problems"]]
        assert problems == [("audit.trail.000003", "missing")]
        shutil.rmtree(work.dir / "archives")
        check_restore(work, writers.count, erased)
        print(f"\n{ROTATIONS} rotations, {writers.count} events per writer; kills: {dict(kills)}")

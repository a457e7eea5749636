"""One node and its gateway for tests/compare/growth, and what a command or a request costs there."""

import contextlib
import dataclasses
import hashlib
import http.client
import json
import pathlib
import resource
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from harness import Process, free_ports, until
from quorate import Quorate

HEADER = "| Job | Size | Time | CPU | Peak memory | Calls | Lines | CPU ÷ first size |\n|---|---|---|---|---|---|---|---|"
# CPU time that grows this much faster than the size is more than noise.
SUPERLINEAR = 1.5
# The exit code of timeout(1).
TIMED_OUT = 124


@dataclasses.dataclass
class Cost:
    seconds: float
    cpu_s: float
    peak_bytes: int
    calls: int
    # Standard output and standard error, or the last response.
    output: str
    errors: str = ""

    def json(self) -> Any:
        return json.loads(self.output)


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise RuntimeError(f"{what}: {str(found)[:500]}, not {str(wanted)[:500]}")


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def cyclonedx(urls: Sequence[str], serial: int = 0) -> str:
    return json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.6", "serialNumber": f"urn:uuid:00000000-0000-4000-8000-{serial:012}",
                       "components": [{"type": "library", "name": url[4:], "purl": url} for url in urls]})


class Bench:
    def __init__(self, program: pathlib.Path, folder: pathlib.Path, scale: float, limit_s: int) -> None:
        self.program, self.folder, self.scale, self.limit_s = program, folder, scale, limit_s
        self.ledger = "default"
        # The size and the CPU time of each job's first result.
        self.first: dict[str, tuple[int, float]] = {}

    @contextlib.contextmanager
    def started(self) -> Iterator[None]:
        """One node gives a client the same work as three, and is filled sooner."""
        with Quorate(self.program, self.folder / "quorate", nodes=1) as self.cluster:
            (self.port,) = free_ports(1)
            environment = self.cluster.environment()
            self.key = pathlib.Path(environment.pop("QUORATE_API_KEY_FILE")).read_text().strip()
            command = [self.program, "gateway", "--api", "--listen", f"127.0.0.1:{self.port}", "--trust-dir", "gateway-trust"]
            self.gateway = Process("gateway", command, self.folder, environment)
            try:
                self.restart_gateway()
                yield
            finally:
                self.gateway.kill()

    def restart_gateway(self) -> None:
        def is_ready() -> bool:
            self.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=self.limit_s)
            with contextlib.suppress(ConnectionError):
                return self.gateway.pid > 0 and self.send("GET", "/readyz")[0] == 200
            return False

        self.gateway.kill()
        self.gateway.start()
        until(is_ready, "the gateway is ready")

    def sizes(self, *full: int) -> list[int]:
        return [max(1, round(size * self.scale)) for size in full]

    def use_ledger(self, name: str) -> None:
        self.cluster.operate("ledger", "create", name)
        self.ledger = name

    def write(self, name: str, text: str) -> str:
        (self.folder / name).write_text(text)
        return name

    def environment(self, home: str = "home") -> dict[str, str]:
        """`home` holds the trust store and every cache."""
        (self.folder / home).mkdir(exist_ok=True)
        own = {"HOME": str(self.folder / home), "QUORATE_TRUST_DIR": str(self.folder / home / "trust"), "QUORATE_LEDGER": self.ledger}
        return self.cluster.environment() | own

    def run(self, *words: object, given: str = "") -> str:
        """Runs a command that is not measured."""
        ran = subprocess.run([self.program, *map(str, words)], env=self.environment(), cwd=self.folder, input=given, capture_output=True,
                             text=True, check=False, timeout=3_600)
        expect(f"the exit code of {words[0]} ({ran.stderr[-500:]})", ran.returncode, 0)
        return ran.stdout

    def command(self, *words: object, given: str = "", code: int = 0, home: str = "home", program: pathlib.Path | None = None) -> Cost:
        """Measures a command, which must exit with `code`."""
        # The peak that the kernel reports for a child includes the memory of the process that started it, so a small one does that.
        command = ["timeout", self.limit_s, "time", "--quiet", "--format=%M", "--output=peak", program or self.program, *words]
        calls, before, begin = self.cluster.all_calls(), resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
        ran = subprocess.run(list(map(str, command)), env=self.environment(home), cwd=self.folder, input=given, capture_output=True,
                             text=True, check=False)
        seconds, after = time.monotonic() - begin, resource.getrusage(resource.RUSAGE_CHILDREN)
        if ran.returncode == TIMED_OUT:
            raise RuntimeError(f"{words[0]} took more than {self.limit_s} s")
        expect(f"the exit code of {words[0]} ({ran.stderr[-500:]})", ran.returncode, code)
        cpu_s = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        return Cost(seconds, cpu_s, int((self.folder / "peak").read_text()) << 10, self.cluster.all_calls() - calls, ran.stdout, ran.stderr)

    def send(self, method: str, path: str, body: str | None = None) -> tuple[int, str]:
        headers = {"Authorization": f"Bearer {self.key}", "Content-Type": "application/json"}
        self.connection.request(method, path, body and body.encode(), headers)
        response = self.connection.getresponse()
        return response.status, response.read().decode()

    def api(self, method: str, path: str, body: object = None, status: int = 200) -> Any:
        """Makes a request about the ledger. A string is sent as it is."""
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        got, response = self.send(method, f"/v1/ledgers/{self.ledger}/{path}", text)
        expect(f"the status of {path} ({response[:500]})", got, status)
        return json.loads(response)

    def put_all(self, values: dict[str, str]) -> None:
        """Writes as few transactions as the limits allow."""
        writes: list[dict[str, dict[str, str]]] = []
        size = 0
        for key, value in values.items():
            if len(writes) == 1_000 or (writes and size + len(value) > 500_000):
                self.api("POST", "transactions", {"writes": writes})
                writes, size = [], 0
            writes.append({"put": {"key": key, "value": value}})
            size += len(value)
        self.api("POST", "transactions", {"writes": writes})

    def requests(self, make: Callable[[], object]) -> Cost:
        """Measures a new gateway while `make` sends requests to it. The output is what that returns."""
        self.restart_gateway()
        calls, cpu_s, begin = self.cluster.all_calls(), self.gateway.processor_s(), time.monotonic()
        result = make()
        return Cost(time.monotonic() - begin, self.gateway.processor_s() - cpu_s, self.gateway.memory_bytes(peak=True),
                    self.cluster.all_calls() - calls, json.dumps(result))

    def report(self, job: str, size: int, unit: str, cost: Cost) -> None:
        first_size, first_cpu_s = self.first.setdefault(job, (size, cost.cpu_s))
        ratio = cost.cpu_s / first_cpu_s
        growth = "" if size == first_size else f"{ratio:.1f}{', **worse than linear**' if ratio > SUPERLINEAR * size / first_size else ''}"
        lines = len(cost.output.splitlines()) + len(cost.errors.splitlines())
        print(f"| {job} | {size:,} {unit} | {cost.seconds:.2f} s | {cost.cpu_s:.2f} s | {cost.peak_bytes >> 20:,} MiB | {cost.calls:,} "
              f"| {lines:,} | {growth} |", flush=True)

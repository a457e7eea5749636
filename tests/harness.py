"""Ports, processes and clusters on the loopback address, for every test and measurement that is written in Python.

Each directory that uses this file has a link to it. It stops only the processes that it started. It needs only the
standard library, and must also run on Debian's own Python, which tools/deploy-test uses for its YAML module.
"""

import collections
import contextlib
import http.client
import itertools
import json
import os
import socket
import subprocess
import time
import tomllib
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Self

# Below the ports of outgoing connections, so that a killed node gets its own again, and apart from the product's
# default ports and those of the tests in other languages.
PORTS = range(7_500, 10_000)
# The limit ends a run that hangs, and must not be reached on a busy machine.
LIMIT_S = 300
_MOST_CLAIMS = 256

_candidates = itertools.islice(itertools.cycle(PORTS), os.getpid() * 97 % len(PORTS), None)
_claims: collections.deque[int] = collections.deque()


def free_port() -> int:
    """Find a free port, and hold its UDP twin so that no other run takes it before its server listens."""
    for port in itertools.islice(_candidates, len(PORTS)):
        with socket.socket(type=socket.SOCK_DGRAM) as claim, socket.socket() as probe, contextlib.suppress(OSError):
            claim.bind(("127.0.0.1", port))
            probe.bind(("127.0.0.1", port))
            _claims.append(claim.detach())
            if len(_claims) > _MOST_CLAIMS:
                os.close(_claims.popleft())
            return port
    raise OSError(f"there is no free port on 127.0.0.1 between {PORTS.start} and {PORTS.stop}")


def free_ports(count: int) -> list[int]:
    return [free_port() for _ in range(count)]


def port_of(address: str) -> int:
    return int(address.rpartition(":")[2])


def until(ready: Callable[[], object], what: str, limit: float = 60) -> float:
    """Return the seconds until `ready` is true."""
    begin = time.monotonic()
    while not ready():
        if time.monotonic() - begin > limit:
            raise RuntimeError(f"{what} within {limit} s: no")
        time.sleep(0.02)
    return time.monotonic() - begin


def is_ready(address: str) -> bool:
    """Ask the HTTP port of a node or a gateway, given as HOST:PORT."""
    connection = http.client.HTTPConnection(address, timeout=2)
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", "/readyz")
        return connection.getresponse().status == http.HTTPStatus.OK
    return False


class Process:
    """A server that can be killed and started again. It runs in `folder`, and logs to NAME.log there."""

    def __init__(
        self, name: str, command: Sequence[object], folder: Path, environment: dict[str, str] | None = None
    ) -> None:
        self.name = name
        self.command = list(map(str, command))
        self.folder = folder
        self.environment = environment
        self.process: subprocess.Popen[bytes] | None = None
        self._log_start = 0

    def start(self) -> None:
        with (self.folder / f"{self.name}.log").open("ab") as log:
            self._log_start = log.tell()
            self.process = subprocess.Popen(
                self.command, cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def wait(self) -> int:
        """Wait until it exits, and return its exit code."""
        assert self.process, f"{self.name} was not started"
        code = self.process.wait(LIMIT_S)
        self.process = None
        return code

    def stop(self) -> None:
        """Stop it gracefully, which must succeed."""
        assert self.process, f"{self.name} was not started"
        self.process.terminate()
        assert self.wait() == 0, f"{self.name} did not stop gracefully:\n{self.log()[-2000:]}"

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.wait()

    def wait_for(self, address: str) -> None:
        """Wait until it reports at this address that it is ready. Fail at once if it exits."""
        try:
            until(lambda: self.pid and is_ready(address), f"{self.name} is ready", LIMIT_S)
        except RuntimeError as error:
            error.add_note(self.log()[-2000:])
            raise

    def log(self) -> str:
        """Return what it has written since it was last started."""
        return (self.folder / f"{self.name}.log").read_bytes()[self._log_start :].decode(errors="replace")

    @property
    def pid(self) -> int:
        if self.process is None or self.process.poll() is not None:
            raise RuntimeError(f"{self.name} is not running:\n{self.log()[-2000:]}")
        return self.process.pid

    def memory_bytes(self, *, peak: bool = False) -> int:
        """Return its resident memory: now, or the most since it started."""
        return self._figure("status", "VmHWM:" if peak else "VmRSS:") * 1024

    def written_bytes(self) -> int:
        return self._figure("io", "write_bytes:")

    def processor_s(self) -> float:
        # The clock that clock_getcpuclockid(3) returns on Linux. The ticks in /proc are too coarse for an idle node.
        return time.clock_gettime(~self.pid << 3 | 2)

    def _figure(self, file: str, label: str) -> int:
        for line in Path(f"/proc/{self.pid}/{file}").read_text().splitlines():
            if line.startswith(label):
                return int(line.split()[1])
        raise RuntimeError(f"{self.name} has ended")


def host(ports: Sequence[int]) -> str:
    """Name a node by its client, peer and HTTP ports, as `quorate init` and `quorate member invite` take it."""
    return ":".join(map(str, ["127.0.0.1", *ports]))


class Node(Process):
    """A `quorate server` with its files in FOLDER/node-NUMBER. It runs and logs in the parent of FOLDER."""

    def __init__(
        self, program: str | Path, folder: Path, number: int, ports: Sequence[int], environment: dict[str, str]
    ) -> None:
        self.number = number
        self.ports = ports
        self.host = host(ports)
        self.endpoint = f"https://127.0.0.1:{ports[0]}"
        self.http = f"127.0.0.1:{ports[2]}"
        self.directory = folder / f"node-{number}"
        self.config = self.directory / "quorate.toml"
        super().__init__(f"node-{number}", [program, "server", "--config", self.config], folder.parent, environment)

    def wait_ready(self) -> None:
        self.wait_for(self.http)


class Cluster:
    """A cluster whose files `quorate init` writes to `folder`, unless they are there. `with` runs its nodes.

    The parent of `folder` is the home of its processes, which inherit no variable except PATH. The program is
    QUORATE_BIN unless another is given.
    """

    def __init__(self, folder: Path, *options: str, nodes: int = 3, program: str | Path | None = None) -> None:
        self.folder = folder.absolute()
        self.home = self.folder.parent
        self.program = str(program or os.environ["QUORATE_BIN"])
        self.environment = {"HOME": str(self.home), "PATH": os.environ["PATH"]}
        self.as_operator = [
            f"--cert={self.folder}/operator/operator.crt",
            f"--cert-key={self.folder}/operator/operator.key",
        ]
        self.nodes: dict[int, Node] = {}
        self.processes: list[Process] = []
        self._identity: dict[str, str] = {}
        numbers = range(1, nodes + 1)
        if not self.folder.exists():
            hosts = [f"--node={number}={host(free_ports(3))}" for number in numbers]
            self.run(
                "init", "--name=test.example/local", f"--out={self.folder}", "--listen=127.0.0.1", *hosts, *options
            )
        for number in numbers:
            self._open_node(number, self.program)

    def _open_node(self, number: int, program: str) -> Node:
        listen = tomllib.loads((self.folder / f"node-{number}/quorate.toml").read_text())["listen"]
        ports = [port_of(listen[name]) for name in ("client", "peer", "http")]
        self.nodes[number] = Node(program, self.folder, number, ports, self.environment)
        self.processes.append(self.nodes[number])
        return self.nodes[number]

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self) -> None:
        """Start the nodes that are not running, and wait until all can serve."""
        for node in self.nodes.values():
            if node.process is None:
                node.start()
        for node in self.nodes.values():
            node.wait_ready()

    def close(self) -> None:
        for process in reversed(self.processes):
            process.kill()

    def spawn(self, name: str, *command: object, **variables: str) -> Process:
        """Start another server, which ends with the cluster. A client needs `variables()`."""
        self.processes.append(process := Process(name, command, self.home, self.environment | variables))
        process.start()
        return process

    def join(self, program: str | None = None) -> Node:
        """Invite and start a node with new keys and ports. It is not yet a member."""
        ports = free_ports(3)
        invitation = self.folder / f"invitation-{ports[0]}"
        invite = [f"--authority={self.folder}/authority", f"--host={host(ports)}", f"--out={invitation}"]
        number = int(json.loads(self.operate("member", "invite", *invite, "--output=json"))["node"])
        self.run("join", f"--invite={invitation}", f"--dir={self.folder}/node-{number}", program=program)
        node = self._open_node(number, program or self.program)
        node.config.write_text(node.config.read_text().replace("0.0.0.0", "127.0.0.1"))  # noqa: S104
        node.start()
        return node

    def use_api_key(self) -> None:
        """Add the key of the notary `tests` to the variables."""
        key = self.operate("access", "add", "tests", "--role=notary", "--ledger=*")
        self._identity = {"QUORATE_API_KEY": key.strip()}

    def variables(self) -> dict[str, str]:
        """Name the cluster to clients, and to the command line."""
        client = self.folder / "client"
        return {
            "QUORATE_ENDPOINTS": ",".join(node.endpoint for node in self.nodes.values()),
            "QUORATE_POLICY": f"{client / 'default.policy'},{client / '_system.policy'}",
            "QUORATE_CACERT": str(client / "authority.crt"),
            "QUORATE_TRUST_DIR": str(self.folder / "trust"),
            "QUORATE_CONFIG": str(self.folder / "no-contexts.toml"),
            **self._identity,
        }

    def operate(self, *arguments: str) -> str:
        """Run the command line with the operator certificate, and return its output."""
        return self.run(*arguments, *self.as_operator).stdout

    def run(self, *arguments: str, check: bool = True, program: str | None = None) -> subprocess.CompletedProcess[str]:
        """Run the command line in the current directory."""
        environment = self.environment | (self.variables() if self.nodes else {})
        command = [program or self.program, *arguments]
        ran = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=LIMIT_S, check=False)
        assert ran.returncode == 0 or not check, f"{arguments}: {ran.stdout}{ran.stderr}"
        return ran


@contextlib.contextmanager
def dev_cluster(
    program: str, environment: dict[str, str], *options: str
) -> Iterator[tuple[subprocess.Popen[str], Any]]:
    """Run `quorate dev` in the environment's HOME, where it saves a context. Yield its process and its JSON output."""
    home = Path(environment["HOME"])
    command = [program, "dev", "--dir=cluster", *options, "--output=json"]
    with (
        (home / "dev.log").open("w") as log,
        subprocess.Popen(
            command, cwd=home, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True
        ) as process,
    ):
        try:
            assert process.stdout
            text = "".join(itertools.takewhile(lambda line: line != "}\n", process.stdout))
            assert text, (home / "dev.log").read_text()
            yield process, json.loads(text + "}")
        finally:
            process.terminate()
            process.communicate(timeout=60)

"""Clusters of real processes on the loopback address. Each ends only the processes that it started."""

import contextlib
import os
import random
import socket
import subprocess
import time
import urllib.error
import urllib.request
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path
    from typing import Self

READY_WITHIN = 240


def free_ports(count: int) -> list[int]:
    """Find free ports below those of outgoing connections and of the suites that run at the same time."""
    found: list[int] = []
    for port in random.sample(range(4_000, 7_000), 1_000):
        with socket.socket() as tried, contextlib.suppress(OSError):
            tried.bind(("127.0.0.1", port))
            found.append(port)
        if len(found) == count:
            return found
    raise OSError("there are no free ports")


class Cluster:
    """Three nodes, unless another number is given."""

    def __init__(self, folder: Path, *options: str, nodes: int = 3) -> None:
        self.folder = folder
        self.program = os.environ["QUORATE_BIN"]
        ports = free_ports(3 * nodes)
        self.nodes = {number: ports[number * 3 - 3 : number * 3] for number in range(1, nodes + 1)}
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self._identity: dict[str, str] = {}
        named = [f"--node={number}=127.0.0.1:{':'.join(map(str, each))}" for number, each in self.nodes.items()]
        self.run("init", "--name=test.example/python", f"--out={folder}", "--listen=127.0.0.1", *named, *options)

    def __enter__(self) -> Self:
        try:
            for number in self.nodes:
                self.start(number)
            self.wait_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for number in list(self._processes):
            self.kill(number)

    def start(self, number: int) -> None:
        config = self.folder / f"node-{number}/quorate.toml"
        with (self.folder / f"node-{number}.log").open("ab") as log:
            command = [self.program, "server", "--config", str(config)]
            self._processes[number] = subprocess.Popen(command, stdout=log, stderr=log)

    def kill(self, number: int) -> None:
        process = self._processes.pop(number)
        process.kill()
        process.wait()

    def replace(self, old: int, new: int) -> None:
        """Replace a node with a new one, which has other keys and ports."""
        ports, directory = free_ports(3), self.folder / f"node-{new}"
        invitation, host = self.folder / "invitation", f"127.0.0.1:{':'.join(map(str, ports))}"
        self.operate(
            "member", "invite", f"--authority={self.folder}/authority", f"--host={host}", f"--out={invitation}"
        )
        self.run("join", f"--invite={invitation}", f"--dir={directory}")
        config = directory / "quorate.toml"
        config.write_text(config.read_text().replace("0.0.0.0", "127.0.0.1"))  # noqa: S104
        self.start(new)
        self.operate("member", "add", str(new), "--promote")
        self.nodes[new] = ports
        self.operate("member", "remove", str(old))
        self.kill(old)
        del self.nodes[old]

    def wait_ready(self) -> None:
        """Wait until every node that runs can serve."""
        end = time.monotonic() + READY_WITHIN
        for number in self._processes:
            while not self._is_ready(number):
                assert time.monotonic() < end, (self.folder / f"node-{number}.log").read_text()[-2000:]
                time.sleep(0.1)

    def _is_ready(self, number: int) -> bool:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.nodes[number][2]}/readyz", timeout=5):
                return True
        except urllib.error.HTTPError as error:
            error.close()
            return False
        except OSError:
            return False

    def use_api_key(self) -> None:
        """Add the key of the notary `tests` to the variables."""
        key = self.operate("access", "add", "tests", "--role=notary", "--ledger=*")
        self._identity = {"QUORATE_API_KEY": key.strip()}

    def variables(self) -> dict[str, str]:
        """Name the cluster to clients, and to the command line."""
        client = self.folder / "client"
        return {
            "QUORATE_ENDPOINTS": ",".join(f"https://127.0.0.1:{ports[0]}" for ports in self.nodes.values()),
            "QUORATE_POLICY": f"{client / 'default.policy'},{client / '_system.policy'}",
            "QUORATE_CACERT": str(client / "authority.crt"),
            "QUORATE_TRUST_DIR": str(self.folder / "trust"),
            "QUORATE_CONFIG": str(self.folder / "no-contexts.toml"),
            **self._identity,
        }

    def operate(self, *arguments: str) -> str:
        """Run the command line with the operator certificate, and return its output."""
        operator = self.folder / "operator/operator"
        return self.run(*arguments, f"--cert={operator}.crt", f"--cert-key={operator}.key").stdout

    def run(self, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Run the command line."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
        environment |= self.variables() if self.folder.exists() else {}
        ran = subprocess.run(
            [self.program, *arguments],
            env=environment,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        assert ran.returncode == 0 or not check, f"{arguments}: {ran.stdout}{ran.stderr}"
        return ran

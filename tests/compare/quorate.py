"""A local cluster of Quorate nodes."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import urllib.request
from collections.abc import Iterator, Sequence
from typing import Any

from harness import Cluster, Process, is_ready, until
from machine import Party, Run, require_free, run_json, say
from shares import of_all_cores

# Who sends the load: an anonymous client without access control, a client with an API key, or one with a signing key.
WRITERS = ("unsigned", "signed", "signing-key")


class Quorate(Party):
    """A cluster as `quorate init` makes it, with the configuration that it writes, and a client with an API key."""

    name = "Quorate"
    settings = "as `quorate init` writes them: every write signed with an API key and synced on a majority, TLS everywhere"
    # A node with many keys takes long to start.
    start_limit_s = 600

    def __init__(self, program: pathlib.Path, folder: pathlib.Path, nodes: int = 3, apart: bool = False, writer: str = "signed",
                 under: Sequence[str] = (), copy_of: pathlib.Path | None = None) -> None:
        """`apart`: the nodes on the first half of the cores, the load on the others. `writer`: one of WRITERS. `under`: what runs each
        node. `copy_of`: the directory of a stopped cluster on the same file system, whose data and ports this one starts with."""
        self.program, self.folder = program, folder
        self.identity: dict[str, str] = {}
        half = max(1, (os.cpu_count() or 1) // 2)
        pins = [["taskset", "-c", cores] for cores in (f"0-{half - 1}", f"{half}-{max(half, (os.cpu_count() or 1) - 1)}")]
        on_nodes, self.on_load = pins if apart else ([], [])
        folder.mkdir()
        if copy_of:
            shutil.copytree(copy_of / "cluster", folder / "cluster", copy_function=link_or_copy)
        self.cluster = Cluster(folder / "cluster", *(["--open"] if writer == "unsigned" else []), nodes=nodes, program=program)
        own = list(self.cluster.nodes.values())
        self.clients = {node.name: node.endpoint for node in own}
        self.endpoints = list(self.clients.values())
        self.http = {node.name: f"http://{node.http}" for node in own}
        self.peer_ports = [node.ports[1] for node in own]
        if copy_of:
            require_free([port for node in own for port in node.ports])
        for node in own:
            node.command[:0] = [*on_nodes, *under]
            # Some benchmarks read the ledger's size from the metrics.
            node.environment = {**os.environ, "QUORATE_METRICS__HIDE_PRIVATE_LEDGERS": "false"}
        self.members = list(own)
        self.start()
        try:
            if writer != "unsigned":
                self.use_api_key(["--sign"] if writer == "signing-key" else [])
        except BaseException:
            self.stop()
            raise

    def ready(self, member: Process) -> bool:
        return is_ready(self.http[member.name].removeprefix("http://"))

    def environment(self, endpoints: list[str] | None = None, timeout: str = "60s") -> dict[str, str]:
        own = {"QUORATE_TIMEOUT": timeout, "QUORATE_ENDPOINTS": ",".join(endpoints or self.endpoints),
               "QUORATE_TRUST_DIR": str(self.folder / "trust")}
        return self.cluster.environment | self.cluster.variables() | own | self.identity

    @contextlib.contextmanager
    def state_cache(self, size_bytes: int) -> Iterator[None]:
        """Restarts the nodes with a state tree cache of this size, and afterwards with their own configuration."""
        def restart(configs: dict[pathlib.Path, str]) -> None:
            self.shut_down()
            for path, text in configs.items():
                path.write_text(text)
            self.start()

        own = {path: path.read_text() for path in self.folder.glob("cluster/node-*/quorate.toml")}
        restart({path: text.replace("\n[storage]\n", f"\n[storage]\nstate_cache_bytes = {size_bytes}\n") for path, text in own.items()})
        yield
        restart(own)

    def use_api_key(self, options: Sequence[str]) -> None:
        """The load comes from a principal that can read, write and create every ledger. A copy of a cluster already has its key."""
        key = self.folder / "cluster/bench.key"
        if not key.exists():
            self.operate("access", "add", "bench", "--role", "notary", "--ledger", "*", *options, "--out", key)
        self.identity = {"QUORATE_API_KEY_FILE": str(key)}

    def operate(self, *words: object, limit: int = 60) -> Any:
        return run_json([self.program, *words, *self.cluster.as_operator, "-o", "json"], limit, env=self.environment())

    def add_node(self, limit: int) -> None:
        """A new node joins, catches up within `limit` seconds, and votes."""
        self.members.append(node := self.cluster.join())
        self.operate("member", "add", str(node.number), "--promote", "--wait", f"{limit}s", limit=limit + 60)

    def load(self, options: Sequence[str], seconds: int, endpoints: list[str] | None = None, limit: int = 3_600, timeout: str = "60s",
             errors: bool = False, warm_up: str = "1s") -> Run:
        """One run of `quorate bench`. Where errors are what is looked for, they are told. Latencies are None if no call that began in
        the measured time succeeded."""
        command = [*self.on_load, self.program, "bench", *options, "--warm-up", warm_up, "--duration", f"{seconds}s", "-o", "json"]
        result = run_json(command, seconds + limit, may_fail=errors, env=self.environment(endpoints, timeout))
        if result["errors"] != "0" and not errors:
            raise RuntimeError(f"{' '.join(map(str, command))}: {result['errors']} errors, the first: {result['first_error']}")
        latency = result["latency_us"]
        written = [int(node["written_bytes_per_operation"]) for node in result["nodes"]
                   if node["written_bytes_per_operation"] is not None]
        told = {"operations": int(result["operations"]), "operations_per_second": float(result["operations_per_second"]),
                **{f"{name}_us": int(latency[name]) if latency else None for name in ("p50", "p99", "max")},
                "written_per_operation": max(written, default=0)}
        if errors:
            told |= {"refused": int(result["failures"]["refused"]), "not_sent": int(result["not_sent"] or 0),
                     "other_errors": int(result["errors"]) - int(result["failures"]["refused"])}
        return told

    def profile(self, options: Sequence[str], seconds: int) -> Run:
        """The same, with the shares of the cores meanwhile."""
        with of_all_cores([member.pid for member in self.members]) as shares:
            run = self.load(options, seconds)
        return run | shares

    def operations(self, options: Sequence[str], seconds: int) -> int:
        """How many one run of `quorate bench` did. Without a warm-up, whose work would be counted and whose operations would not."""
        command = [self.program, "bench", *options, "--warm-up", "0s", "--duration", f"{seconds}s", "-o", "json"]
        return int(run_json(command, 600, env=self.environment())["operations"])

    def metric(self, name: str) -> float:
        """Its sum over all nodes."""
        return self.sum_of_series(re.escape(name))

    def sum_of_series(self, pattern: str) -> float:
        def by(address: str) -> list[str]:
            with urllib.request.urlopen(f"{address}/metrics", timeout=60) as answer:
                return re.findall(rf"^{pattern} (\S+)", answer.read().decode(), re.MULTILINE)

        return sum(float(count) for address in self.http.values() for count in by(address))

    def calls(self, method: str, figure: str = "count") -> float:
        """How many calls of an RPC method the nodes have served, or with `sum`, in how many seconds."""
        return self.metric(f'quorate_call_seconds_{figure}{{call="{method}"}}')

    def all_calls(self) -> int:
        return int(self.sum_of_series(r"quorate_calls_total\{.*\}"))

    def proposed(self) -> float:
        """How many transactions have been put into blocks. `quorate bench` does not count those that end after its time."""
        return self.metric("quorate_block_requests_sum")

    def write_at_least(self, options: Sequence[str], least: float) -> float:
        """Repeats short runs until the cluster has taken `least` transactions since its start, and returns their number."""
        while (transactions := self.proposed()) < least:
            self.load(options, 2)
        return transactions

    def fill(self, keys: int, *options: str) -> None:
        """Writes the keys that `quorate bench --keys` uses, however long that takes."""
        say(f"writing {keys:,} keys")
        self.load(["get", "--keys", str(keys), *options], 1, limit=24 * 3_600, warm_up="0s")

    def written_per_transaction(self, options: Sequence[str], least: float) -> float:
        """Takes at least so many, finishes merging its files, and says what a node has written at most for each since its start."""
        transactions = self.write_at_least(options, least)
        self.settle()
        return max(self.written().values()) / transactions

    def tell_callgrind(self, what: str) -> None:
        """For a single node that runs under it."""
        subprocess.run(["callgrind_control", what, str(self.members[0].pid)], check=True, capture_output=True)

    def leader(self) -> Process:
        found: list[Process] = []

        def known() -> bool:
            status = run_json([self.program, "status", "-o", "json"], 60, env=self.environment())
            found[:] = [member for member in self.members
                        if status["leader"] == member.name.removeprefix("node-") and member.process is not None]
            return bool(found)

        until(known, "there is a leader")
        return found[0]

    def version(self) -> str:
        return run_version([self.program, "--version"])


def link_or_copy(source: str, target: str) -> None:
    """RocksDB never modifies a table or blob file, so copies of a cluster can share them."""
    if source.endswith((".sst", ".blob")):
        os.link(source, target)
    else:
        shutil.copy2(source, target)


@contextlib.contextmanager
def temporary(program: pathlib.Path, **how: Any) -> Iterator[Quorate]:
    """A new cluster, of which nothing is left afterwards."""
    with tempfile.TemporaryDirectory() as folder:
        party = Quorate(program, pathlib.Path(folder) / "quorate", **how)
        try:
            yield party
        finally:
            party.stop()


def run_version(command: Sequence[str | pathlib.Path]) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip().split("\n")[0]

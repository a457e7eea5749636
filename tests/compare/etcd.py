"""Three members of etcd, with certificates of an authority of their own."""

import pathlib
import ssl
import subprocess
import urllib.error
import urllib.request
from typing import Any

from harness import Process, free_ports, until
from machine import Party, Run, need, run_json

HERE = pathlib.Path(__file__).resolve().parent
QUOTA = 64 << 30
NOTHING = "there is nothing to compare with; leave out --etcd, and it is built"
BUILDS = "it builds etcd and its load generator; install it (https://go.dev/dl)"
CERTIFIES = "it makes etcd's certificates; install it (Debian: openssl)"


def check_peers(program: str | None) -> None:
    """Ends, and says who is missing, before anything is started."""
    for one, why in ((program, NOTHING), ("go", BUILDS), ("openssl", CERTIFIES)):
        if one:
            need(one, why)


def build(module: str, package: str, folder: pathlib.Path) -> pathlib.Path:
    """Takes minutes the first time; then Go has it in its cache."""
    subprocess.run([need("go", BUILDS), "build", "-o", folder / module, package], cwd=HERE / module, check=True, timeout=1800)
    return folder / module


def build_server(folder: pathlib.Path) -> pathlib.Path:
    return build("etcd-server", "go.etcd.io/etcd/server/v3", folder)


def build_load(folder: pathlib.Path) -> pathlib.Path:
    return build("etcd-load", ".", folder)


class Etcd(Party):
    name = "etcd"
    settings = "defaults (fsync on), but for room of 64 GiB instead of 2; TLS to clients and between members"

    def __init__(self, program: str | pathlib.Path | None, folder: pathlib.Path, load_program: pathlib.Path | None = None) -> None:
        folder.mkdir()
        self.folder = folder
        self.program = need(program, NOTHING) if program else build_server(folder)
        self.make_certificates(need("openssl", CERTIFIES))
        ports = free_ports(6)
        self.clients = {f"member{n}": f"https://127.0.0.1:{ports[n]}" for n in range(3)}
        self.peer_ports = ports[3:]
        peers = {f"member{n}": f"https://127.0.0.1:{ports[3 + n]}" for n in range(3)}
        cluster = ",".join(f"{name}={url}" for name, url in peers.items())
        self.members = [self.member(name, peers[name], cluster) for name in self.clients]
        self.tls = ssl.create_default_context(cafile=folder / "ca.crt")
        self.load_program = load_program or build_load(folder)
        self.start()

    def make_certificates(self, openssl: str) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        (self.folder / "names").write_text("subjectAltName=IP:127.0.0.1\n")
        for command in (
            [openssl, "req", "-x509", *key, "-keyout", "ca.key", "-out", "ca.crt", "-days", "2", "-subj", "/CN=authority",
             "-addext", "keyUsage=critical,keyCertSign"],
            [openssl, "req", *key, "-keyout", "member.key", "-out", "member.csr", "-subj", "/CN=member"],
            [openssl, "x509", "-req", "-in", "member.csr", "-CA", "ca.crt", "-CAkey", "ca.key", "-CAcreateserial",
             "-out", "member.crt", "-days", "2", "-extfile", "names"],
        ):
            subprocess.run(command, cwd=self.folder, check=True, capture_output=True, timeout=60)

    def member(self, name: str, peer: str, cluster: str) -> Process:
        client = self.clients[name]
        return Process(name, [
            self.program, "--name", name, "--data-dir", f"data-{name}", "--log-level", "error",
            "--quota-backend-bytes", QUOTA,
            "--listen-client-urls", client, "--advertise-client-urls", client,
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
            "--initial-cluster", cluster, "--initial-cluster-state", "new",
            "--cert-file", "member.crt", "--key-file", "member.key",
            "--peer-cert-file", "member.crt", "--peer-key-file", "member.key", "--peer-trusted-ca-file", "ca.crt",
        ], self.folder)

    def ready(self, member: Process) -> bool:
        try:
            answer = urllib.request.urlopen(self.clients[member.name] + "/health", timeout=2, context=self.tls)
            return b'"true"' in answer.read()
        except (urllib.error.URLError, OSError):
            return False

    def load(self, what: str, clients: int, seconds: int, limit: int = 3_600, keys: int = 100_000,
             endpoints: list[str] | None = None) -> Run:
        before = self.written()
        result: Run | None = self.ask("-what", what, "-clients", clients, "-duration", f"{seconds}s", "-keys", keys,
                                      timeout=seconds + limit, endpoints=endpoints)
        if result is None:
            return {}
        after = {member.name: member.written_bytes() for member in self.members if member.process is not None}
        done = max(1, result["operations"])
        result["written_per_operation"] = max(max(0, after[name] - before[name]) // done for name in after)
        return result

    def ask(self, *options: object, timeout: int = 60, endpoints: list[str] | None = None) -> Any:
        command = [self.load_program, "-endpoints", ",".join(endpoints or self.clients.values()), "-cacert", self.folder / "ca.crt",
                   *map(str, options)]
        return run_json(command, timeout)

    def leader(self) -> Process:
        found: list[Process] = []

        def known() -> bool:
            leader = self.ask("-what", "leader")["endpoint"]
            found[:] = [member for member in self.members
                        if self.clients[member.name] == leader and member.process is not None]
            return bool(found)

        until(known, "etcd has a leader")
        return found[0]

    def version(self) -> str:
        said = subprocess.run([self.program, "--version"], capture_output=True, text=True, check=True).stdout
        return said.split("\n")[0].replace(" Version:", "")

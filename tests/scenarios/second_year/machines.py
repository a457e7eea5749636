"""The nodes of a hardened cluster, its administrator, and the machines of its clients."""

import contextlib
import os
import re
import shutil

from harness import Node, free_ports
from shell import Shell, eventually, http

LEDGERS = ("default", "sigstore", "packages")
# The limit is for a test that would never end, and must not be reached on a busy machine.
SECONDS = 120


def wait(condition):
    return eventually(condition, SECONDS)


def install(source, target):
    """Replaces a file by renaming, so that a running process never reads half of it."""
    shutil.copy(source, temporary := target.with_name(f"{target.name}.new"))
    temporary.replace(target)


def metric(address, pattern):
    """The sum of the samples whose name and labels match."""
    text = http("GET", f"http://{address}/metrics").text
    return sum(float(value) for value in re.findall(rf"^{pattern} (\S+)$", text, re.MULTILINE))


def destroy(node):
    node.kill()
    shutil.rmtree(node.directory)


class Site(contextlib.ExitStack):
    """Every machine has its own directory and trust store. They share only the files in `public`."""

    def __init__(self, directory):
        super().__init__()
        self.dir, self.public, self.clients, self.key_ids = directory, directory / "public", {}, {}
        self.public.mkdir()
        # The nodes end last, so that the services can finish their writes.
        self.node_cleanup = self.enter_context(contextlib.ExitStack())
        self.admin = self.machine("admin")
        self.admin.env["QUORATE_CERT"] = "cluster/operator/operator.crt"
        self.admin.env["QUORATE_CERT_KEY"] = "cluster/operator/operator.key"
        self.nodes = [self.node(number) for number in (1, 2, 3)]

    def node(self, number, ports=None):
        folder = self.admin.dir / "cluster"
        node = Node(os.environ["QUORATE_BIN"], folder, number, ports or free_ports(3), self.admin.env)
        self.node_cleanup.callback(node.kill)
        return node

    def machine(self, name):
        (home := self.dir / name).mkdir()
        shell = self.enter_context(Shell(home, home))
        shell.env["QUORATE_TIMEOUT"] = "60s"
        return shell

    def node_options(self):
        return " ".join(f"--node {node.number}={node.host}" for node in self.nodes)

    def create(self):
        created = self.admin.json(f"quorate init --name year.example/2 --out cluster {self.node_options()}")
        self.start(created["cluster"])
        self.admin.sh("quorate ledger create packages")
        self.admin.sh("quorate access grant anonymous --role reader --ledger packages")

    def start(self, cluster_id):
        """Starts a new or restored cluster. Its first-day policies are never replaced while it exists."""
        self.id, self.first_day = cluster_id, self.dir / f"first-day-{cluster_id[:8]}"
        self.first_day.mkdir()
        for name in ("default.policy", "_system.policy", "authority.crt"):
            install(self.admin.dir / "cluster/client" / name, self.public / name)
        shutil.copy(self.public / "default.policy", self.first_day)
        shutil.copy(self.public / "_system.policy", self.first_day)
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_ready()
        self.announce_endpoints()

    def announce_endpoints(self):
        """This affects later commands only. A running service must find new nodes by itself."""
        for shell in (self.admin, *self.clients.values()):
            shell.env["QUORATE_ENDPOINTS"] = ",".join(node.endpoint for node in self.nodes)
            shell.env["QUORATE_CACERT"] = str(self.public / "authority.crt")
            shell.env["QUORATE_POLICY"] = f"{self.public}/default.policy,{self.public}/_system.policy"

    def client(self, name, *grants):
        """Adds a principal with grants of the form ROLE:LEDGER, and returns its machine."""
        shell = self.clients[name] = self.machine(name)
        shell.env["QUORATE_API_KEY_FILE"] = str(shell.dir / "api.key")
        first, *others = ("--role {} --ledger '{}'".format(*grant.split(":")) for grant in grants)
        self.key_ids[name] = self.admin.json(f"quorate access add {name} {first} --out {shell.dir}/api.key")["key_id"]
        for grant in others:
            self.admin.sh(f"quorate access grant {name} {grant}")
        self.announce_endpoints()
        return shell

    def issue_key(self, name):
        self.key_ids[name] = self.admin.json(f"quorate access key {name} --out next.key")["key_id"]
        (self.admin.dir / "next.key").replace(self.clients[name].dir / "api.key")

    def size(self, ledger):
        return int(self.admin.json(f"quorate checkpoint --ledger {ledger}")["size"])

"""Three real nodes, and other servers beside them, for the tests in this folder."""

import contextlib
import http.client
import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path


def until(what, problem):
    """Waits until `problem()` gives nothing. The limit is for a test that would never end, not for a slow machine."""
    end = time.monotonic() + 300
    while found := problem():
        if time.monotonic() > end:
            sys.exit(f"waited in vain for {what}: {found}")
        time.sleep(0.5)


def put_over_http(gateway, api_key, key, value, host="localhost"):
    with contextlib.closing(http.client.HTTPConnection(gateway, timeout=300)) as connection:
        headers = {"Host": host, "Authorization": f"Bearer {api_key}", "Content-Type": "application/json"}
        connection.request("PUT", f"/v1/ledgers/default/keys/{key}", json.dumps({"value": value}), headers)
        response = connection.getresponse()
        assert response.status == 200, response.read()


class Cluster(contextlib.ExitStack):
    """The files of a cluster in a new folder. What is started through it ends with the `with`."""

    def __init__(self, quorate, folder):
        super().__init__()
        self.quorate, self.folder = quorate, Path(folder)
        self.folder.mkdir()
        # A loopback address of its own, so that nobody takes a port before its server has started.
        self.host = socket.inet_ntoa((0x7F400000 + os.getpid()).to_bytes(4, "big"))
        with contextlib.ExitStack() as held:
            self.ports = [held.enter_context(socket.create_server((self.host, 0))).getsockname()[1] for _ in range(14)]
        ports = {node: [str(self.ports.pop()) for _ in range(3)] for node in (1, 2, 3)}
        self.clients = {node: f"https://{self.host}:{three[0]}" for node, three in ports.items()}
        self.http = {node: f"{self.host}:{three[2]}" for node, three in ports.items()}
        self.variables = {"HOME": str(folder), "PATH": os.environ["PATH"], "QUORATE_TIMEOUT": "2m"}
        nodes = [f"--node={node}={self.host}:{':'.join(three)}" for node, three in ports.items()]
        self.run("init", "--name", "deploy.example/test", "--out", "cluster", *nodes)
        self.run("context", "add", "test", "--endpoints", ",".join(self.clients.values()), "--cacert", "cluster/client/authority.crt",
                 "--policy", "cluster/client/default.policy,cluster/client/_system.policy")

    def __exit__(self, kind, *rest):
        for log in sorted(self.folder.glob("*.log")) if kind else []:
            print(f"-- {log.name}", *log.read_text().splitlines()[-8:], sep="\n", file=sys.stderr)
        return super().__exit__(kind, *rest)

    def address(self):
        """One for another server; there are five."""
        return f"{self.host}:{self.ports.pop()}"

    def run(self, *words, check=True):
        ran = subprocess.run([self.quorate, *words], cwd=self.folder, env=self.variables, capture_output=True, text=True)
        if check and ran.returncode:
            sys.exit(f"quorate {' '.join(words)}: {ran.stderr}")
        return ran

    def administer(self, *words):
        return self.run(*words, "--cert", "cluster/operator/operator.crt", "--cert-key", "cluster/operator/operator.key")

    def start(self, name, *command, **variables):
        with open(self.folder / f"{name}.log", "w") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=self.variables | variables, stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()

    def start_node(self, node, **variables):
        return self.start(f"node-{node}", self.quorate, "server", "--config", f"cluster/node-{node}/quorate.toml", **variables)

    def start_nodes(self, **variables):
        nodes = {node: self.start_node(node, **variables) for node in self.http}
        until("the nodes", lambda: [at for at in self.http.values() if self.run("health", "--http", at, check=False).returncode])
        return nodes

    def start_gateway(self, address, *words, **variables):
        gateway = self.start("gateway", self.quorate, *words, **variables)
        until("the gateway", lambda: gateway.poll() is None and self.run("health", "--http", address, check=False).returncode)
        assert gateway.poll() is None, "the gateway exited"
        return gateway

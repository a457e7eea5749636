"""Shells in which scenarios type commands as users do. Each stops the processes that it started."""

import contextlib
import itertools
import json
import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest
import requests

from harness import dev_cluster, free_port

ROOT = Path(__file__).resolve().parents[2]
NUMBERS = itertools.count()


def require(tool):
    if not shutil.which(tool):
        (pytest.fail if os.environ.get("QUORATE_NO_SKIP") else pytest.skip)(f"{tool} is not installed")
    return tool


def eventually(condition, seconds=60):
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := condition():
                return result
        except requests.ConnectionError:
            if time.monotonic() > deadline:
                raise
        assert time.monotonic() < deadline, "the condition did not come true"
        time.sleep(0.05)


def http(method, url, **options):
    with requests.Session() as session:
        session.trust_env = False
        return session.request(method, url, timeout=60, **options)


class Shell:
    def __init__(self, directory, home):
        self.dir, self.processes = directory, []
        self.env = {
            "HOME": str(home),
            "PATH": f"{Path(os.environ['QUORATE_BIN']).parent}:{os.environ['PATH']}",
            "COSIGN_PASSWORD": "",
            # A tool that falls back to a public service fails instead.
            "HTTPS_PROXY": f"http://127.0.0.1:{free_port()}",
            "NO_PROXY": "127.0.0.1,localhost",
        }

    def __enter__(self):
        return self

    def __exit__(self, *_):
        while self.processes:
            process = self.processes.pop()
            process.terminate()
            process.communicate(timeout=60)

    def run(self, command, code=0):
        options = {"cwd": self.dir, "env": self.env, "input": "", "capture_output": True, "text": True}
        ran = subprocess.run(["bash", "-ec", command], timeout=900, **options)
        assert code in (None, ran.returncode), f"{command}: exit code {ran.returncode}\n{ran.stdout}{ran.stderr}"
        return ran

    def sh(self, command, code=0):
        ran = self.run(command, code)
        return ran.stdout + ran.stderr

    def json(self, command, code=0):
        return json.loads(self.run(f"{command} -o json", code).stdout)

    def write(self, name, content):
        (self.dir / name).write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())

    def read(self, name):
        return (self.dir / name).read_bytes()

    def start(self, command):
        """Starts a server. Its standard error is in the file `process.log`."""
        log = self.dir / f"process-{next(NUMBERS)}.log"
        with log.open("w") as errors:
            streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": errors, "text": True}
            process = subprocess.Popen(["bash", "-c", f"exec {command}"], cwd=self.dir, env=self.env, **streams)
        process.log = log
        self.processes.append(process)
        return process

    def gateway(self, options, port=0):
        process = self.start(f"quorate gateway --listen 127.0.0.1:{port} {options}")
        line = process.stdout.readline()
        assert line.startswith("listening on"), process.log.read_text()
        process.url = line.split()[-1]
        return process


class Cluster(Shell):
    """The shell in which `quorate dev` runs. `dev` is its JSON output."""

    def __init__(self, directory, nodes=3, options=""):
        super().__init__(directory, directory)
        self.running = contextlib.ExitStack()
        started = dev_cluster(os.environ["QUORATE_BIN"], self.env, f"--nodes={nodes}", *options.split())
        self.process, self.dev = self.running.enter_context(started)

    def __exit__(self, *_):
        with self.running:
            super().__exit__()


class Workspace(Shell):
    """An administrator's shell, whose default ledger is a new one."""

    def __init__(self, cluster, directory, ledger=None):
        super().__init__(directory, cluster.dir)
        self.cluster, self.ledger = cluster, ledger or f"ledger-{next(NUMBERS)}"
        if not ledger:
            self.sh(f"quorate ledger create {self.ledger}")
        self.env["QUORATE_LEDGER"] = self.ledger

    def principal(self, role, options=""):
        """Adds a principal, and returns its name, which is also the file of its key."""
        name = f"{role}-{next(NUMBERS)}"
        self.sh(f"quorate access add {name} --role {role} --out {name} {options}")
        return name

    def connection(self, endpoints=None):
        """The options of a client that has no context."""
        dev = self.cluster.dev
        endpoints, policies = endpoints or ",".join(dev["endpoints"]), ",".join(dev["policies"])
        return f"--endpoints {endpoints} --cacert {dev['cacert']} --policy {policies}"

    def reader(self, *more_ledgers):
        """The options of a client that may only read, as the manual sets up a gate."""
        name = self.principal("reader")
        for ledger in more_ledgers:
            self.sh(f"quorate access grant {name} --role reader --ledger {ledger}")
        return f"{self.connection()} --api-key-file {self.dir / name}"

    def sbom(self, *purls):
        """Writes sbom.json, and returns its content."""
        components = [{"type": "library", "name": purl, "purl": purl} for purl in purls]
        self.write("sbom.json", sbom := {"bomFormat": "CycloneDX", "specVersion": "1.5", "components": components})
        return sbom

    def registry(self, private=False):
        """All registries of a workspace have the same images. A private one accepts `ci` with the password `secret`."""
        address = f"127.0.0.1:{free_port()}"
        storage = {"filesystem": {"rootdirectory": str(self.dir / "registry")}}
        settings = {"version": "0.1", "storage": storage, "http": {"addr": address}}
        if private:
            self.write("htpasswd", b"ci:$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW")
            settings["auth"] = {"htpasswd": {"realm": "test", "path": str(self.dir / "htpasswd")}}
        self.write("registry.yml", settings)
        self.start(f"{require('docker-registry')} serve registry.yml >&2")
        eventually(lambda: http("GET", f"http://{address}/v2/").status_code == (401 if private else 200))
        return address

"""Everything that is attached to the cluster, each with only the rights that the manual gives it."""

import contextlib
import sqlite3
import time

from harness import free_port, is_ready
from second_year.machines import LEDGERS, SECONDS, metric, wait
from shell import http, require

GATE_POLICY = b"""ledger = "default"

[approvals]
authors = ["ci"]
sigstore = ["release", "contractor"]
"""


class Service:
    """A process that only a restore may restart."""

    def start(self, options=""):
        self.process = self.shell.start(f"{self.command()} {options} >&2")

    def stop(self):
        self.assert_running()
        self.process.terminate()
        self.process.wait(SECONDS)

    def assert_running(self):
        assert self.process.poll() is None, f"{self.command()} has exited:\n{self.process.log.read_text()}"

    def wait(self, condition):
        try:
            wait(lambda: self.process.poll() is not None or condition())
        except AssertionError:
            raise AssertionError(f"{self.command()} is stuck:\n{self.process.log.read_text()}") from None
        self.assert_running()


class Gateway(Service):
    def __init__(self, site):
        self.address = f"127.0.0.1:{free_port()}"
        self.url, self.files = f"http://{self.address}", site.dir / "sigstore"
        site.admin.sh(f"quorate sigstore create --url {self.url} --out {self.files}")
        self.shell = site.client("gateway", "notary:sigstore")

    def command(self):
        return f"quorate gateway --api --sigstore-key {self.files}/log.key --listen {self.address}"

    def checkpoint(self):
        return http("GET", f"{self.url}/api/v2/checkpoint")

    def wait_until_signing(self):
        self.wait(lambda: self.checkpoint().status_code == 200)

    def get(self, key, caller):
        headers = {"Authorization": f"Bearer {caller.read('api.key').decode().strip()}"}
        return http("GET", f"{self.url}/v1/ledgers/default/keys/{key}", headers=headers)


class Appender(Service):
    def __init__(self, site):
        self.shell = site.client("appender", "writer:default")
        self.shell.write("app.log", b"")

    def command(self):
        return "quorate append --stream app --file app.log --follow"

    def log(self, line):
        with (self.shell.dir / "app.log").open("a") as file:
            print(line, file=file)


class Mirror(Service):
    def __init__(self, site):
        self.shell = site.client("mirror", "reader:default")

    def command(self):
        return "quorate mirror sqlite:mirror.db"

    def size(self):
        try:
            with contextlib.closing(sqlite3.connect(f"file:{self.shell.dir}/mirror.db?mode=ro", uri=True)) as database:
                return max((size for (size,) in database.execute("SELECT size FROM copy_status")), default=0)
        except sqlite3.OperationalError:  # The mirror is still creating the file, or is rewriting it.
            return 0

    def files(self):
        return list(self.shell.dir.glob("mirror.db*"))

    def content(self):
        content = b""
        for file in self.files():
            with contextlib.suppress(FileNotFoundError):
                content += file.read_bytes()
        return content


class Auditor(Service):
    def __init__(self, site, gateway):
        self.shell = site.client("auditor", "auditor:*", "reader:sigstore")
        self.address, self.gateway = f"127.0.0.1:{free_port()}", gateway

    def command(self):
        log = f"--sigstore-log sigstore --sigstore-url {self.gateway.url}"
        return f"quorate audit --dir audit --all-ledgers {log} --listen {self.address} --show-private-ledgers"

    def size(self, ledger):
        return metric(self.address, f'quorate_audit_size{{ledger="{ledger}"}}')

    def agreeing_replicas(self):
        return metric(self.address, 'quorate_audit_replicas{ledger="default",standing="agrees"}')


class Backup(Service):
    def __init__(self, site):
        self.site, self.shell, self.address = site, site.client("backup", "reader:*"), f"127.0.0.1:{free_port()}"
        self.identity = site.admin.dir / "backup.key"
        site.admin.sh(
            f"{require('age-keygen')} -o backup.key && age-keygen -y backup.key > {self.shell.dir}/recipients"
        )

    @property
    def dir(self):
        """Each cluster has its own."""
        return self.shell.dir / f"continuous-{self.site.id[:8]}"

    def command(self):
        return f"quorate backup create --out {self.dir} --recipients-file recipients --follow --listen {self.address}"

    def holds_writes_until(self, moment):
        return time.monotonic() - moment > metric(self.address, "quorate_backup_lag_seconds") > 0


class PublicReader:
    """It has no key, and knows only the published file and the fingerprint that it was told on the first day."""

    def __init__(self, site):
        self.site, self.shell, self.fingerprints = site, site.machine("public-reader"), {}

    def subscribe(self):
        """The file holds the CA certificate, so it is published again when that changes."""
        file = self.site.public / "packages.json"
        keep = "--keep-policy" if self.site.id in self.fingerprints else ""
        published = self.site.admin.json(f"quorate policy publish --ledger packages --out {file} {keep}")
        if self.site.id not in self.fingerprints:
            self.site.admin.sh(f"quorate policy export --ledger packages --out {self.site.first_day}/packages.policy")
        fingerprint = self.fingerprints.setdefault(self.site.id, published["fingerprint"])
        if "QUORATE_CONTEXT" in self.shell.env:
            self.shell.sh(f"quorate context remove {self.shell.env.pop('QUORATE_CONTEXT')}")
        self.shell.sh(f"quorate context add packages --from {file} --fingerprint {fingerprint}")
        self.shell.env["QUORATE_CONTEXT"] = "packages"


class Gate:
    def __init__(self, site):
        self.shell = site.client("gate", "reader:default", "reader:sigstore")
        self.shell.write("gate.toml", GATE_POLICY)

    def decide(self, artifacts, options=""):
        """Returns, for each artifact, whether it is allowed and the rules that it fails."""
        command = f"quorate authenticate {' '.join(map(str, artifacts))} --gate gate.toml {options}"
        decision = self.shell.json(command, code=None)
        assert not any(it["reused"] for it in decision["artifacts"]), "the gate did not reach the cluster"
        results = [(it["allowed"], {refusal["rule"] for refusal in it["refusals"]}) for it in decision["artifacts"]]
        return dict(zip(artifacts, results, strict=True))


class Services:
    def __init__(self, site):
        self.site = site
        self.gateway, self.appender, self.mirror = Gateway(site), Appender(site), Mirror(site)
        self.auditor, self.backup = Auditor(site, self.gateway), Backup(site)
        self.gate, self.public_reader = Gate(site), PublicReader(site)
        self.processes = [self.gateway, self.appender, self.mirror, self.auditor, self.backup]
        self.public_reader.subscribe()
        self.gateway.start()
        self.gateway.wait_until_signing()
        for service in self.processes[1:]:
            service.start()

    def catch_up(self):
        """Waits until the mirror, the auditor and the backup have everything that is certified now."""
        moment, sizes = time.monotonic(), {ledger: self.site.size(ledger) for ledger in LEDGERS}
        auditor = self.auditor
        self.gateway.wait(lambda: is_ready(self.gateway.address))
        self.mirror.wait(lambda: self.mirror.size() >= sizes["default"])
        auditor.wait(lambda: all(auditor.size(ledger) >= size for ledger, size in sizes.items()))
        auditor.wait(lambda: is_ready(auditor.address) and auditor.agreeing_replicas() == 3)
        self.backup.wait(lambda: self.backup.holds_writes_until(moment))
        for service in self.processes:
            service.assert_running()

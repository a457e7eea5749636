"""The daily work of the cluster's users, and a record of what they were promised."""

import json
import secrets
from dataclasses import dataclass
from pathlib import Path

from shell import require


@dataclass
class Receipt:
    file: Path
    policy: Path
    subject: str


@dataclass
class Round:
    """What one round has issued. The next round untrusts `recorded` and erases `person`."""

    signed: Path
    recorded: Path
    person: str
    receipt: Receipt


class Work:
    def __init__(self, site, services):
        self.site, self.services, self.cosign = site, services, require("cosign-3.0.4")
        self.ci = site.client("ci", "builder:default", "writer:packages")
        self.app = site.client("app", "writer:default", "reader:default")
        self.security = site.client("security", "notary:default")
        self.eraser = site.client("retention", "eraser:default", "auditor:default")
        self.outsider = site.machine("outsider")
        self.latest, self.receipts = None, []
        self.bundles = {}  # The name of the cosign key that signed each artifact.
        self.trusted, self.refused = [], {}  # Refused artifacts have the rule that they must fail.
        self.values, self.erased_values = {}, {}
        self.lines, self.erased_lines = [], 0
        self.log_size = 0
        for signer in ("release", "contractor"):
            site.admin.sh(f"quorate sigstore allow {signer} --key {self.new_cosign_key(signer)}")
        self.release_key = "release"
        self.contracted = self.sign(self.artifact("contracted"), "contractor")
        self.malware = self.artifact("malware")
        self.security.sh(f"quorate untrust {self.malware} --reason backdoor")
        self.refused[self.malware] = "untrusted"

    def new_cosign_key(self, name):
        self.ci.sh(f"{self.cosign} generate-key-pair --output-key-prefix {name}")
        return self.ci.dir / f"{name}.pub"

    def artifact(self, name):
        self.ci.write(name, secrets.token_bytes(32))
        return self.ci.dir / name

    def sign_blob(self, artifact, key, code=0):
        files = self.services.gateway.files
        config = f"--signing-config {files}/signing_config.json --trusted-root {files}/trusted_root.json"
        command = f"{self.cosign} sign-blob {artifact} --yes --key {key}.key --bundle {artifact}.json {config}"
        return self.ci.sh(command, code)

    def sign(self, artifact, key):
        self.sign_blob(artifact, key)
        self.bundles[artifact] = key
        self.trusted.append(artifact)
        self.log_size += 1
        return artifact

    def refuse(self, artifact, rule):
        self.trusted.remove(artifact)
        self.refused[artifact] = rule

    def keep_receipt(self, shell, command, subject, ledger="default"):
        """Each receipt has its own directory, so it has only the membership file that it was issued with."""
        (directory := shell.dir / f"receipt-{len(self.receipts)}").mkdir()
        option = (
            f"--receipt-dir {directory}"
            if command.startswith("quorate notarize")
            else f"--receipt {directory}/it.tlog-proof"
        )
        shell.sh(f"{command} --ledger {ledger} {option}")
        (file,) = directory.glob("*.tlog-proof")
        self.receipts.append(Receipt(file, self.site.first_day / f"{ledger}.policy", subject))
        return self.receipts[-1]

    def events(self):
        lines = self.app.run("quorate events --stream app -o json").stdout.splitlines()
        return [event["value"] and event["value"]["utf8"] for event in map(json.loads, lines)]

    def append_lines(self, count):
        for _ in range(count):
            self.lines.append(f"line {len(self.lines)} {secrets.token_hex(16)}")
            self.services.appender.log(self.lines[-1])
        self.services.appender.wait(lambda: len(self.events()) >= len(self.lines))

    def withdraw(self, earlier):
        self.security.sh(f"quorate untrust {earlier.recorded} --reason vulnerable")
        self.refuse(earlier.recorded, "untrusted")
        self.eraser.sh(f"quorate erase {earlier.person} --revision 1 --i-understand {earlier.person}")
        self.erased_values[earlier.person] = self.values.pop(earlier.person)

    def do_round(self):
        if self.latest:
            self.withdraw(self.latest)
        name = secrets.token_hex(4)
        signed = self.sign(self.artifact(f"signed-{name}"), self.release_key)
        self.trusted.append(recorded := self.artifact(f"recorded-{name}"))
        self.keep_receipt(self.ci, f"quorate notarize {recorded}", str(recorded))
        person, package = f"person-{name}", f"package-{name}"
        self.values[person] = secrets.token_hex(16)
        receipt = self.keep_receipt(self.app, f"quorate put {person} {self.values[person]}", f"--key {person}")
        self.ci.sh(f"quorate put {package} released --ledger packages")
        self.keep_receipt(self.services.public_reader.shell, f"quorate get {package}", f"--key {package}", "packages")
        self.append_lines(3)
        self.latest = Round(signed, recorded, person, receipt)

    def lose_round(self):
        """A restore loses the last round's approvals and values. Its refusals, receipts and bundles must survive."""
        lost, self.latest = self.latest, None
        self.refuse(lost.signed, "unknown")
        self.refuse(lost.recorded, "unknown")
        del self.values[lost.person]
        self.log_size -= 1
        return lost

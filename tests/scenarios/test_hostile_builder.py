"""A builder writes arbitrary legal values. A gateway and the notary's commands, each with 512 MiB, must cope.

`make long NAME=hostile-builder` runs it with several seeds, and with values up to every limit.
"""

import hashlib
import json
import os
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from shell import http
from signing import b64

# Without this setting, jemalloc keeps the address ranges that it has freed, and the limit would count them.
CAP = "ulimit -c 0 -d 524288; export MALLOC_CONF=retain:false"
MAX_VALUE, PART, MAX_DOCUMENT = 4 << 20, 512 << 10, 128 << 20


def sha256(data):
    return hashlib.sha256(data.encode()).hexdigest()


def bearer(work, principal):
    return {"Authorization": f"Bearer {work.read(principal).decode().strip()}"}


def filled(start, item, end, size):
    """JSON of about this length, with as many items as fit."""
    count = max(1, (size - len(start) - len(end)) // (len(item(0)) + 1))
    return start + ",".join(map(item, range(count))) + end


class Builder:
    """Writes keys directly, as a thief with a modified client would."""

    def __init__(self, work, seed, is_long):
        self.work, self.draw, self.is_long = work, random.Random(seed), is_long
        self.name = work.principal("builder")
        # The JSON API has no amendments, so replacing a value takes this role.
        work.sh(f"quorate access grant {self.name} --role writer --ledger {work.ledger}")
        self.keys = f"{work.gateway('--api').url}/v1/ledgers/{work.ledger}/keys"

    def put(self, key, value):
        body = {"value": {"base64": b64(value.encode())}}
        response = http("PUT", f"{self.keys}/{key}", json=body, headers=bearer(self.work, self.name))
        assert response.status_code == 200, response.text

    def size(self, limit, in_short_run):
        return self.draw.choice([limit, limit // 3]) if self.is_long else in_short_run

    def record(self, digest, metadata):
        return f'{{"Name":"a","Kind":"file","Size":1,"Hash":"{digest}","Metadata":{{{metadata}}},"Status":"trusted"}}'

    def records(self, digest):
        item = self.draw.choice([lambda _: '{"":0}', lambda _: "[]", lambda _: f'"{"x" * 1000}"'])
        value = self.record(digest, filled('"a":[', item, "]", self.size(MAX_VALUE, MAX_VALUE) - 200))
        for _ in range(self.size(80, 2)):
            self.put(digest, value)

    def aliases(self, digest):
        field, other = self.draw.sample(["known_as", "refers_to"], 2)
        for write in range(self.size(6, 1)):
            item = self.draw.choice([lambda n, w=write: f'"pkg:a/{w}@{n:06}"', lambda n, w=write: f'"hash:{w}{n:063}"'])
            value = filled(f'{{"{other}":[],"{field}":[', item, "]}", self.size(MAX_VALUE, 50_000))
            self.put(f"notary/digest/{digest}", value)

    def ranges(self, digest):
        self.put(digest, self.record(digest, f'"purl":"pkg:npm/{digest}@1.0.0"'))
        start = f'[{{"advisory":"A","package":"pkg:npm/{digest}","status":"untrusted","versions":"vers:npm/'
        key = "notary/range/" + sha256(f"quorate name v1\nnpm/{digest}")
        for _ in range(self.size(6, 1)):
            versions = "|".join(f"2.0.{n}" for n in range(self.size(MAX_VALUE, 100_000) // 12))
            self.put(key, f'{start}{versions}"}}]')

    def store(self, prefix, text):
        for number, start in enumerate(range(0, len(text), PART)):
            self.put(f"{prefix}/{sha256(text)}/{number}", text[start : start + PART])

    def sbom(self):
        salt = self.draw.randrange(1000)
        items = [lambda _: "{}", lambda n: f'{{"purl":"pkg:npm/{salt}-{n:08}@1"}}', lambda _: '{"hashes":[]}']
        item = self.draw.choice(items if self.is_long else items[:1])
        size = self.draw.choice([MAX_DOCUMENT - 500, 9 << 20, 3 << 20]) if self.is_long else 3 << 20
        return filled('{"bomFormat":"CycloneDX","components":[', item, "]}", size)

    def attached(self, digest):
        for _ in range(self.size(3, 1)):
            self.store("sbom", text := self.sbom())
            self.put(digest, self.record(digest, f'"sbom.sha256":"{sha256(text)}","sbom.size":"{len(text)}"'))

    def attested(self, digest):
        text = f'{{"predicateType":"https://cyclonedx.org/bom","predicate":{self.sbom()}}}'
        self.store("attestation-document", text)
        self.put(f"attestation/{digest}/{sha256(text)}", json.dumps({"size": len(text)}))
        for number in range(self.size(80, 1)):
            self.put(f"attestation/{digest}/{number:064}", "x" * self.size(MAX_VALUE, MAX_VALUE))

    def marker(self, _):
        for _ in range(self.size(20, 2)):
            self.put("notary/indexed", "x" * MAX_VALUE)


@pytest.mark.parametrize("seed", os.environ.get("QUORATE_SEEDS", "1").split())
def test_a_builder_ends_no_process_and_blocks_no_refusal(work, seed):
    builder = Builder(work, seed, "QUORATE_SEEDS" in os.environ)
    attacks = [builder.records, builder.aliases, builder.ranges, builder.attached, builder.attested, builder.marker]
    names = ["bystander", *(attack.__name__ for attack in attacks)]
    for name in names:
        work.write(name, name.encode())
    work.sh(f"quorate notarize {' '.join(names)}")
    for attack in builder.draw.sample(attacks, len(attacks)):
        attack(sha256(attack.__name__))

    reader, notary = work.principal("reader"), work.principal("notary")
    gateway = work.start(f"bash -c '{CAP}; exec quorate gateway --api --listen 127.0.0.1:0'")
    url = f"{gateway.stdout.readline().split()[-1]}/v1/ledgers/{work.ledger}/authenticate"

    def statuses(*names):
        body = {"artifacts": [{"id": f"sha256:{sha256(name)}"} for name in names]}
        response = http("POST", url, json=body, headers=bearer(work, reader))
        assert response.status_code == 200, response.text
        return [artifact["status"] for artifact in response.json()["artifacts"]]

    with ThreadPoolExecutor(len(names)) as pool:
        alone = [status for (status,) in pool.map(statuses, names)]
    assert statuses(*names) == alone
    assert (alone[0], alone[names.index("attested")], alone[-1]) == ("trusted", "invalid", "trusted")

    withdrawn = builder.draw.sample(names[1:], 3)
    work.sh(f"{CAP}; quorate untrust {' '.join(withdrawn)} --api-key-file {notary}")
    work.sh(f"{CAP}; quorate authenticate {withdrawn[0]} --break-glass test", code=4)
    work.sh(
        f"{CAP}; quorate retract --author {builder.name} --since 1d --i-understand {builder.name} --reason stolen "
        f"--api-key-file {notary}"
    )
    assert statuses(*names) == ["untrusted" if name in withdrawn else "trusted" for name in names]
    assert gateway.poll() is None, gateway.log.read_text()

"""The page docs/releases.md, and the events that `impact --follow` posts."""

import base64
import contextlib
import http.server
import json
import re
import shutil
import threading

import pytest
from standardwebhooks import Webhook, WebhookVerificationError

from shell import ROOT, eventually
from shell import http as request

SECRET = "whsec_" + base64.b64encode(bytes(range(32))).decode()


def without_times(text):
    return re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME", text)


def test_the_commands_in_the_manual(work):
    shutil.copytree(ROOT / "examples/incident", work.dir, dirs_exist_ok=True)
    work.write("printed", b"")
    work.sh("echo probe >probe && quorate notarize probe")
    work.env["BUILDER"] = work.json("quorate explain probe")["artifacts"][0]["approvals"][0]["author"]

    def has_printed(lines):
        return set(without_times(lines).splitlines()) <= set(without_times(work.read("printed").decode()).splitlines())

    blocks = re.findall(r"^```(\w+)\n(.*?)^```", (ROOT / "docs/releases.md").read_text(), re.DOTALL | re.MULTILINE)
    for kind, block in blocks:
        if kind == "text":
            eventually(lambda block=block: has_printed(block))
        for line in block.replace("\\\n", "").splitlines() if kind == "sh" else []:
            code = re.search(r"exit code (\d+)", line)
            if line.endswith("&"):
                work.start(f"{line.removesuffix('&')} >>printed")
            else:
                work.sh(f"exec >>printed; {line}", int(code[1]) if code else 0)
    (statement,) = json.loads(work.read("shop.vex.json"))["statements"]
    assert (statement["vulnerability"]["name"], statement["status"]) == ("DEMO-1", "affected")
    assert "no release of shpo" in work.sh("quorate impact --product shpo", 4)
    assert "is withdrawn" in work.sh("quorate notarize 2.4.2/ --release shop@2.4.1", 4)


@contextlib.contextmanager
def receiver(statuses):
    """Yields the URL of a webhook that responds with these statuses and then with 204, and the requests to it."""
    requests = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            requests.append((self.rfile.read(int(self.headers["content-length"])), dict(self.headers)))
            self.send_response(statuses.pop(0) if statuses else 204)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/hook", requests
        server.shutdown()


def test_a_signed_event_is_repeated_until_the_webhook_accepts_it(work):
    work.write("secret", f"\ufeff{SECRET}\r\n".encode())
    work.sh("echo app >app && quorate notarize app --release shop@1 && quorate release withdraw shop@1")
    with receiver([500, 302]) as (url, requests):
        follow = f"quorate impact --follow --webhook {url} --webhook-secret-file"
        assert "24 bytes" in work.sh(f"echo c2hvcnQ= >weak && {follow} weak", 2)
        first = work.start(f"{follow} secret")
        eventually(lambda: "responded with 500" in first.log.read_text())
        first.kill()
        first.wait()
        work.start(f"{follow} secret")
        eventually(lambda: len(requests) >= 3)
        work.sh("quorate notarize pkg:release/shop@1 --retrust")
        eventually(lambda: len(requests) >= 4)
    events = [Webhook(SECRET).verify(body, headers) for body, headers in requests]
    assert [(it["cursor"], it["event"]) for it in events] == [("1", "release_affected")] * 3 + [("2", "release_clear")]
    assert [headers["webhook-id"] for _, headers in requests] == [events[0]["id"]] * 3 + [events[3]["id"]]
    body, headers = requests[0]
    with pytest.raises(WebhookVerificationError):
        Webhook(SECRET).verify(body.replace(b"shop", b"tool"), headers)


def test_the_json_api_shows_the_impact_only_to_readers_of_the_ledger(work):
    work.sbom("pkg:npm/left@1.0.0")
    work.sh("echo app >app && quorate notarize app --release shop@1 --sbom sbom.json")
    url = f"{work.gateway('--api').url}/v1/ledgers/{work.ledger}/impact"
    reader, verifier = (work.read(work.principal(role)).decode().strip() for role in ["reader", "verifier"])

    def post(key, **body):
        return request("POST", url, json=body, headers={"Authorization": f"Bearer {key}"})

    assert post(reader).json()["artifacts"] == []
    work.sh("quorate untrust 'pkg:npm/left@*' --advisory DEMO-1")
    found, expected = post(reader, subjects=["DEMO-1"], product="shop").json(), work.json("quorate impact DEMO-1")
    assert [found["artifacts"], found["releases"]] == [expected["artifacts"], expected["releases"]]
    assert found["releases"][0]["release"] == "shop@1"
    refused = [
        post(verifier),
        post(reader, subjects=["DEMO-2"]),
        post(reader, product="shpo"),
        post(reader, product=""),
    ]
    assert [it.status_code for it in refused] == [403, 404, 404, 400]

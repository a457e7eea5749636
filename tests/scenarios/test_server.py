"""TLS, limits, probes, shutdown, outages and lying nodes."""

import os
import re
import signal
import socket
from http.client import HTTPConnection

from harness import free_port
from shell import ROOT, Cluster, eventually, http, require
from signing import Key


def start_put(gateway, path, headers):
    """Sends a request up to the last byte of its body."""
    connection = HTTPConnection(gateway.url.removeprefix("http://"), timeout=60)
    connection.request(
        "PUT", path, b'{"value":""', {"Content-Length": "12", "Content-Type": "application/json"} | headers
    )
    return connection


def test_nothing_is_served_unless_it_is_configured(work):
    assert "--api" in work.sh("quorate gateway", 2)
    assert "--insecure-http" in work.sh("quorate gateway --api --listen 0.0.0.0:0", 2)


def test_readiness_needs_a_working_connection(work):
    work.sh("quorate init --name other.example --node 1=127.0.0.1 --out other")
    url = work.gateway("--api --cacert other/client/authority.crt").url
    eventually(lambda: "certificate" in http("GET", f"{url}/readyz").text)
    url = work.gateway("--api").url
    eventually(lambda: http("GET", f"{url}/readyz"))


def test_the_options_set_the_limits(work):
    gateway, path = work.gateway("--api --max-body-bytes 100 --request-timeout 1s"), "/v1/ledgers/default/keys/k"
    assert "--max-body-bytes" in http("PUT", gateway.url + path, data=b"x" * 101).json()["detail"]
    assert b"--request-timeout" in start_put(gateway, path, {}).getresponse().read()
    url = work.gateway("--api --rate-limit 1").url
    eventually(lambda: http("GET", f"{url}/v1/openapi.yaml").status_code == 429)


def test_a_renewed_certificate_is_used_without_a_restart(work):
    issue = f"{require('openssl')} req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=gateway"
    issue += " -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt"
    work.sh(f"{issue}; cp tls.crt old.crt")
    gateway = work.gateway("--api --tls-cert tls.crt --tls-key tls.key")
    work.write("tls.crt", b"half written")
    eventually(lambda: "stays in use" in gateway.log.read_text())
    assert http("GET", f"{gateway.url}/livez", verify=str(work.dir / "old.crt")).ok
    work.sh(issue)
    eventually(lambda: http("GET", f"{gateway.url}/livez", verify=str(work.dir / "tls.crt")))


def test_shutdown_finishes_requests_in_progress(work):
    port = free_port()
    gateway, key = work.gateway("--api --shutdown-delay 2s", port), work.read(work.principal("writer")).strip()
    connection = start_put(gateway, f"/v1/ledgers/{work.ledger}/keys/k", {"Authorization": b"Bearer " + key})
    eventually(lambda: http("GET", f"{gateway.url}/readyz"))
    gateway.terminate()
    eventually(lambda: "stopping" in http("GET", f"{gateway.url}/readyz").text)
    eventually(lambda: socket.socket().connect_ex(("127.0.0.1", port)) != 0)
    connection.send(b"}")
    assert connection.getresponse().status == 200
    assert gateway.wait(60) == 0


def test_an_open_cluster_that_lies_and_then_fails(tmp_path):
    with Cluster(tmp_path, nodes=1) as cluster:
        node, path = cluster.dev["nodes"][0], "v1/ledgers/default/keys/k"
        url = f"{cluster.dev['gateway']['url']}/{path}"
        assert http("PUT", url, json={"value": "v"}).ok
        for header in [{"Host": "rebound.example"}, {"Origin": "https://site.example"}]:
            assert http("GET", url, headers=header).status_code == 401

        options = f"--config {node['config']} --upstream {node['endpoint'][8:]} --key k"
        liar = cluster.start(f"quorate-liar clients --lie false-absence {options}").stdout.readline().split()[-1]
        deceived = cluster.gateway(f"--api --endpoints https://{liar} --trust-dir deceived")
        assert http("GET", f"{deceived.url}/{path}").json()["reason"] == "unverified"
        assert "quorate_gateway_verification_failures_total 1" in http("GET", f"{deceived.url}/metrics").text

        request = Key(cluster, "me").request(b"app")
        assert [it["name"] for it in cluster.json("quorate ledger list")["ledgers"]] == ["default"]
        cluster.sh("quorate sigstore create --url http://127.0.0.1 --out log")
        cluster.sh("quorate sigstore allow me --key me.pub")
        os.kill(node["pid"], signal.SIGSTOP)
        try:
            url = cluster.gateway("--api --sigstore-key log/log.key --timeout 1s").url
            assert [http("GET", f"{url}/{it}").status_code for it in ["livez", "readyz", path]] == [200, 503, 503]
            assert http("POST", f"{url}/api/v2/log/entries", json=request).status_code == 503
        finally:
            os.kill(node["pid"], signal.SIGCONT)
        eventually(lambda: http("GET", f"{url}/readyz"))
        eventually(lambda: http("POST", f"{url}/api/v2/log/entries", json=request).status_code in (201, 409))


def test_the_commands_in_the_manual(tmp_path):
    with Cluster(tmp_path, nodes=1) as cluster:
        cluster.env |= {"GATEWAY": cluster.dev["gateway"]["url"], "LOG": cluster.dev["gateway"]["sigstore_dir"]}
        cluster.sh('echo app >app.tar.gz; echo \'{"bomFormat": "CycloneDX"}\' >app.cdx.json')
        require("curl")
        for page in ["docs/sigstore.md", "docs/http-api.md"]:
            blocks = re.findall(r"^```sh\n(.*?)^```", (ROOT / page).read_text(), re.S | re.M)
            assert blocks, page
            for line in "".join(blocks).replace("\\\n", "").splitlines():
                code = re.search(r"exit code (\d+)", line)
                cluster.sh(re.sub("^cosign", require("cosign-3.0.4"), line), int(code[1]) if code else 0)

"""A customer with only a trust file and a static web server sees a release, and then its withdrawal."""

import functools
import http.server
import threading

import pytest

from shell import Shell, eventually


@pytest.fixture
def url(work):
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=work.dir / "www")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_a_customer_sees_a_withdrawal_and_refuses_the_earlier_status(work, url):
    work.sh("echo 1 > shop.tar.gz && echo 2 > other.tar.gz")
    work.sh("quorate notarize shop.tar.gz --release shop@2.4.1 && quorate release approve shop@2.4.1 shop.tar.gz")
    work.sh(f"quorate ledger create {work.ledger}.status")
    key = work.principal("reader", f"--ledger {work.ledger}")
    for role in ["reader", "writer"]:
        work.sh(f"quorate access grant {key} --role {role} --ledger {work.ledger}.status")
    publisher = work.start(f"quorate release publish shop --to www --follow --api-key-file {key}")
    assert publisher.stdout.readline().startswith("wrote www/shop.status"), publisher.log.read_text()
    earlier = work.read("www/shop.status")

    customer = Shell(work.dir, work.dir / "customer")
    verify = f"quorate verify --status {url} --trust www/shop.trust"
    assert "shop.tar.gz: published (shop@2.4.1)" in customer.sh(f"{verify} shop.tar.gz")
    assert customer.json(f"{verify} other.tar.gz", 4)["status"] == "unknown"
    assert "404" in customer.sh(f"quorate verify --status {url}/typo --trust www/shop.trust shop.tar.gz", 1)

    work.sh(r"quorate release withdraw shop@2.4.1 --public-reason $'Upgrade\e[2J'")
    eventually(lambda: "withdrawn" in customer.sh(f"{verify} shop.tar.gz", None))
    shown = customer.sh(f"{verify} shop.tar.gz", 4)
    assert "withdrawn (shop@2.4.1: Upgrade" in shown
    assert "\x1b" not in shown

    publisher.terminate()
    assert publisher.wait(60) == 0
    work.write("www/shop.status", earlier)
    assert "already seen a later status" in customer.sh(f"{verify} shop.tar.gz", 10)

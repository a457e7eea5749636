"""Runs the gateway with the command and variables of compose.yaml and of the systemd unit, changing only paths and addresses.
Usage: gateway.py QUORATE NEW_FOLDER"""

import re
import subprocess
import sys
from pathlib import Path

import yaml

from servers import free_address, new_cluster, put_over_http

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"


def localised(file, cluster, address):
    text = (DEPLOY / file).read_text()
    text = re.sub(r"https://(?:node|ledger)-(\d)[.\w]*:7400", lambda node: cluster.nodes[int(node[1])].endpoint, text)
    text = re.sub(r"/etc/quorate(-gateway)?", "cluster/gateway", text).replace("/etc/operator", "cluster/operator")
    return text.replace("/var/lib/", f"{cluster.home}/").replace("0.0.0.0:7480", address)


def copy_public_files(cluster):
    """Runs the init service, which finds that the cluster exists."""
    init = yaml.safe_load((DEPLOY / "compose/compose.yaml").read_text())["services"]["init"]
    subprocess.run(init["entrypoint"] + init["command"], cwd=cluster.home, check=True)
    assert not list(cluster.home.glob("cluster/gateway/*.key")), "the gateway can read a private key"


def create_api_key(cluster):
    """Runs the admin service."""
    admin = yaml.safe_load(localised("compose/compose.yaml", cluster, ""))["services"]["admin"]
    command = [cluster.program, "access", "add", "app", "--role", "notary", "--ledger", "default"]
    return subprocess.check_output(command, cwd=cluster.home, env=cluster.environment | admin["environment"], text=True).strip()


def compose(cluster, address):
    service = yaml.safe_load(localised("compose/compose.yaml", cluster, address))["services"]["gateway"]
    return service["command"], service["environment"], "gateway"


def systemd(cluster, address):
    unit, guide = (localised(f"systemd/{file}", cluster, address) for file in ("quorate-gateway.service", "README.md"))
    variables = dict(re.findall(r"^(?:Environment=)?([A-Z_]+)=(.*)", unit + guide, re.M))
    command = re.search(r"^ExecStart=/usr/bin/quorate (.*)", unit, re.M)[1]
    return [*re.sub(r"\$(\w+)", lambda name: variables[name[1]], command).split(), "--listen", address], variables, "localhost"


def main(quorate, folder):
    with new_cluster(quorate, folder) as cluster:
        copy_public_files(cluster)
        cluster.start()
        api_key = create_api_key(cluster)
        for source in (compose, systemd):
            name, address = source.__name__, free_address()
            words, variables, host = source(cluster, address)
            gateway = cluster.spawn("gateway", cluster.program, *words, **variables)
            gateway.wait_for(address)
            put_over_http(address, api_key, name, "hello", host)
            assert cluster.run("get", name).stdout.strip() == "hello"
            gateway.stop()
            print(f"{name}: the gateway wrote a value and stopped gracefully")


if __name__ == "__main__":
    main(*sys.argv[1:])

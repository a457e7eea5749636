"""Runs the capture with the commands and variables of compose.yaml, of the systemd unit and of their guides, changing only paths and
addresses. Usage: capture.py QUORATE NEW_DIRECTORY"""

import re
import shlex
import sys

import yaml

from database import PASSWORD, binaries, capture_key, database
from gateway import DEPLOY, copy_public_files
from harness import Cluster
from servers import free_address, new_cluster

# A command line, and its variables.
Invocation = tuple[list[str], dict[str, str]]


def localised(file: str, cluster: Cluster, url: str, address: str) -> str:
    text = (DEPLOY / file).read_text().replace("postgresql://capture@db.example/shop", url)
    text = re.sub(r"https://(?:node|ledger)-(\d)[.\w]*:7400", lambda node: cluster.nodes[int(node[1])].endpoint, text)
    text = re.sub(r"/etc/quorate(-capture)?", "cluster/gateway", text)
    return re.sub(r"[\d.]+:7460", address, re.sub(r"/var/lib/|/run/", f"{cluster.home}/", text))


def compose(cluster: Cluster, url: str, address: str, key: str) -> Invocation:
    file, guide = (localised(f"compose/{name}", cluster, url, address) for name in ("compose.yaml", "README.md"))
    given = dict(re.findall(r"^export (CAPTURE_\w+)='?(.*?)'?$", guide, re.M))
    given |= {"CAPTURE_API_KEY": key, "CAPTURE_PASSWORD": PASSWORD}
    service = yaml.safe_load(re.sub(r"\$\{(CAPTURE_\w+):-}", lambda name: given[name[1]], file))["services"]["capture"]
    return [cluster.program, *shlex.split(service["command"])], service["environment"]


def systemd(cluster: Cluster, url: str, address: str, key: str) -> Invocation:
    unit, guide = (localised(f"systemd/{name}", cluster, url, address) for name in ("quorate-capture.service", "README.md"))
    unit, guide = unit.replace("%d", "credentials"), guide.partition("## The capture")[2]
    for directory in ["credentials", *re.findall(r"^RuntimeDirectory=(.*)", unit, re.M)]:
        (cluster.home / directory).mkdir()
    secrets = {"capture.key": key, "pgpass": re.findall(r"^(.*:)PASSWORD$", guide, re.M)[0] + PASSWORD}
    for name, source in re.findall(r"^LoadCredential=(.*?):(.*)", unit, re.M):
        assert source in guide, f"the guide does not install {source}"
        (credential := cluster.home / "credentials" / name).write_text(secrets[name])
        # The mode of a credential to which systemd grants access through an ACL.
        credential.chmod(0o440)
    variables = dict(re.findall(r"^(?:Environment=)?([A-Z_]+)=(.*)", unit + guide, re.M))
    (command,) = re.findall(r"^ExecStart=(.*)", unit.replace("/usr/bin/quorate", cluster.program), re.M)
    return shlex.split(re.sub(r"\$(\w+)", lambda name: variables[name[1]], command).replace("$$", "$")), variables


def main(quorate: str, directory: str) -> None:
    programs = binaries()
    assert programs, "PostgreSQL is not installed"
    with database(programs) as url, new_cluster(quorate, directory) as cluster:
        copy_public_files(cluster)
        cluster.start()
        key = capture_key(cluster)
        for source in (compose, systemd):
            address = free_address()
            words, variables = source(cluster, url, address, key)
            capture = cluster.spawn("capture", *words, **variables)
            capture.wait_for(address)
            cluster.run("health", "--live", "--http", address)
            capture.stop()
            print(f"{source.__name__}: the capture followed a database and stopped gracefully")


if __name__ == "__main__":
    main(*sys.argv[1:])

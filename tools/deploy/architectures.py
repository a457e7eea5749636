"""A binary for another architecture joins two native nodes, computes the same roots, and opens their data, as they open its data.

Usage: architectures.py NATIVE_QUORATE OTHER_QUORATE NEW_DIRECTORY
"""

import json
import os
import subprocess
import sys

from cluster import Cluster, until


def run(cluster: Cluster, program: str, *words: str) -> None:
    subprocess.run([program, *words, "--quiet"], cwd=cluster.folder, env=cluster.variables, check=True, stdout=subprocess.DEVNULL)


def write(cluster: Cluster, program: str, name: str) -> None:
    """Writes small, large and deleted values and an untrusted artifact, with `program` as the verifying client."""
    (cluster.folder / name).write_bytes(os.urandom(500_000))
    commands = [["put", f"{name}/{number}", "ü" * number] for number in range(1, 6)]
    commands += [["put", name, "--file", name], ["delete", f"{name}/1"], ["notarize", name], ["untrust", name]]
    for words in commands:
        run(cluster, program, *words)
    cluster.run("bench", "put", "--clients", "8", "--duration", "2s")


def disagreement(cluster: Cluster) -> str:
    """Empty once three replicas have signed the same roots of both ledgers."""
    for ledger in ("default", "_system"):
        ran = cluster.run("status", "--ledger", ledger, "--output", "json", check=False)
        replicas = json.loads(ran.stdout or "{}").get("replicas", [])
        roots = {(replica["size"], replica["log_root"], replica["state_root"]) for replica in replicas}
        if ran.returncode or len(replicas) != 3 or len(roots) != 1 or not all(replica["signed_by_itself"] for replica in replicas):
            return ran.stdout + ran.stderr
    return ""


def main(native: str, other: str, directory: str) -> None:
    with Cluster(native, directory) as cluster:
        nodes = cluster.start_nodes()
        write(cluster, native, "before")

        def stop(node: int) -> None:
            nodes[node].terminate()
            assert nodes[node].wait() == 0, f"node {node} did not stop gracefully"

        def start(node: int, program: str, config: str) -> None:
            nodes[node] = cluster.start(f"node-{node}", program, "server", "--config", f"{config}/quorate.toml")

        # Node 4 takes the place of node 3, so it gets the whole history from the native nodes.
        client = cluster.address()
        host = f"{client}:{cluster.ports.pop()}:{cluster.ports.pop()}"
        cluster.administer("member", "invite", "--authority", "cluster/authority", "--host", host, "--out", "invitation")
        run(cluster, other, "join", "--invite", "invitation", "--dir", "node-4")
        start(4, other, "node-4")
        cluster.administer("member", "add", "4")
        cluster.administer("member", "replace", "3", "--by", "4")
        nodes[3].kill()
        cluster.variables["QUORATE_ENDPOINTS"] = ",".join([cluster.clients[1], cluster.clients[2], f"https://{client}"])
        write(cluster, other, "joined")
        until("equal roots after the join", lambda: disagreement(cluster))

        # Each architecture opens the other's data directory. Without node 2, every write needs the signatures of both.
        for node in (1, 4):
            stop(node)
        start(1, other, "cluster/node-1")
        start(4, native, "node-4")
        until("equal roots after the exchange", lambda: disagreement(cluster))
        stop(2)
        write(cluster, native, "exchanged")
        start(2, native, "cluster/node-2")
        until("equal roots at the end", lambda: disagreement(cluster))
        for program, name in ((native, "native"), (other, "other")):
            run(cluster, program, "audit", "--once", "--dir", name)
        print(cluster.run("status").stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])

"""A binary for another architecture joins two native nodes, computes the same roots, and opens their data, as they open its data.

Usage: architectures.py NATIVE_QUORATE OTHER_QUORATE NEW_DIRECTORY
"""

import json
import os
import sys

from harness import Cluster
from servers import new_cluster, until


def write(cluster: Cluster, program: str, name: str) -> None:
    """Writes small, large and deleted values and an untrusted artifact, with `program` as the verifying client."""
    (cluster.home / name).write_bytes(os.urandom(500_000))
    commands = [["put", f"{name}/{number}", "ü" * number] for number in range(1, 6)]
    commands += [["put", name, "--file", name], ["delete", f"{name}/1"], ["notarize", name], ["untrust", name]]
    for words in commands:
        cluster.run(*words, program=program)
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
    with new_cluster(native, directory) as cluster:
        nodes = cluster.nodes
        cluster.start()
        write(cluster, native, "before")

        # Node 4 takes the place of node 3, so it gets the whole history from the native nodes.
        cluster.join(other)
        cluster.operate("member", "add", "4")
        cluster.operate("member", "replace", "3", "--by", "4")
        nodes.pop(3).kill()
        write(cluster, other, "joined")
        until("equal roots after the join", lambda: disagreement(cluster))

        # Each architecture opens the other's data directory. Without node 2, every write needs the signatures of both.
        for node, program in ((nodes[1], other), (nodes[4], native)):
            node.stop()
            node.command[0] = program
        cluster.start()
        until("equal roots after the exchange", lambda: disagreement(cluster))
        nodes[2].stop()
        write(cluster, native, "exchanged")
        cluster.start()
        until("equal roots at the end", lambda: disagreement(cluster))
        for program, name in ((native, "native"), (other, "other")):
            cluster.run("audit", "--once", "--dir", name, program=program)
        print(cluster.run("status").stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])

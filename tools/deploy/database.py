"""A scratch PostgreSQL server on loopback, for the tests that run a capture."""

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from harness import LIMIT_S, Cluster, free_port, until

PASSWORD = "scratch-password"
# The limit gives the slot a safe size, which the alerts read.
SETTINGS = ["wal_level=logical", "max_slot_wal_keep_size=1GB", "fsync=off", "listen_addresses=127.0.0.1", "unix_socket_directories="]
TABLES = """
CREATE TABLE accounts (id int PRIMARY KEY); ALTER TABLE accounts REPLICA IDENTITY FULL; INSERT INTO accounts VALUES (1);
CREATE TABLE audit_log (id int PRIMARY KEY); ALTER TABLE audit_log REPLICA IDENTITY FULL;
"""


def binaries() -> Path | None:
    """The directory of the newest server that Debian's packages have installed."""
    found = Path("/usr/lib/postgresql").glob("*/bin/initdb")
    return max((initdb.parent for initdb in found), key=lambda it: float(it.parent.name), default=None)


@contextlib.contextmanager
def database(programs: Path) -> Iterator[str]:
    """Yields the URL of the database `shop`, which demands PASSWORD."""
    # PostgreSQL refuses to run as root.
    user = "nobody" if os.getuid() == 0 else None
    port = free_port()
    with tempfile.TemporaryDirectory() as directory:
        if user:
            shutil.chown(directory, user)
        Path(directory, "password").write_text(PASSWORD)
        Path(directory, "password").chmod(0o644)
        initdb = [programs / "initdb", "--no-sync", "--username=capture", "--pwfile=password", "--auth=scram-sha-256", "-EUTF8", "data"]
        subprocess.run(initdb, cwd=directory, user=user, env={}, stdout=subprocess.DEVNULL, check=True)
        command = [programs / "postgres", "-Ddata", f"--port={port}", "--log_min_messages=panic", *(f"--{it}" for it in SETTINGS)]
        with subprocess.Popen(command, cwd=directory, user=user, env={}) as server:
            try:
                url = f"postgresql://capture@127.0.0.1:{port}"
                probe = [programs / "pg_isready", "--quiet", f"--dbname={url}/postgres"]
                until(lambda: server.poll() is not None or subprocess.call(probe) == 0, "PostgreSQL is ready", LIMIT_S)
                for name, statements in [("postgres", "CREATE DATABASE shop"), ("shop", TABLES)]:
                    subprocess.run([programs / "psql", "-Xqc", statements, f"{url}/{name}"], env={"PGPASSWORD": PASSWORD}, check=True)
                yield f"{url}/shop"
            finally:
                server.send_signal(signal.SIGQUIT)


def capture_key(cluster: Cluster) -> str:
    """Creates an API key with only the roles that the manual names."""
    key = cluster.operate("access", "add", "capture", "--role=writer", "--ledger=default").strip()
    cluster.operate("access", "grant", "capture", "--role=reader", "--ledger=default")
    return key


if __name__ == "__main__":
    raise SystemExit(binaries() is None)

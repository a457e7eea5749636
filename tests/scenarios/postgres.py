"""PostgreSQL servers on the loopback address, and captures of their tables."""

import contextlib
import itertools
import json
import os
import signal
import subprocess
from pathlib import Path

import pytest

from harness import free_port
from shell import ROOT, eventually

NUMBERS = itertools.count()
PASSWORD = "a secret"
OWN_SLOTS = "FROM pg_replication_slots WHERE database = current_database()"
# PostgreSQL refuses to run as root. In a namespace of its own, it is another user and can still reach the tests' files.
UNPRIVILEGED = ["unshare", "--user", "--map-user=65534", "--map-group=65534"] if os.geteuid() == 0 else []


def programs(age):
    """The directory of the "oldest" or the "newest" version. POSTGRES_BIN names another for both."""
    if age == "newest":
        found = subprocess.run([ROOT / "tools/postgres"], capture_output=True, text=True, check=True).stdout.split()
    else:
        found = sorted(it.parent for it in Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    if not (directory := os.environ.get("POSTGRES_BIN") or next(iter(found), None)):
        (pytest.fail if os.environ.get("QUORATE_NO_SKIP") else pytest.skip)(f"the {age} PostgreSQL is not installed")
    return Path(directory)


class Postgres:
    """A server whose superuser is `admin`. With `primary`, it is a standby of that server."""

    def __init__(self, directory, age="newest", primary=None, **settings):
        self.bin, self.data, self.port, self.process = programs(age), directory, free_port(), None
        self.env = {"PATH": os.environ["PATH"], "PGPASSWORD": PASSWORD}
        if primary:
            self.run("pg_basebackup", "-d", primary.url(), "-D", self.data, "-R", "-c", "fast", "--no-sync")
        else:
            (password := directory.with_suffix(".password")).write_text(PASSWORD)
            options = "--no-sync -E UTF8 --locale C -U admin -A scram-sha-256".split()
            self.run("initdb", "-D", self.data, "--pwfile", password, *options)
        own = {"port": self.port, "listen_addresses": "127.0.0.1", "unix_socket_directories": "", "fsync": "off"}
        self.configure(**(own | {"wal_level": "logical", "max_slot_wal_keep_size": "20GB"} | settings))

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop(signal.SIGQUIT)

    def configure(self, **settings):
        with (self.data / "postgresql.conf").open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in settings.items())

    def command(self, program, *arguments):
        return [*UNPRIVILEGED, str(self.bin / program), *map(str, arguments)]

    def run(self, *command, check=True, text=""):
        ran = subprocess.run(self.command(*command), env=self.env, input=text, capture_output=True, text=True)
        assert ran.returncode == 0 or not check, f"{command} {text}: {ran.stderr}"
        return ran

    def start(self):
        def is_ready():
            # After a kill, it exits until the last of its former processes has ended.
            if self.process is None or self.process.poll() is not None:
                with self.data.with_suffix(".log").open("a") as log:
                    self.process = subprocess.Popen(self.command("postgres", "-D", self.data), stdout=log, stderr=log)
            return self.run("pg_isready", "-d", self.url(), check=False).returncode == 0

        eventually(is_ready, 120)

    def stop(self, how=signal.SIGINT):
        if self.process:
            self.process.send_signal(how)
            self.process.wait(60)
            self.process = None

    def kill(self):
        self.process.send_signal(signal.SIGSTOP)
        for child in Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(child), signal.SIGKILL)
        self.stop(signal.SIGKILL)

    def url(self, database="postgres", user="admin"):
        return f"postgresql://{user}@127.0.0.1:{self.port}/{database}"

    def sql(self, statements, database="postgres"):
        return self.run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", self.url(database), text=statements).stdout.strip()


class Database:
    """A new database, and the shell from which it is captured. The capture has a key of its own."""

    def __init__(self, work, server, schema):
        self.work, self.server, self.name, self.process = work, server, f"db{next(NUMBERS)}", None
        self.url = server.url(self.name)
        work.env |= {"PGPASSWORD": PASSWORD, "PATH": f"{work.env['PATH'].replace(':', f':{server.bin}:', 1)}"}
        server.sql(f"CREATE DATABASE {self.name}")
        self.sql(schema)
        self.key = work.principal("writer")
        work.sh(f"quorate access grant {self.key} --role reader")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.work.__exit__()
        if self.server.process:
            self.release_slot()
            self.sql(f"SELECT pg_drop_replication_slot(slot_name) {OWN_SLOTS}")

    def sql(self, statements):
        return self.server.sql(statements, self.name)

    def capture(self, arguments=None):
        """Starts the capture, by default as before, and waits until it follows the stream."""
        self.arguments = arguments or self.arguments
        self.process = self.work.start(f"quorate table capture '{self.url}' {self.arguments} --api-key-file {self.key}")

        def is_following():
            assert self.process.poll() is None, self.process.stdout.read() + self.log()
            return "following" in self.log()

        eventually(is_following, 300)

    def log(self):
        return self.process.log.read_text()

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0, self.log()
        self.release_slot()

    def release_slot(self):
        query = f"SELECT count(*) {OWN_SLOTS} AND active"
        eventually(lambda: self.sql(query) == "0")

    @property
    def slot(self):
        """Also the name of the publication."""
        return self.sql(f"SELECT slot_name {OWN_SLOTS}")

    def verify(self, code=0, options=""):
        return self.work.json(f"quorate table verify '{self.url}' {options}", code)

    def accept(self, options=""):
        return self.work.json(f"quorate table accept '{self.url}' --reason planned --yes {options}")

    def query(self, query, options=""):
        self.work.write("query.sql", query.encode())
        return [tuple(row.values()) for row in self.work.json(f"quorate sql - <query.sql {options}")["rows"]]

    def changes(self, row):
        return [it["change"] for it in self.work.json(f"quorate table history {row}")["versions"]]

    def now(self):
        """A time at which the ledger has everything that is committed so far, and nothing later."""
        self.verify()
        return self.sql("SELECT to_json(clock_timestamp()) #>> '{}'")


def findings(report):
    return "\n".join(f"{it['kind']}: {it['description']}" for it in report["findings"])


def differences(report):
    return sorted((it["kind"], json.dumps(it["key"]), *it["columns"]) for it in report["differences"])

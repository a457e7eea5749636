"""pgbench's tables, captured into a cluster whose nodes can be killed, and copied by PostgreSQL's own subscriber."""

import contextlib
import json
import subprocess

from harness import Cluster, free_port, until
from postgres import PASSWORD, Postgres

TABLES = ["pgbench_accounts", "pgbench_branches", "pgbench_history", "pgbench_tellers"]


class Bench(contextlib.ExitStack):
    def __init__(self, directory, scale, **settings):
        super().__init__()
        self.directory, self.settings, self.scale = directory, settings, scale

    def __enter__(self):
        self.directory.mkdir(exist_ok=True)
        self.primary = self.enter_context(Postgres(self.directory / "primary", **self.settings))
        self.primary.run("pgbench", "-iq", "-s", self.scale, self.primary.url())
        self.cluster = self.enter_context(Cluster(self.directory / "cluster"))
        self.cluster.environment["PGPASSWORD"] = PASSWORD
        key = self.cluster.operate("access", "add", "capture", "--role=writer", "--ledger=default").strip()
        self.cluster.operate("access", "grant", "capture", "--role=reader", "--ledger=default")
        self.cluster.use_api_key()
        self.variables, self.address = self.cluster.variables() | {"QUORATE_API_KEY": key}, f"127.0.0.1:{free_port()}"
        return self

    def start_capture(self):
        command = [self.cluster.program, "table", "capture", self.primary.url(), *TABLES, "--alter-tables"]
        self.capture = self.cluster.spawn("capture", *command, f"--listen={self.address}", **self.variables)
        self.capture.wait_for(self.address)

    def subscribe(self, prepare=""):
        """Returns a subscriber that has copied the tables. `prepare` runs on it after that."""
        subscriber = self.enter_context(
            Postgres(self.directory / "subscriber", wal_retrieve_retry_interval="200ms", **self.settings)
        )
        subscriber.run("pgbench", "-iq", "-I", "dtp", subscriber.url())
        self.primary.sql(f"CREATE PUBLICATION native FOR TABLE {', '.join(TABLES)}")
        source = f"host=127.0.0.1 port={self.primary.port} user=admin dbname=postgres password=''{PASSWORD}''"
        self.subscription = f"CREATE SUBSCRIPTION native CONNECTION '{source}' PUBLICATION native"
        subscriber.sql(self.subscription)
        until(
            lambda: subscriber.sql("SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'") == "0",
            "copied",
            600,
        )
        subscriber.sql(prepare)
        return subscriber

    def wait_for_subscriber(self):
        end = self.primary.sql("SELECT pg_current_wal_lsn()")
        query = f"SELECT replay_lsn >= '{end}' FROM pg_stat_replication WHERE application_name = 'native'"
        until(lambda: self.primary.sql(query) == "t", "the subscriber has caught up", 300)

    def start_load(self, *options):
        command = self.primary.command("pgbench", "-n", "-c", 4, *options, self.primary.url())
        streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        load = subprocess.Popen(command, env=self.primary.env, **streams)
        self.callback(load.kill)
        return load

    def json(self, *arguments):
        return json.loads(self.cluster.run(*arguments, "--output=json").stdout)

    def verify(self):
        return self.json("table", "verify", self.primary.url(), "--wait=2m")

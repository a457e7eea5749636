"""Under pgbench, every change arrives exactly once through KILLS kills of the capture, the leader and PostgreSQL."""

import collections
import json
import os
import random
import time

from pgbench import TABLES, Bench

KILLS, RATE = int(os.environ.get("KILLS", 6)), int(os.environ.get("RATE", 50))
LOG_CHANGES = """
    CREATE TABLE changes (number bigserial, change json);
    CREATE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO public.changes (change) VALUES (json_build_array(TG_TABLE_NAME, lower(TG_OP), to_json(NEW)));
        RETURN NULL;
    END $$;
""" + "".join(
    f"CREATE TRIGGER log AFTER INSERT OR UPDATE ON {it} FOR EACH ROW EXECUTE FUNCTION log();"
    f"ALTER TABLE {it} ENABLE ALWAYS TRIGGER log;"
    for it in TABLES
)


def applied(subscriber):
    def as_text(column, value):
        return value.replace("T", " ") if column == "mtime" else str(value)

    changes = map(json.loads, subscriber.sql("SELECT change FROM changes ORDER BY number").splitlines())
    return [(table, kind, {k: as_text(k, v) for k, v in row.items() if v is not None}) for table, kind, row in changes]


def recorded(bench):
    """Reads the ledger's own keys as the formats describe them, without the code that derives the tables."""
    query = "SELECT key, value FROM history WHERE key GLOB '_tables/*' AND key NOT GLOB '*/baseline/*'"
    query += " ORDER BY log_index, position"
    units, changes = collections.defaultdict(list), []
    for line in bench.cluster.run("sql", query, "--output=jsonl").stdout.splitlines():
        key, value = json.loads(line).values()
        match key.split("/"):
            case [_, "row", unit, _, kind, table]:
                units[int(unit, 16)].append((table.removeprefix("public."), kind, json.loads(value)["row"]))
            case [_, "log", _]:
                changes += [
                    row for it in json.loads(value)["records"] if "commit" in it for row in units[it["commit"]["unit"]]
                ]
    return changes


def test_every_change_arrives_exactly_once(tmp_path):
    choose = random.Random(int(os.environ.get("SEED", 1)))
    with Bench(tmp_path, scale=1) as bench:
        primary, cluster = bench.primary, bench.cluster
        primary.sql("DELETE FROM pgbench_accounts WHERE aid > 5000")
        # The baseline is recorded under load. The lists are compared from the quiet moment after it.
        load = bench.start_load("-T", 10, "-R", RATE)
        bench.start_capture()
        assert bench.verify()["intact"]
        load.kill()
        load.wait()
        subscriber = bench.subscribe(LOG_CHANGES)
        bench.verify()
        earlier = len(recorded(bench))

        def kill_capture():
            bench.capture.kill()
            bench.capture.start()

        def kill_leader():
            leader = cluster.nodes[int(json.loads(cluster.operate("member", "list", "--output=json"))["leader"])]
            leader.kill()
            time.sleep(choose.uniform(0, 1))
            cluster.start()

        def kill_postgres():
            primary.kill()
            primary.start()

        for number in range(KILLS):
            # Each run is short, so that a slow machine does not fall behind without end.
            if load.poll() is not None:
                load = bench.start_load("-T", 5, "-R", RATE)
            time.sleep(choose.uniform(0.3, 1.2))
            if number % 7 == 3:
                # It takes two batches, between which the kill can fall.
                primary.sql("UPDATE pgbench_accounts SET bid = bid + 1")
                time.sleep(choose.uniform(0, 0.2))
            [kill_capture, kill_leader, kill_postgres][number % 3]()
            if number % 20 == 4:
                assert bench.verify()["intact"]
        load.kill()
        primary.sql("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = 'pgbench'")
        assert bench.verify()["intact"]
        bench.wait_for_subscriber()
        expected = applied(subscriber)
        print(f"{len(expected)} changes through {KILLS} kills")
        assert len(expected) > 5000 + 20 * KILLS
        assert recorded(bench)[earlier:] == expected

        # Unlike the other tests' cluster, this one requires signatures.
        cluster.run("table", "accept", primary.url(), "--reason=renewal", "--baseline", "--yes")
        erase = ["table", "erase", "pgbench_accounts", "aid=1", "--reason=request", "--i-understand=default"]
        cluster.operate(*erase)
        assert bench.verify()["erased_rows"] == [{"table": "public.pgbench_accounts", "key": {"aid": "1"}}]

"""Captured tables through the years: values, partitions, secrets, erasures, roles, rotations and a failover."""

import json
import random
import re
import subprocess

import pytest

from harness import free_port
from postgres import Database, Postgres, differences, findings
from shell import eventually, http

PEOPLE = """
    CREATE TABLE people (id int PRIMARY KEY, name text, age int);
    INSERT INTO people VALUES (1, 'ada', 30), (2, 'secret-bo', 40), (3, 'secret-cy', 50);
"""
REWRITE = "ALTER TABLE people ALTER age TYPE int USING CASE id WHEN {} THEN 99 ELSE age END"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with Postgres(tmp_path_factory.mktemp("postgres") / "data") as server:
        yield server


@pytest.fixture
def db(work, server):
    with Database(work, server, PEOPLE) as db:
        yield db


def erase(db, row, code=0):
    return db.work.sh(f"quorate table erase {row} --reason request --i-understand {db.work.ledger}", code)


def recorded(db, text):
    return db.query(f"SELECT count(*) FROM history WHERE instr(value, '{text}')")[0][0]


def test_every_value_is_restored_exactly(db):
    name = '"Odd ""one"""."a/b.c"'
    values = r"""1e-7::float8 / 3, 'NaN', 12345678901234567890.10, '\x00ff', E'tab\t\\N\n\\.\r''"é😀',
        '', true, '{1,NULL}', '{"a": [1]}', '1 day 02:00', 12.5, '2026-03-01 09:30+01', '10.0.0.1', 'pad'"""
    db.sql(f"""CREATE SCHEMA "Odd ""one\"""; CREATE TABLE {name} (id int PRIMARY KEY, f float8, nan numeric, n numeric,
        b bytea, "it's ""text"".x" text, empty text, yes bool, list int[], j jsonb, i interval, m money, t timestamptz,
        ip inet, c char(6), large text, twice int GENERATED ALWAYS AS (id * 2) STORED);
        INSERT INTO {name} VALUES (1, {values})""")
    db.sql("CREATE TABLE events (x int); INSERT INTO events VALUES (1), (1), (1)")
    db.capture(f"'{name}' events --alter-tables")
    large = "(SELECT string_agg(md5(n::text) || 'é', '') FROM generate_series(1, 150000) AS n)"
    db.sql(f"INSERT INTO {name} VALUES (2, {values}, {large}); UPDATE {name} SET yes = false WHERE id = 2;")
    db.sql("DELETE FROM events WHERE ctid = '(0,1)'")
    assert db.verify()["intact"]
    columns = """id, nan, hex(b), "it's ""text"".x", empty, yes, t, length(large)"""
    text, time = "tab\t\\N\n\\.\r'\"é😀", "2026-03-01 08:30:00+00"
    assert db.query(f'SELECT {columns} FROM "a/b.c" ORDER BY id') == [
        (1, "NaN", "00FF", text, "", 1, time, None),
        (2, "NaN", "00FF", text, "", 0, time, 4_950_000),
    ]
    assert db.query('SELECT count(*) FROM "public.events"') == [(2,)]
    assert "whole name" in db.work.sh("quorate sql 'SELECT count(*) FROM events'")
    assert "no such table" in db.work.sh("quorate sql 'SELECT * FROM evnts'", 2)
    assert "syntax error" in db.work.sh("quorate sql 'SELEC 1' --database unused.sqlite", 2)
    assert db.work.sh("sqlite3 unused.sqlite 'SELECT count(*) FROM operations'").strip() == "0"
    db.sql(f"CREATE TABLE restored (LIKE {name} INCLUDING ALL)")
    db.work.sh(f"quorate table export '{name}' --into restored | psql -Xq {db.url}")
    digest = "SELECT md5(string_agg(t::text, '' ORDER BY id)) FROM {} AS t"
    assert db.sql(digest.format("restored")) == db.sql(digest.format(name))


def test_a_virtual_column_does_not_keep_the_application_from_writing(db):
    db.capture("people --alter-tables")
    db.sql("ALTER TABLE people ADD twice int GENERATED ALWAYS AS (age * 2) VIRTUAL")
    assert "incomplete: it cannot be published" in findings(db.verify(10))
    db.sql("UPDATE people SET age = 1; CREATE TABLE other (LIKE people INCLUDING ALL)")
    db.stop()
    assert "STORED" in db.work.sh(f"quorate table capture {db.url} people other --alter-tables", 1)


def test_a_replica_identity_that_another_publication_cannot_cover_is_not_set(db):
    db.sql("ALTER TABLE people ADD twice int GENERATED ALWAYS AS (age * 2) STORED")
    db.sql("CREATE PUBLICATION narrow FOR TABLE people (id); CREATE PUBLICATION wide FOR ALL TABLES")
    steps = db.work.run(f"quorate table capture {db.url} people --alter-tables", 1).stdout
    assert "column list of public.people from the publication narrow" in steps
    db.sql(f"UPDATE people SET age = 1; DROP PUBLICATION narrow; {steps}")
    db.capture("people --alter-tables")
    db.sql("UPDATE people SET age = 2")
    db.verify()


def test_the_past_is_shown_and_proven(db):
    db.capture("people --alter-tables")
    db.work.sh("quorate put colour red && quorate put gone soon")
    before = db.now()
    db.sql("UPDATE people SET id = 7, age = 31 WHERE id = 1; DELETE FROM people WHERE id = 2")
    db.work.sh("quorate put colour blue && quorate delete gone")
    db.verify()
    assert db.query("SELECT id, age FROM people WHERE age < 45") == [(7, 31)]
    assert db.query("SELECT id, age FROM people WHERE age < 45 ORDER BY id", f"--at {before}") == [(1, 30), (2, 40)]
    keys = "SELECT key, value FROM current_values WHERE key IN ('colour', 'gone') ORDER BY key"
    assert db.query(keys, f"--at {before}") == [("colour", "red"), ("gone", "soon")]
    assert db.query(keys) == [("colour", "blue")]
    assert "no such table" in db.work.sh("quorate sql 'SELECT * FROM people' --at 2020-01-01", 2)

    assert (
        db.changes("people id=1")
        == db.changes("people id=7")
        == db.changes("people name=ada")
        == ["baseline", "update"]
    )
    db.work.sh("quorate table history people id=8", 4)
    assert "no column nme" in db.work.sh("quorate table history people nme=ada", 2)
    db.work.sh("quorate table history people id=7 --receipt-dir receipts && quorate policy export --out policy")
    shown = db.work.sh("quorate verify --receipt receipts/version-1.tlog-proof --policy policy -o json")
    assert db.work.sh("stat -c %a receipts/version-1.tlog-proof") == "600\n"
    assert "ada" in shown and "secret" not in shown


def test_a_transaction_of_many_batches_appears_at_once(db):
    db.capture("people --alter-tables")
    db.sql("INSERT INTO people SELECT n, 'many', n FROM generate_series(10, 20009) AS n")
    eventually(lambda: db.work.json("quorate scan --prefix _tables/row/000000000002/ --limit 1", None).get("items"))
    db.process.kill()
    assert db.query("SELECT count(*) FROM people") in ([(3,)], [(20_003,)])
    db.release_slot()
    db.capture()
    assert db.verify()["tables"][0]["rows"] == "20003"
    assert recorded(db, '"many"') == 20_000
    db.sql(
        "ALTER TABLE people ALTER age TYPE int USING age + 1; "
        + "ALTER TABLE people ALTER name TYPE text USING replace(name, 'ada', 'x')"
    )
    report = db.verify(10, "--out all.jsonl")
    assert [(it["columns"], it["rows"]) for it in report["groups"]] == [(["age", "name"], "1"), (["age"], "20002")]
    assert report["differences"][0]["key"] == {"id": "1"}
    assert db.work.sh("stat -c %a all.jsonl") == "600\n"
    assert len(db.work.read("all.jsonl").splitlines()) == 20_003


def test_partitions_come_and_go(db):
    def partition(number):
        return f"CREATE TABLE sale{number} PARTITION OF sale FOR VALUES IN ({number});"

    db.sql("CREATE TABLE sale (day int, id int, PRIMARY KEY (day, id)) PARTITION BY LIST (day)")
    db.sql(partition(1) + partition(2))
    db.sql("INSERT INTO sale VALUES (1, 1), (1, 2), (2, 3)")
    db.capture("sale --alter-tables")
    db.sql(f"{partition(3)} INSERT INTO sale VALUES (3, 4)")
    db.verify()
    db.sql("UPDATE sale SET day = 3 WHERE id = 1; UPDATE sale SET id = 5 WHERE id = 4; TRUNCATE sale2")
    db.verify()
    assert db.query("SELECT * FROM sale ORDER BY id") == [(3, 1), (1, 2), (3, 5)]
    db.sql("""BEGIN; ALTER TABLE sale DETACH PARTITION sale1; INSERT INTO sale1 VALUES (1, 9);
        DELETE FROM sale1 WHERE id = 9; ALTER TABLE sale ATTACH PARTITION sale1 FOR VALUES IN (1); COMMIT""")
    assert "partition public.sale1 was altered" in findings(db.verify(10))
    db.sql(
        "DROP TABLE sale1; CREATE TABLE sale4 AS SELECT 4 AS day, 6 AS id; ALTER TABLE sale4 ADD PRIMARY KEY (day, id)"
    )
    db.sql("ALTER TABLE sale ATTACH PARTITION sale4 FOR VALUES IN (4)")
    assert differences(db.accept()) == [("added", '{"day": "4", "id": "6"}'), ("missing", '{"day": "1", "id": "2"}')]
    db.sql("TRUNCATE sale4")
    db.verify()
    db.sql("CREATE UNLOGGED TABLE sale5 PARTITION OF sale FOR VALUES IN (5)")
    assert "incomplete: public.sale5 is unlogged" in findings(db.verify(10))


def test_a_column_stays_out_whatever_its_name(db):
    db.capture("people --exclude people.name --alter-tables")
    db.sql("UPDATE people SET name = 'secret-new'; ALTER TABLE people RENAME name TO alias; UPDATE people SET age = 1")
    db.verify(10)
    db.stop()
    db.sql(
        "ALTER TABLE people RENAME alias TO brief; UPDATE people SET age = 2; ALTER TABLE people RENAME brief TO nick"
    )
    db.capture()
    db.accept("--baseline")
    assert db.query("SELECT * FROM people WHERE id = 2") == [(2, 2)]
    db.sql("ALTER TABLE people ADD name text DEFAULT 'secret-again'")
    db.accept()
    db.sql("ALTER TABLE people RENAME name TO other; UPDATE people SET age = 3")
    db.accept("--baseline")
    assert recorded(db, "secret") == 0


def test_a_forged_batch_neither_stops_the_capture_nor_reveals_a_column(db):
    db.capture("people --exclude people.name --alter-tables")
    columns = [{"name": "id\0", "type": "integer"}]
    definition = {"columns": columns, "key": [], "excluded": [], "append_only": False, "marks": {}, "blind_spots": []}
    position = json.loads(db.work.run("quorate get events.positions/_tables/position --raw").stdout)
    for number in (position["batch"] + 1, 2**50):
        records = [{"definition": {"table": "people", "definition": definition}}]
        batch = {"format": 1, "from": position, "to": position | {"batch": number}, "records": records}
        db.work.sh(f"quorate put _tables/log/{number:012x} '{json.dumps(batch)}'")
    assert "zero byte" in db.work.sh("quorate table export people", 1)
    assert "restart the capture" in db.work.sh(f"quorate table accept {db.url} --reason r --yes", 1)
    db.stop()
    db.capture()
    assert "principal changed" in findings(db.accept())
    db.verify()
    assert recorded(db, "secret") == 0


def test_narrowing_the_capture_is_a_finding(db):
    db.sql("CREATE TABLE notes (text text); INSERT INTO notes VALUES ('a')")
    db.capture("--append-only people --alter-tables")
    db.sql("INSERT INTO people VALUES (4)")
    db.stop()
    db.capture("notes --append-only people --alter-tables")
    assert len(db.verify()["tables"]) == 2
    db.sql("UPDATE people SET age = 5 WHERE id = 1; DELETE FROM people WHERE id = 2")
    assert [(it["kind"], it["key"]) for it in db.verify(10)["findings"]] == [("append_only", {"id": id}) for id in "12"]
    erase(db, "people id=2")
    assert len(db.accept()["findings"]) == 2
    db.stop()
    db.capture("people --exclude people.age")
    for finding in ["no longer captured", "no longer declared append-only", "age is now left out"]:
        assert finding in findings(db.verify(10))
    db.accept()
    assert len(db.verify()["tables"]) == 1


def test_erased_rows_stay_verifiable(db):
    db.capture("people --alter-tables")
    db.sql("UPDATE people SET id = 8, name = 'secret-b' WHERE id = 2; UPDATE people SET age = 51 WHERE id = 3")
    db.accept("--baseline")
    db.sql("DELETE FROM people WHERE id = 8")
    db.verify()
    erase(db, "people name=secret-bo")
    assert "still has 1 row" in erase(db, "people id=3")
    assert db.verify()["erased_rows"] == [{"table": "public.people", "key": {"id": "3"}}]
    assert recorded(db, "secret") == 0
    copies = list((db.work.cluster.dir / ".cache/quorate/sql").glob(f"*+{db.work.ledger}.sqlite*"))
    assert copies and not any(b"secret" in file.read_bytes() for file in copies)
    assert db.query("SELECT id FROM people") == [(1,)]
    assert db.changes("people id=3") == ["erased"]

    # Neither an edit of an erased row nor an erasure of an edited row hides the edit.
    db.sql(REWRITE.format(3))
    assert differences(db.verify(10)) == [("changed", '{"id": "3"}')]
    db.accept()
    assert recorded(db, "secret") == 0
    db.sql(REWRITE.format(1) + "; DELETE FROM people")
    db.verify(10)
    erase(db, "people id=1")
    assert differences(db.verify(10)) == [("changed", "{}")]
    db.accept()
    ((key,),) = db.query("SELECT key FROM history WHERE instr(value, 'secret')")
    db.work.sh(f"quorate erase {key} --revision 1 --i-understand {key}")
    assert "erased by other means" in findings(db.verify(10))


def test_an_interrupted_erasure_is_finished_first(db):
    db.capture("people --alter-tables")
    notary = db.work.principal("notary")
    db.work.sh(f"quorate table erase people id=2 --reason r --i-understand {db.work.ledger} --api-key-file {notary}", 1)
    assert "erasure was interrupted" in findings(db.verify(10))
    assert "only finished" in erase(db, "people id=3", 1)
    assert [it["key"] for it in db.verify()["erased_rows"]] == [{"id": "2"}]


def test_neither_the_capture_nor_another_writer_can_approve_an_edit(db):
    db.capture("people --alter-tables")
    db.sql(REWRITE.format(1))
    accept = f"quorate table accept {db.url} --reason r"
    assert "nothing was accepted" in db.work.sh(accept, 2)
    db.work.sh(f"{accept} --yes --api-key-file {db.key}", 1)
    db.work.sh(f"quorate access grant {db.key} --role notary")
    assert "same principal" in db.work.sh(f"{accept} --yes --api-key-file {db.key}", 1)
    row = json.dumps({"row": {"id": "1", "name": "ada", "age": "99"}})
    db.work.sh(f"quorate put _tables/row/000000000001/0000000000/baseline/public.people '{row}'")
    db.work.sh("quorate sql --verify")
    assert differences(db.verify(10)) == [("changed", '{"id": "1"}', "age")]
    db.accept()

    db.stop()
    db.sql("UPDATE people SET age = 1; UPDATE people SET age = 2")
    key = "events.positions/_tables/position"
    position = json.loads(db.work.run(f"quorate get {key} --raw").stdout)
    position["lsn"] = int(db.sql("SELECT pg_current_wal_lsn() - '0/0'"))
    db.work.sh(f"quorate put {key} '{json.dumps(position)}'")
    db.capture()
    assert "position was changed" in findings(db.verify(10))


def test_a_second_capture_waits_and_the_first_reports_its_health(db):
    port = free_port()
    db.capture(f"people --alter-tables --listen 127.0.0.1:{port}")
    second = db.work.start(f"quorate table capture {db.url} people --api-key-file {db.key}")
    eventually(lambda: "another process" in second.log.read_text())
    db.sql("DELETE FROM people")
    db.verify()
    assert http("GET", f"http://127.0.0.1:{port}/readyz").status_code == 200
    wanted = (
        r"streaming 1\n.*changes_total 3\n.*gaps_total 0\n.*incomplete_tables 0\n.*retained_bytes \d.*safe_bytes \d"
    )
    eventually(lambda: re.search(wanted, http("GET", f"http://127.0.0.1:{port}/metrics").text, re.DOTALL))
    db.process.kill()
    db.sql("INSERT INTO people VALUES (5)")
    db.verify()
    assert db.changes("people id=5") == ["insert"]


def test_a_repeated_erasure_rewrites_the_archive_that_the_first_could_not(db):
    work, trail = db.work, db.work.ledger
    read, write = "--identity age.key", "--recipients-file age.pub"
    work.sh(f"age-keygen -o age.key && age-keygen -y age.key > age.pub && quorate trail create {trail}")
    db.capture("people --alter-tables")
    work.sh(f"quorate trail rotate {trail}")
    work.sh(f"quorate trail maintain {trail} --every month --keep 0s --archive-to archives {read} {write}")
    for _ in range(2):
        assert "was NOT changed" in erase(db, f"people id=2 {read}", 1)
    assert "rewrote the archive" in erase(db, f"people id=2 {read} {write}")


def test_a_trail_is_rotated_dropped_and_outlived(db):
    work, trail = db.work, db.work.ledger
    work.sh(f"quorate trail create {trail}")
    db.capture("people --alter-tables")
    work.sh(f"quorate trail rotate {trail}")
    db.sql("UPDATE people SET age = age + 1")
    late = db.now()
    work.sh(f"quorate trail maintain {trail} --every month --keep 0s --archive-to archives")
    work.sh("quorate table history people id=1 --receipt-dir receipts --database fresh.sqlite")
    erase(db, "people id=2")
    assert "no baseline" in findings(db.verify(10, f"--since {late} --database late.sqlite"))
    db.accept("--baseline")
    db.sql("UPDATE people SET age = 0 WHERE id = 1")
    work.sh("rm -r archives")
    assert len(db.verify(0, f"--since {late} --database later.sqlite")["erased_rows"]) == 1
    assert db.changes("people id=1") == ["baseline", "update", "baseline", "update"]
    assert "1\tada\t0\n" in work.sh("quorate table export people")


@pytest.mark.parametrize("is_synchronized", [True, False])
def test_a_failover_loses_nothing_or_is_a_gap(work, tmp_path, is_synchronized):
    settings = {"synchronized_standby_slots": "standby"} if is_synchronized else {}
    with Postgres(tmp_path / "first", **settings) as first:
        first.sql("SELECT pg_create_physical_replication_slot('standby')")
        syncing = {"primary_slot_name": "standby", "hot_standby_feedback": "on", "synchronized_standby_slots": ""}
        syncing["sync_replication_slots"] = "on"
        with Postgres(tmp_path / "second", primary=first, **syncing) as second, Database(work, first, PEOPLE) as db:
            db.url = db.url.replace(f":{first.port}", f":{first.port},127.0.0.1:{second.port}")
            db.capture("people --alter-tables")

            def is_synced():
                db.sql("SELECT pg_log_standby_snapshot()")
                db.verify()
                return second.sql("SELECT synced AND NOT temporary FROM pg_replication_slots") == "t"

            eventually(is_synced)
            if not is_synchronized:
                second.stop()
            db.sql("UPDATE people SET age = 1 WHERE id = 1")
            db.verify()
            first.kill()
            second.start()
            second.sql("SELECT pg_promote()")
            db.server = second
            db.sql("UPDATE people SET age = 2 WHERE id = 2")
            if is_synchronized:
                assert db.verify()["intact"]
            else:
                report = db.accept()
                assert "promoted too early" in findings(report)
                assert differences(report) == [("changed", '{"id": "1"}', "age")]
                db.verify()
            assert db.changes("people id=2")[:2] == ["baseline", "update"]


def test_the_replication_connection_is_protected_like_any_other(work, tmp_path):
    request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=127.0.0.1 -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(
        ["openssl", *request.split(), "-keyout", "db.key", "-out", "db.crt"],
        cwd=tmp_path,
        capture_output=True,
        check=True,
    )
    server = Postgres(tmp_path / "data", ssl="on", ssl_cert_file=tmp_path / "db.crt", ssl_key_file=tmp_path / "db.key")
    (server.data / "pg_hba.conf").write_text("hostssl all all 127.0.0.1/32 scram-sha-256\n")
    with server, Database(work, server, PEOPLE) as db:
        db.url += "?sslrootcert=db.crt&channel_binding=require"
        db.capture("people --alter-tables")
        assert db.sql("SELECT ssl FROM pg_stat_ssl JOIN pg_stat_replication USING (pid)") == "t"
        db.verify()
        db.stop()
        server.configure(wal_level="replica")
        db.sql(f"SELECT pg_drop_replication_slot('{db.slot}')")
        server.stop()
        server.start()
        assert "SET wal_level = logical" in work.sh(f"quorate table capture '{db.url}' people", 1)


@pytest.mark.parametrize("seed", [1, 2])
def test_any_sequence_of_features_keeps_every_past_state(db, seed):
    """The model is the table itself, as it was read after each step, less the rows that were erased since."""
    choose, past, erased = random.Random(seed), [], set()
    db.work.sh(f"quorate trail create {db.work.ledger}")
    db.capture("people --alter-tables")

    def restart():
        db.process.kill()
        db.capture()

    def migrate():
        db.sql(f"ALTER TABLE people ADD c{len(past)} int DEFAULT 1; UPDATE people SET age = age + 1 WHERE id % 2 = 0")
        db.accept()

    def tamper():
        db.sql("ALTER TABLE people ALTER age TYPE int USING age + 7")
        assert db.accept()["differences"]

    def forget():
        erased.add(person := choose.choice(past[-1][1] if past else [(1,)])[0])
        db.sql(f"DELETE FROM people WHERE id = {person}")
        db.verify()
        # This cluster has no signed writes, so its nodes keep the values of a rotated ledger, and the command says so.
        assert re.match("erased|nothing to erase", erase(db, f"people id={person}", None))

    def rotate():
        db.work.sh(f"quorate trail rotate {db.work.ledger}")

    steps = [restart, migrate, tamper, forget, rotate] * 2
    choose.shuffle(steps)
    for number, step in enumerate(steps):
        db.sql(f"INSERT INTO people VALUES ({10 + number}, 'new', 1)")
        db.sql(f"UPDATE people SET age = age * 2 WHERE id % 3 = {choose.randrange(3)}")
        step()
        rows = [
            tuple(map(int, line.split("|"))) for line in db.sql("SELECT id, age FROM people ORDER BY id").splitlines()
        ]
        past.append((db.now(), rows))
    for time, rows in past:
        assert db.query("SELECT id, age FROM people ORDER BY id", f"--at {time}") == [
            it for it in rows if it[0] not in erased
        ]

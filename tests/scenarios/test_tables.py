"""The page docs/tables.md, and every way to change a table, on the oldest and the newest PostgreSQL."""

import re

import pytest

from postgres import PASSWORD, Database, Postgres, differences, findings
from shell import ROOT, Cluster, eventually

SCHEMA = """
    CREATE TYPE tier AS ENUM ('basic', 'gold');
    CREATE TABLE accounts (id int PRIMARY KEY, owner text, balance numeric, tier tier DEFAULT 'basic');
    INSERT INTO accounts VALUES (1, 'ada', 100), (2, 'bo', 250);
"""
RAISE = "UPDATE accounts SET balance = 9000 WHERE id = 2;"
UNDO = "UPDATE accounts SET balance = 250 WHERE id = 2;"
REWRITE = "ALTER TABLE accounts ALTER balance TYPE numeric USING CASE id WHEN 2 THEN 9000 ELSE balance END;"
ADVANCE = "SELECT pg_replication_slot_advance('{slot}', pg_current_wal_flush_lsn());"
SWAP = f"""CREATE TABLE copy (LIKE accounts INCLUDING ALL); INSERT INTO copy SELECT * FROM accounts;
    DROP TABLE accounts; ALTER TABLE copy RENAME TO accounts; {RAISE}"""
RAISED = [("changed", '{"id": "2"}', "balance")]


def unpublished(statements):
    return (
        f"ALTER PUBLICATION {{slot}} DROP TABLE accounts; {statements} ALTER PUBLICATION {{slot}} ADD TABLE accounts;"
    )


def everywhere(column):
    return [("changed", f'{{"id": "{number}"}}', column) for number in (1, 2)]


STREAMED = {
    "update": (RAISE, "update"),
    "delete": ("DELETE FROM accounts WHERE id = 2", "delete"),
    "truncate": ("TRUNCATE accounts", "truncate"),
    "replica role": (f"SET session_replication_role = replica; {RAISE}", "update"),
}
# The statements, the rows that must be named, and the finding that must be reported.
BYPASSING = {
    "rewrite": (REWRITE, RAISED, ""),
    "enum label": (
        "ALTER TYPE tier RENAME VALUE 'basic' TO 'free'",
        everywhere("tier"),
        "label 'basic' .* was altered",
    ),
    "new column": ("ALTER TABLE accounts ADD debt int DEFAULT 5", everywhere("debt"), "column debt .* was added"),
    "swapped table": (SWAP, RAISED, "the table was removed or replaced"),
    "unpublished": (f"ALTER PUBLICATION {{slot}} DROP TABLE accounts; {RAISE}", RAISED, "entry in the publication"),
    "inserts only": (
        f"ALTER PUBLICATION {{slot}} SET (publish = 'insert'); {RAISE}",
        RAISED,
        "publication was altered",
    ),
    "advanced slot": (RAISE + ADVANCE, RAISED, "gap: the replication slot was advanced"),
    "undone, advanced slot": (RAISE + UNDO + ADVANCE, [], "gap: the replication slot was advanced"),
    "undone, unpublished": (unpublished(RAISE + UNDO), [], "entry in the publication"),
    "passing row, unpublished": (
        unpublished("INSERT INTO accounts VALUES (3); DELETE FROM accounts WHERE id = 3;"),
        [],
        "entry in the publication",
    ),
}


@pytest.fixture(scope="module", params=["oldest", "newest"])
def server(request, tmp_path_factory):
    with Postgres(tmp_path_factory.mktemp("postgres") / "data", request.param) as server:
        yield server


@pytest.fixture
def db(work, server):
    with Database(work, server, SCHEMA) as db:
        db.capture("accounts --alter-tables")
        yield db


def test_the_commands_in_the_manual(server, tmp_path):
    def without_figures(text):
        return re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z +(\d+|-) +", "", text).splitlines()

    blocks = re.findall(r"^```(\w+)\n(.*?)^```", (ROOT / "docs/tables.md").read_text(), re.DOTALL | re.MULTILINE)
    first = next(block for kind, block in blocks if kind == "sh").splitlines()
    assert len(first) <= 5 and first[-1].endswith("exit code 10")
    server.sql("CREATE DATABASE shop")
    server.sql("CREATE TABLE accounts (id int PRIMARY KEY, owner text, balance numeric);", "shop")
    server.sql("INSERT INTO accounts VALUES (1, 'ada', 100), (2, 'bo', 250)", "shop")
    with Cluster(tmp_path, nodes=1) as shell:
        shell.env |= {"SHOP": server.url("shop"), "PGPASSWORD": PASSWORD, "PATH": f"{shell.env['PATH']}:{server.bin}"}
        printed = ""
        for kind, block in blocks:
            if kind == "output":
                assert set(without_figures(block)) <= set(without_figures(printed)), printed
            for line in block.splitlines() if kind == "sh" else []:
                code = re.search(r"exit code (\d+)", line)
                if line.endswith("&"):
                    shell.start(line.removesuffix("&"))
                else:
                    printed += shell.sh(line, int(code[1]) if code else 0)
    assert server.sql("SELECT balance FROM accounts WHERE id = 2", "shop") == "250"


def test_edits_in_the_stream_are_recorded(db):
    expected = ["baseline"]
    for statements, change in STREAMED.values():
        db.sql(f"{statements}; INSERT INTO accounts VALUES (2, 'bo', 250) ON CONFLICT DO NOTHING")
        expected += [change] if change == "update" else [change, "insert"]
    assert db.verify()["intact"]
    assert db.changes("accounts id=2") == expected


@pytest.mark.parametrize("edit", BYPASSING)
def test_an_edit_that_bypasses_the_stream_is_reported_until_it_is_accepted(db, edit):
    statements, rows, finding = BYPASSING[edit]
    # A stopped capture sees no intermediate state, and does not hold its slot.
    db.stop()
    db.sql(statements.format(slot=db.slot))
    db.capture()
    report = db.verify(10)
    assert differences(report) == rows
    assert re.search(finding, findings(report)), report
    db.accept()
    db.sql("UPDATE accounts SET balance = balance + 1")
    accepted = db.verify()["accepted"]
    assert [it["description"] for it in reversed(accepted)] == [it["description"] for it in report["findings"]]


def test_a_later_update_does_not_hide_an_edit(db):
    db.sql(REWRITE + UNDO)
    (difference,) = db.verify(10)["differences"]
    assert difference["columns"] == {"balance": ["250", "9000"]}
    assert db.query("SELECT id, balance FROM accounts ORDER BY id") == [(1, 100), (2, 250)]
    db.accept()
    db.sql(REWRITE + "UPDATE accounts SET owner = owner;" + REWRITE.replace("9000", "250"))
    assert set(differences(db.verify(10))) == set(RAISED)


def test_a_publication_or_slot_that_is_dropped_is_replaced_and_reported(db):
    db.sql(f"DROP PUBLICATION {db.slot}; {RAISE}")
    assert differences(db.verify(10)) == RAISED
    db.accept()
    db.stop()
    db.sql(f"SELECT pg_drop_replication_slot('{db.slot}'); {UNDO}")
    assert "has recorded anything in time" in db.work.sh(f"quorate table verify {db.url} --wait 1s", 3)
    db.capture()
    assert "slot was dropped" in findings(db.verify(10))


def test_ordinary_operations_raise_no_alarm(db, server):
    db.sql("ALTER TABLE accounts ADD opened timestamptz DEFAULT now(), ADD note text")
    db.sql("UPDATE accounts SET owner = 'b' WHERE id = 2")
    assert db.accept()["baselines"] == ["public.accounts"]
    db.sql("ALTER TABLE accounts ADD extra text")
    assert db.accept()["baselines"] == []
    db.sql(f"""
        VACUUM (FULL, FREEZE, ANALYZE); REINDEX TABLE CONCURRENTLY accounts; CLUSTER accounts USING accounts_pkey;
        CREATE INDEX ON accounts (owner); GRANT SELECT ON accounts TO PUBLIC; ALTER TYPE tier ADD VALUE 'silver';
        ALTER DATABASE {db.name} SET TimeZone = 'Asia/Tokyo'; ALTER DATABASE {db.name} SET DateStyle = 'German';
        BEGIN; {RAISE} ROLLBACK; BEGIN; SAVEPOINT a; DELETE FROM accounts; ROLLBACK TO a; {UNDO} COMMIT;""")
    server.stop()
    server.start()
    db.sql("UPDATE accounts SET tier = 'silver'")
    assert db.verify()["intact"]
    assert db.changes("accounts id=2") == ["baseline", "update", "baseline", "update", "update"]


def test_the_capture_says_exactly_what_is_missing(work, server):
    role = f"role{server.port}"
    with Database(
        work,
        server,
        f"{SCHEMA} CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'; ALTER TABLE accounts ENABLE ROW LEVEL SECURITY",
    ) as db:
        db.url = server.url(db.name, role)
        assert "no table public.acounts" in work.sh(f"quorate table capture {db.url} acounts", 1)
        assert "no column pin" in work.sh(f"quorate table capture {db.url} accounts --exclude accounts.pin", 2)
        assert "primary key" in work.sh(f"quorate table capture {db.url} accounts --exclude accounts.id", 2)
        steps = work.run(f"quorate table capture {db.url} accounts", 1).stdout
        for step in ["REPLICATION", "GRANT SELECT", "BYPASSRLS", "REPLICA IDENTITY FULL", "CREATE PUBLICATION"]:
            assert step in steps
        assert (
            db.sql(
                "SELECT relreplident, (SELECT count(*) FROM pg_publication) FROM pg_class WHERE relname = 'accounts'"
            )
            == "d|0"
        )
        db.sql(steps)
        db.capture("accounts")
        assert db.verify()["tables"] == [{"table": "public.accounts", "rows": "2", "differing": "0", "erased": "0"}]

        # This role cannot repair the publication, and nobody can accept that.
        db.sql(f"ALTER PUBLICATION {db.slot} DROP TABLE accounts")
        assert "incomplete" in findings(db.verify(10))
        assert "must be fixed first" in work.sh(f"quorate table accept {db.url} --reason r --yes", 1)
        eventually(lambda: f'ALTER PUBLICATION "{db.slot}" ADD TABLE' in db.log())

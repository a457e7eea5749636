//! `quorate mirror` with a real PostgreSQL server.

use std::net::TcpListener;
use std::process::{Child, Stdio};
use std::time::Duration;

use quorate_client::{Ledger, Transaction};
use quorate_tests::{
    clock,
    cluster::Cluster,
    postgres::{PASSWORD, Postgres},
    process,
    shell::Shell,
};

use super::sample;
use crate::artifacts::run;

struct Running(Child);

impl Running {
    fn start(shell: &Shell, postgres: &Postgres) -> Self {
        let mut command = shell.command(["mirror", &postgres.url(), "--interval", "20ms"]);
        Self(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

fn wait_for(postgres: &Postgres, query: &str, expected: &str) {
    clock::wait_until(query, || postgres.try_query(query).is_ok_and(|result| result == expected));
}

async fn append(ledger: &Ledger, round: u32) {
    let keys = (0..100).map(|number| format!("events/load/{round}-{number}"));
    ledger.commit(keys.fold(Transaction::new(), |all, key| all.put(key, "{}"))).await.unwrap();
}

/// The address moves to a standby, which is promoted only after the mirror has tried to copy `write`.
async fn fail_over(shell: &Shell, postgres: &mut Postgres, write: impl Future<Output = ()>) {
    let standby = postgres.standby();
    let both =
        format!("{},localhost:{}/postgres", standby.url().trim_end_matches("/postgres"), port(postgres));
    run(shell, 0, &format!("quorate mirror {both} --once --schema on_the_primary"));
    postgres.give_way_to(standby);
    let rollbacks = "(SELECT sum(xact_rollback) FROM pg_stat_database)";
    let before = postgres.try_query(&format!("SELECT {rollbacks}")).unwrap();
    write.await;
    wait_for(postgres, &format!("SELECT {rollbacks} > {before}"), "t");
    assert_eq!(postgres.try_query("SELECT pg_promote()").as_deref(), Ok("t"));
    postgres.try_query("DROP SCHEMA IF EXISTS on_the_primary CASCADE").unwrap();
}

fn port(postgres: &Postgres) -> String {
    postgres.url().rsplit(':').next().unwrap().trim_end_matches("/postgres").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirror_survives_kills_and_every_modification_is_found() {
    let Some(mut postgres) = Postgres::start() else { return };
    let cluster = Cluster::start(1);
    let (shell, ledger) = (Shell::of(&cluster).with("PGPASSWORD", PASSWORD), sample::ledger(&cluster));
    let count = "SELECT count(*) FROM events WHERE stream = 'load'";
    let mut mirror = Running::start(&shell, &postgres);
    sample::write(&shell, &ledger, || wait_for(&postgres, "SELECT count(*) FROM artifacts", "1")).await;
    wait_for(&postgres, "SELECT count(erased_at) FROM events", "300");
    for (query, expected) in sample::cases("queries.txt") {
        assert_eq!(postgres.try_query(&query).as_deref(), Ok(&*expected), "{query}");
    }

    // The trigger holds the mirror after it has written the rows of a batch, and before it has written its position.
    let hold = "CREATE TABLE released (); CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS \
        'BEGIN WHILE NOT EXISTS (SELECT FROM released) LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN NULL; END'; \
        CREATE TRIGGER hold BEFORE DELETE ON copy_status EXECUTE FUNCTION hold()";
    postgres.try_query(hold).unwrap();
    append(&ledger, 0).await;
    wait_for(&postgres, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1");
    drop(mirror);
    postgres.try_query("INSERT INTO released DEFAULT VALUES").unwrap();
    postgres.try_query("DROP TRIGGER hold ON copy_status").unwrap();
    assert_eq!(postgres.try_query(count).as_deref(), Ok("0"));

    mirror = Running::start(&shell, &postgres);
    let standby = Running::start(&shell, &postgres);
    append(&ledger, 1).await;
    wait_for(&postgres, count, "200");
    drop(standby);
    // Either of the two may have done that.
    append(&ledger, 2).await;
    wait_for(&postgres, count, "300");
    postgres.restart();
    append(&ledger, 3).await;
    wait_for(&postgres, count, "400");
    fail_over(&shell, &mut postgres, append(&ledger, 4)).await;
    wait_for(&postgres, count, "500");
    assert_eq!(process::signal(&mut mirror.0, "TERM", Duration::from_secs(20)).code(), Some(0));

    finds_modifications(&shell, &postgres);
    reports_what_hides_rows(&shell, &postgres);
    connects_as_psql_does_but_verifies_other_machines(&cluster, &mut postgres);
    agrees_with_psql(&shell, &mut postgres);
    converts_format_1_and_follows_a_trail(&shell, &postgres);
}

fn finds_modifications(shell: &Shell, postgres: &Postgres) {
    let mirror = |option: &str| shell.run(["mirror", &postgres.url(), option]);
    assert_eq!(mirror("--verify").code, 0);
    let json = ("UPDATE operations SET json = '1' WHERE log_index = 1", "operations.json");
    let all = sample::cases("modifications.txt");
    // The SQLite test runs all of them. These cover each table and each step of the verification.
    let chosen = [0, 3, 6, 9, 11, 14, 16, 18].map(|number| (&*all[number].0, &*all[number].1));
    for (statement, finding) in chosen.into_iter().chain([json]) {
        postgres.try_query(statement).unwrap();
        let ran = mirror("--verify");
        assert!(ran.code == 10 && ran.stderr.contains(finding), "{statement}: {} {}", ran.code, ran.stderr);
        postgres.try_query("DROP SCHEMA quorate CASCADE").unwrap();
        assert_eq!(mirror("--once").code, 0);
    }
}

fn reports_what_hides_rows(shell: &Shell, postgres: &Postgres) {
    let function = "(jsonb, varchar) RETURNS text LANGUAGE sql AS 'SELECT NULL'";
    for (change, undo, code, finding) in [
        (
            "ALTER TABLE operations ENABLE ROW LEVEL SECURITY",
            "ALTER TABLE operations DISABLE ROW LEVEL SECURITY",
            10,
            "row security",
        ),
        (
            "CREATE RULE r AS ON UPDATE TO operations DO INSTEAD NOTHING",
            "DROP RULE r ON operations",
            10,
            "the rule r",
        ),
        ("CREATE TABLE child () INHERITS (operations)", "DROP TABLE child", 10, "inherits from"),
        (
            "ALTER TABLE log RENAME TO kept; CREATE VIEW log AS TABLE kept",
            "DROP VIEW log; ALTER TABLE kept RENAME TO log",
            10,
            "log is no longer an ordinary table",
        ),
        (
            r#"ALTER TABLE log ALTER author TYPE text COLLATE "POSIX""#,
            r#"ALTER TABLE log ALTER author TYPE text COLLATE "C""#,
            10,
            "definition of log",
        ),
        (
            &format!(
                "CREATE FUNCTION f{function}; CREATE OPERATOR ->> (LEFTARG = jsonb, RIGHTARG = varchar, FUNCTION = f)"
            ),
            "DROP FUNCTION f CASCADE",
            10,
            "operator quorate.->>",
        ),
        (
            &format!("CREATE FUNCTION public.lower{function}"),
            "DROP FUNCTION public.lower",
            0,
            "function public.lower",
        ),
        (
            "CREATE SCHEMA mirror CREATE VIEW events AS SELECT 1",
            "DROP SCHEMA mirror CASCADE",
            0,
            "mirror.events is on a search path",
        ),
    ] {
        postgres.try_query(change).unwrap();
        let ran = shell.run(["mirror", &postgres.url(), "--verify"]);
        assert!(ran.code == code && ran.stderr.contains(finding), "{change}: {} {}", ran.code, ran.stderr);
        postgres.try_query(undo).unwrap();
    }
}

fn converts_format_1_and_follows_a_trail(shell: &Shell, postgres: &Postgres) {
    let (tables, rows) = (sample::read("format-1-postgres.sql"), sample::read("format-1-rows.sql"));
    let old = format!(
        "ALTER SCHEMA quorate RENAME TO current_format; CREATE SCHEMA quorate; {tables} {rows} \
         CREATE INDEX by_user ON operations USING hash ((json ->> 'user')); CREATE VIEW mine AS SELECT * FROM events; \
         CREATE VIEW released AS SELECT status FROM artifacts; \
         CREATE ROLE analyst; GRANT USAGE ON SCHEMA quorate TO analyst; GRANT SELECT ON ALL TABLES IN SCHEMA quorate TO analyst"
    );
    postgres.try_query(&old).unwrap();
    let warnings = || {
        let ran = shell.run(["mirror", &postgres.url(), "--verify", "-o", "json"]);
        assert_eq!(ran.code, 0, "{}", ran.stderr);
        ran.document()["warnings"].to_string()
    };

    let _mirror = Running::start(shell, postgres);
    let operator = shell.clone().operator();
    run(
        &operator,
        0,
        r#"quorate ledger create default.trail && quorate trail rotate default --ignore-notary-records &&
        quorate append '{"user": "later"}'"#,
    );
    wait_for(postgres, "SELECT ledger FROM events WHERE json ->> 'user' = 'later'", "default.trail.000002");
    for (query, expected) in sample::cases("queries.txt") {
        assert_eq!(
            postgres.try_query(&format!("SET ROLE analyst; {query}")).as_deref(),
            Ok(&*expected),
            "{query}"
        );
    }
    let kept = "SET ROLE analyst; SELECT count(*), 'by_user'::regclass FROM mine, copy_ledgers WHERE json ->> 'user' = 'later'";
    assert_eq!(postgres.try_query(kept).as_deref(), Ok("2|by_user"));
    let renamed = "SET ROLE analyst; SELECT status, recorded_status FROM released, artifacts";
    assert_eq!(postgres.try_query(renamed).as_deref(), Ok("trusted|trusted"));

    let select = "SELECT ledger, key, revision FROM events WHERE CAST(json ->> 'user' AS TEXT) = ?";
    let erase = "quorate erase --file - --i-understand default --max 6";
    run(&operator, 0, &format!(r#"quorate sql "{select}" --param 4711 -o json | {erase}"#));
    let erased = "SELECT count(*) FROM operations WHERE erased_in IS NOT NULL AND num_nonnulls(value, json, normalised_json) = 0";
    wait_for(postgres, erased, "6");
    assert_eq!(warnings(), "[]");
}

fn connects_as_psql_does_but_verifies_other_machines(cluster: &Cluster, postgres: &mut Postgres) {
    postgres.try_query("CREATE ROLE certified LOGIN SUPERUSER").unwrap();
    let port = &port(postgres);
    let shell = Shell::of(cluster).with("FILES", postgres.files()).with("PGPORT", port);
    let shell = shell.with("PGUSER", "mirror").with("PGDATABASE", "postgres");
    let check = |cases: &[(&str, &str, i32, &str)]| {
        for (before, url, code, words) in cases {
            let schema = r#"'a"; DROP SCHEMA quorate; --'"#;
            let ran = run(
                &shell,
                *code,
                &format!("{before} quorate mirror 'postgresql://{url}' --once --schema {schema}"),
            );
            assert!(
                ran.stderr.contains(words) && !ran.stderr.contains("wrong-secret"),
                "{url}: {}",
                ran.stderr
            );
        }
    };
    run(
        &shell,
        0,
        &format!(
            "umask 077; printf '%s\\n' 'other:*:*:*:x' '*:{port}:postgres:mirror:{PASSWORD}' > ~/.pgpass"
        ),
    );
    let (own, foreign) = ("PGSSLROOTCERT=$FILES/ca.crt", "PGSSLROOTCERT=$QUORATE_CACERT");
    let revoked = format!("{own} PGSSLCRL=$FILES/revoked.crl");
    check(&[
        ("", "localhost", 0, "sslmode prefer"),
        ("PGHOST=0.0.0.0 SSL_CERT_FILE=$QUORATE_CACERT", "", 3, "sslrootcert=FILE"),
        ("SSL_CERT_FILE=$FILES/ca.crt", "0.0.0.0", 0, "sslmode verify-full"),
        ("", "0.0.0.0?sslmode=require&channel_binding=require", 0, ""),
        (own, "127.0.0.1", 3, "not valid for name"),
        (own, "127.0.0.1?sslmode=verify-ca", 0, ""),
        (foreign, "127.0.0.1?sslmode=verify-ca", 3, "UnknownIssuer"),
        (&revoked, "127.0.0.1?sslmode=verify-ca", 3, "Revoked"),
        ("", "mirror:wrong-secret@localhost", 1, "password authentication failed"),
        ("cp ~/.pgpass ~/open; chmod 644 ~/open; PGPASSFILE=~/open", "localhost", 1, "mode 0600"),
        ("", "certified@localhost", 1, "client certificate"),
        ("PGSSLCERT=$FILES/certified.crt PGSSLKEY=$FILES/certified.key", "certified@localhost", 0, ""),
        ("mkdir ~/.postgresql; cp $FILES/ca.crt ~/.postgresql/root.crt; PGHOST=$FILES,0.0.0.0", "", 0, ""),
    ]);
    // The commands of PostgreSQL's manual, which make a certificate of version 1 with OpenSSL before 3.2.
    run(
        &shell,
        0,
        "rm ~/.postgresql/root.crt; cd $FILES && openssl req -new -key server.key -subj /CN=localhost | \
        openssl x509 -req -signkey server.key -out server.crt",
    );
    postgres.restart();
    check(&[
        ("", "0.0.0.0?sslmode=require", 0, ""),
        ("", "0.0.0.0?sslmode=require&ssl_max_protocol_version=TLSv1.2", 0, ""),
        (own, "0.0.0.0?sslmode=verify-ca", 3, "certificate"),
    ]);
    postgres.has_tls = false;
    postgres.restart();
    check(&[
        ("", "0.0.0.0", 1, "does not support TLS"),
        ("PGSSLMODE=prefer", "0.0.0.0", 1, "sslmode=disable"),
        ("PGSSLMODE=disable", "0.0.0.0", 0, ""),
        ("", "localhost", 0, ""),
    ]);
}

/// Each case must succeed or fail for `psql` too.
fn agrees_with_psql(shell: &Shell, postgres: &mut Postgres) {
    postgres.try_query(&format!("CREATE ROLE plain LOGIN SUPERUSER PASSWORD '{PASSWORD}'")).unwrap();
    let (port, files) = (port(postgres), postgres.files().display().to_string());
    let check = |cases: &[(&str, &str, i32)]| {
        for (before, url, code) in cases {
            let before = format!("export PGPORT={port} PGUSER=mirror PGDATABASE=postgres; {before}");
            run(
                shell,
                if *code == 0 { 0 } else { 2 },
                &format!("{before} psql -Xw 'postgresql://{url}' -c ''"),
            );
            run(shell, *code, &format!("{before} quorate mirror 'postgresql://{url}' --once"));
        }
    };
    // The command of PostgreSQL's manual for a self-signed certificate.
    run(
        shell,
        0,
        &format!("cd {files} && openssl req -new -x509 -key server.key -subj /CN=localhost -out server.crt"),
    );
    postgres.has_tls = true;
    postgres.restart();
    let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
    let pinned = &format!("PGSSLMODE=verify-full PGSSLROOTCERT={files}/server.crt");
    let passwords = &format!(
        "umask 077; printf '%s\\n' '127.0.0.1:*:*:*:wrong' '*:*:*:*:{PASSWORD}' > passwords; PGPASSWORD= PGPASSFILE=passwords"
    );
    check(&[
        (pinned, "localhost", 0),
        (pinned, "127.0.0.1", 3),
        ("", "plain@localhost", 0),
        ("", "plain@localhost?sslmode=require", 1),
        ("", &format!("{},localhost:{port}?connect_timeout=2", frozen.local_addr().unwrap()), 0),
        (passwords, &format!("localhost:{port},127.0.0.1:{port}"), 0),
        (passwords, &format!("127.0.0.1:{port},localhost:{port}"), 1),
    ]);
}

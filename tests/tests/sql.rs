//! SQL over a verified copy, as docs/sql.md describes it.

mod postgres;
mod sample;

use std::fs;

use quorate_client::{Revision, Transaction};
use quorate_tests::{
    cluster::{Cluster, binary},
    drill::code_lines,
    house,
    shell::Shell,
};
use serde_json::{Value, json};

use self::sample::{MODIFICATIONS, QUERIES, SECRET};
use crate::artifacts::run;

fn rows(shell: &Shell, query: &str) -> Value {
    let ran = shell.run(["sql", "--database", "copy.db", "-o", "json", query]);
    assert_eq!(ran.code, 0, "{query}: {}", ran.stderr);
    ran.document()["rows"].take()
}

#[test]
fn the_commands_of_the_page_work() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).with("SBOMS", house::root().join("apps/notary/tests/sboms"));
    run(&shell, 0, r#"echo app > app.tar.gz && cp "$SBOMS"/app.cdx.json ."#);
    let page = fs::read_to_string(house::root().join("docs/sql.md")).unwrap().replace("\\\n", "");
    let blocks = code_lines(&page).into_iter().filter(|(kind, _)| *kind == "sh");
    let printed: String = blocks.map(|(_, line)| run(&shell, 0, line).stdout).collect();
    for expected in [
        "alice  login",
        "USING INDEX by_user",
        "app.tar.gz  trusted  pkg:pypi/six@1.16.0",
        "the copy is intact",
    ] {
        assert!(printed.contains(expected), "{expected} is not in {printed}");
    }
    assert_eq!(run(&shell, 0, "stat -c %a ~/.cache/quorate/sql/*.sqlite").stdout, "600\n");

    let select = r#"quorate sql "SELECT key, revision FROM events WHERE json ->> 'user' = 'bob'""#;
    for format in ["-o json", "--format csv", "--format jsonl"] {
        let erase = format!("{select} {format} | quorate erase --from - --dry-run -o json");
        assert_eq!(run(&shell.clone().operator(), 0, &erase).document()["values"], "1", "{format}");
    }

    let statement = r#"format='{"_type":"https://in-toto.io/Statement/v1","predicateType":"https://cyclonedx.org/bom",
        "subject":[{"name":"b","digest":{"sha256":"%s"}}],"predicate":%s}'
        echo b > b && quorate notarize b && printf "$format" $(sha256sum < b | cut -c-64) "$(cat app.cdx.json)" | quorate attest -"#;
    run(&shell, 0, statement);
    for (package, found) in [
        ("pkg:PyPI/Six@1.16.0", 2),
        ("pkg:pypi/six", 2),
        ("SIX@1.16.0", 2),
        ("pkg:pypi/six@1.17", 0),
        ("six@1", 0),
        ("'%'", 0),
    ] {
        let ran =
            run(&shell, if found == 0 { 4 } else { 0 }, &format!("quorate where-used {package} -o json"));
        assert_eq!(ran.document()["artifacts"].as_array().unwrap().len(), found, "{package}");
    }
    // Absence is not claimed while an SBOM cannot be read.
    run(&shell, 0, "quorate put sbom/$(sha256sum < app.cdx.json | cut -c-64)/0 overwritten");
    assert!(run(&shell, 1, "quorate where-used pkg:npm/other").stderr.contains("was not searched"));
    run(&shell, 0, "quorate sql --verify");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_copy_equals_the_ledger_and_every_modification_is_found() {
    let cluster = Cluster::start(1);
    let (shell, ledger) = (Shell::of(&cluster), sample::ledger(&cluster));
    sample::write(&shell, &ledger, || drop(rows(&shell, "SELECT 1"))).await;
    for (query, expected) in QUERIES {
        assert_eq!(
            rows(&shell, &format!("SELECT CAST(({query}) AS TEXT) AS result"))[0]["result"],
            *expected,
            "{query}"
        );
    }
    for suffix in ["", "-wal"] {
        let file = fs::read(cluster.path().join(format!("copy.db{suffix}"))).unwrap_or_default();
        assert!(
            !String::from_utf8_lossy(&file).contains(SECRET),
            "an erased value remains in copy.db{suffix}"
        );
    }
    for refused in
        ["DELETE FROM operations", "SELECT 1; DROP TABLE log", "SELECT * FROM nothing", "SELECT ?", ""]
    {
        assert_eq!(shell.run(["sql", "--database", "copy.db", refused]).code, 2, "{refused}");
    }

    // A copy that is made after the erasures never receives the values, and must be the same.
    let verify = |file: &str| shell.run(["sql", "--database", file, "--verify", "-o", "json"]);
    assert_eq!(verify("late.db").document()["state_root"], verify("copy.db").document()["state_root"]);
    let forged_index = "CREATE INDEX by_author ON operations (operation); PRAGMA writable_schema = ON; \
        UPDATE sqlite_schema SET sql = 'CREATE INDEX by_author ON operations (author)' WHERE name = 'by_author'";
    for (statement, finding) in MODIFICATIONS.iter().chain([&(forged_index, "by_author")]) {
        let shell = shell.clone().with("STATEMENT", *statement);
        run(&shell, 0, r#"cd && cp copy.db modified.db && sqlite3 modified.db "$STATEMENT""#);
        let ran = verify("modified.db");
        assert!(ran.code == 10 && ran.stderr.contains(finding), "{statement}: {} {}", ran.code, ran.stderr);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_follows_only_its_own_ledger_even_into_a_restored_cluster() {
    let cluster = Cluster::start(1);
    let (shell, ledger) = (Shell::of(&cluster).operator(), sample::ledger(&cluster));
    for value in 0..5 {
        ledger.commit(Transaction::new().put("k", value.to_string())).await.unwrap();
        assert_eq!(rows(&shell, "SELECT value FROM current_values"), json!([{ "value": value.to_string() }]));
    }
    ledger.commit(Transaction::new().put("k", "later")).await.unwrap();
    let queries =
        "for i in 1 2 3; do quorate sql --format csv 'SELECT count(*) AS n FROM history' & done; wait";
    assert_eq!(run(&shell, 0, queries).stdout, "\"n\"\r\n6\r\n".repeat(3));

    run(&shell, 0, "quorate ledger create other");
    for writes in ["1", "1 2 3 4 5 6"] {
        run(&shell, 0, &format!("for i in {writes}; do quorate put -l other k $i; done"));
        let ran = run(&shell, 10, "quorate sql -l other --database ~/copy.db 'SELECT 1'");
        assert!(ran.stderr.contains("is not a prefix"), "{}", ran.stderr);
    }

    run(&shell, 0, "quorate backup create --to ~/backup");
    let mut restored = Cluster::made_by(1, |out| {
        let mut command = std::process::Command::new(binary());
        command.args(["backup", "restore", "--policy", &cluster.policies(), "--out"]).arg(out);
        command.arg(cluster.path().join("backup"));
        command
    });
    restored.start_all();
    restored.wait_ready();
    fs::copy(cluster.path().join("copy.db"), restored.path().join("copy.db")).unwrap();
    let erase = Transaction::new().erase("k", Revision::new(2));
    sample::ledger(&restored).commit(erase).await.unwrap();
    assert_eq!(rows(&Shell::of(&restored), "SELECT count(value) AS n FROM history"), json!([{ "n": 5 }]));
}

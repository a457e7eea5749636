//! SQL over a verified copy, as docs/sql.md describes it. `records/sql/tests/rules` tests the contents of an SQLite copy and its
//! verification.

mod postgres;
mod sample;
mod trails;

use std::fs;

use quorate_client::{Revision, Transaction};
use quorate_tests::{
    cluster::{Cluster, binary},
    drill::code_lines,
    house,
    shell::Shell,
};
use serde_json::{Value, json};

use crate::artifacts::run;

fn rows(shell: &Shell, query: &str) -> Value {
    let ran = shell.run(["sql", "--database", "copy.db", "-o", "json", query]);
    assert_eq!(ran.code, 0, "{query}: {}", ran.stderr);
    ran.document()["rows"].take()
}

#[test]
fn the_commands_of_the_page_work() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).with("SBOMS", house::root().join("supply-chain/verdict/tests/sboms"));
    run(&shell, 0, r#"echo app > app.tar.gz && cp "$SBOMS"/app.cdx.json ."#);
    let page = fs::read_to_string(house::root().join("docs/sql.md")).unwrap().replace("\\\n", "");
    let blocks = code_lines(&page).into_iter().filter(|(kind, _)| *kind == "sh");
    let printed: String = blocks.map(|(_, line)| run(&shell, 0, line).stdout).collect();
    for expected in [
        "alice  login",
        "USING INDEX by_user",
        "app.tar.gz  8a8f60ecb09b  trusted  -      pkg:pypi/six@1.16.0",
        "the copy is intact",
    ] {
        assert!(printed.contains(expected), "{expected} is not in {printed}");
    }
    let listed = run(&shell, 0, "quorate where-used pkg:pypi/six").stdout;
    assert!(listed.contains("app.tar.gz  trusted  pkg:pypi/six@1.16.0"), "{listed}");
    assert_eq!(run(&shell, 0, "stat -c %a ~/.cache/quorate/sql/*.sqlite").stdout, "600\n");

    let compare =
        "quorate sql -o csv 'SELECT 250 < ? AS price, CAST(7 AS TEXT) = ? AS id' --param 100 --param";
    for (rest, row) in [("7", "0,1"), ("007", "0,0"), ("7 --text-params", "1,1")] {
        assert_eq!(run(&shell, 0, &format!("{compare} {rest}")).stdout.lines().last(), Some(row), "{rest}");
    }
    // SQLite before 3.38, as in Enterprise Linux 9, cannot open a database that has this operator in a view.
    assert_eq!(
        rows(&shell, "SELECT name FROM sqlite_master WHERE type = 'view' AND sql LIKE '%->%'"),
        json!([])
    );

    let select = r#"quorate sql "SELECT key, revision FROM events WHERE json ->> 'user' = 'bob'""#;
    for format in ["-o json", "-o csv", "-o jsonl"] {
        let erase = format!("{select} {format} | quorate erase --file - --dry-run -o json");
        assert_eq!(run(&shell.clone().operator(), 0, &erase).document()["values"], "1", "{format}");
    }

    let statement = r#"format='{"_type":"https://in-toto.io/Statement/v1","predicateType":"https://cyclonedx.org/bom",
        "subject":[{"name":"b","digest":{"sha256":"%s"}}],"predicate":%s}'
        echo b > b && quorate notarize b && printf "$format" $(sha256sum < b | cut -c-64) "$(cat app.cdx.json)" | quorate attest -"#;
    run(&shell, 0, statement);
    for (package, found) in [("pkg:PyPI/Six@1.16.0", 2), ("pkg:pypi/six@1.17", 0)] {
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
async fn a_copy_follows_only_its_own_ledger_even_into_a_restored_cluster() {
    let cluster = Cluster::start(1);
    let (shell, ledger) = (Shell::of(&cluster).operator(), sample::ledger(&cluster));
    for value in 0..5 {
        ledger.commit(Transaction::new().put("k", value.to_string())).await.unwrap();
    }
    assert_eq!(rows(&shell, "SELECT value FROM current_values"), json!([{ "value": "4" }]));
    ledger.commit(Transaction::new().put("k", "later")).await.unwrap();
    let queries = "for i in 1 2 3; do quorate sql -o csv 'SELECT count(*) AS n FROM history' & done; wait";
    assert_eq!(run(&shell, 0, queries).stdout, "\"n\"\r\n6\r\n".repeat(3));

    run(&shell, 2, "quorate sql 'DELETE FROM operations'");
    assert!(run(&shell, 0, "quorate sql --verify -o json").document()["state_root"].is_string());
    run(
        &shell,
        0,
        r#"cd && cp copy.db modified.db && sqlite3 modified.db "UPDATE operations SET value = 'x'""#,
    );
    let ran = run(&shell, 10, "quorate sql --database ~/modified.db --verify");
    assert!(ran.stderr.contains("a value was changed"), "{}", ran.stderr);
    run(&shell, 0, "quorate ledger create other");
    let ran = run(&shell, 10, "quorate sql -l other --database ~/copy.db 'SELECT 1'");
    assert!(ran.stderr.contains("is not a prefix"), "{}", ran.stderr);

    let sbom = house::root().join("supply-chain/verdict/tests/sboms/app.cdx.json");
    run(
        &shell.clone().with("SBOM", sbom),
        0,
        r#"echo app > app && quorate notarize app --sbom "$SBOM" -l other"#,
    );
    run(&shell, 0, "quorate backup create --out ~/backup");
    run(&shell, 0, "cd && quorate sql --database copy.db 'SELECT 1' && cp copy.db ahead.db");
    let first_lost = ledger.commit(Transaction::new().erase("k", Revision::FIRST)).await.unwrap().index;
    run(
        &shell,
        0,
        "cd && echo bad > bad && quorate untrust bad -l default && quorate mirror sqlite:ahead.db --once",
    );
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

    let after = Shell::of(&restored).with("OLD", cluster.path());
    // Nothing is trusted until the restore is accepted.
    let used = run(&after, 0, "quorate where-used six -l other --database other.db -o json");
    assert!(used.stderr.contains("quorate backup accept"), "{}", used.stderr);
    assert_eq!(used.document()["artifacts"][0]["status"], "unknown");
    let impact =
        run(&after, 0, "quorate impact pkg:pypi/six -l other --database other.db -o json").document();
    assert_eq!([&impact["awaits_acceptance"], &impact["artifacts"][0]["stopped"]], [true, true]);
    let said = run(&after, 10, "quorate mirror sqlite:$OLD/ahead.db --once").stderr;
    for words in [&format!("log indexes {first_lost} to "), "(erasures: 1, untrusts: 1)", "backup reconcile"]
    {
        assert!(said.contains(words), "{said}");
    }
    let said = run(&after, 0, "XDG_CACHE_HOME=$OLD/.cache quorate sql 'SELECT 1'").stderr;
    assert!(said.contains("cached copies are no longer updated"), "{said}");
}

//! Copies of a trail whose first ledger is dropped.

use quorate_tests::{cluster::Cluster, shell::Shell};
use serde_json::json;

use crate::artifacts::run;

#[test]
fn only_a_copy_that_lacks_a_dropped_ledger_needs_its_archive() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator().with("QUORATE_LEDGER", "audit");
    let ok = |commands: &str| run(&shell, 0, &format!("cd && {commands}"));
    ok("env -u QUORATE_LEDGER sh -c 'quorate trail create audit && quorate trail rotate audit'");
    ok(r#"quorate append '{"user": "ada"}' 'plain text' && quorate mirror sqlite:team.db --once"#);
    ok("env -u QUORATE_LEDGER sh -c 'quorate ledger archive audit --out archive && \
        quorate ledger drop audit --archive archive --i-understand audit'");
    let query = r#"quorate sql -o json "SELECT ledger, log_index FROM events WHERE json ->> 'user' = 'ada'""#;
    let ran = ok(query);
    let document = ran.document();
    assert_eq!(document["ledgers"], json!(["audit", "audit.trail.000002"]));
    assert!(
        document["events_not_json"] == "1" && ran.stderr.contains("1 event could not be parsed"),
        "{}",
        ran.stderr
    );
    ok(&format!(
        "quorate tx --ledger {} {}",
        document["rows"][0]["ledger"], document["rows"][0]["log_index"]
    ));

    ok("mv archive moved");
    ok(&format!("{query} --verify && {query} --single-ledger && quorate mirror sqlite:team.db --verify"));
    let said = run(&shell, 1, &format!("cd && {query} --database new.db")).stderr;
    assert!(said.contains("the dropped ledger audit"), "{said}");
    let ran = ok(&format!("{query} --database new.db --since 2100-01-01"));
    assert!(
        ran.document()["starts_at"].is_string() && ran.stderr.contains("leaves out the start"),
        "{}",
        ran.stderr
    );
    run(&shell, 10, "cd && quorate mirror sqlite:new.db --verify");
    ok("quorate mirror sqlite:new.db --once --archive moved && quorate mirror sqlite:new.db --verify");
}

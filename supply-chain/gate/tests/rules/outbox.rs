//! A gate's records reach the ledger once, however late.

use quorate_client::{Query, ReadOptions};
use quorate_gate::{Check, Enforcement, Error, Outbox, Refusal, Rule, parse_policy};
use serde_json::Value;

use crate::support::{DEFAULTS, Fixture, artifact};

fn outbox(fixture: &Fixture, policy: &str) -> Outbox {
    Outbox::new(&fixture.client, &parse_policy(policy).unwrap(), fixture.directory.path())
}

fn check<'a>(break_glass: Option<&'a str>, refusal: &'a Refusal) -> Check<'a> {
    let artifacts = vec![("fine", None, Vec::new()), ("app", None, vec![refusal; 10_000])];
    Check { ledger: "default", user: Some("ada"), break_glass, mode: Enforcement::BreakGlass, artifacts }
}

async fn stored(fixture: &Fixture, stream: &str) -> Vec<Value> {
    let query = Query::Prefix(format!("events/{stream}/").into());
    let page =
        fixture.client.ledger("gate-records").scan(query, ReadOptions::new()).next_page().await.unwrap();
    let values = page.into_iter().flat_map(|page| page.entries).map(|entry| entry.value.unwrap().value);
    values.map(|value| serde_json::from_slice(&value).unwrap()).collect()
}

#[tokio::test]
async fn break_glass_is_stored_once_when_its_ledger_can_be_written() {
    let (fixture, refusal) = (Fixture::new(), Refusal::new(Rule::Unknown, "app", "x".repeat(10_000), ""));
    let first = outbox(&fixture, DEFAULTS);
    first.add(&check(None, &refusal)).unwrap();
    first.send().await.unwrap();
    first.add(&check(Some("INC-7"), &refusal)).unwrap();
    first.send().await.unwrap_err();

    fixture.cluster.create_ledger("gate-records");
    let directory = fixture.directory.path().read_dir().unwrap().next().unwrap().unwrap().path();
    let file = directory.read_dir().unwrap().next().unwrap().unwrap().path();
    let waiting = std::fs::read(&file).unwrap();
    outbox(&fixture, DEFAULTS).send().await.unwrap();
    // As after a crash between the commit and the removal of the file.
    std::fs::write(&file, waiting).unwrap();
    outbox(&fixture, DEFAULTS).send().await.unwrap();
    assert!(!file.exists());
    let [record] = &stored(&fixture, "break-glass").await[..] else { panic!("not one record") };
    assert_eq!(
        [&record["reason"], &record["user"], &record["artifacts"][0]["name"]],
        ["INC-7", "ada", "app"]
    );
    assert!(record.to_string().len() < 2_000 && stored(&fixture, "decisions").await.is_empty());
}

#[tokio::test]
async fn decisions_are_stored_if_the_policy_asks_and_never_skipped_silently() {
    let (fixture, refusal) = (Fixture::new(), Refusal::new(Rule::Untrusted, "app", "malware", ""));
    fixture.cluster.create_ledger("gate-records");
    let outbox = outbox(&fixture, "record_decisions = true");
    outbox.add(&check(None, &refusal)).unwrap();
    outbox.send().await.unwrap();
    let artifacts = stored(&fixture, "decisions").await.remove(0)["artifacts"].take();
    assert_eq!([&artifacts[0]["allowed"], &artifacts[1]["allowed"]], [true, false]);

    let summary = fixture.gate("record_decisions = true").summarize(&artifact("app")).await;
    assert!(matches!(summary, Err(Error::CannotRecord)));
    assert!(parse_policy("ledger = 'builds'\nrecord = 'builds'").unwrap_err().contains("of its own"));
}

#[tokio::test]
async fn a_full_outbox_takes_only_break_glass_until_it_has_room_again() {
    let (fixture, refusal) = (Fixture::new(), Refusal::new(Rule::Unknown, "app", "unknown", ""));
    let open = || outbox(&fixture, "record_decisions = true");
    let decision = check(None, &refusal);
    open().add(&decision).unwrap();
    let directory = fixture.directory.path().read_dir().unwrap().next().unwrap().unwrap().path();
    for number in 2..10_000 {
        std::fs::write(directory.join(format!("decisions.{number}.json")), "").unwrap();
    }
    let outbox = open();
    outbox.add(&decision).unwrap();
    assert!(matches!(outbox.add(&decision), Err(Error::OutboxFull(_))));
    assert!(matches!(open().add(&decision), Err(Error::OutboxFull(_))));
    outbox.add(&check(Some("INC-7"), &refusal)).unwrap();

    // As if another gate had sent them.
    std::fs::remove_dir_all(&directory).unwrap();
    outbox.send().await.unwrap();
    outbox.add(&decision).unwrap();
}

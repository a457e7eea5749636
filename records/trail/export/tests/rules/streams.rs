//! Ranges that are limited to streams: what they show, and a planted fault for each way of leaving an event out.

use std::ops::Range;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::{Committed, EventStream, Micros, PutOptions, Revision, Transaction};
use quorate_core::entry::{Operation, op_path};
use quorate_core::hash::leaf_hash;
use quorate_range::{Format, Scope, Streams, VerifyError};
use serde_json::Value;

use crate::support::END_OF_TIME;
use crate::trail_support::{Files, MONTHS, START, Sample};

/// One transaction in each line. A key with `-` before it is deleted. `app` is a prefix of `app2`, which sorts directly after it.
const HISTORY: [&[&str]; 9] = [
    &["events/app/old", "events/app/hot", "events/app2/1"],
    &["events/app2/2", "customer/alice"],
    &["events/app2/3", "events/app/1", "events/web/1", "events/app/hot"],
    &["events/app/hot", "-events/app/old", "-events/app2/1"],
    &["events/ap/1", "events/app", "events.positions/app/log"],
    &["events/app/hot", "events/app/2"],
    &["events/app/hot", "events/app/new"],
    &["events/app/hot", "events/app/new", "events/app/1"],
    &["events/web/2"],
];

fn only(names: &[&str]) -> Scope {
    let streams = Streams::only(names.iter().map(|name| EventStream::new(name).unwrap())).unwrap();
    Scope { streams, ..Scope::default() }
}

impl Sample {
    async fn write(&self, ledger: &str, keys: &[&str]) -> Committed {
        self.cluster.advance(Duration::from_secs(1));
        let transaction = keys.iter().fold(Transaction::new(), |all, key| match key.strip_prefix('-') {
            Some(key) => all.delete(key.to_owned()),
            None => {
                let options = PutOptions::new().attribute("about", format!("attribute of {key};"));
                all.put_with((*key).to_owned(), format!("value of {key};"), options)
            }
        });
        self.ledger(ledger).commit(transaction).await.unwrap()
    }

    async fn with_history() -> (Self, Vec<Committed>) {
        let sample = Self::starting_ago(3_600);
        let mut commits = Vec::new();
        for keys in HISTORY {
            commits.push(sample.write("audit", keys).await);
        }
        (sample, commits)
    }

    async fn limited(&self, names: &[&str], times: Range<Micros>) -> Files {
        let trail = self.trail("audit").await;
        self.export_scope(&trail, &only(names), times, Format::JsonLines).await.unwrap().0
    }
}

impl Files {
    fn column(&self, name: &str) -> Vec<String> {
        let cell =
            |row| serde_json::from_str::<Value>(row).unwrap()[name].as_str().unwrap_or_default().to_owned();
        self.rows.lines().map(cell).collect()
    }

    /// Whether these bytes are in a row, or in any field of the proof.
    fn discloses(&self, secret: &[u8]) -> bool {
        let fields = self.proof.split_ascii_whitespace().filter_map(|field| STANDARD.decode(field).ok());
        fields
            .chain([self.rows.clone().into_bytes()])
            .any(|bytes| bytes.windows(secret.len()).any(|it| it == secret))
    }

    /// Leaves out the rows whose bits are set, in the way that an honest export leaves out other streams.
    fn hiding(&self, rows: u32) -> Self {
        let is_hidden = |number: usize| number < 32 && rows & (1 << number) != 0;
        let mut numbers = 0..;
        let line = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
            ["value" | "operation", operation, ..] if is_hidden(numbers.next().unwrap()) => {
                hidden(operation) + "\n"
            }
            _ => format!("{line}\n"),
        };
        let kept = self.rows.split_inclusive('\n').enumerate().filter(|(number, _)| !is_hidden(*number));
        Self { rows: kept.map(|(_, row)| row).collect(), proof: self.proof.lines().map(line).collect() }
    }

    /// The lines that list the keys of the streams.
    fn keys(&self) -> &str {
        &self.proof[self.proof.find("\nstate ").unwrap()..]
    }
}

fn hidden(field: &str) -> String {
    format!("hidden {}", STANDARD.encode(leaf_hash(&STANDARD.decode(field).unwrap()).as_bytes()))
}

#[tokio::test]
async fn every_range_has_exactly_the_writes_of_its_streams() {
    let (sample, commits) = Sample::with_history().await;
    let time = |number: usize| commits.get(number).map_or(END_OF_TIME, |commit| commit.time);
    for since in 0..HISTORY.len() {
        for until in since + 1..=HISTORY.len() {
            let names: &[&str] = if (since + until) % 3 == 0 { &["web", "app", "unused"] } else { &["app"] };
            let keys = HISTORY[since..until].concat().into_iter().map(|key| key.trim_start_matches('-'));
            let is_chosen = |key: &&str| names.iter().any(|name| key.starts_with(&format!("events/{name}/")));
            let files = sample.limited(names, time(since)..time(until)).await;
            assert_eq!(files.column("key"), keys.filter(is_chosen).collect::<Vec<_>>(), "{since}..{until}");
        }
    }
    assert_eq!(sample.limited(&["app"], START..Micros::new(1)).await.rows, "");
}

#[tokio::test]
async fn nothing_of_another_stream_is_disclosed() {
    let (sample, commits) = Sample::with_history().await;
    let files = sample.limited(&["app"], commits[1].time..commits[6].time).await;
    let whole = sample.export("audit", START..END_OF_TIME).await.0;
    let salts = whole.proof.lines().filter_map(|line| line.strip_prefix("value ")).filter_map(|fields| {
        let mut fields = fields.split(' ').map(|field| STANDARD.decode(field).unwrap());
        let operation = Operation::decode(&fields.next()?).unwrap();
        fields.next().filter(|_| !operation.key.starts_with(b"events/app/"))
    });
    let texts =
        ["app2", "events/web", "events/ap/", "events/app;", "positions", "alice", "of events/app/new"];
    for secret in salts.chain(texts.map(Vec::from)) {
        assert!(
            whole.discloses(&secret) && !files.discloses(&secret),
            "{}",
            String::from_utf8_lossy(&secret)
        );
    }
    // To show that a stream is empty, the state tree shows a key beside it.
    let empty = sample.limited(&["apq"], START..END_OF_TIME).await;
    assert!(
        empty.discloses(b"events/ap") && !empty.discloses(b"value of") && !empty.discloses(b"attribute of")
    );
}

#[tokio::test]
async fn no_combination_of_rows_can_be_hidden() {
    let (sample, commits) = Sample::with_history().await;
    let (policy, scope) = (sample.policy_of("audit").await, only(&["app"]));
    let files = sample.limited(&["app"], commits[2].time..commits[6].time).await;
    assert_eq!(files.rows.lines().count(), 6);
    files.hiding(0).verify(&policy, &scope).unwrap();
    for rows in 1..1 << 6 {
        files.hiding(rows).assert_refused(&policy, &scope, "a row is missing");
    }

    let lines: Vec<&str> = files.proof.lines().collect();
    let meta = lines.iter().rposition(|line| line.starts_with("meta ")).unwrap();
    let transaction = files.replacing(&lines[meta - 1..meta + 3].join("\n"), &hidden(&lines[meta - 1][5..]));
    let without = transaction.without_rows(&format!(r#""index":"{}""#, commits[5].index));
    without.assert_refused(&policy, &scope, "a row is missing");
    files.without_rows("events/app/2").assert_refused(&policy, &scope, "is missing");
    let relabelled =
        Files { rows: files.rows.replace(r#""events/app/2""#, r#""events/web/2""#), ..files.clone() };
    relabelled.assert_refused(&policy, &scope, "key is");
    for at in 0..lines.len() {
        for changed in [[&lines[..at], &lines[at + 1..]].concat(), [&lines[..=at], &lines[at..]].concat()] {
            let changed = Files { proof: changed.join("\n"), ..files.clone() };
            assert!(changed.verify(&policy, &scope).is_err(), "{}", lines[at]);
        }
    }
}

#[tokio::test]
async fn a_range_passes_only_as_one_of_its_own_streams() {
    let (sample, commits) = Sample::with_history().await;
    let (policy, times) = (sample.policy_of("audit").await, START..commits[6].time);
    let files = sample.limited(&["app"], times.clone()).await;
    let whole =
        sample.export_as(&sample.trail("audit").await, times.clone(), Format::JsonLines).await.unwrap().0;
    for (files, scope) in [
        (&files, Scope::default()),
        (&files, only(&["app2"])),
        (&files, only(&["app", "web"])),
        (&whole, only(&["app"])),
    ] {
        assert!(matches!(files.verify(&policy, &scope), Err(VerifyError::OtherStreams { .. })));
    }
    let line = |name: &str| format!("stream {}", STANDARD.encode(name));
    let relabelled = |files: &Files, name| files.replacing(files.first("stream"), &line(name));
    files.replacing(files.first("stream"), "").assert_refused(&policy, &Scope::default(), "is missing");
    relabelled(&files, "app2").assert_refused(&policy, &only(&["app2"]), "not a write of the stream app2");
    relabelled(&files, "ap").assert_refused(&policy, &only(&["ap"]), "not a write of the stream ap");
    relabelled(&files, "app/").assert_refused(&policy, &only(&["app"]), "no / or control characters");
    let empty = sample.limited(&["unused"], times.clone()).await;
    relabelled(&empty, "app").assert_refused(&policy, &only(&["app"]), "not the keys of the stream");
    let widened = files.replacing(&line("app"), &format!("{}\n{}", line("app"), line("web")));
    widened.assert_refused(&policy, &only(&["app", "web"]), "ends too early");
    whole.hiding(1).assert_refused(&policy, &Scope::default(), "is missing");
    assert!(Streams::only([]).is_err());
}

#[tokio::test]
async fn the_keys_are_those_of_the_same_ledger_after_the_range() {
    let sample = Sample::starting_ago(3_600);
    let (policy, scope) = (sample.policy_of("audit").await, only(&["app"]));
    sample.write("audit", &["events/app/1"]).await;
    let early = sample.limited(&["app"], START..END_OF_TIME).await;
    sample.write("audit", &["events/app/2"]).await;
    let files = sample.limited(&["app"], START..END_OF_TIME).await.hiding(0b10);
    files.replacing(files.keys(), early.keys()).assert_refused(&policy, &scope, "older than the range");
    let note = |files: &Files| format!("state {} ", files.first("state").split(' ').nth(1).unwrap());
    let old_root = early.keys().replace(&note(&early), &note(&files));
    files.replacing(files.keys(), &old_root).verify(&policy, &scope).map(drop).unwrap_err();

    sample.cluster.create_ledger("other");
    for key in ["events/app/1", "a", "b"] {
        sample.write("other", &[key]).await;
    }
    let other = sample.trail("other").await;
    let other = sample.export_scope(&other, &scope, START..END_OF_TIME, Format::Csv).await.unwrap().0;
    let log = sample.policy_of("other").await.logs()[0].key().clone();
    let both = quorate_client::Policy::parse(format!("log {log}\n{policy}")).unwrap();
    files.replacing(files.keys(), other.keys()).assert_refused(&both, &scope, "of another ledger");
}

#[tokio::test]
async fn only_the_next_write_of_a_key_shows_its_revision_in_the_range() {
    let sample = Sample::starting_ago(3_600);
    let (ledger, key) = (sample.ledger("audit"), "events/app/hot");
    let mut commits = Vec::new();
    for key in [key, key, key, key, "events/app/new"] {
        commits.push(sample.write("audit", &[key]).await);
    }
    commits.push(ledger.commit(Transaction::new().erase(key, Revision::FIRST)).await.unwrap());
    // Each of these would make the key seem to have no write in the range, which has only its second.
    let files = sample.limited(&["app"], commits[1].time..commits[2].time).await.hiding(1);
    for number in [0, 3, 4, 5] {
        let index = commits[number].index;
        let proof = ledger.inclusion_proof(index, None).await.unwrap().proof;
        let operations = [ledger.receipt_for(index).await.unwrap().extra().operations[0].operation.clone()];
        assert_eq!(op_path(&operations, 0), Some(Vec::new()));
        let path: Vec<u8> = proof.path.iter().flat_map(|hash| *hash.as_bytes()).collect();
        let [leaf, path, operation] =
            [&proof.leaf, &path, &operations[0]].map(|bytes| STANDARD.encode(bytes));
        let later =
            files.replacing(files.first("later"), &format!("later {index} {leaf} {path} {operation} 0 -"));
        later.assert_refused(
            &sample.policy_of("audit").await,
            &only(&["app"]),
            "the first write of a key after",
        );
    }
}

#[tokio::test]
async fn the_pages_of_a_stream_reach_from_its_lowest_key_to_its_highest() {
    let sample = Sample::starting_ago(3_600);
    let mut highest = b"events/app/".to_vec();
    highest.resize(1_024, u8::MAX);
    let expired = PutOptions::new().expires_at(Micros::new(1));
    let edges =
        Transaction::new().put_with("events/app/", "", expired).put(highest, "").put("events/app0", "");
    let all = (0..600).fold(edges, |all, number| all.put(format!("events/app/{number:03}"), ""));
    sample.ledger("audit").commit(all).await.unwrap();
    let files = sample.limited(&["app"], START..END_OF_TIME).await;
    assert!(files.rows.lines().count() == 602 && !files.discloses(b"events/app0"));

    let (policy, scope) = (sample.policy_of("audit").await, only(&["app"]));
    for rows in [0b01, 0b10] {
        files.hiding(rows).assert_refused(&policy, &scope, "a row is missing");
    }
    let [_, end, page] = files.first("keys").split(' ').collect::<Vec<_>>()[..] else { panic!() };
    assert_ne!(end, "-");
    for changed in [String::new(), format!("keys - {page}")] {
        files.replacing(files.first("keys"), &changed).assert_refused(
            &policy,
            &scope,
            "not the keys of the stream",
        );
    }
}

#[tokio::test]
async fn a_stream_is_complete_across_rotations_and_erasures() {
    let sample = Sample::starting_ago(3_600);
    let erased = sample.write(MONTHS[0], &["events/app/1", "events/web/1"]).await;
    sample.write(MONTHS[0], &["events/app/2"]).await;
    sample.rotate(MONTHS[0]).await;
    sample.write(MONTHS[1], &["events/web/2"]).await;
    sample.rotate(MONTHS[1]).await;
    sample.write(MONTHS[2], &["events/app/3", "events/web/3", "events/app/4"]).await;
    sample.erase("audit.trail", sample.put_stand_in(MONTHS[0], erased.index).await).await;
    sample.erase(MONTHS[2], "events/app/3").await;
    sample.erase(MONTHS[2], "events/web/3").await;

    let files = sample.limited(&["app"], START..END_OF_TIME).await;
    assert_eq!(files.column("value"), ["", "value of events/app/2;", "", "value of events/app/4;"]);
    assert_eq!(files.column("ledger"), [0, 0, 2, 2].map(|month| MONTHS[month]));
    let (policy, scope) = (sample.policy_of("audit").await, only(&["app"]));
    for (month, word, key) in [(0, "value", 2), (0, "stand-in", 1), (2, "erased", 3), (2, "value", 4)] {
        let from = if word == "value" { word } else { "eraser" };
        let operation = files.line(MONTHS[month], word).split(' ').nth(1).unwrap();
        let changed =
            files.replacing(files.lines(MONTHS[month], from, word), &format!("\n{}", hidden(operation)));
        let reason = format!("ledger {}: the ledger has more writes", MONTHS[month]);
        changed.without_rows(&format!("events/app/{key}")).assert_refused(&policy, &scope, &reason);
    }
}

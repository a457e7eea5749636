//! Ranges of a trail, with a planted fault for each way of leaving something out.

use std::ops::Range;
use std::time::Duration;

use quorate_client::{Client, Ledger, LogIndex, Micros, Policy, PutOptions, Revision, Transaction};
use quorate_memory::MemoryCluster;
use quorate_range::{End, ExportError, Format, Summary, VerifyError, export, export_trail, verify};
use quorate_trail::{EventRef, Trail, complete_rotations};

use crate::support::END_OF_TIME;

const MONTHS: [&str; 3] = ["audit", "audit.trail.000002", "audit.trail.000003"];
const START: Micros = Micros::new(0);

struct Sample {
    cluster: MemoryCluster,
    client: Client,
}

#[derive(Clone)]
struct Files {
    rows: String,
    proof: String,
}

impl Sample {
    fn starting_ago(seconds: u64) -> Self {
        let cluster = MemoryCluster::starting_ago(Duration::from_secs(seconds));
        cluster.create_ledger("audit");
        Self { client: cluster.client(), cluster }
    }

    /// Three ledgers of an hour ago, with the values `LEDGER/a` and `LEDGER/b` each. Also returns the six writes.
    async fn three_months() -> (Self, Vec<(LogIndex, Micros)>) {
        let sample = Self::starting_ago(3_600);
        let mut writes = Vec::new();
        for month in MONTHS {
            writes.push(sample.put(month, "a").await);
            writes.push(sample.put(month, "b").await);
            if month != MONTHS[2] {
                sample.rotate(month).await;
            }
        }
        (sample, writes)
    }

    fn ledger(&self, name: &str) -> Ledger {
        self.client.ledger(name)
    }

    async fn put(&self, ledger: &str, key: &str) -> (LogIndex, Micros) {
        self.cluster.advance(Duration::from_secs(1));
        let put = Transaction::new().put(key.to_owned(), format!("{ledger}/{key}"));
        let committed = self.ledger(ledger).commit(put).await.unwrap();
        self.cluster.advance(Duration::from_secs(1));
        (committed.index, committed.time)
    }

    async fn trail(&self, name: &str) -> Trail {
        Trail::open(&self.ledger(name)).await.unwrap()
    }

    async fn rotate(&self, current: &str) {
        self.cluster.cut_over(current);
        complete_rotations(&self.trail(quorate_trail::names::split(current).0).await).await.unwrap();
    }

    /// Writes the stand-in of the only put of a transaction, and returns its key.
    async fn put_stand_in(&self, ledger: &str, index: LogIndex) -> Vec<u8> {
        let transaction = self.ledger(ledger).transaction(index).await.unwrap();
        let key = EventRef::of(ledger, index, &transaction.operations[0]).stand_in();
        let put = Transaction::new().put_reserved(key.clone(), "", PutOptions::new());
        self.ledger("audit.trail").commit(put).await.unwrap();
        key.as_ref().to_vec()
    }

    async fn erase(&self, ledger: &str, key: impl Into<Vec<u8>>) -> LogIndex {
        self.ledger(ledger).commit(Transaction::new().erase(key.into(), Revision::FIRST)).await.unwrap().index
    }

    async fn export(&self, name: &str, times: Range<Micros>) -> (Files, Summary) {
        self.export_as(&self.trail(name).await, times, Format::Csv).await.unwrap()
    }

    /// Also checks that the exporter claims exactly what the verifier finds.
    async fn export_as(
        &self,
        trail: &Trail,
        times: Range<Micros>,
        format: Format,
    ) -> Result<(Files, Summary), ExportError> {
        let mut rows = Vec::new();
        let mut proof = Vec::new();
        let stated = Box::pin(export_trail(trail, times, format, (&mut rows, &mut proof), |_, _| {})).await?;
        let files =
            Files { rows: String::from_utf8(rows).unwrap(), proof: String::from_utf8(proof).unwrap() };
        let policy = match stated.trail {
            Some(_) => self.cluster.policy(),
            None => Policy::clone(&trail.current().policy().await.unwrap()),
        };
        let summary = verify(&policy, files.rows.as_bytes(), files.proof.as_bytes()).unwrap();
        let claims = |it: &Summary| {
            format!("{:?}", (it.complete_until, it.end, it.transactions, it.rows, it.erased, &it.trail))
        };
        assert_eq!(claims(&stated), claims(&summary));
        Ok((files, summary))
    }

    fn verify(&self, files: &Files) -> Result<Summary, VerifyError> {
        verify(&self.cluster.policy(), files.rows.as_bytes(), files.proof.as_bytes())
    }

    #[track_caller]
    fn assert_refused(&self, files: &Files, ledger: &str, reason: &str) {
        let error = self.verify(files).map(|summary| summary.rows).unwrap_err().to_string();
        assert!(error.contains(&format!("ledger {ledger}: ")) && error.contains(reason), "{error}");
    }
}

impl Files {
    /// The lines about a ledger, from the first that begins with `from` to the next that begins with `to`.
    fn lines(&self, ledger: &str, from: &str, to: &str) -> &str {
        let rest = &self.proof[self.proof.find(&format!("\nledger {ledger}\n")).unwrap()..];
        let rest = &rest[rest.find(&format!("\n{from}")).unwrap()..];
        let last = rest.find(&format!("\n{to}")).unwrap() + 1;
        &rest[..last + rest[last..].find('\n').unwrap()]
    }

    fn line(&self, ledger: &str, word: &str) -> &str {
        self.lines(ledger, word, word)
    }

    fn month(&self, ledger: &str) -> &str {
        self.lines(ledger, "ledger", "end")
    }

    fn replacing(&self, old: &str, new: &str) -> Self {
        assert!(self.proof.contains(old) && old != new);
        Self { rows: self.rows.clone(), proof: self.proof.replacen(old, new, 1) }
    }

    fn without_rows(&self, text: &str) -> Self {
        assert!(self.rows.contains(text));
        let rows = self.rows.split_inclusive('\n').filter(|row| !row.contains(text)).collect();
        Self { rows, proof: self.proof.clone() }
    }

    fn without_rows_of(&self, ledger: &str) -> Self {
        self.without_rows(&format!(",{ledger}\r\n"))
    }
}

#[tokio::test]
async fn a_range_has_the_ledgers_that_were_current_during_it() {
    let (sample, writes) = Sample::three_months().await;
    let time = |write: usize| writes[write].1;
    let after_all = time(5).next().unwrap();
    // Each later ledger also has the row of its link.
    for (times, ledgers, rows, end) in [
        (START..END_OF_TIME, &MONTHS[..], 8, End::Open),
        (START..after_all, &MONTHS[..], 8, End::Cosignatures),
        (START..time(1), &MONTHS[..1], 1, End::Leaf),
        (time(1)..time(3), &MONTHS[..2], 3, End::Cosignatures),
        (time(2)..time(3), &MONTHS[1..2], 1, End::Leaf),
        (after_all..END_OF_TIME, &MONTHS[2..], 0, End::Open),
    ] {
        let (_, summary) = sample.export("audit", times.clone()).await;
        assert_eq!((summary.rows, summary.end), (rows, end), "{times:?}");
        assert!(!summary.may_omit_later_ledgers());
        assert_eq!(summary.trail.unwrap().ledgers, ledgers);
    }
    let trail = sample.trail("audit").await;
    let (files, _) = sample.export_as(&trail, time(2)..time(3), Format::JsonLines).await.unwrap();
    assert!(files.rows.ends_with(",\"ledger\":\"audit.trail.000002\"}\n"), "{}", files.rows);

    let policy = sample.ledger("audit").policy().await.unwrap();
    assert!(matches!(
        verify(&policy, files.rows.as_bytes(), files.proof.as_bytes()),
        Err(VerifyError::NoSystem(_))
    ));
}

#[tokio::test]
async fn a_ledger_that_was_never_rotated_keeps_the_first_format() {
    let sample = Sample::starting_ago(3_600);
    let until = sample.put("audit", "a").await.1.next().unwrap();
    let (files, summary) = sample.export("audit", START..until).await;
    let mut rows = Vec::new();
    export(&sample.ledger("audit"), START..until, Format::Csv, (&mut rows, Vec::new()), |_, _| {})
        .await
        .unwrap();
    assert!(files.proof.starts_with("quorate-range/1\n") && files.rows.as_bytes() == rows);
    assert!(summary.trail.is_none() && summary.may_omit_later_ledgers());
}

#[tokio::test]
async fn a_month_that_is_removed_moved_or_replaced_is_named() {
    let (sample, _) = Sample::three_months().await;
    let (files, _) = sample.export("audit", START..END_OF_TIME).await;
    for month in MONTHS {
        let without_rows = files.without_rows_of(month);
        sample.assert_refused(&without_rows, month, "row");
        sample.assert_refused(&without_rows.replacing(files.month(month), ""), month, "is missing");
        // Its rotation is still proven, as for a ledger before the range.
        let start = files.lines(month, "ledger", if month == MONTHS[2] { "current" } else { "freeze" });
        sample.assert_refused(
            &without_rows.replacing(files.month(month), &format!("{start}\nend")),
            month,
            "is missing",
        );
    }
    let [_, second, third] = MONTHS.map(|month| files.month(month));
    let swapped = files.replacing(&[second, third].concat(), &[third, second].concat());
    sample.assert_refused(&swapped, MONTHS[1], "ledger audit.trail.000003 is in its place");
    let relabelled =
        Files { rows: files.rows.replace(",audit\r\n", ",audit.trail.000002\r\n"), ..files.clone() };
    sample.assert_refused(&relabelled, MONTHS[0], "ledger is \"audit.trail.000002\"");

    sample.cluster.create_ledger("other");
    sample.rotate("other").await;
    let (other, _) = sample.export("other", START..END_OF_TIME).await;
    for (from, to, reason) in [
        ("ledger", "end", "ledger other is in its place"),
        ("freeze", "last", "not the next revision of its freeze record"),
        ("log", "last", "does not prove the log key"),
        ("checkpoint", "last", "of another ledger"),
    ] {
        let replaced = files.replacing(files.lines(MONTHS[1], from, to), other.lines("other", from, to));
        sample.assert_refused(&replaced, MONTHS[1], reason);
    }
}

#[tokio::test]
async fn a_rotated_ledger_cannot_pass_as_the_end_of_the_trail() {
    // Cosignatures follow the wall clock, so only a trail of the present has receipts that were made before a rotation.
    let sample = Sample::starting_ago(0);
    sample.rotate(MONTHS[0]).await;
    sample.cluster.freeze(MONTHS[1], "an incident");
    sample.cluster.thaw(MONTHS[1], "resolved");
    let (before, _) = sample.export("audit", START..END_OF_TIME).await;
    sample.rotate(MONTHS[1]).await;
    sample.put(MONTHS[2], "a").await;
    let (files, _) = sample.export("audit", START..END_OF_TIME).await;

    let rotation = files.lines(MONTHS[1], "freeze", "log").lines().nth(3).unwrap();
    let earlier = files.line(MONTHS[1], "freeze");
    sample.assert_refused(&files.replacing(earlier, ""), MONTHS[1], "not the next revision");
    let foreign = files.replacing(rotation, files.line(MONTHS[2], "current").trim_start());
    sample.assert_refused(&foreign, MONTHS[1], "freeze record");
    let hidden =
        before.replacing(before.lines(MONTHS[1], "freeze", "current"), before.line(MONTHS[1], "current"));
    sample.assert_refused(&hidden, MONTHS[1], "a revision of its freeze record is missing");
}

#[tokio::test]
async fn a_shortened_month_is_refused_or_leaves_the_range_open() {
    let sample = Sample::starting_ago(0);
    sample.rotate(MONTHS[0]).await;
    let (_, first) = sample.put(MONTHS[1], "a").await;
    let (early, _) = sample.export("audit", first..END_OF_TIME).await;
    let short =
        sample.ledger(MONTHS[1]).checkpoint(quorate_client::CheckpointOptions::latest()).await.unwrap();
    let (_, second) = sample.put(MONTHS[1], "b").await;

    sample.cluster.cut_over(MONTHS[1]);
    let trail = sample.trail("audit").await;
    let unlinked = sample.export_as(&trail, first..END_OF_TIME, Format::Csv).await;
    assert!(matches!(unlinked, Err(ExportError::Rotating(ledger)) if ledger == MONTHS[1]));
    // Any writer of the successor can link to an earlier checkpoint.
    let false_link = quorate_trail::Link::to(MONTHS[1], short.checkpoint()).encode();
    let false_link =
        sample.ledger(MONTHS[2]).commit(Transaction::new().put("trail/previous", false_link)).await.unwrap();
    complete_rotations(&trail).await.unwrap();
    let (files, summary) = sample.export("audit", first..END_OF_TIME).await;
    assert_eq!((summary.end, summary.complete_until), (End::Open, second));

    let shortened = files
        .replacing(files.lines(MONTHS[1], "checkpoint", "last"), early.lines(MONTHS[1], "checkpoint", "last"))
        .without_rows("000002/b");
    sample.assert_refused(&shortened, MONTHS[1], "not the final one in its successor's link");
    let link = files.line(MONTHS[1], "link");
    let last = shortened.line(MONTHS[1], "last");
    let unlinked = shortened.replacing(shortened.lines(MONTHS[1], "last", "link"), last);
    sample.assert_refused(&unlinked, MONTHS[1], "nothing shows that its checkpoint is its final one");

    let receipt = false_link.receipt().unwrap().to_string();
    let receipt = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, receipt);
    let summary = sample.verify(&shortened.replacing(link, &format!("\nlink {receipt}"))).unwrap();
    assert_eq!((summary.end, summary.complete_until), (End::Open, first));
    assert_eq!(summary.trail.unwrap().complete_until_ledger, MONTHS[1]);
}

#[tokio::test]
async fn values_are_left_out_exactly_if_their_erasure_is_proven() {
    let (sample, writes) = Sample::three_months().await;
    let stand_in = sample.put_stand_in(MONTHS[0], writes[0].0).await;
    let erased_at = sample.erase("audit.trail", stand_in).await;
    sample.erase(MONTHS[2], "a").await;
    // A writer can do this much, and it erases nothing.
    sample.put_stand_in(MONTHS[1], writes[2].0).await;
    let (files, summary) = sample.export("audit", START..END_OF_TIME).await;
    assert_eq!(summary.erased, 2);
    assert!(
        !files.rows.contains("audit/a")
            && !files.rows.contains("000003/a")
            && files.rows.contains("000002/a")
    );
    assert!(files.rows.contains(&format!(",audit.trail:{erased_at},")), "{}", files.rows);

    let stand_in: Vec<&str> = files.line(MONTHS[0], "stand-in").split(' ').collect();
    let eraser = files.line(MONTHS[0], "eraser");
    for month in &MONTHS[..2] {
        let value = files.line(month, "value");
        let put = value.split(' ').nth(1).unwrap();
        for withheld in [
            format!("\noperation {put}"),
            format!("{eraser}\nstand-in {put} {}", stand_in[2..].join(" ")),
            format!("{eraser}\nerased {put} 0 -"),
        ] {
            sample.assert_refused(&files.replacing(value, &withheld), month, "withheld without a proof");
        }
    }

    let single = Trail::single(&sample.ledger(MONTHS[0]));
    let (files, summary) = sample.export_as(&single, START..END_OF_TIME, Format::Csv).await.unwrap();
    assert!(!files.rows.contains("audit/a") && summary.trail.unwrap().is_single_ledger);
}

#[tokio::test]
async fn the_proof_of_erasures_yields_only_erased_stand_ins_of_its_ledger() {
    use quorate_client::Signers;
    use quorate_trail::{ErasureProof, Erasures};

    let (sample, writes) = Sample::three_months().await;
    sample.put_stand_in(MONTHS[0], writes[0].0).await;
    let erased = sample.put_stand_in(MONTHS[0], writes[1].0).await;
    sample.erase("audit.trail", erased.clone()).await;
    let trail = sample.trail("audit").await;
    let erasures = Erasures::read(&trail).await.unwrap();
    let file = ErasureProof::fetch(&trail, &erasures, MONTHS[0]).await.unwrap().to_string();
    let signers = Signers::new(&sample.cluster.policy());
    let verify = |file: &str, ledger| {
        ErasureProof::parse(file.as_bytes())?.verify(&signers, ledger).map(Vec::from_iter)
    };
    assert_eq!(verify(&file, MONTHS[0]).unwrap(), [EventRef::of_stand_in(&erased).unwrap()]);
    assert_eq!(verify(&file, MONTHS[1]).unwrap(), []);
    verify(&file, "other").unwrap_err();

    // The same erasure in any other ledger proves nothing.
    sample.ledger("default").commit(Transaction::new().put(erased.clone(), "")).await.unwrap();
    let elsewhere =
        sample.ledger("default").receipt_for(sample.erase("default", erased).await).await.unwrap();
    verify(&format!("{file}\n--\n{elsewhere}"), MONTHS[0]).unwrap_err();
}

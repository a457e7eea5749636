//! A trail in memory, and the files of its ranges for a dishonest exporter to edit.

use std::ops::Range;
use std::time::Duration;

use quorate_client::{Client, Ledger, LogIndex, Micros, Policy, PutOptions, Revision, Signers, Transaction};
use quorate_core::name::LedgerName;
use quorate_memory::MemoryCluster;
use quorate_range::{ExportError, Format, Scope, Summary, VerifyError, export_streams, verify_scope};
use quorate_trail::{EventRef, Trail, complete_rotations};

pub(crate) const MONTHS: [&str; 3] = ["audit", "audit.trail.000002", "audit.trail.000003"];
pub(crate) const START: Micros = Micros::new(0);

pub(crate) struct Sample {
    pub(crate) cluster: MemoryCluster,
    pub(crate) client: Client,
}

#[derive(Clone)]
pub(crate) struct Files {
    pub(crate) rows: String,
    pub(crate) proof: String,
}

impl Sample {
    pub(crate) fn starting_ago(seconds: u64) -> Self {
        let cluster = MemoryCluster::starting_ago(Duration::from_secs(seconds));
        cluster.create_ledger("audit");
        Self { client: cluster.client(), cluster }
    }

    /// Three ledgers of an hour ago, with the values `LEDGER/a` and `LEDGER/b` each. Also returns the six writes.
    pub(crate) async fn three_months() -> (Self, Vec<(LogIndex, Micros)>) {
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

    pub(crate) fn ledger(&self, name: &str) -> Ledger {
        self.client.ledger(name).single_ledger()
    }

    pub(crate) async fn put(&self, ledger: &str, key: &str) -> (LogIndex, Micros) {
        self.cluster.advance(Duration::from_secs(1));
        let put = Transaction::new().put(key.to_owned(), format!("{ledger}/{key}"));
        let committed = self.ledger(ledger).commit(put).await.unwrap();
        self.cluster.advance(Duration::from_secs(1));
        (committed.index, committed.time)
    }

    pub(crate) async fn trail(&self, name: &str) -> Trail {
        Trail::open(&self.client.ledger(name)).await.unwrap()
    }

    pub(crate) async fn rotate(&self, current: &str) {
        self.cluster.cut_over(current);
        complete_rotations(&self.trail(quorate_trail::names::split(current).0).await).await.unwrap();
    }

    /// Writes the stand-in of the only put of a transaction, and returns its key.
    pub(crate) async fn put_stand_in(&self, ledger: &str, index: LogIndex) -> Vec<u8> {
        let transaction = self.ledger(ledger).transaction(index).await.unwrap();
        let key = EventRef::of(ledger, index, &transaction.operations[0]).stand_in();
        let put = Transaction::new().put_reserved(key.clone(), "", PutOptions::new());
        self.ledger("audit.trail").commit(put).await.unwrap();
        key.as_ref().to_vec()
    }

    pub(crate) async fn erase(&self, ledger: &str, key: impl Into<Vec<u8>>) -> LogIndex {
        self.ledger(ledger).commit(Transaction::new().erase(key.into(), Revision::FIRST)).await.unwrap().index
    }

    pub(crate) async fn export(&self, name: &str, times: Range<Micros>) -> (Files, Summary) {
        self.export_as(&self.trail(name).await, times, Format::Csv).await.unwrap()
    }

    pub(crate) async fn export_as(
        &self,
        trail: &Trail,
        times: Range<Micros>,
        format: Format,
    ) -> Result<(Files, Summary), ExportError> {
        self.export_scope(trail, &Scope::default(), times, format).await
    }

    /// Also checks that the exporter claims exactly what a verifier finds who has only the policy of the first ledger.
    pub(crate) async fn export_scope(
        &self,
        trail: &Trail,
        scope: &Scope,
        times: Range<Micros>,
        format: Format,
    ) -> Result<(Files, Summary), ExportError> {
        let (mut rows, mut proof) = (Vec::new(), Vec::new());
        let written = (&mut rows, &mut proof);
        let stated =
            Box::pin(export_streams(trail, &scope.streams, times, format, written, |_, _| {})).await?;
        let files =
            Files { rows: String::from_utf8(rows).unwrap(), proof: String::from_utf8(proof).unwrap() };
        let summary = files.verify(&self.policy_of(trail.name()).await, scope).unwrap();
        let claims = |it: &Summary| {
            format!("{:?}", (it.complete_until, it.end, it.transactions, it.rows, it.erased, &it.trail))
        };
        assert_eq!(claims(&stated), claims(&summary));
        Ok((files, summary))
    }

    pub(crate) fn verify(&self, files: &Files) -> Result<Summary, VerifyError> {
        files.verify(
            &self.cluster.policy(),
            &Scope { ledger: LedgerName::new(MONTHS[0]).ok(), ..Scope::default() },
        )
    }

    /// What `policy export` writes before the first rotation.
    pub(crate) async fn policy_of(&self, ledger: &str) -> Policy {
        let policy = Policy::clone(&self.ledger(ledger).policy().await.unwrap());
        assert_eq!(policy.logs().len(), 1);
        policy
    }

    #[track_caller]
    pub(crate) fn assert_refused(&self, files: &Files, ledger: &str, reason: &str) {
        let error = self.verify(files).map(|summary| summary.rows).unwrap_err().to_string();
        assert!(error.contains(&format!("ledger {ledger}: ")) && error.contains(reason), "{error}");
    }
}

pub(crate) fn single_ledger() -> Scope {
    Scope { single_ledger: true, ..Scope::default() }
}

impl Files {
    pub(crate) fn verify(&self, policy: &Policy, scope: &Scope) -> Result<Summary, VerifyError> {
        verify_scope(&Signers::new(policy), scope, self.rows.as_bytes(), self.proof.as_bytes())
    }

    #[track_caller]
    pub(crate) fn assert_refused(&self, policy: &Policy, scope: &Scope, reason: &str) {
        let error = self.verify(policy, scope).map(|summary| summary.rows).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }

    /// The first line of the proof that begins with this word.
    pub(crate) fn first(&self, word: &str) -> &str {
        self.proof.lines().find(|line| line.split(' ').next() == Some(word)).unwrap()
    }

    /// The lines about a ledger, from the first that begins with `from` to the next that begins with `to`.
    pub(crate) fn lines(&self, ledger: &str, from: &str, to: &str) -> &str {
        let rest = &self.proof[self.proof.find(&format!("\nledger {ledger}\n")).unwrap()..];
        let rest = &rest[rest.find(&format!("\n{from}")).unwrap()..];
        let last = rest.find(&format!("\n{to}")).unwrap() + 1;
        &rest[..last + rest[last..].find('\n').unwrap()]
    }

    pub(crate) fn line(&self, ledger: &str, word: &str) -> &str {
        self.lines(ledger, word, word)
    }

    pub(crate) fn month(&self, ledger: &str) -> &str {
        self.lines(ledger, "ledger", "end")
    }

    pub(crate) fn replacing(&self, old: &str, new: &str) -> Self {
        assert!(self.proof.contains(old) && old != new);
        Self { rows: self.rows.clone(), proof: self.proof.replacen(old, new, 1) }
    }

    pub(crate) fn without_rows(&self, text: &str) -> Self {
        assert!(self.rows.contains(text));
        let rows = self.rows.split_inclusive('\n').filter(|row| !row.contains(text)).collect();
        Self { rows, proof: self.proof.clone() }
    }

    pub(crate) fn without_rows_of(&self, ledger: &str) -> Self {
        self.without_rows(&format!(",{ledger}\r\n"))
    }
}

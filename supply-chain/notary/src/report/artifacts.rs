//! The reports of notarizing, withdrawing, authenticating and listing artifacts.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_base::time::rfc3339;
use quorate_client::report::Checkpoint;
use quorate_client::{LogIndex, Revision, TreeSize};
use quorate_core::report::{optional_text, text};
use quorate_verdict::rule::{AdvisoryRange, Concern};
use quorate_verdict::{Kind, Outcome, Record, Refusal, Verdict, shell_word};
use serde::Serialize;

use crate::notary::{self, Claim, Recorded, Requirements, receipt_file};
use crate::source::Artifacts;

/// An artifact, with the record that was written or that decides its status.
#[derive(Debug, Clone, Serialize)]
pub struct Artifact {
    pub name: String,
    pub artifact: &'static str,
    pub sha256: String,
    pub status: &'static str,
    pub claimed_signer: Option<String>,
    #[serde(serialize_with = "optional_text")]
    pub index: Option<LogIndex>,
    #[serde(serialize_with = "optional_text")]
    pub revision: Option<Revision>,
    pub receipt: Option<String>,
}

/// The documents `notarization` and `retraction`.
#[derive(Debug, Serialize)]
pub struct Notarization {
    pub ledger: String,
    pub status: &'static str,
    pub artifacts: Vec<Artifact>,
    pub ranges: Vec<WrittenRange>,
    #[serde(serialize_with = "text")]
    pub distinct: usize,
    #[serde(serialize_with = "text")]
    pub transactions: usize,
    #[serde(serialize_with = "text")]
    pub size: TreeSize,
    pub replayed: bool,
    pub checkpoint: Option<Checkpoint>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct WrittenRange {
    pub advisory: String,
    pub range: String,
    pub lift: String,
}

/// The document `authentication`.
#[derive(Debug, Serialize)]
pub struct Authentication {
    pub ledger: String,
    pub passed: bool,
    pub trusted: bool,
    pub verdict: Outcome,
    pub demanded_signer: Option<String>,
    pub demanded_author: Option<String>,
    pub artifacts: Vec<Finding>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<Unchecked>,
    #[serde(serialize_with = "text")]
    pub not_trusted: usize,
    pub verified: bool,
    pub checkpoint: Option<Checkpoint>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct Finding {
    #[serde(flatten)]
    pub artifact: Artifact,
    pub reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recorded_as: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub withdrawn_as: Option<String>,
    pub component_of: Option<String>,
    pub advisory: Option<String>,
    pub concerns: Vec<Concern>,
    pub refusals: Vec<Refusal>,
}

#[derive(Debug, Serialize)]
pub struct Unchecked {
    pub name: String,
    pub reason: String,
}

/// An item of the document `records`.
#[derive(Debug, Serialize)]
pub struct ListedRecord {
    #[serde(flatten)]
    pub artifact: Artifact,
    pub time: String,
    pub author: Option<String>,
    pub status_now: &'static str,
    pub latest: bool,
    pub metadata: BTreeMap<String, serde_json::Value>,
}

impl Artifact {
    /// A record, with the position at which it was written.
    pub fn of_record(record: &Record, index: LogIndex, revision: Revision) -> Self {
        Self {
            name: record.name.clone(),
            artifact: Kind::from_word(&record.kind).map_or("other", Kind::word),
            sha256: record.hash.clone(),
            status: record.status.word(),
            claimed_signer: record.claimed_signer().map(str::to_owned),
            index: Some(index),
            revision: Some(revision),
            receipt: None,
        }
    }
}

impl Notarization {
    /// `claim` and `receipt_dir` are those of the operation.
    pub fn new(ledger: &str, recorded: &Recorded, claim: &Claim, receipt_dir: Option<&Path>) -> Self {
        let Recorded { artifacts, status, .. } = recorded;
        let artifact = |artifact: &quorate_verdict::Artifact| {
            let (index, revision) = recorded.position(artifact).unzip();
            Artifact {
                name: artifact.name.clone(),
                artifact: artifact.kind.word(),
                sha256: artifact.key(),
                status: status.word(),
                claimed_signer: Some(claim.signer.clone()).filter(|signer| !signer.is_empty()),
                index,
                revision,
                receipt: receipt_dir.map(|it| receipt_file(it, &artifact.key()).display().to_string()),
            }
        };
        let range = |AdvisoryRange { advisory, range, .. }: &AdvisoryRange| WrittenRange {
            advisory: advisory.clone(),
            range: range.to_string(),
            lift: format!("quorate advisory withdraw {} --ledger {ledger}", shell_word(advisory)),
        };
        Self {
            ledger: ledger.to_owned(),
            status: status.word(),
            artifacts: artifacts.all().iter().map(artifact).collect(),
            ranges: recorded.ranges.iter().map(range).collect(),
            distinct: artifacts.distinct().len(),
            transactions: recorded.transactions,
            size: recorded.size,
            replayed: recorded.is_replay(),
            checkpoint: recorded.checkpoint.as_deref().map(Checkpoint::of),
            warnings: artifacts.warnings(),
        }
    }
}

impl Authentication {
    /// `artifacts` and `requirements` are those of the check, and `receipt_dir` is where its receipts were saved.
    pub fn new(
        ledger: &str,
        result: &notary::Authentication,
        artifacts: &Artifacts,
        requirements: &Requirements,
        receipt_dir: Option<&Path>,
    ) -> Self {
        let others = result.findings.iter().filter(|it| it.assessment.verdict != Verdict::Trusted);
        let not_trusted = others.count() + result.unchecked.len();
        let unchecked = result.unchecked.iter();
        Self {
            ledger: ledger.to_owned(),
            passed: result.passed(),
            trusted: not_trusted == 0,
            verdict: result.outcome(),
            demanded_signer: requirements.signer.clone(),
            demanded_author: requirements.author.clone(),
            artifacts: result.findings.iter().map(|it| Finding::new(it, receipt_dir)).collect(),
            unchecked: unchecked
                .map(|it| Unchecked { name: it.path.display().to_string(), reason: it.reason.clone() })
                .collect(),
            not_trusted,
            verified: result.checkpoint.is_some(),
            checkpoint: result.checkpoint.as_deref().map(Checkpoint::of),
            warnings: artifacts.warnings(),
        }
    }
}

impl Finding {
    fn new(finding: &notary::Finding, receipt_dir: Option<&Path>) -> Self {
        let notary::Finding { artifact, assessment, .. } = finding;
        let (index, revision) = assessment.written.unzip();
        let receipt = index.and(receipt_dir).map(|it| receipt_file(it, &assessment.key.to_string()));
        Self {
            artifact: Artifact {
                name: artifact.name.clone(),
                artifact: artifact.kind.word(),
                sha256: artifact.key(),
                status: assessment.verdict.word(),
                claimed_signer: assessment.claimed_signer.clone(),
                // A version range has no record of the artifact, so the transaction is the one that stated the range.
                index: index.or(assessment.decided_at),
                revision,
                receipt: receipt.map(|path| path.display().to_string()),
            },
            reason: assessment.reason.clone(),
            recorded_as: assessment.recorded_as.clone(),
            withdrawn_as: assessment.withdrawn_as.as_ref().map(ToString::to_string),
            component_of: finding.component_of.clone(),
            advisory: assessment.advisory.clone(),
            concerns: finding.concerns.clone(),
            refusals: finding.refusals.clone(),
        }
    }
}

impl From<notary::ListedRecord> for ListedRecord {
    fn from(listed: notary::ListedRecord) -> Self {
        Self {
            artifact: Artifact::of_record(&listed.record, listed.index, listed.revision),
            time: rfc3339(listed.time),
            author: listed.author,
            status_now: listed.current.word(),
            latest: listed.latest,
            metadata: listed.record.metadata,
        }
    }
}

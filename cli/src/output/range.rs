//! The description of an exported range, which `export` and `verify` both print.

use std::path::{Path, PathBuf};

use quorate_range::{End, Summary};
use serde::Serialize;

use super::json::Checkpoint;
use super::{text, time};

/// The step for a proof that does not show whether its idle ledger was rotated.
pub(crate) const PROVE_ROTATION: &str = "ask for the range to be exported again with this release, by a client that can read _system; \
                                         or add --single-ledger if you know that the ledger was not rotated";

/// The default name of the proof file.
pub(crate) fn proof_beside(rows: &Path) -> PathBuf {
    let mut name = rows.as_os_str().to_owned();
    name.push(".proof");
    name.into()
}

/// The rotated ledger whose end is not proven, if later ledgers follow it in the range.
pub(crate) fn unended_ledger(summary: &Summary) -> Option<&str> {
    let trail = summary.trail.as_ref()?;
    (trail.ledgers.last() != Some(&trail.complete_until_ledger)).then_some(&trail.complete_until_ledger)
}

/// The document `range`.
#[derive(Debug, Serialize)]
pub(crate) struct Document {
    file: String,
    proof: String,
    /// `None` if the range begins with the ledger.
    since: Option<String>,
    complete_until: String,
    /// `leaf`, `cosignatures` or `open`.
    end: &'static str,
    transactions: String,
    rows: String,
    erased: String,
    verified: bool,
    checkpoint: Checkpoint,
    /// `None` if the range is only of the ledger of `checkpoint`.
    trail: Option<Trail>,
    /// `None` if the range is not limited to streams.
    streams: Option<Vec<String>>,
}

#[derive(Debug, Serialize)]
struct Trail {
    name: String,
    ledgers: Vec<String>,
    complete_until_ledger: String,
}

impl Document {
    pub(crate) fn of(rows: &Path, proof: &Path, summary: &Summary) -> Self {
        Self {
            file: rows.display().to_string(),
            proof: proof.display().to_string(),
            since: (summary.since.get() > 0).then(|| time::rfc3339(summary.since)),
            complete_until: time::rfc3339(summary.complete_until),
            end: match summary.end {
                End::Leaf => "leaf",
                End::Cosignatures => "cosignatures",
                End::Open => "open",
            },
            transactions: summary.transactions.to_string(),
            rows: summary.rows.to_string(),
            erased: summary.erased.to_string(),
            verified: true,
            checkpoint: Checkpoint::of(&summary.checkpoint),
            trail: summary.trail.as_ref().filter(|trail| !trail.is_single_ledger).map(|trail| Trail {
                name: trail.name.clone(),
                ledgers: trail.ledgers.clone(),
                complete_until_ledger: trail.complete_until_ledger.clone(),
            }),
            streams: (!summary.streams.is_all())
                .then(|| summary.streams.names().map(str::to_owned).collect()),
        }
    }

    pub(crate) fn table(&self, done: &str, summary: &Summary) -> String {
        let count = |number, thing| text::count(usize::try_from(number).unwrap_or(usize::MAX), thing);
        let until = &self.complete_until;
        let until = match (summary.end, &self.trail) {
            (End::Leaf, _) => format!("{until} (exclusive)"),
            (End::Cosignatures, Some(_)) => {
                format!("{until} (exclusive); the end of at least one ledger rests on the cosigners' clocks")
            }
            (End::Open, Some(trail)) => format!(
                "the checkpoints (open range); commits at or after {until} may be missing, beginning in ledger {}",
                trail.complete_until_ledger
            ),
            (End::Cosignatures, None) => {
                format!("{until} (exclusive); by the cosigners' clocks, the ledger was idle past that time")
            }
            (End::Open, None) => {
                format!("the checkpoint (open range); commits at or after {until} may be missing")
            }
        };
        let trail = self.trail.as_ref().map(|trail| match &trail.ledgers[..] {
            [first, .., last] => {
                format!("trail   {}, {} ledgers from {first} to {last}\n", trail.name, trail.ledgers.len())
            }
            _ => format!("trail   {}, 1 ledger\n", trail.name),
        });
        let streams = self.streams.as_ref().map(|_| format!("only    {}\n", summary.streams));
        format!(
            "{done}: {} with {}\n{}ledger  {}\n{}from    {}\nuntil   {until}\nrows    {} in {}; {}\n{}\n",
            text::line(&self.file),
            text::line(&self.proof),
            trail.unwrap_or_default(),
            text::line(&self.checkpoint.origin),
            streams.unwrap_or_default(),
            self.since.as_deref().unwrap_or("the beginning of the ledger"),
            count(summary.rows, "row"),
            count(summary.transactions, "transaction"),
            count(summary.erased, "erased value"),
            text::certified_by(&summary.checkpoint),
        )
    }
}

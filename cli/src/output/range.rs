//! The description of an exported range, which `export` and `verify` both print.

use std::path::{Path, PathBuf};

use quorate_core::failure::Diagnose as _;
use quorate_range::{End, Summary, VerifyError};

use super::json::about;
use super::{Output, text, time};
use crate::error::{CliError, Exit};

/// For `map_err` after verifying an exported range: names the file at fault.
pub(crate) fn refused(rows: &Path, proof: &Path) -> impl FnOnce(VerifyError) -> CliError {
    move |error| match error {
        VerifyError::ReadRows(error) => CliError::io("read", rows)(error),
        VerifyError::ReadProof(error) => CliError::io("read", proof)(error),
        error => {
            let file = if matches!(error, VerifyError::Row { .. }) { rows } else { proof };
            CliError::unverified(
                format!("{}: {error}", file.display()),
                error.diagnose().next.unwrap_or_default(),
            )
        }
    }
}

/// The default name of the proof file.
pub(crate) fn proof_beside(rows: &Path) -> PathBuf {
    let mut name = rows.as_os_str().to_owned();
    name.push(".proof");
    name.into()
}

/// Prints the document `range`, or the same as text between the word `done` and the lines `notes`.
pub(crate) fn show(
    output: Output,
    (rows, proof): (&Path, &Path),
    summary: &Summary,
    done: &str,
    notes: &str,
) -> Result<Exit, CliError> {
    let rows = rows.display().to_string();
    let proof = proof.display().to_string();
    output.result("range", &about("file", &rows, about("proof", &proof, summary)), |_| {
        format!("{done}: {} with {}\n{}{notes}", text::line(&rows), text::line(&proof), table(summary))
    })
}

fn table(summary: &Summary) -> String {
    let count = |number, thing| text::count(number, thing);
    let until = time::rfc3339(summary.complete_until);
    let until = match (summary.end, summary.whole_trail()) {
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
    let trail = summary.whole_trail().map(|trail| match &trail.ledgers[..] {
        [first, .., last] => {
            format!("trail   {}, {} ledgers from {first} to {last}\n", trail.name, trail.ledgers.len())
        }
        _ => format!("trail   {}, 1 ledger\n", trail.name),
    });
    let streams = (!summary.streams.is_all()).then(|| format!("only    {}\n", summary.streams));
    format!(
        "{}ledger  {}\n{}from    {}\nuntil   {until}\nrows    {} in {}; {}\n{}\n",
        trail.unwrap_or_default(),
        text::line(&summary.checkpoint.checkpoint().origin),
        streams.unwrap_or_default(),
        summary.start().map_or_else(|| "the beginning of the ledger".to_owned(), time::rfc3339),
        count(summary.rows, "row"),
        count(summary.transactions, "transaction"),
        count(summary.erased, "erased value"),
        text::certified_by(&summary.checkpoint),
    )
}

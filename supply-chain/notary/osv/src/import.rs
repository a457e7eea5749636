//! Reads a feed, and writes what differs from the ledger.
//!
//! Contract: all inputs are read before anything is written, because a later file may hold a later version of a record. An import
//! that fails midway has written whole advisories, and repeating it completes it.

use std::path::PathBuf;
use std::thread;

use quorate_notary::rule::{Names, Proposal, Severity};
use quorate_notary::{Advisory, AdvisoryChange, Error, ImportOptions, Notary};
use tokio::sync::mpsc;

use crate::candidates::Candidates;
use crate::files;
use crate::record::Record;
use crate::report::{Problem, Report};
use crate::wanted::{Selection, Wanted};

/// The most advisories in one call to the ledger.
const BATCH: usize = 4_000;
/// The most text that a batch holds while it waits for the ledger.
const BATCH_BYTES: usize = 16 << 20;

type Batch = Vec<Result<Record, Problem>>;

/// How far an import has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// This many records have been read.
    Read(usize),
    /// So many of the selected advisories have been compared with the ledger.
    Imported {
        /// Those that are done.
        done: usize,
        /// All of them.
        total: usize,
    },
}

/// Imports the OSV records in files, directories and zip archives. The path `-` is standard input.
///
/// # Errors
/// Only if the ledger fails. Input that cannot be read is listed in [`Report::problems`].
pub async fn import(
    notary: &Notary,
    paths: &[PathBuf],
    selection: &Selection,
    options: ImportOptions,
    progress: impl Fn(Progress),
) -> Result<Report, Error> {
    let wanted = Wanted::new(notary.selected().await?, selection);
    let mut candidates = gather(notary, paths, Candidates::new(selection, wanted), &progress).await?;
    let mut missed = candidates.learn_names();
    // A pipe cannot be read again.
    if !missed.is_empty() && paths.iter().all(|path| path != "-" && (path.is_file() || path.is_dir())) {
        candidates = gather(notary, paths, Candidates::new(selection, candidates.wanted), &progress).await?;
        missed = candidates.learn_names();
    }
    let (mut advisories, to_remember, mut report) = candidates.finish();
    report.problems.extend(missed.into_iter().map(|id| Problem {
        source: None,
        advisory: Some(id),
        message: "it is about a selected vulnerability under another name, and was skipped; import the feed from a file".to_owned(),
    }));
    let needs_memory = !to_remember.is_empty() && !options.dry_run;
    if needs_memory && notary.select(to_remember).await? {
        report.transactions += 1;
    } else if needs_memory {
        report.warnings.extend(selection.ids.iter().map(|id| Problem {
            source: None,
            advisory: Some(id.clone()),
            message: "your role cannot make the ledger remember it, so name it in every import".to_owned(),
        }));
    }
    // Packages that share an index name share a key. Writing them together keeps its history short, which every verdict reads.
    advisories.sort_by_cached_key(|(advisory, _)| {
        advisory.ranges.first().map(|range| range.package().index_name())
    });
    let (advisories, severities): (Vec<_>, Vec<_>) = advisories.into_iter().unzip();
    for (number, batch) in advisories.chunks(BATCH).enumerate() {
        progress(Progress::Imported { done: number * BATCH, total: advisories.len() });
        let imported = notary.import(batch, options).await?;
        report.changes.extend(imported.changes);
        report.transactions += imported.transactions;
    }
    report.changes.sort_by(|(a, _), (b, _)| a.cmp(b));
    for (id, change) in &report.changes {
        if let AdvisoryChange::Invalid(why) = change {
            let message = format!("it was not imported: {why}");
            report.problems.extend([Problem { source: None, advisory: Some(id.clone()), message }]);
        }
    }
    if options.dry_run {
        let proposals = advisories.into_iter().zip(severities).filter_map(|it| proposal(it, &report.changes));
        report.proposals.extend(proposals);
    }
    Ok(report)
}

/// Returns `None` if importing the advisory would add no range. `changes` are in the order of their ids.
fn proposal(
    (advisory, severity): (Advisory, Severity),
    changes: &[(String, AdvisoryChange)],
) -> Option<Proposal> {
    use AdvisoryChange::{Added, LiftDenied, Modified, NeedsRetrust};
    let position = changes.binary_search_by(|(id, _)| id.cmp(&advisory.id)).ok()?;
    let may_add =
        matches!(changes[position].1, Added | Modified | LiftDenied | NeedsRetrust) && !advisory.is_withdrawn;
    let Advisory { id, aliases, ranges, .. } = advisory;
    may_add.then_some(Proposal { names: Names { id, aliases }, severity, is_selected: true, ranges })
}

async fn gather<'a>(
    notary: &Notary,
    paths: &[PathBuf],
    mut candidates: Candidates<'a>,
    progress: impl Fn(Progress),
) -> Result<Candidates<'a>, Error> {
    let (sender, mut batches) = mpsc::channel(1);
    let paths = paths.to_vec();
    // This is not a task of the runtime, whose shutdown would wait for a read from standard input.
    let reader = thread::spawn(move || read(&paths, &sender));
    let mut count = 0;
    while let Some(batch) = batches.recv().await {
        count += batch.len();
        consider(notary, batch, &mut candidates).await?;
        progress(Progress::Read(count));
    }
    if let Err(panic) = reader.join() {
        std::panic::resume_unwind(panic);
    }
    Ok(candidates)
}

fn read(paths: &[PathBuf], sender: &mpsc::Sender<Batch>) {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    files::read(paths, &mut |item| {
        bytes += item.as_ref().map_or(0, |record| record.affected.len());
        batch.push(item);
        if batch.len() < BATCH && bytes < BATCH_BYTES {
            return true;
        }
        bytes = 0;
        sender.blocking_send(std::mem::take(&mut batch)).is_ok()
    });
    // The receiver is gone only if the import has failed.
    sender.blocking_send(batch).ok();
}

async fn consider(notary: &Notary, batch: Batch, candidates: &mut Candidates<'_>) -> Result<(), Error> {
    let mut vulnerabilities = Vec::new();
    for item in batch {
        match item {
            Ok(record) if record.is_malware => candidates.add(&record, None),
            Ok(record) => vulnerabilities.push(record),
            Err(problem) => candidates.report.problems.extend([problem]),
        }
    }
    if vulnerabilities.is_empty() {
        return Ok(());
    }
    let ids: Vec<_> = vulnerabilities.iter().map(|record| record.id.as_str()).collect();
    for (record, state) in vulnerabilities.iter().zip(notary.advisory_states(&ids).await?) {
        let mut followed = state.modified.map(|_| state.ecosystems.as_slice());
        // Selected releases accumulate, until a withdrawal lets the user choose again.
        if !state.ecosystems.is_empty()
            && candidates.is_limited(record)
            && notary.indexed_advisory(&record.id).await?.iter().all(|range| range.lifted_at.is_some())
        {
            followed = None;
        }
        candidates.add(record, followed);
    }
    Ok(())
}

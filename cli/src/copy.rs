//! What the commands that use a verified copy of a ledger have in common.

use std::path::{Path, PathBuf};

use indicatif::ProgressBar;
use quorate_client::CheckpointOptions;
use quorate_mirror::{Mirror, Snapshot, Target, Updated, Verified};
use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::output::{json, text};
use crate::session::Session;

#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct LocalCopy {
    /// SQLite file that holds the copy [default: a file for each ledger in ~/.cache/quorate/sql]
    #[arg(long, value_name = "FILE")]
    database: Option<PathBuf>,
}

impl LocalCopy {
    pub(crate) async fn target(&self, session: &Session) -> Result<Target, CliError> {
        require_proofs(session)?;
        if let Some(file) = &self.database {
            return Ok(Target::Sqlite(file.clone()));
        }
        let latest = session.ledger.checkpoint(CheckpointOptions::latest()).await?;
        let directory = quorate_context::default_copies_dir()?;
        warn_of_predecessors(session, &directory).await?;
        Ok(Target::in_directory(&directory, &latest.checkpoint().origin))
    }

    /// The file that the user has named, or the default one for this origin if it exists.
    pub(crate) fn kept(&self, origin: &str) -> Option<PathBuf> {
        let default = || match Target::in_directory(&quorate_context::default_copies_dir().ok()?, origin) {
            Target::Sqlite(file) if file.is_file() => Some(file),
            _ => None,
        };
        self.database.clone().or_else(default)
    }
}

/// Erasures no longer reach the copies of a cluster that was replaced by a restore. They are not deleted here, because they may be
/// all that is left of entries that the restore lost.
async fn warn_of_predecessors(session: &Session, directory: &Path) -> Result<(), CliError> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let own = Target::file_stem(session.client.cluster().as_str());
    let others: Vec<_> = files.filter(|file| file.ends_with(".sqlite") && !file.starts_with(&own)).collect();
    if others.is_empty() {
        return Ok(());
    }
    for cluster in session.client.restore().await?.iter().flat_map(|record| &record.previous) {
        let prefix = format!("{}+", Target::file_stem(cluster));
        if others.iter().any(|file| file.starts_with(&prefix)) {
            session.output.warn(&format!(
                "this cluster was restored from {cluster}, whose cached copies are no longer updated and keep values that are erased \
                 later; delete {}*",
                directory.join(prefix).display()
            ));
        }
    }
    Ok(())
}

pub(crate) fn require_proofs(session: &Session) -> Result<(), CliError> {
    if session.verify {
        return Ok(());
    }
    Err(CliError::usage("a copy holds only verified rows", "leave out --no-verify"))
}

pub(crate) async fn update(session: &Session, mirror: &mut Mirror) -> Result<Updated, quorate_mirror::Error> {
    mirror.check_for_loss(&session.client, &session.ledger_name).await?;
    let bar = session.output.progress_bar("copying", 0);
    let updated = mirror.update(&session.ledger, &|size, goal| show_progress(&bar, size, goal)).await;
    bar.finish_and_clear();
    updated
}

pub(crate) async fn snapshot(session: &Session, mut mirror: Mirror) -> Result<Snapshot, CliError> {
    mirror.check_for_loss(&session.client, &session.ledger_name).await?;
    let bar = session.output.progress_bar("copying", 0);
    let snapshot = mirror.snapshot(&session.ledger, &|size, goal| show_progress(&bar, size, goal)).await;
    bar.finish_and_clear();
    let snapshot = snapshot?;
    warn_of_erased(session, &snapshot.updated);
    Ok(snapshot)
}

fn show_progress(bar: &ProgressBar, size: u64, goal: u64) {
    bar.set_length(goal);
    bar.set_position(size);
}

pub(crate) fn warn_of_erased(session: &Session, updated: &Updated) {
    if updated.holds_erased {
        session.output.warn(
            "erased values remain in the SQLite file, because another process is reading it; the first update after that \
             process has finished removes them",
        );
    }
}

/// The document `copy_verification`.
#[derive(Debug, Serialize)]
struct Verification {
    ledger: String,
    size: String,
    operations: String,
    log_root: String,
    state_root: String,
    checkpoint: json::Checkpoint,
}

pub(crate) fn describe(verified: &Verified) -> String {
    format!(
        "the copy is intact: {} up to size {} lead to the log root and the state root; the ledger is {}",
        text::count(usize::try_from(verified.operations).unwrap_or(usize::MAX), "operation"),
        verified.size,
        text::certified_by(&verified.checkpoint)
    )
}

pub(crate) fn show_verified(session: &Session, verified: &Verified) -> Result<Exit, CliError> {
    let document = Verification {
        ledger: session.ledger_name.clone(),
        size: verified.size.to_string(),
        operations: verified.operations.to_string(),
        log_root: verified.log_root.to_string(),
        state_root: verified.state_root.to_string(),
        checkpoint: json::Checkpoint::of(&verified.checkpoint),
    };
    session.output.result("copy_verification", &document, |_| format!("{}\n", describe(verified)))
}

//! What the commands that use a verified copy of a ledger or a trail have in common.

use std::path::{Path, PathBuf};

use indicatif::ProgressBar;
use quorate_base::time::rfc3339;
use quorate_client::{CheckpointOptions, Micros};
use quorate_context::ContextError;
use quorate_mirror::withdrawal::Destination;
use quorate_mirror::{Coverage, Mirror, Snapshot, Source, Target, Updated, Verified};
use quorate_tables::History;

use crate::args::{ArchiveArgs, parse_since};
use crate::error::{CliError, Exit};
use crate::output::{json, text};
use crate::session::Session;

#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct LocalCopy {
    /// SQLite file that holds the copy [default: a file for each ledger below ~/.cache/quorate]
    #[arg(long, value_name = "FILE")]
    database: Option<PathBuf>,
}

/// Selects the ledgers of a trail.
#[derive(Debug, clap::Args)]
pub(crate) struct SourceArgs {
    /// Leave out the ledgers of a trail that were rotated before this time: 2026-12-01, 2026-12-01T09:30:00+01:00, or 90d for
    /// 90 days ago
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Micros>,
}

impl SourceArgs {
    pub(crate) async fn open(&self, session: &Session) -> Result<Source, CliError> {
        let trail = session.trail().await?;
        if self.since.is_some() && trail.members_between(self.since, None).count() == trail.members().len() {
            session.output.hint(
                "--since leaves out nothing: it selects whole ledgers, and none was rotated before that time",
            );
        }
        Ok(Source { trail, since: self.since })
    }
}

impl LocalCopy {
    /// The copy of all values, for SQL.
    pub(crate) async fn target(&self, session: &Session) -> Result<Target, CliError> {
        self.target_in(session, quorate_context::default_copies_dir).await
    }

    /// An up-to-date copy of what the selected ledger records about artifacts.
    pub(crate) async fn artifacts(&self, session: &Session) -> Result<Snapshot, CliError> {
        let mut mirror = Mirror::open_for_artifacts(&self.artifacts_target(session).await?).await?;
        mirror.check_for_loss(&session.client, &session.ledger_name).await?;
        let bar = session.output.progress_bar("copying", 0);
        let snapshot = mirror.snapshot(&session.ledger, &|size, goal| show_progress(&bar, size, goal)).await;
        bar.finish_and_clear();
        Ok(snapshot.inspect(|it| warn_of_erased(session, &it.updated))?)
    }

    /// Where that copy is.
    pub(crate) async fn artifacts_target(&self, session: &Session) -> Result<Target, CliError> {
        let target = self.target_in(session, quorate_context::default_artifacts_dir).await?;
        if let (None, Target::Sqlite(file)) = (&self.database, &target) {
            warn_of_whole_copy(session, file)?;
        }
        Ok(target)
    }

    async fn target_in(
        &self,
        session: &Session,
        directory: fn() -> Result<PathBuf, ContextError>,
    ) -> Result<Target, CliError> {
        if let Some(file) = &self.database {
            return Ok(Target::Sqlite(file.clone()));
        }
        // No file is created for a mistyped name. The checkpoint of a dropped ledger would need its archive.
        if !session.ledger.dropped().await.is_ok_and(|record| record.is_some()) {
            session.ledger.single_ledger().checkpoint(CheckpointOptions::latest()).await?;
        }
        let directory = directory()?;
        warn_of_predecessors(session, &directory).await?;
        Ok(Target::in_directory(&directory, &format!("{}/{}", session.client.cluster(), session.ledger_name)))
    }

    /// The selected ledger, with the copies that a withdrawal may search.
    pub(crate) fn destination(&self, session: &Session) -> Destination {
        let directory = quorate_context::default_artifacts_dir().ok();
        Destination { ledger: session.ledger.clone(), database: self.database.clone(), directory }
    }
}

/// Searches of release 0.3.0 used the copy for SQL, and thereby applied erasures to it. `file` is the one that they use now.
fn warn_of_whole_copy(session: &Session, file: &Path) -> Result<(), CliError> {
    let whole = quorate_context::default_copies_dir()?.join(file.file_name().unwrap_or_default());
    if whole.exists() && !file.exists() {
        session.output.warn(&format!(
            "erasures reach the copy of all values only when `quorate sql` runs; unless you use that command, delete {}*",
            whole.display()
        ));
    }
    Ok(())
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

/// Without the cluster, an update could not tell which values a trail has erased.
pub(crate) fn require_cluster(archives: &ArchiveArgs) -> Result<(), CliError> {
    match archives.offline() {
        None => Ok(()),
        Some(_) => Err(CliError::usage(
            "a copy cannot be updated or verified without the cluster",
            "leave out --offline, or query an existing copy with the database's own client",
        )),
    }
}

pub(crate) async fn update(
    session: &Session,
    mirror: &mut Mirror,
    source: &mut Source,
) -> Result<Updated, quorate_mirror::Error> {
    mirror.check_for_loss(&session.client, &session.ledger_name).await?;
    let bar = session.output.progress_bar("copying", 0);
    let updated = mirror.update(source, &|size, goal| show_progress(&bar, size, goal)).await;
    bar.finish_and_clear();
    updated
}

/// Updates the copy of all values, and the captured tables that are derived from it.
pub(crate) async fn history(
    session: &Session,
    mut mirror: Mirror,
    source: Source,
) -> Result<History, CliError> {
    mirror.check_for_loss(&session.client, &session.ledger_name).await?;
    let bar = session.output.progress_bar("copying", 0);
    let history = History::open(mirror, source, &|size, goal| show_progress(&bar, size, goal)).await;
    bar.finish_and_clear();
    Ok(history.inspect(|it| warn_of_erased(session, &it.updated))?)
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
    for ledger in &updated.unfinished {
        session.output.warn(&format!(
            "the copy has a part of the earlier ledger {ledger}, whose archive cannot be read, and may keep values that the rest of \
             it erased; start a new copy to remove them"
        ));
    }
}

pub(crate) fn warn_of_late_start(session: &Session, coverage: &Coverage) {
    if let Some((time, first)) = coverage.starts_at.zip(coverage.ledgers.first()) {
        session.output.warn(&format!(
            "--since leaves out the start of the trail: the result begins with the ledger {first}, at {}",
            rfc3339(time)
        ));
    }
}

/// Words such as ` in 84 ledgers`, or none for a single ledger.
pub(crate) fn in_ledgers(coverage: &Coverage) -> String {
    match coverage.ledgers.len() {
        0 | 1 => String::new(),
        count => format!(" in {count} ledgers"),
    }
}

pub(crate) fn describe(verified: &Verified) -> String {
    let operations = text::count(verified.operations, "operation");
    let (size, certified) = (verified.size, text::certified_by(&verified.checkpoint));
    let newest = verified.coverage.ledgers.last().map_or("", String::as_str);
    let subject = match verified.checkpoint.checkpoint().origin.ends_with(&format!("/{newest}")) {
        true => "the ledger".to_owned(),
        false => verified.checkpoint.checkpoint().origin.clone(),
    };
    if verified.coverage.ledgers.len() > 1 {
        return format!(
            "the copy is intact: {operations}{} lead to each log root and state root, up to size {size} of {newest}; {subject} is \
             {certified}",
            in_ledgers(&verified.coverage)
        );
    }
    format!(
        "the copy is intact: {operations} up to size {size} lead to the log root and the state root; {subject} is {certified}"
    )
}

pub(crate) async fn verify(
    session: &Session,
    mirror: &mut Mirror,
    source: &Source,
) -> Result<Verified, CliError> {
    let verified = mirror.verify(source).await?;
    warn_of_late_start(session, &verified.coverage);
    // The names of database objects are not trusted.
    verified.warnings.iter().for_each(|warning| session.output.warn(&text::line(warning)));
    Ok(verified)
}

pub(crate) fn show_verified(session: &Session, verified: &Verified) -> Result<Exit, CliError> {
    let document = json::about("ledger", &session.ledger_name, verified);
    session.output.result("copy_verification", &document, |_| format!("{}\n", describe(verified)))
}

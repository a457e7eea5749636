//! `quorate backup reconcile`: reapplies the refusals that a restore has lost.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_admin::restore::{Changes, LedgerChanges, Reconciliation};
use quorate_archive::{Archive, Folder};
use quorate_archive_s3::Location;
use quorate_context::policy_files;
use quorate_core::policy::Policy;

use crate::args::{Global, IdentityArgs};
use crate::confirm::ask_yes;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::process::on_termination;
use crate::session::with_archives;

/// The text output names this many items of each kind. JSON output has all.
const SHOWN: usize = 20;

/// Reapply the untrusts, erasures and revocations that a restore has lost
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Run this as an administrator of the restored or recovered cluster, once for each source that may be
newer than what was restored. The source is verified under the old cluster's policy. The command
never confers trust or grants access, and can be repeated. Afterwards, run `quorate backup accept`.

Exits with code 1 if steps remain for you to take. docs/operations/restore.md has the details.

  quorate backup reconcile /backup/continuous --old-policy old/client/default.policy --dry-run
  quorate backup reconcile old/node-3/quorate.toml --old-policy old/client/default.policy --yes")]
pub(crate) struct Args {
    /// A backup (a directory or s3://BUCKET/PREFIX), an export, or a stopped node's configuration file
    source: Location,

    /// Trust policy of the cluster that the source belongs to
    #[arg(long, value_name = "FILE", required = true, value_delimiter = ',')]
    old_policy: Vec<PathBuf>,

    /// Ignore the lost transactions of this principal, whose key was stolen; may be repeated
    #[arg(long = "except-author", value_name = "PRINCIPAL")]
    except_authors: Vec<String>,

    /// Show the changes without making them
    #[arg(long)]
    dry_run: bool,

    /// Do not ask for confirmation
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,

    /// Directory for a temporary copy of an export, or an unencrypted one of a node [default: $TMPDIR]
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,

    #[command(flatten)]
    identities: IdentityArgs,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let output = global.output();
    let old_policy = policy_files::load(&args.old_policy)?;
    let parent = args.work_dir.clone().unwrap_or_else(std::env::temp_dir);
    let work = quorate_base::files::temporary_dir(&parent)
        .map_err(CliError::io("create a directory in", &parent))?;
    let copy = work.path().to_owned();
    let _cleanup = on_termination(move || drop(std::fs::remove_dir_all(&copy)))?;
    let source = args.open(global, &old_policy, work.path())?;
    let archives = args.identities.archives(None)?;
    let changes = with_archives(global, archives, async |session| {
        let lost = Reconciliation::read(&session.client, &source, &old_policy, &args.except_authors).await?;
        drop(work);
        let mut planned = lost.apply(true).await?;
        if args.dry_run || !planned.changed {
            planned.dry_run = args.dry_run;
            return Ok(planned);
        }
        let plan = table(&planned);
        if !args.yes && !ask_yes(output, &format!("{plan}Erasures cannot be undone. Make these changes?"))? {
            return Err(CliError::usage(
                "nothing was changed",
                "review the changes with --dry-run, and confirm them with --yes",
            ));
        }
        Ok(lost.apply(false).await?)
    })?;
    output.result("reconciled", &changes, table)?;
    Ok(if changes.manual.is_empty() { Exit::Done } else { Exit::Error })
}

impl Args {
    /// Every kind of source is read as a backup, so that all are verified in the same way.
    fn open(&self, global: &Global, old_policy: &Policy, work: &Path) -> Result<Archive, CliError> {
        let path = PathBuf::from(self.source.to_string());
        if path.is_file() {
            return survivor(global, &path, old_policy, work);
        }
        if !path.join("export.json").is_file() {
            return self.identities.open(&self.source, global.output());
        }
        // The copy may outlive a crash, and the export may be encrypted.
        let staging = quorate_archive::Identities::ephemeral();
        quorate_archive::import_with(
            (&path, &self.identities.read()?),
            (Arc::new(Folder::new(work)), staging.recipients().ok()),
            |_| {},
        )?;
        Ok(Archive::open(work)?.decrypt_with(staging)?)
    }
}

#[cfg(feature = "server")]
fn survivor(global: &Global, config: &Path, old_policy: &Policy, work: &Path) -> Result<Archive, CliError> {
    let backup =
        quorate_node::setup::Survivor::open(config).and_then(|node| node.write_backup(old_policy, work));
    let backup = backup.map_err(super::refused)?;
    for (ledger, leaves) in &backup.uncertified {
        global.output().warn(&format!(
            "the last {leaves} leaves of ledger {ledger} are ignored, because this node has no certified checkpoint for them"
        ));
    }
    Ok(Archive::open(&backup.directory)?)
}

#[cfg(not(feature = "server"))]
fn survivor(_: &Global, _: &Path, _: &Policy, _: &Path) -> Result<Archive, CliError> {
    Err(crate::client_only::unavailable("backup reconcile with a node's directory"))
}

fn table(changes: &Changes) -> String {
    let mut lines = Vec::new();
    for ledger in &changes.ledgers {
        lines.push(format!(
            "ledger {}: the restore lost log indexes {} to {}",
            ledger.ledger, ledger.lost_from, ledger.lost_to
        ));
        add_ledger(&mut lines, ledger);
    }
    if !changes.revoked.is_empty() {
        lines.push("access:".to_owned());
        add_some(&mut lines, changes.revoked.iter().map(|what| format!("revoke {what}")));
    }
    lines.push(match (changes.changed, changes.dry_run) {
        (false, _) => format!(
            "nothing to change: this source of {} has no refusal that can be reapplied",
            changes.source
        ),
        (true, true) => "these changes have not been made".to_owned(),
        (true, false) => "these changes have been made".to_owned(),
    });
    if !changes.manual.is_empty() {
        lines.push("left for you to do:".to_owned());
        add_some(&mut lines, changes.manual.iter().cloned());
    } else if !changes.dry_run {
        lines.push("next: reconcile any other source, then run `quorate backup accept`".to_owned());
    }
    lines.iter().map(|line| format!("{}\n", text::line(line))).collect()
}

fn add_ledger(lines: &mut Vec<String>, ledger: &LedgerChanges) {
    let erased = |(author, count): (&String, &usize)| {
        format!("erase {} that {author} had erased", text::count(*count, "value"))
    };
    add_some(lines, ledger.erased.iter().map(erased));
    add_some(
        lines,
        ledger.withdrawn.iter().map(|it| format!("record {} as {}: {}", it.name, it.status, it.reason)),
    );
    add_some(
        lines,
        ledger.unapproved.iter().map(|key| format!("delete the record of {key}, whose approval had ended")),
    );
    add_some(lines, ledger.signers.iter().cloned());
    if ledger.ended_exceptions > 0 {
        lines.push(format!(
            "  end {} (exceptions, approvals of releases or public reasons) that had been ended or changed",
            text::count(ledger.ended_exceptions, "decision")
        ));
    }
    if ledger.lost_documents > 0 {
        lines.push(format!(
                "  SBOMs and attestations that stay lost: {}; store them again, so that later untrusts find their components",
                ledger.lost_documents
            ));
    }
}

fn add_some(lines: &mut Vec<String>, items: impl ExactSizeIterator<Item = String>) {
    let omitted = items.len().saturating_sub(SHOWN);
    lines.extend(items.take(SHOWN).map(|item| format!("  {item}")));
    if omitted > 0 {
        lines.push(format!("  and {omitted} more, which -o json lists"));
    }
}

//! Destinations of backup commands that are cleaned up when a signal ends the process, and their record in the audit trail.

use std::path::Path;
use std::sync::Arc;

use quorate_admin::backup::{COMPLETE_IT, Unreached};
use quorate_archive::{NewDirectory, Storage};
use quorate_archive_s3::Location;
use quorate_client::BackupReport;

use crate::error::CliError;
use crate::output::Output;
use crate::process::{Cleanup, on_termination};
use crate::session::Session;

/// Opens storage whose lock is released on a signal.
pub(crate) fn open(location: &Location, output: Output) -> Result<(Arc<dyn Storage>, Cleanup), CliError> {
    let storage = location.open_with(move |notice| output.hint(notice))?;
    let locked = Arc::clone(&storage);
    Ok((storage, on_termination(move || locked.abandon())?))
}

/// Records a backup in the audit trail. The backup is complete, so a failure is only a warning.
pub(super) async fn report(session: &Session, report: BackupReport) {
    if let Err(error) = session.client.report_backup(report).await {
        session.output.warn(&format!("the audit trail does not record this backup: {error}"));
    }
}

/// Removes the unfinished work for a new directory on a signal.
pub(crate) fn discard_on_signal(out: &Path) -> Result<Cleanup, CliError> {
    let out = out.to_owned();
    on_termination(move || NewDirectory::abandon(&out))
}

pub(super) fn warn_of(lacking: &[Unreached], output: Output) {
    for Unreached { ledger, reason, .. } in lacking {
        output.warn(&format!("the backup lacks the dropped ledger {ledger}: {reason}"));
    }
    if !lacking.is_empty() {
        output.hint(COMPLETE_IT);
    }
}

//! Destinations of backup commands that are cleaned up when a signal ends the process.

use std::path::Path;
use std::sync::Arc;

use quorate_archive::{NewDirectory, Storage};
use quorate_archive_s3::Location;

use crate::error::CliError;
use crate::output::Output;
use crate::termination::{Cleanup, on_termination};

/// Opens storage whose lock is released on a signal.
pub(crate) fn open(location: &Location, output: Output) -> Result<(Arc<dyn Storage>, Cleanup), CliError> {
    let storage = location.open_with(move |notice| output.hint(notice))?;
    let locked = Arc::clone(&storage);
    Ok((storage, on_termination(move || locked.abandon())?))
}

/// Removes the unfinished work for a new directory on a signal.
pub(crate) fn discard_on_signal(out: &Path) -> Result<Cleanup, CliError> {
    let out = out.to_owned();
    on_termination(move || NewDirectory::abandon(&out))
}

//! `--if-not-exists`, which lets a set-up script run again.
//!
//! Contract: with this option, a command that finds its result in place changes nothing. It succeeds only if what exists is what
//! was asked for, and then says so.

use std::fmt::Display;
use std::path::Path;

use quorate_client::files::read_text;

use crate::error::CliError;
use crate::output::Output;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct IfNotExists {
    /// Succeed without changing anything if this already exists as requested; fail if it differs
    #[arg(long)]
    if_not_exists: bool,
}

impl IfNotExists {
    pub(crate) const fn is_set(self) -> bool {
        self.if_not_exists
    }

    /// Whether the option is set and there is a file to compare. A pipe or a device is refused, because it cannot be read back.
    pub(crate) fn finds_file(self, path: &Path) -> Result<bool, CliError> {
        if !self.is_set() || !path.try_exists().map_err(CliError::io("read", path))? {
            return Ok(false);
        }
        if !path.is_file() {
            return Err(CliError::usage(
                format!("{} is not a regular file, so --if-not-exists cannot check it", path.display()),
                "name a file, or leave out --if-not-exists",
            ));
        }
        Ok(true)
    }

    /// Whether the option is set and the file already holds this text. A file with another text is an error with the advice `next`.
    pub(crate) fn finds_text(self, path: &Path, text: &str, next: &str) -> Result<bool, CliError> {
        if !self.finds_file(path)? {
            return Ok(false);
        }
        // Version control may have changed the line endings.
        if !read_text(path)?.lines().eq(text.lines()) {
            return Err(Self::mismatch(
                path.display(),
                "it is outdated, or is for another ledger or cluster",
                next,
            ));
        }
        Ok(true)
    }

    pub(crate) fn report_unchanged(output: Output, subject: impl Display) {
        output.hint(&format!("nothing was changed: {subject} already exists as requested"));
    }

    pub(crate) fn mismatch(subject: impl Display, difference: impl Display, next: &str) -> CliError {
        CliError::failed(
            format!("{subject} exists, but not as requested: {difference}; nothing was changed"),
            next,
        )
    }
}

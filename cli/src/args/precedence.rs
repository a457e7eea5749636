//! Resolves options that compete, by whether they came from a flag or from a variable.

use std::collections::BTreeSet;

use super::global::Global;
use crate::error::CliError;

impl Global {
    /// Notes which options were typed, and lets `--api-key-file` replace a certificate that only a variable names.
    pub(crate) fn note_flags(&mut self, flags: BTreeSet<String>) {
        self.flags = flags;
        if self.has_flag("api-key-file") && !self.has_certificate_flag() {
            (self.cert, self.cert_key) = (None, None);
        }
    }

    /// Whether the option with this long name was typed, and not taken from its variable.
    pub(crate) fn has_flag(&self, name: &str) -> bool {
        self.flags.contains(name)
    }

    fn has_certificate_flag(&self) -> bool {
        self.has_flag("cert") || self.has_flag("cert-key")
    }

    /// Refuses flags, or else variables, that leave in doubt who is calling.
    pub(crate) fn check_one_identity(&self) -> Result<(), CliError> {
        if self.has_flag("api-key-file") && self.has_certificate_flag() {
            return Err(CliError::usage(
                "--api-key-file and --cert each say who is calling",
                "give only one of them",
            ));
        }
        if !self.has_flag("api-key-file") && !self.has_certificate_flag() {
            quorate_context::variables::check_identity()?;
        }
        Ok(())
    }
}

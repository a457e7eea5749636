//! Resolves options that compete, by whether they came from a flag or from a variable.

use clap::ArgMatches;
use clap::parser::ValueSource;

use super::global::{Flags, Global};
use crate::error::CliError;

impl Global {
    /// Notes which options were typed, and lets `--api-key-file` replace a certificate that only a variable names.
    pub(crate) fn note_flags(&mut self, matches: &ArgMatches) {
        let is_flag = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
        self.flags = Flags {
            ledger: is_flag("ledger"),
            api_key_file: is_flag("api_key_file"),
            certificate: is_flag("cert") || is_flag("cert_key"),
            settings: [
                "endpoints",
                "policy",
                "cacert",
                "api_key_file",
                "cert",
                "cert_key",
                "trust_dir",
                "plaintext",
            ]
            .into_iter()
            .any(is_flag),
        };
        if self.flags.api_key_file && !self.flags.certificate {
            (self.cert, self.cert_key) = (None, None);
        }
    }

    /// Refuses two flags that each say who is calling, and warns about two such variables.
    pub(crate) fn check_one_identity(&self) -> Result<(), CliError> {
        if self.flags.api_key_file && self.flags.certificate {
            return Err(CliError::usage(
                "--api-key-file and --cert each say who is calling",
                "give only one of them",
            ));
        }
        let has_key = self.api_key_file.is_some() || quorate_context::variables::API_KEY.read()?.is_some();
        if has_key && self.cert.is_some() && !self.flags.certificate {
            self.output()
                .warn("the API key is not used, because QUORATE_CERT is set: unset it and QUORATE_CERT_KEY");
        }
        Ok(())
    }
}

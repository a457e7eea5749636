//! The options of `quorate access issuer add` for a client secret and for the choice of a principal.

use std::path::PathBuf;

use quorate_admin::access::parse_client_secret;
use quorate_client::files::read_text;

use crate::error::CliError;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct ClientOptions {
    /// File containing the client secret, for a provider that requires one on devices, such as Google. Anyone who can reach the
    /// cluster can read it without logging in, so never give a confidential secret
    #[arg(long, value_name = "FILE", conflicts_with = "ca_file")]
    pub(super) public_client_secret: Option<PathBuf>,
    /// Stop using the client secret; it stays readable in the cluster's history
    #[arg(long, conflicts_with_all = ["public_client_secret", "ca_file"])]
    no_client_secret: bool,
    /// Let a person in several groups choose one with --as [default for a new provider]
    #[arg(long, conflicts_with = "ca_file")]
    allow_choice: bool,
    /// Make a person always act as the first of their principals that may write
    #[arg(long, conflicts_with_all = ["allow_choice", "ca_file"])]
    no_allow_choice: bool,
}

impl ClientOptions {
    pub(super) fn client_secret(&self) -> Result<Option<String>, CliError> {
        let Some(path) = &self.public_client_secret else {
            return Ok(self.no_client_secret.then(String::new));
        };
        parse_client_secret(&read_text(path)?).map(Some).map_err(|problem| {
            let next =
                "give a file with only the secret; in Google's JSON file, that is the value of client_secret";
            CliError::usage(format!("{}: {problem}", path.display()), next)
        })
    }

    pub(super) fn allows_choice(&self) -> Option<bool> {
        (self.allow_choice || self.no_allow_choice).then_some(self.allow_choice)
    }
}

//! Options that name a Sigstore log and its signers.

use std::path::{Path, PathBuf};

use quorate_client::files::read_list;
use quorate_client::{Client, Hash};
use quorate_core::failure::Diagnose as _;
use quorate_core::name::LedgerName;
use quorate_sigstore::{Error, Log, SignerId, SignerRegistry, read_public_key};

use crate::error::CliError;

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct LogArgs {
    /// Ledger that holds the Sigstore log and its signers [default: sigstore]
    #[arg(long, global = true, value_name = "LEDGER", value_parser = LedgerName::new)]
    log: Option<LedgerName>,
}

impl LogArgs {
    pub(crate) fn ledger(&self) -> &str {
        self.log.as_ref().map_or(Log::DEFAULT_LEDGER, LedgerName::as_str)
    }

    pub(crate) async fn open(&self, client: &Client) -> Result<Log, Error> {
        Log::open(client.ledger(self.ledger())).await
    }

    pub(crate) async fn registry(&self, client: &Client) -> Result<SignerRegistry, Error> {
        SignerRegistry::open(client.ledger(self.ledger())).await
    }

    /// For commands that also work without a log, unless one was named. The inner error says why there is none to use.
    pub(crate) async fn open_if_readable(
        &self,
        client: &Client,
    ) -> Result<Result<SignerRegistry, Error>, Error> {
        use quorate_client::Error::{Config, Denied, TrustStore};
        match self.registry(client).await {
            Err(
                reason @ (Error::NoLog(_)
                | Error::Damaged(_)
                | Error::Client(Config(_) | Denied { .. } | TrustStore(_))),
            ) if self.log.is_none() => Ok(Err(reason)),
            opened => opened.map(Ok),
        }
    }
}

#[derive(Debug, Clone, clap::Args)]
#[group(id = "who", required = true, multiple = false)]
pub(crate) struct SignerArgs {
    /// The signer's key: a public key file, a key ID, or the name under which it is registered
    #[arg(long, value_name = "KEY")]
    key: Option<PathBuf>,

    /// The signer's email address, URI or username, as in its certificates
    #[arg(long, value_name = "NAME")]
    identity: Option<String>,
}

impl SignerArgs {
    pub(crate) async fn resolve(&self, registry: &SignerRegistry) -> Result<SignerId, CliError> {
        let Some(key) = &self.key else {
            let identity =
                self.identity.as_deref().filter(|name| name.contains(['@', ':', '!']) && !name.contains('*'));
            return identity.map(SignerId::identity).ok_or_else(|| {
                CliError::usage(
                    "--identity takes one email address, URI or USER!DOMAIN, not a pattern or a name",
                    "`quorate sigstore remove NAME` withdraws a whole pattern",
                )
            });
        };
        let text = key.to_string_lossy();
        if let Ok(id) = Hash::from_hex(&text.trim_start_matches("key:").to_ascii_lowercase()) {
            return Ok(SignerId::key(id));
        }
        let registered = match registry.signers().await?.rules_of(&text).as_slice() {
            [] => None,
            [rule] => rule.public_key(),
            _ => {
                return Err(CliError::usage(
                    format!("{text} has several keys or identities"),
                    "give the file or ID of one key; `quorate sigstore signers` lists the IDs",
                ));
            }
        };
        let key = match registered {
            Some(_) if key.is_file() => {
                return Err(CliError::usage(
                    format!("{text} is both a file and a registered signer"),
                    format!("write ./{text} for the file, or give the key ID"),
                ));
            }
            Some(key) => key,
            None => read_file(key, |file| read_public_key(&file))?,
        };
        Ok(SignerId::key(key.id()))
    }
}

/// Parses a file, or stdin for `-`, and names it in the error.
pub(crate) fn read_file<T>(
    path: &Path,
    parse: impl FnOnce(Vec<u8>) -> Result<T, Error>,
) -> Result<T, CliError> {
    parse(read_list(path)?).map_err(in_file(path))
}

/// For `map_err` after parsing or verifying a file. A failure of the cluster or of another file is not about this one.
pub(crate) fn in_file(path: &Path) -> impl FnOnce(Error) -> CliError {
    move |error| match error {
        Error::Client(_) | Error::Notary(_) | Error::File(_) => error.into(),
        error => {
            let diagnosis = error.diagnose();
            let message = format!("{}: {error}", path.display());
            CliError::Message { exit: diagnosis.kind.into(), message, next: diagnosis.next }
        }
    }
}

//! Exit codes and advice for the errors of `quorate-sigstore` and `quorate-gateway`.

use std::path::Path;

use quorate_gateway::GatewayError;
use quorate_sigstore::{Error, SignerId};

use super::{CliError, Exit};

impl CliError {
    /// An untrust was recorded, but nothing shows that its signer exists.
    pub(crate) fn unknown_signer(signer: &SignerId) -> Self {
        Self::message(
            Exit::NotFound,
            format!("no rule names {signer}, and no log entry or attestation of it was found"),
            "check that you named the right one; the untrust is recorded all the same, and `quorate sigstore retrust` lifts it",
        )
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => error.into(),
            Error::Notary(error) => error.into(),
            Error::File(error) => error.into(),
            Error::Invalid { .. } => {
                Self::Message { exit: Exit::Usage, message: error.to_string(), next: None }
            }
            Error::Unverified(_) => Self::unverified(
                error,
                "check that the file is unchanged, and that you named the right key and log",
            ),
            Error::NotProven(_) => Self::unverified(
                error,
                "check that the file is unchanged, and that the trusted root is the current one of the signer's Sigstore instance",
            ),
            Error::NoLog(_) => Self::message(
                Exit::Error,
                error,
                "`quorate sigstore create` creates one, `quorate sigstore allow --trusted-root` needs none, and --log names another ledger",
            ),
            Error::NotLogged(_) => Self::not_found(
                error,
                "sign with this log's signing_config.json, or name another log with --log",
            ),
            Error::Damaged(_) => Self::unverified(
                error,
                "`quorate audit --sigstore-log LEDGER` finds the transaction that damaged it",
            ),
            Error::ForeignCheckpoint(_) => Self::unverified(
                error,
                "keep the file as evidence: the log key is compromised, or the ledger has lost entries (docs/sigstore.md)",
            ),
            Error::Lost(_) => Self::not_found(error, "sign again whatever it covered (docs/sigstore.md)"),
            Error::SignerRefused(_)
            | Error::Duplicate(_)
            | Error::Overloaded
            | Error::Inherited(_)
            | Error::KeyMissing(_)
            | Error::RotatedMeanwhile => Self::other(error),
        }
    }
}

impl From<GatewayError> for CliError {
    fn from(error: GatewayError) -> Self {
        match error {
            GatewayError::Client(error) => error.into(),
            GatewayError::Log(error) => error.into(),
            error => Self::other(error),
        }
    }
}

impl CliError {
    /// For `map_err` after parsing or verifying a file.
    pub(crate) fn in_file(path: &Path) -> impl FnOnce(Error) -> Self {
        move |error| match error.into() {
            Self::Message { exit, message, next } => {
                Self::Message { exit, message: format!("{}: {message}", path.display()), next }
            }
            error => error,
        }
    }
}

//! `quorate sigstore create`.

use std::path::PathBuf;

use quorate_sigstore::Setup;
use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::session::Session;

/// Create a log, and write its key and the two files that configure cosign
#[derive(Debug, clap::Args)]
#[command(after_help = "\
If the log already exists, only trusted_root.json and signing_config.json are written again.

For keyless signing, pass the files that describe your Fulcio and timestamp authority.
`cosign trusted-root create` and `cosign signing-config create` write them.")]
pub(super) struct Args {
    /// URL at which cosign reaches the gateways; its host name can never change
    #[arg(long)]
    url: String,

    /// Directory for log.key, trusted_root.json and signing_config.json
    #[arg(long, value_name = "DIR")]
    out: PathBuf,

    /// Include the authorities and logs of this trusted root
    #[arg(long, value_name = "FILE")]
    trusted_root: Option<PathBuf>,

    /// Include the services of this signing configuration, except for its logs
    #[arg(long, value_name = "FILE")]
    signing_config: Option<PathBuf>,
}

/// The document `sigstore_log`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    verifier_key: String,
    key_file: Option<String>,
    trusted_root: String,
    signing_config: String,
}

pub(super) async fn run(session: &Session, ledger: &str, args: &Args) -> Result<Exit, CliError> {
    let setup = Setup {
        url: args.url.clone(),
        directory: args.out.clone(),
        trusted_root: args.trusted_root.clone(),
        signing_config: args.signing_config.clone(),
    };
    let log = setup.run(&session.client, ledger).await?;
    let path = |name| args.out.join(name).display().to_string();
    let document = Document {
        ledger: ledger.to_owned(),
        verifier_key: log.descriptor().key.to_string(),
        key_file: args.out.join(Setup::KEY).exists().then(|| path(Setup::KEY)),
        trusted_root: path(Setup::TRUSTED_ROOT),
        signing_config: path(Setup::SIGNING_CONFIG),
    };
    session.output.result("sigstore_log", &document, |Document { verifier_key, key_file, trusted_root, signing_config, .. }| {
        let key_file = key_file.as_deref().unwrap_or("written when the log was created");
        format!(
            "the log is in ledger {ledger}\n  for gateways (secret)  {key_file}\n  for signers            {signing_config}\n  \
             for verifiers          {trusted_root}\n  for monitors           {verifier_key}\n"
        )
    })?;
    session.output.hint(
        "next: `quorate sigstore allow NAME --key cosign.pub`, and `quorate gateway --sigstore-key FILE`",
    );
    Ok(Exit::Done)
}

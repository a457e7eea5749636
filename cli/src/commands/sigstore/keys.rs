//! `quorate sigstore create` and `rotate-log`, which give a log a key and write its files.

use std::path::PathBuf;

use quorate_sigstore::{Error, Log, Rotation, Setup};
use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::session::Session;

/// Create a log, and write its key and the two files that configure cosign
#[derive(Debug, clap::Args)]
#[command(after_help = "\
If the log already exists, only trusted_root.json and signing_config.json are written again.

For keyless signing, pass the files that describe your Fulcio and timestamp authority.
`cosign trusted-root create` and `cosign signing-config create` write them.")]
pub(super) struct CreateArgs {
    /// URL at which cosign reaches the gateways; only `rotate-log` can change its host name
    #[arg(long)]
    url: String,

    #[command(flatten)]
    files: FileArgs,
}

/// Close the log's key and start a successor with a new one, as is required after a restore
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The successor continues the same tree, with the same signers and untrusts, and earlier bundles stay
valid. The old private key is not needed. If the command is interrupted, repeat it.

Gateways refuse entries until they have the new log.key, which they load without a restart. Signers
and verifiers need the new trusted_root.json.")]
pub(super) struct RotateLogArgs {
    /// New URL at which cosign reaches the gateways [default: the current one]
    #[arg(long)]
    url: Option<String>,

    #[command(flatten)]
    files: FileArgs,
}

#[derive(Debug, clap::Args)]
struct FileArgs {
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
    closed: Vec<Closed>,
}

#[derive(Debug, Serialize)]
struct Closed {
    verifier_key: String,
    url: String,
    size: String,
}

pub(super) async fn create(session: &Session, ledger: &str, args: &CreateArgs) -> Result<Exit, CliError> {
    let setup = Setup {
        url: args.url.clone(),
        directory: args.files.out.clone(),
        trusted_root: args.files.trusted_root.clone(),
        signing_config: args.files.signing_config.clone(),
    };
    let log = setup.run(&session.client, ledger).await?;
    show(session, ledger, &log, &args.files)?;
    if log.is_inherited().await? {
        session.output.warn(&Error::Inherited(ledger.to_owned()).to_string());
    } else {
        session.output.hint(
            "next: `quorate sigstore allow NAME --key cosign.pub`, and `quorate gateway --sigstore-key FILE`",
        );
    }
    Ok(Exit::Done)
}

pub(super) async fn rotate_log(
    session: &Session,
    ledger: &str,
    args: &RotateLogArgs,
) -> Result<Exit, CliError> {
    let rotation = Rotation {
        url: args.url.clone(),
        directory: args.files.out.clone(),
        trusted_root: args.files.trusted_root.clone(),
        signing_config: args.files.signing_config.clone(),
    };
    let rotated = rotation.run(&session.client, ledger).await?;
    show(session, ledger, &rotated.log, &args.files)?;
    if rotated.was_resumed {
        session.output.warn("this finished an interrupted rotation, and did not start another");
    }
    if let Some(kept) = rotated.kept_key {
        let path = kept.display();
        session.output.warn(&format!(
            "the previous key is now {path}; delete it unless the original cluster still uses it"
        ));
    }
    session
        .output
        .hint("next: give log.key to every gateway, and the other two files to signers and verifiers");
    Ok(Exit::Done)
}

fn show(session: &Session, ledger: &str, log: &Log, files: &FileArgs) -> Result<Exit, CliError> {
    let path = |name| files.out.join(name).display().to_string();
    let closed = log.closed().iter().map(|closed| Closed {
        verifier_key: closed.descriptor.key.to_string(),
        url: closed.descriptor.url.clone(),
        size: closed.size.to_string(),
    });
    let document = Document {
        ledger: ledger.to_owned(),
        verifier_key: log.descriptor().key.to_string(),
        key_file: files.out.join(Setup::KEY).exists().then(|| path(Setup::KEY)),
        trusted_root: path(Setup::TRUSTED_ROOT),
        signing_config: path(Setup::SIGNING_CONFIG),
        closed: closed.collect(),
    };
    session.output.result("sigstore_log", &document, describe)
}

fn describe(document: &Document) -> String {
    let Document { ledger, verifier_key, key_file, trusted_root, signing_config, closed } = document;
    let key_file = key_file.as_deref().unwrap_or("written when the log got its key");
    let closed: String =
        closed.iter().map(|it| format!("  closed at size {:<7} {}\n", it.size, it.verifier_key)).collect();
    format!(
        "the log is in ledger {ledger}\n  for gateways (secret)  {key_file}\n  for signers            {signing_config}\n  \
         for verifiers          {trusted_root}\n  for monitors           {verifier_key}\n{closed}"
    )
}

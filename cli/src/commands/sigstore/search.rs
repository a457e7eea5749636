//! The subcommands of `quorate sigstore` that read the log.

use std::path::PathBuf;

use quorate_client::files::read_text;
use quorate_sigstore::{Log, LoggedEntry, Search};
use serde_json::json;

use crate::args::{SignerArgs, TimeRangeArgs, in_file};
use crate::error::{CliError, Exit};
use crate::output::{Output, json, sigstore, text};

/// List all entries for a digest, or all entries by a key or identity
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The result is proven complete. Exits with code 4 if it is empty.

For image signatures and attestations, cosign logs only the digest of an envelope. Store their
bundles with `quorate attest`, so that `quorate inspect` finds them by artifact.")]
pub(super) struct Args {
    /// A file, or a SHA-256, SHA-384 or SHA-512 digest in hex
    #[arg(value_name = "FILE|DIGEST", group = "who")]
    artifact: Option<PathBuf>,

    #[command(flatten)]
    signer: SignerArgs,

    #[command(flatten)]
    times: TimeRangeArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct CheckArgs {
    /// A checkpoint as served at /api/v2/checkpoint
    file: PathBuf,
}

pub(super) async fn run(log: &Log, args: &Args, output: Output) -> Result<Exit, CliError> {
    let times = args.times.range()?;
    let entries = match &args.artifact {
        None => log.search(&Search::Signer(args.signer.resolve(&log.clone().into()).await?), times).await?,
        Some(name) => match name
            .to_string_lossy()
            .rsplit(':')
            .next()
            .and_then(Search::digest)
            .filter(|_| !name.is_file())
        {
            Some(search) => log.search(&search, times).await?,
            None => {
                log.search_artifact(&tokio::task::block_in_place(|| quorate_notary::identify(name))?, times)
                    .await?
            }
        },
    };
    output.result("sigstore_entries", &json::field("entries", &entries), |_| describe_entries(&entries))?;
    Ok(if entries.is_empty() { Exit::NotFound } else { Exit::Done })
}

pub(super) fn describe_entries(entries: &[LoggedEntry]) -> String {
    format!(
        "{}{}; the list is proven complete\n",
        sigstore::entries(entries),
        text::count(entries.len(), "signature")
    )
}

pub(super) async fn check(log: &Log, args: &CheckArgs, output: Output) -> Result<Exit, CliError> {
    let checkpoint = log.verify_checkpoint(&read_text(&args.file)?).await.map_err(in_file(&args.file))?;
    let document = json!({"origin": checkpoint.origin, "size": checkpoint.size.to_string()});
    output.result("sigstore_checkpoint", &document, |_| {
        format!("the checkpoint of {} at size {} is in the ledger\n", checkpoint.origin, checkpoint.size)
    })
}

//! `quorate sigstore`: creates a transparency log, manages its signers, and searches it.

use crate::args::{Global, LogArgs, SignerArgs};
use crate::error::{CliError, Exit};
use crate::session::online;

mod keys;
mod search;
mod signers;

/// Manage and search a transparency log for cosign
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The log is stored in a ledger of its own, which --log selects, and `quorate gateway` serves it as a
Rekor v2 log. It accepts entries only from registered signers.

  quorate sigstore create --url https://log.example.org --out sigstore/
  quorate sigstore allow release --key cosign.pub
  quorate sigstore search release.tar.gz
  quorate sigstore untrust --key release --since 2026-12-01")]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,

    #[command(flatten)]
    log: LogArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    Create(keys::CreateArgs),
    RotateLog(keys::RotateLogArgs),
    Allow(signers::AllowArgs),
    Rotate(signers::RotateArgs),
    /// List the registered and the untrusted signers
    Signers,
    /// Remove a signer with all its keys; its signatures no longer authenticate anything
    Remove {
        /// The name that was given to `allow`
        name: String,
    },
    Untrust(signers::UntrustArgs),
    /// Lift the untrust of a key or identity
    Retrust(SignerArgs),
    Search(search::Args),
    /// Check that a checkpoint signed with the log key is in the ledger
    Check(search::CheckArgs),
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let (output, log) = (session.output, args.log.open(&session.client));
        match &args.command {
            Command::Create(create) => keys::create(session, args.log.ledger(), create).await,
            Command::RotateLog(rotate) => keys::rotate_log(session, args.log.ledger(), rotate).await,
            Command::Allow(args) => signers::allow(&log.await?, args, output).await,
            Command::Rotate(args) => signers::rotate(&log.await?, args, output).await,
            Command::Signers => signers::show(&log.await?.signers().await?, output),
            Command::Remove { name } => {
                signers::show(&log.await?.change_signers(|it| it.remove(name)).await?, output)
            }
            Command::Untrust(args) => signers::untrust(&log.await?, args, output).await,
            Command::Retrust(args) => signers::retrust(&log.await?, args, output).await,
            Command::Search(args) => search::run(&log.await?, args, output).await,
            Command::Check(args) => search::check(&log.await?, args, output).await,
        }
    })
}

//! `quorate sigstore`: creates a transparency log, manages its signers, and searches it.

use crate::args::{Global, LogArgs, SignerArgs};
use crate::error::{CliError, Exit};
use crate::session::online;

mod keys;
mod search;
mod signers;
mod untrust;

/// Manage Sigstore signers, and a transparency log for cosign
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The log is stored in a ledger of its own, which --log selects, and `quorate gateway` serves it as a
Rekor v2 log. It accepts entries only from registered signers. To verify only what others have signed
with their own Sigstore instance, use `allow --trusted-root`, which needs no log.

  quorate sigstore create --url https://log.example.org --out sigstore/
  quorate sigstore allow release --key cosign.pub
  quorate sigstore search release.tar.gz
  quorate sigstore signers
  quorate sigstore untrust --key release --since 2026-12-01
  quorate sigstore retrust --key release
  quorate sigstore remove release
  quorate sigstore check checkpoint.txt
  quorate sigstore rotate-log --out sigstore/")]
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
    UpdateRoot(signers::UpdateRootArgs),
    /// List the registered and the untrusted signers, and the trusted roots
    Signers,
    /// Remove a signer with all its keys; its signatures no longer authenticate anything
    Remove {
        /// The name that was given to `allow`
        name: String,
    },
    Untrust(untrust::Args),
    /// Lift the untrust of a key or identity
    Retrust(SignerArgs),
    Search(search::Args),
    /// Check that a checkpoint signed with the log key is in the ledger
    Check(search::CheckArgs),
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let output = session.output;
        let log = args.log.open(&session.client);
        let registry = args.log.registry(&session.client);
        match &args.command {
            Command::Create(create) => keys::create(session, args.log.ledger(), create).await,
            Command::RotateLog(rotate) => keys::rotate_log(session, args.log.ledger(), rotate).await,
            Command::Allow(allow) => signers::allow(session, &args.log, allow).await,
            Command::Rotate(args) => signers::rotate(&registry.await?, args, output).await,
            Command::UpdateRoot(args) => signers::update_root(&registry.await?, args, output).await,
            Command::Signers => signers::show(&registry.await?.signers().await?, output),
            Command::Remove { name } => {
                signers::show(&registry.await?.change_signers(|it| it.remove(name)).await?, output)
            }
            Command::Untrust(args) => untrust::run(session, &registry.await?, args).await,
            Command::Retrust(args) => signers::retrust(&registry.await?, args, output).await,
            Command::Search(args) => search::run(&log.await?, args, output).await,
            Command::Check(args) => search::check(&log.await?, args, output).await,
        }
    })
}

//! `quorate notary`: settings and maintenance of a ledger that holds artifacts.

use clap::Subcommand;
use quorate_client::ReadOptions;
use quorate_sigstore::{Error as SigstoreError, Log};
use serde::Serialize;

use super::notarize::LISTED;
use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::{Session, online};

/// Configure and migrate a ledger that holds artifacts
#[derive(Debug, Subcommand)]
#[command(after_help = "  quorate notary migrate --ledger builds --dry-run")]
pub(crate) enum Command {
    /// Show how the ledger treats untrusted artifacts
    #[command(after_help = "\
Every ledger requires --retrust for a lift, and the nodes accept one only from a notary or an
administrator.

  quorate notary settings --ledger builds")]
    Settings {
        /// Fail unless the ledger treats an untrusted artifact this way when it is notarized without --retrust
        #[arg(long, value_name = "POLICY")]
        retrust: Option<Retrust>,
    },
    /// Seal the untrusts that earlier releases wrote, and apply them to all identities of their artifacts
    #[command(after_help = "\
Reads the ledger's log, and adds the missing seals and alias entries of untrusted and unsupported
artifacts. A seal makes the nodes protect a record from builders and, in a hardened cluster, from a
dishonest leader.

The migration does not modify any record, and is safe to interrupt and repeat. Run it as a notary
or an administrator after an upgrade, and again after the last client has been upgraded. In a
hardened cluster, it needs a registered key. `quorate doctor` reports when a migration is needed.

If the ledger holds a Sigstore log, the migration also seals the log's signers.

  quorate notary migrate --ledger builds
  quorate notary migrate --ledger sigstore")]
    Migrate {
        /// List the artifacts that need migration, without writing anything
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Retrust {
    /// Fail without writing anything
    Explicit,
}

/// The document `notary_settings`.
#[derive(Debug, Serialize)]
struct Settings {
    ledger: String,
    retrust: &'static str,
}

/// The document `migration`.
#[derive(Debug, Serialize)]
struct Migration {
    ledger: String,
    dry_run: bool,
    artifacts: Vec<Migrated>,
    sealed_signers: bool,
}

#[derive(Debug, Serialize)]
struct Migrated {
    name: String,
    sha256: String,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    online(global, async |session| match *command {
        Command::Settings { retrust: None | Some(Retrust::Explicit) } => settings(session).await,
        Command::Migrate { dry_run } => migrate(session, dry_run).await,
    })
}

async fn settings(session: &Session) -> Result<Exit, CliError> {
    // A mistyped ledger must not look like one that is safe.
    session.ledger.current_checkpoint(ReadOptions::new()).await?;
    let document = Settings { ledger: session.ledger_name.clone(), retrust: "explicit" };
    session.output.result("notary_settings", &document, |it| format!("retrust: {}\n", it.retrust))
}

async fn migrate(session: &Session, dry_run: bool) -> Result<Exit, CliError> {
    let artifacts = session.notary().migrate(dry_run).await?.artifacts.into_iter();
    let artifacts =
        artifacts.map(|artifact| Migrated { sha256: artifact.key(), name: artifact.name }).collect();
    let sealed_signers = seal_signers(session, dry_run).await?;
    let document = Migration { ledger: session.ledger_name.clone(), dry_run, artifacts, sealed_signers };
    session.output.result("migration", &document, |Migration { artifacts, .. }| {
        let listed = artifacts.iter().filter(|_| dry_run || artifacts.len() <= LISTED);
        let names: String = listed.map(|artifact| format!("{}\n", text::line(&artifact.name))).collect();
        let count = text::count(artifacts.len(), "withdrawn artifact");
        let sealed = match (sealed_signers, dry_run) {
            (false, _) => "",
            (true, true) => "would seal the signers of the Sigstore log\n",
            (true, false) => "sealed the signers of the Sigstore log\n",
        };
        match (artifacts.len(), dry_run) {
            (0, _) if sealed_signers => sealed.to_owned(),
            (0, _) => "nothing to migrate\n".to_owned(),
            (_, true) => format!("{names}would seal and index {count}\n{sealed}"),
            (_, false) => format!("{names}sealed and indexed {count}\n{sealed}"),
        }
    })
}

/// Returns whether the ledger holds a Sigstore log whose signers were not sealed.
async fn seal_signers(session: &Session, dry_run: bool) -> Result<bool, CliError> {
    match Log::open(session.ledger.clone()).await {
        Ok(log) if dry_run => Ok(!log.is_sealed().await?),
        Ok(log) => Ok(log.seal().await?),
        Err(SigstoreError::NoLog(_)) => Ok(false),
        // Any writer can put junk under the key of a log, which must not fail the migration of the artifacts.
        Err(error @ (SigstoreError::Damaged(_) | SigstoreError::Invalid { .. })) => {
            session.output.warn(&format!("no signers were sealed: {error}"));
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

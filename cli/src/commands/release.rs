//! `quorate release`: lists, explains, approves, withdraws and publishes releases.

use clap::builder::NonEmptyStringValueParser;
use quorate_base::time::clock::Stopwatch;
use quorate_mirror::withdrawal::Withdrawal;
use quorate_notary::report::Notarization;
use quorate_notary::{Release, ReleaseFilter, Status};

use super::notarize::describe;
use super::untrust::{Request, carry_out};
use crate::args::{ArtifactArgs, Global, RecordArgs};
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::output::notary::Timed;
use crate::output::{text, time};
use crate::session::{Session, online};

mod publish;
mod show;

/// List, approve, withdraw and publish the releases of products
#[derive(Debug, clap::Subcommand)]
#[command(after_help = "\
A release is the artifacts that were notarized with --release PRODUCT@VERSION (docs/releases.md).

  quorate notarize dist/ --release shop@2.4.1
  quorate release approve shop@2.4.1 dist/
  quorate release list
  quorate release explain shop@2.4.1
  quorate release withdraw shop@2.4.1 --reason 'leaks the token'")]
pub(crate) enum Command {
    /// List the releases, with the verdict on their artifacts
    List {
        /// List only this product or release
        #[arg(value_name = "PRODUCT[@VERSION]")]
        product: Option<ReleaseFilter>,

        #[command(flatten)]
        copy: LocalCopy,
    },
    /// Show the artifacts of a release, why any is refused, and the release that replaces it
    Explain {
        /// The release
        #[arg(value_name = "PRODUCT@VERSION")]
        release: Release,

        #[command(flatten)]
        copy: LocalCopy,
    },
    Approve(ApproveArgs),
    Withdraw(WithdrawArgs),
    Publish(publish::Args),
}

/// Approve a release, which fixes its digests
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Name the artifacts that you have tested, because any builder can add one to the release. Each must
already be notarized with that release. It gets a record in your name, which a gate counts as your
approval. Only these digests are ever published. It needs the role notary or administrator.

  quorate release approve shop@2.4.1 dist/
  quorate release approve shop@2.4.1 --hashes SHA256SUMS")]
pub(crate) struct ApproveArgs {
    /// The release
    #[arg(value_name = "PRODUCT@VERSION")]
    release: Release,

    #[command(flatten)]
    artifacts: ArtifactArgs,

    #[command(flatten)]
    record: RecordArgs,

    /// Replace an earlier approval that has other digests
    #[arg(long)]
    replace: bool,
}

/// Untrust every artifact of a release, including those that are added later
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A file that another release shares is stopped too, and the command names that release. If the file
is harmless, a notary frees it with `quorate notarize FILE --retrust`. To lift the whole withdrawal,
run `quorate notarize pkg:release/PRODUCT@VERSION --retrust`.

  quorate release withdraw shop@2.4.1 --dry-run
  quorate release withdraw shop@2.4.1 --reason 'ticket 4711' --public-reason 'Upgrade to 2.4.2'")]
pub(crate) struct WithdrawArgs {
    /// The release
    #[arg(value_name = "PRODUCT@VERSION")]
    release: Release,

    #[command(flatten)]
    record: RecordArgs,

    /// What `quorate release publish` tells customers; --reason is never published
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    public_reason: Option<String>,

    /// Print what this would stop, and write nothing
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    copy: LocalCopy,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        Command::List { product, copy } => {
            online(global, async |session| show::list(session, copy, product.as_ref()).await)
        }
        Command::Explain { release, copy } => {
            online(global, async |session| show::explain(session, copy, release).await)
        }
        Command::Approve(args) => online(global, async |session| approve(session, args).await),
        Command::Withdraw(args) => online(global, async |session| withdraw(session, args).await),
        Command::Publish(args) => publish::run(global, args),
    }
}

async fn approve(session: &Session, args: &ApproveArgs) -> Result<Exit, CliError> {
    let (watch, claim, output) = (Stopwatch::start(), args.record.claim(), session.output);
    let artifacts = args.artifacts.hash(output).await?;
    let recorded = session.notary().approve_release(&args.release, &artifacts, &claim, args.replace).await?;
    let elapsed = watch.elapsed();
    let report = Notarization::new(&session.ledger_name, &recorded, &claim, None);
    output.result("notarization", &Timed { report, seconds: time::seconds_exact(elapsed) }, |_| {
        let digests = text::count(artifacts.distinct().len(), "digest");
        format!("{}approved {} with {digests}\n", describe(&recorded, elapsed, output), args.release)
    })
}

async fn withdraw(session: &Session, args: &WithdrawArgs) -> Result<Exit, CliError> {
    let (watch, claim) = (Stopwatch::start(), args.record.claim());
    let withdrawal = Withdrawal::new(&vec![args.release.artifact()].into(), Status::Untrusted, &claim)?;
    let request = Request { withdrawal, claim: &claim, dry_run: args.dry_run, copy: &args.copy, watch };
    let notary = session.notary();
    carry_out(session, request, notary.withdraw_release(&args.release, &claim, args.public_reason.as_deref()))
        .await
}

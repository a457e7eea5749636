//! `quorate untrust` and `quorate unsupport`: record another status for artifacts.

use quorate_notary::{Artifacts, Claim, Error, Notary, Recorded};

use super::notarize::report;
use crate::args::{ArtifactArgs, Global, RecordArgs};
use crate::clock::Stopwatch;
use crate::error::{CliError, Exit};
use crate::session::online;

/// Record that artifacts must no longer be relied on
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Appends a record; the artifacts and their earlier records stay as they are, and so do name and
metadata. Files with the same bytes have one record: one that was recorded under another name is no
longer trusted either, and `authenticate` then names the file that was given here. It works for artifacts that were never notarized, too. If somebody else writes about one
of them at the same time, nothing is written in that transaction.")]
pub(crate) struct Args {
    #[command(flatten)]
    artifacts: ArtifactArgs,

    #[command(flatten)]
    record: RecordArgs,
}

pub(crate) fn untrust(global: &Global, args: &Args) -> Result<Exit, CliError> {
    run(global, args, Notary::untrust)
}

pub(crate) fn unsupport(global: &Global, args: &Args) -> Result<Exit, CliError> {
    run(global, args, Notary::unsupport)
}

fn run(
    global: &Global,
    args: &Args,
    record: impl AsyncFn(&Notary, &Artifacts, &Claim) -> Result<Recorded, Error>,
) -> Result<Exit, CliError> {
    online(global, async |session| {
        let watch = Stopwatch::start();
        let artifacts = args.artifacts.hash(session.output).await?;
        let claim = args.record.claim();
        let recorded = record(&session.notary(), &artifacts, &claim).await?;
        report(session, &recorded, &claim, None, watch.elapsed())
    })
}

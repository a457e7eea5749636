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
metadata. It works for artifacts that were never notarized, too. The status counts however the
artifact is named later: another file with the same bytes, another spelling of a package URL, or
another digest of an image. Deleting the record does not lift an untrust; `quorate notarize
--retrust` does.")]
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

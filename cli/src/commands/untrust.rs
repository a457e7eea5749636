//! `quorate untrust` and `quorate unsupport`: record another status for artifacts.

use quorate_notary::{Artifacts, Claim, Error, Notary, Recorded};
use quorate_time::clock::Stopwatch;

use super::notarize::report;
use crate::args::{ArtifactArgs, Global, RecordArgs};
use crate::error::{CliError, Exit};
use crate::session::online;

/// Record that artifacts must no longer be relied on
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Appends a record with the new status. The artifacts, their earlier records, their names and their
metadata are unchanged. The artifacts do not need to have been notarized.

The status applies however the artifact is identified later: as another file with the same content,
another spelling of a package URL, or another digest of an image. Deleting the record does not
restore trust; use `quorate notarize --retrust` for that. The role builder can neither record nor
lift this status.")]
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

//! `quorate backup export` and `import`: an archive in open formats, and back.

use std::path::PathBuf;

use quorate_archive::Archive;
use quorate_archive_s3::Location;
use serde::Serialize;

use super::destination;
use crate::args::{ConversionArgs, EmbeddedPolicyArgs, Global};
use crate::error::{CliError, Exit};

/// Convert a backup to open formats: JSON lines, tiles and checkpoints
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The backup is verified first. docs/reference/formats.md describes the exported files, and
core/examples/verify_export.rs verifies them without the quorate binary.

  quorate backup export /backup/prod --out export --policy default.policy")]
pub(crate) struct ExportArgs {
    /// Location of the backup: a directory or s3://BUCKET/PREFIX
    #[arg(value_name = "PLACE")]
    from: Location,

    /// Output directory; must be empty or not exist
    #[arg(long, value_name = "DIR")]
    out: PathBuf,

    #[command(flatten)]
    keys: ConversionArgs,

    #[command(flatten)]
    embedded: EmbeddedPolicyArgs,
}

/// Convert an export back to a backup
#[derive(Debug, clap::Args)]
#[command(after_help = "  quorate backup import export --out /backup/again")]
pub(crate) struct ImportArgs {
    /// Directory containing the export
    #[arg(value_name = "EXPORT")]
    export: PathBuf,

    /// Destination of the backup: a directory or s3://BUCKET/PREFIX; must be empty or not exist
    #[arg(long = "out", value_name = "PLACE")]
    to: Location,

    #[command(flatten)]
    keys: ConversionArgs,
}

/// The documents `exported` and `imported`.
#[derive(Debug, Serialize)]
struct Document {
    from: String,
    to: String,
    cluster: String,
    leaves: String,
}

/// Verifies the backup first, so that nothing wrong is passed on.
pub(super) fn export(global: &Global, args: &ExportArgs) -> Result<Exit, CliError> {
    let archive = args.keys.identities.open(&args.from, global.output())?;
    let recipients = args.keys.recipients(global.output())?;
    let extend = |policy: &_| archive.policy_over(policy);
    let (policy, _) = args.embedded.choose(global, &archive.manifest().policy, extend)?;
    let total = archive.manifest().leaves();
    let bar = global.output().progress_bar("exporting", total);
    for gap in archive.verify_contents(&policy, |_| {})?.gaps() {
        global.output().warn(&format!("the backup is incomplete: {gap}"));
    }
    let _cleanup = destination::discard_on_signal(&args.out)?;
    archive.export_for(&args.out, recipients.as_ref(), |done| bar.inc(done))?;
    bar.finish_and_clear();
    let document = Document {
        from: args.from.to_string(),
        to: args.out.display().to_string(),
        cluster: archive.manifest().cluster.to_string(),
        leaves: total.to_string(),
    };
    global.output().result("exported", &document, text)
}

pub(super) fn import(global: &Global, args: &ImportArgs) -> Result<Exit, CliError> {
    let output = global.output();
    let bar = output.progress_bar("importing", 0);
    let (identities, recipients) = (args.keys.identities.read()?, args.keys.recipients(output)?);
    let (storage, _cleanup) = destination::open(&args.to, output)?;
    let published =
        quorate_archive::import_with((&args.export, &identities), (storage, recipients), |done| {
            bar.inc(done)
        })?;
    bar.finish_and_clear();
    let archive = Archive::open_in(args.to.open()?)?;
    let document = Document {
        from: args.export.display().to_string(),
        to: args.to.to_string(),
        cluster: archive.manifest().cluster.to_string(),
        leaves: published.added.to_string(),
    };
    output.result("imported", &document, text)?;
    output.hint("`quorate backup verify` checks all of it");
    Ok(Exit::Done)
}

fn text(document: &Document) -> String {
    format!("{} leaves of {}, from {} to {}\n", document.leaves, document.cluster, document.from, document.to)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_document_keeps_its_form() {
        let document =
            Document { from: "b".into(), to: "e".into(), cluster: "a/0a1b2c3d".into(), leaves: "26".into() };
        let expected = r#"{"schema": 1,"kind": "exported","from": "b","to": "e","cluster": "a/0a1b2c3d","leaves": "26"}"#;
        assert_eq!(compact("exported", &document), expected);
    }
}

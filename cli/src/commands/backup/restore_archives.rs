//! `quorate backup restore-archives`: rebuilds the archives of dropped ledgers from a backup.

use std::path::PathBuf;

use quorate_admin::backup::{RestoredArchive, restore_archives};
use quorate_archive_s3::Location;
use serde::Serialize;

use crate::args::{ConversionArgs, Global};
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::with_archives;

/// Rebuild the lost archives of dropped ledgers from a backup
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Reads each dropped ledger from the backup, proves it against the running cluster, and writes its
archive without the values that have been erased. The cluster may have been restored from that backup.
Existing archives and expired ledgers are left alone.

An archive returns to its recorded location if that is within --out, where commands find it as
before. Any other archive is written to a subdirectory of --out with the name of its ledger.

  quorate backup restore-archives /backup/prod --out /srv/archive")]
pub(crate) struct Args {
    /// Location of the backup: a directory or s3://BUCKET/PREFIX
    #[arg(value_name = "PLACE")]
    from: Location,

    /// Directory or s3://BUCKET/PREFIX within which the archives are written
    #[arg(long, value_name = "LOCATION")]
    out: Location,

    /// Directory in which an archive for an object store is prepared; needs room for about twice the largest ledger
    #[arg(long, value_name = "DIR", default_value = ".")]
    work_dir: PathBuf,

    #[command(flatten)]
    keys: ConversionArgs,
}

/// The document `restored_archives`.
#[derive(Debug, Serialize)]
struct Document {
    archives: Vec<RestoredArchive>,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    // A wrong location or key would otherwise be reported once for each ledger.
    args.keys.identities.open(&args.from, global.output())?;
    let recipients = args.keys.recipients(global.output())?;
    let backup = args.keys.identities.archives(Some(&args.from))?;
    with_archives(global, backup, async |session| {
        let spinner = session.output.spinner();
        let on_ledger = |ledger: &str| spinner.set_message(format!("rebuilding {ledger}"));
        let restored =
            restore_archives(&session.client, (&args.out, &args.work_dir), recipients.as_ref(), on_ledger)
                .await;
        spinner.finish_and_clear();
        let document = Document { archives: restored? };
        session.output.result("restored_archives", &document, table)?;
        if document.archives.iter().any(|archive| !archive.is_recorded) {
            session.output.hint(&format!(
                "some archives are not at their recorded locations: read them with --archive {}",
                args.out
            ));
        }
        let has_failed = document.archives.iter().any(|archive| archive.reason.is_some());
        Ok(if has_failed { Exit::Error } else { Exit::Done })
    })
}

fn table(Document { archives }: &Document) -> String {
    if archives.is_empty() {
        return "the cluster has no dropped ledger that needs an archive\n".to_owned();
    }
    let mut rows = Table::new(["LEDGER", "STATE", "ARCHIVE"]);
    let mut failures = String::new();
    for RestoredArchive { ledger, location, state, reason, .. } in archives {
        rows.row([ledger, *state, &text::line(&location.to_string())]);
        if let Some(reason) = reason {
            failures += &format!("ledger {ledger}: {}\n", text::line(reason));
        }
    }
    format!("{rows}{failures}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_document_keeps_its_form() {
        let archive = RestoredArchive {
            ledger: "a".into(),
            location: "/a".parse().unwrap(),
            is_recorded: true,
            state: "written",
            reason: None,
        };
        let expected = r#"{"schema": 1,"kind": "restored_archives","archives": [{"ledger": "a","archive": "/a","recorded": true,"state": "written","reason": null}]}"#;
        assert_eq!(compact("restored_archives", &Document { archives: vec![archive] }), expected);
    }
}

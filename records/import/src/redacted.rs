//! Finds revisions that an earlier run imported and QLDB has redacted since.
//!
//! The importer does not erase them: erasure is irreversible, and needs a role that an import does not have.

use futures::TryStreamExt as _;
use quorate_core::display;

use crate::amendments::{Redaction, origin};
use crate::batch::Job;
use crate::error::Error;
use crate::report::Report;

/// Notes each redacted revision whose data the ledger holds, or may hold.
pub(crate) async fn find(job: &Job<'_>, report: &mut Report) -> Result<(), Error> {
    let redactions = job.source.amendments.iter().flat_map(|amendments| &amendments.redactions);
    for Redaction { block, document, table } in redactions {
        let Some(table) = table else {
            report.omissions.push(format!(
                "QLDB redacted the revision of the document {document} in block {block}, which is not in this export: \
                 if it was imported earlier, erase it with `quorate erase`"
            ));
            continue;
        };
        let key = format!("{}{table}/{document}", job.prefix);
        let mut writes = job.ledger.history(&key).stream();
        while let Some(write) = writes.try_next().await? {
            let value = write.value.filter(|value| !value.value.is_empty());
            if value.as_ref().and_then(origin).is_some_and(|(written_in, _)| written_in == *block) {
                report.unerased.push(format!(
                    "QLDB has redacted a revision that was imported earlier, and the ledger still holds its data: run \
                     `quorate erase {} --revision {}`",
                    display::line(&key),
                    write.revision
                ));
            }
        }
    }
    Ok(())
}

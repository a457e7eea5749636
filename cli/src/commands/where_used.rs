//! `quorate where-used`: the query of `quorate impact`, with one row for each use and an exit code that says whether there is any.
//!
//! The help does not list it, so that it shows one way to ask.

use quorate_mirror::{Usage, Uses};
use serde::Serialize;

use super::impact::parse_package;
use crate::args::Global;
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::output::impact::AWAITS_ACCEPTANCE;
use crate::output::{Table, json, text};
use crate::session::online;

/// List the artifacts that contain a package, and the files of that package
#[derive(Debug, clap::Args)]
#[command(
    hide = true,
    after_help = "\
Makes the same search as `quorate impact`. Exits with code 4 if no artifact contains the package, or
1 if none was found but an SBOM could not be searched.

  quorate where-used openssl"
)]
pub(crate) struct Args {
    /// A package URL, which may have a version range; NAME, NAME@VERSION or hash:HEX
    package: String,

    #[command(flatten)]
    copy: LocalCopy,
}

/// The document `where_used`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    ledger: &'a str,
    #[serde(flatten)]
    uses: &'a Uses,
    checkpoint: json::Checkpoint,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let subject = parse_package(&args.package)?;
    online(global, async |session| {
        let mut snapshot = args.copy.artifacts(session).await?;
        let uses = snapshot.where_used(subject).await?;
        let checkpoint = &snapshot.updated.checkpoint;
        for document in &uses.unreadable {
            session.output.warn(&format!(
                "{} was not searched: it is changed, erased or unreadable",
                text::line(document)
            ));
        }
        if uses.awaits_acceptance {
            session.output.warn(AWAITS_ACCEPTANCE);
        }
        let document = Document {
            ledger: &session.ledger_name,
            uses: &uses,
            checkpoint: json::Checkpoint::of(checkpoint),
        };
        session.output.result("where_used", &document, |_| table(&uses.found))?;
        let searched = text::count(uses.searched, "SBOM");
        let found = text::count(uses.found.len(), "result");
        session.output.hint(&format!("{found} in {searched}, {}", session.output.proof(Some(checkpoint))));
        Ok(match (uses.found.is_empty(), uses.unreadable.is_empty()) {
            (false, _) => Exit::Done,
            (true, true) => Exit::NotFound,
            (true, false) => Exit::Error,
        })
    })
}

fn table(found: &[Usage]) -> String {
    let mut table = Table::new(["ARTIFACT", "STATUS", "COMPONENT", "INDEX", "DIGEST"]);
    for Usage { name, artifact, status, component, path, index, .. } in found {
        let route = path.iter().chain([component]).map(String::as_str).collect::<Vec<_>>().join(" > ");
        let route = if index.is_some() { route } else { format!("(the artifact itself) as {route}") };
        let index = index.map_or_else(|| "-".to_owned(), |index| index.to_string());
        table.row([name.as_deref().unwrap_or("-"), status, &route, &index, artifact]);
    }
    table.to_string()
}

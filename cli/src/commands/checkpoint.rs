//! `quorate checkpoint`: the signed note that every proof leads to.

use std::path::PathBuf;

use quorate_client::files::write_atomically;
use quorate_client::{CheckpointOptions, Micros, TreeSize};
use serde::Serialize;

use crate::args::{ArchiveArgs, Global, parse_at};
use crate::error::{CliError, Exit};
use crate::output::json::Checkpoint;
use crate::output::text;
use crate::session::reading;

/// Show or save a ledger's certified checkpoint
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Prints the checkpoint as a note signed by the log and the nodes (c2sp.org/tlog-checkpoint).

  quorate checkpoint
  quorate checkpoint --at 2026-03-31
  quorate checkpoint --size 26 --out checkpoint-26")]
pub(crate) struct Args {
    /// Tree size of the checkpoint, which must be at the end of a block [default: the latest]
    #[arg(long, value_name = "SIZE", value_parser = clap::value_parser!(u64).range(1..))]
    size: Option<u64>,

    /// Show the checkpoint as of this commit time: 2026-12-01T09:30:00+01:00, 2026-12-01 for the end of that day in UTC, or 7d for
    /// seven days ago
    #[arg(long, value_name = "TIME", value_parser = parse_at, conflicts_with = "size")]
    at: Option<Micros>,

    /// Require cosignatures from at least this many nodes, even if the policy requires fewer
    #[arg(long, value_name = "N")]
    min_cosigners: Option<u32>,

    /// Save the signed note to this file
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,

    #[command(flatten)]
    archive: ArchiveArgs,
}

/// The document `checkpoint`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    #[serde(flatten)]
    checkpoint: Checkpoint,
    /// The signed note itself.
    note: String,
    file: Option<String>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    reading(global, &args.archive, async |session| {
        let size = match args.at {
            Some(time) => session.ledger.index_at(time).await?.size_through(),
            None => args.size.map(TreeSize::new),
        };
        let mut options = size.map_or_else(CheckpointOptions::latest, CheckpointOptions::at_size);
        if let Some(count) = args.min_cosigners {
            options = options.min_cosigners(count);
        }
        let certified = session.ledger.checkpoint(options).await?;
        let note = certified.note().to_string();
        if let Some(path) = &args.out {
            write_atomically(path, note.as_bytes())?;
        }
        let document = Document {
            ledger: session.ledger_name.clone(),
            checkpoint: Checkpoint::of(&certified),
            note,
            file: args.out.as_ref().map(|path| path.display().to_string()),
        };
        session.output.result("checkpoint", &document, |document| document.note.clone())?;
        session.output.hint(&text::certified_by(&certified));
        Ok(Exit::Done)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{checkpoint, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            ledger: "default".into(),
            checkpoint: Checkpoint { cosigners: Vec::new(), ..checkpoint() },
            note: "a\nb\n".into(),
            file: None,
        };
        let root = "ab".repeat(32);
        let expected = format!(
            r#"{{"schema": 1,"kind": "checkpoint","ledger": "default","origin": "acme/0a1b2c3d/default","size": "26","log_root": "{root}","cosigners": [],"note": "a\nb\n","file": null}}"#
        );
        assert_eq!(compact("checkpoint", &document), expected);
    }
}

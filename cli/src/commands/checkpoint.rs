//! `quorate checkpoint`: the signed note that every proof leads to.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_client::files::publish;
use quorate_client::{CertifiedCheckpoint, CheckpointOptions, Error, Micros, TreeSize};
use serde::Serialize;

use crate::args::{ArchiveArgs, Global, parse_at};
use crate::error::{CliError, Exit};
use crate::output::json::Checkpoint;
use crate::output::text;
use crate::session::{Session, reading};

/// Show or save a ledger's certified checkpoint
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Prints the checkpoint as a note signed by the log and the nodes (c2sp.org/tlog-checkpoint).

  quorate checkpoint
  quorate checkpoint --at 2026-03-31
  quorate checkpoint --size 26 --out checkpoint-26")]
pub(crate) struct Args {
    /// Tree size of the checkpoint, which must be at the end of a block [default: the newest that any node has]
    #[arg(long, value_name = "SIZE", value_parser = clap::value_parser!(u64).range(1..))]
    size: Option<u64>,

    /// Show the checkpoint as of this commit time: 2026-12-01T09:30:00+01:00, 2026-12-01 for the end of that day in UTC, or 7d for
    /// seven days ago. If that checkpoint is not certified, show the next one that is
    #[arg(long, value_name = "TIME", value_parser = parse_at, conflicts_with = "size")]
    at: Option<Micros>,

    /// Require cosignatures from at least this many nodes, even if the policy requires fewer
    #[arg(long, value_name = "N")]
    min_cosigners: Option<u32>,

    /// Show the checkpoint of the first endpoint that responds, without consulting the other nodes
    #[arg(long)]
    single_node: bool,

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
    /// With `--at`, the size of the ledger at that time.
    #[serde(skip_serializing_if = "Option::is_none")]
    size_at: Option<String>,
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
        let certified = match args.at {
            Some(_) => session.ledger.checkpoint_covering(options).await?,
            None if size.is_some() || args.single_node => session.ledger.checkpoint(options).await?,
            None => newest(session, options, args.min_cosigners).await?,
        };
        if let Some(size) = size.filter(|size| *size < certified.checkpoint().size) {
            session.output.warn(&format!(
                "the ledger had size {size} at that time, for which no certified checkpoint is available; this one also \
                 covers later writes"
            ));
        }
        let note = certified.note().to_string();
        if let Some(path) = &args.out {
            publish(path, note.as_bytes())?;
        }
        let document = Document {
            ledger: session.ledger_name.clone(),
            checkpoint: Checkpoint::of(&certified),
            note,
            file: args.out.as_ref().map(|path| path.display().to_string()),
            size_at: args.at.and(size).map(|size| size.to_string()),
        };
        session.output.result("checkpoint", &document, |document| document.note.clone())?;
        session.output.hint(&text::certified_by(&certified));
        Ok(Exit::Done)
    })
}

/// The newest certified checkpoint of all nodes. The ordinary call comes first, because it waits for cosignatures, follows
/// membership changes and explains failures.
async fn newest(
    session: &Session,
    options: CheckpointOptions,
    min_cosigners: Option<u32>,
) -> Result<Arc<CertifiedCheckpoint>, Error> {
    let attempt = async || {
        let first = session.ledger.checkpoint(options).await?;
        let newest = session.ledger.newest_of_all(min_cosigners).await?;
        Ok::<_, Error>(newest.filter(|it| it.checkpoint().size > first.checkpoint().size).unwrap_or(first))
    };
    let mut failover = session.client.failover();
    loop {
        match attempt().await {
            Err(error) if failover.retry_after(&error) => {
                if error.is_untrusted() {
                    session.output.warn(&error.to_string());
                }
            }
            result => return result,
        }
    }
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
            size_at: None,
        };
        let root = "ab".repeat(32);
        let expected = format!(
            r#"{{"schema": 1,"kind": "checkpoint","ledger": "default","origin": "acme/0a1b2c3d/default","size": "26","log_root": "{root}","cosigners": [],"note": "a\nb\n","file": null}}"#
        );
        assert_eq!(compact("checkpoint", &document), expected);
    }
}

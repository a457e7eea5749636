//! `quorate get`: reads a value, or proves that there is none.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::time::Duration;

use quorate_base::time::clock;
use quorate_client::files::write_atomically;
use quorate_client::{Micros, Read, Value};
use serde::Serialize;

use crate::args::{ArchiveArgs, AtArgs, Global, KeyArgs, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::membership;
use crate::output::json::{Checkpoint, Item};
use crate::output::{text, time};
use crate::session::{Session, reading};

/// Read a value
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Prints the value to stdout and the verification summary to stderr. If the key has no value, its
absence is proven and the exit code is 4.

  quorate get greeting
  quorate get greeting --at 17                  # the value as of log index 17
  quorate get greeting --at 2026-03-31          # the value at the end of that day
  quorate get greeting --receipt g.tlog-proof   # saves a file that proves it offline")]
pub(crate) struct Args {
    #[command(flatten)]
    key: KeyArgs,

    #[command(flatten)]
    at: AtArgs,

    /// Print only the raw bytes of the value
    #[arg(long)]
    raw: bool,

    /// Save a receipt that proves the key's current value or its absence
    #[arg(long, value_name = "FILE", conflicts_with_all = ["at", "no_verify"])]
    receipt: Option<PathBuf>,

    /// Accept a response from any node whose checkpoint is at most this old
    #[arg(long, value_name = "DURATION", value_parser = parse_nonzero_duration)]
    max_staleness: Option<Duration>,

    #[command(flatten)]
    archive: ArchiveArgs,
}

/// The document `value`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    #[serde(flatten)]
    item: Item,
    /// The index as of which it was asked.
    at: Option<String>,
    size: String,
    receipt: Option<String>,
    verified: bool,
    checkpoint: Option<Checkpoint>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    if args.raw && global.has_flag("output") && global.output().is_document() {
        return Err(CliError::usage("--raw prints no document", "omit either --raw or -o"));
    }
    reading(global, &args.archive, async |session| {
        let key = args.key.bytes()?;
        let at = args.at.index(&session.ledger).await?;
        let mut options = session.read_options(at);
        if let Some(bound) = args.max_staleness {
            options = options.max_staleness(bound);
        }
        let read = session.ledger.get(&key, options).await?;
        let read = args.at.expiry_time().into_iter().fold(read, Read::at_time);
        if let Some(path) = &args.receipt {
            let receipt = session.ledger.state_receipt(&key).await?;
            write_atomically(path, receipt.to_string().as_bytes())?;
            membership::save_beside(session, path).await;
        }
        report(session, args, &key, at, &read)
    })
}

fn report(
    session: &Session,
    args: &Args,
    key: &[u8],
    at: Option<u64>,
    read: &Read<Option<Value>>,
) -> Result<Exit, CliError> {
    let exit = if read.value.is_some() { Exit::Done } else { Exit::NotFound };
    // --raw is a flag, and so overrides QUORATE_OUTPUT.
    if session.output.is_document() && !args.raw {
        let document = Document {
            ledger: session.ledger_name.clone(),
            item: Item::of_read(key, read),
            at: at.map(|index| index.to_string()),
            size: read.size.to_string(),
            receipt: args.receipt.as_ref().map(|path| path.display().to_string()),
            verified: read.checkpoint.is_some(),
            checkpoint: read.checkpoint.as_deref().map(Checkpoint::of),
        };
        session.output.document("value", &document)?;
        return Ok(exit);
    }
    let proof = session.output.proof(read.checkpoint.as_deref());
    let as_of = at.map(|index| format!("as of index {index}: ")).unwrap_or_default();
    let Some(value) = &read.value else {
        let state = text::key_state(read);
        let proven = if read.checkpoint.is_some() { "proven" } else { &proof };
        let message = format!("not found: {as_of}key {} {state} ({proven})", text::key(key));
        let next = format!("`quorate history {}` shows its writes", args.key.as_given());
        let next = read.written.is_some().then_some(next);
        session.output.error(exit, &message, next.as_deref());
        return Ok(exit);
    };
    show(session, args, value)?;
    let expiry = value.expires_at.map(expiry).unwrap_or_default();
    if args.raw {
        // Whoever takes only the bytes has to learn that they may be too old.
        if at.is_none() && value.expires_at.is_some_and(|at| at <= clock::now()) {
            session.output.warn(&format!("key {}{expiry}", text::key(key)));
        }
    } else {
        let kind = value.content_type().map(|kind| format!(", {kind}")).unwrap_or_default();
        session.output.hint(&format!(
            "{as_of}revision {}, written at index {}{kind}{expiry}; {proof}",
            value.revision, value.index
        ));
    }
    Ok(exit)
}

/// When a value expires. The cosigners' clocks decide, and the latest checkpoint may be older than now.
fn expiry(at: Micros) -> String {
    let date = time::rfc3339(at);
    if at > clock::now() {
        return format!(", expires {date}");
    }
    format!(", expired {date} by this machine's clock, but not yet by the latest cosignatures")
}

/// The value itself: byte for byte into files and pipes, escaped on a terminal.
fn show(session: &Session, args: &Args, value: &Value) -> Result<(), CliError> {
    if args.raw {
        return session.output.bytes(&value.value);
    }
    let is_terminal = std::io::stdout().is_terminal();
    let shown = match std::str::from_utf8(&value.value) {
        Ok(text) if !is_terminal => text.to_owned(),
        Ok(text) => text::lines(text),
        Err(_) => {
            session.output.hint("the value is not text, so it is shown in base64; --raw prints its bytes");
            text::base64(&value.value)
        }
    };
    let end = if shown.ends_with('\n') { "" } else { "\n" };
    session.output.text(&format!("{shown}{end}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{CHECKPOINT, ITEM, checkpoint, compact, item, some};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            ledger: "default".into(),
            item: item(),
            at: None,
            size: "26".into(),
            receipt: some("g.tlog-proof"),
            verified: true,
            checkpoint: Some(checkpoint()),
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "value","ledger": "default",{ITEM},"at": null,"size": "26","receipt": "g.tlog-proof","verified": true,"checkpoint": {{{CHECKPOINT}}}}}"#
        );
        assert_eq!(compact("value", &document), expected);
    }
}

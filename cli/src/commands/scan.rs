//! `quorate scan`: the keys with a prefix or in a range, proven complete.

use quorate_client::{Entry, Micros, Query};
use serde::Serialize;

use crate::args::{ArchiveArgs, AtArgs, Global, KeyAs};
use crate::error::{CliError, Exit};
use crate::output::json::{Bytes, Checkpoint, Item, state_word};
use crate::output::listing::Listing;
use crate::output::{Table, text};
use crate::session::{Session, reading};

/// Most keys that a node sends at once.
const MAX_PAGE: u32 = 1_000;

/// List keys and their values
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Lists all keys unless a prefix or a range is given. The list is proven to be complete. Deleted and
expired keys are not shown.

  quorate scan --prefix builds/
  quorate scan --first a --end b --reverse --limit 10
  quorate scan --at 17                          # as of log index 17
  quorate scan --at 7d                          # as of seven days ago")]
pub(crate) struct Args {
    /// List only keys with this prefix
    #[arg(long, value_name = "PREFIX", conflicts_with_all = ["first", "end"])]
    prefix: Option<String>,

    /// Start of the key range (inclusive)
    #[arg(long, value_name = "KEY")]
    first: Option<String>,

    /// End of the key range (exclusive)
    #[arg(long, value_name = "KEY")]
    end: Option<String>,

    #[command(flatten)]
    key_as: KeyAs,

    /// List keys in descending order
    #[arg(long)]
    reverse: bool,

    /// List at most this many keys [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,

    #[command(flatten)]
    at: AtArgs,

    /// List the keys without their values
    #[arg(long)]
    keys_only: bool,

    #[command(flatten)]
    archive: ArchiveArgs,
}

/// The document `scan` up to its list `items`.
#[derive(Debug, Serialize)]
struct Head {
    ledger: String,
    prefix: Option<Bytes>,
    first: Option<Bytes>,
    end: Option<Bytes>,
    reverse: bool,
}

/// The document `scan` after its list.
#[derive(Debug, Serialize)]
struct Tail {
    /// Whether these are all keys that match; false when `--limit` cut them off.
    complete: bool,
    verified: bool,
    checkpoint: Option<Checkpoint>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    reading(global, &args.archive, async |session| {
        let decode =
            |key: &Option<String>| key.as_deref().map(|key| args.key_as.encoding.decode(key)).transpose();
        let (prefix, first, end) = (decode(&args.prefix)?, decode(&args.first)?, decode(&args.end)?);
        if end.as_ref().is_some_and(|end| *end <= first.clone().unwrap_or_default()) {
            return Err(CliError::usage(
                "--end is not greater than --first, so there is nothing between them",
                "keys are ordered by their bytes; --reverse lists a range from its end",
            ));
        }
        let bytes = |key: &Option<Vec<u8>>| key.as_deref().map(Bytes::of);
        let head = Head {
            ledger: session.ledger_name.clone(),
            prefix: bytes(&prefix),
            first: bytes(&first),
            end: bytes(&end),
            reverse: args.reverse,
        };
        let query = match (&first, &end) {
            (None, None) => Query::Prefix(prefix.unwrap_or_default()),
            _ => Query::Range { first: first.unwrap_or_default(), end },
        };
        list(session, args, query, &head).await
    })
}

/// Prints the keys page by page: there may be more than fit into memory.
async fn list(session: &Session, args: &Args, query: Query, head: &Head) -> Result<Exit, CliError> {
    let output = session.output;
    let limit = args.limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    // One more than wanted tells whether there are more.
    let page_size = args.limit.map_or(MAX_PAGE, |limit| limit.saturating_add(1).min(MAX_PAGE));
    let (at, expiry_time) = (args.at.index(&session.ledger).await?, args.at.expiry_time());
    let mut scan = session.ledger.scan(query, session.read_options(at)).page_size(page_size);
    if args.reverse {
        scan = scan.reverse();
    }
    if args.keys_only {
        scan = scan.keys_only();
    }
    // What is refused is refused with the first page, before anything is printed.
    let mut next = scan.next_page().await?;
    let mut listing = Listing::begin(output, "scan", head, "items")?;
    let mut table = Table::new(["KEY", "REVISION", "INDEX", "VALUE"]);
    let (mut count, mut complete, mut checkpoint) = (0, true, None);
    while let Some(page) = next {
        let mut entries = page.entries;
        entries.retain(|entry| !has_expired(entry, expiry_time));
        checkpoint = page.checkpoint;
        complete = entries.len() <= limit - count;
        entries.truncate(limit - count);
        count += entries.len();
        if output.is_document() {
            listing.items(&entries.iter().map(Item::of_entry).collect::<Vec<_>>())?;
        } else if args.keys_only {
            output.text(
                &entries.iter().map(|entry| format!("{}\n", text::key(&entry.key))).collect::<String>(),
            )?;
        } else {
            entries.iter().for_each(|entry| row(&mut table, entry));
            output.text(&table.take_block())?;
        }
        next = if complete { scan.next_page().await? } else { None };
    }
    output.text(&table.to_string())?;
    let proof = output.proof(checkpoint.as_deref());
    let checkpoint = checkpoint.as_deref().map(Checkpoint::of);
    listing.end(&Tail { complete, verified: checkpoint.is_some(), checkpoint })?;
    output.hint(&format!("{}; {proof}", text::count(count, "key")));
    if !complete {
        output.warn(&text::cut_off(count, "key"));
    }
    Ok(Exit::Done)
}

/// Whether a value expired between the last commit before `--at` and that time itself.
fn has_expired(entry: &Entry, time: Option<Micros>) -> bool {
    entry
        .written
        .and_then(|written| written.expires_at)
        .zip(time)
        .is_some_and(|(expiry, time)| expiry <= time)
}

fn row(table: &mut Table<4>, entry: &Entry) {
    let value = entry.value.as_ref().map(|value| text::value(&value.value));
    let written = entry.written.as_ref();
    table.row([
        &text::key(&entry.key),
        &written.map(|written| written.revision.to_string()).unwrap_or_default(),
        &written.map(|written| written.index.to_string()).unwrap_or_default(),
        &value.unwrap_or_else(|| format!("({})", state_word(entry.state))),
    ]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;
    use crate::output::golden::{ITEM, item};
    use crate::output::listing::whole;

    #[test]
    fn the_document_keeps_its_form() {
        let head = Head {
            ledger: "default".into(),
            prefix: None,
            first: Some(Bytes::of(b"a")),
            end: None,
            reverse: false,
        };
        let tail = Tail { complete: false, verified: false, checkpoint: None };
        let text = whole(Format::Json, "scan", (&head, "items", &tail), &[&[item()]]);
        let expected = format!(
            r#"{{"schema": 1,"kind": "scan","ledger": "default","prefix": null,"first": {{"utf8": "a"}},"end": null,"reverse": false,"items": [{{{ITEM}}}],"complete": false,"verified": false,"checkpoint": null}}"#
        );
        assert_eq!(text.lines().map(str::trim_start).collect::<String>(), expected);
    }
}

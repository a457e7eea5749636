//! `quorate history`: the writes of a key, proven complete.

use quorate_client::HistoryEntry;
use serde::Serialize;

use crate::args::{ArchiveArgs, AtArgs, Global, KeyArgs};
use crate::error::{CliError, Exit};
use crate::output::json::{Bytes, Checkpoint, Item};
use crate::output::listing::Listing;
use crate::output::{Table, text, time};
use crate::session::{Session, reading};

/// Most writes that a node sends at once.
const MAX_PAGE: u32 = 1_000;

/// List the revisions of a key
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The latest revision is listed first. The list is proven to be complete, because each write refers to
the previous one.

  quorate history greeting
  quorate history greeting --oldest-first --limit 10")]
pub(crate) struct Args {
    #[command(flatten)]
    key: KeyArgs,

    /// List the oldest write first
    #[arg(long)]
    oldest_first: bool,

    /// List at most this many writes [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,

    #[command(flatten)]
    at: AtArgs,

    #[command(flatten)]
    archive: ArchiveArgs,
}

/// The document `history` up to its list `writes`.
#[derive(Debug, Serialize)]
struct Head {
    ledger: String,
    key: Bytes,
    /// `oldest_first` or `newest_first`.
    order: &'static str,
}

/// The document `history` after its list.
#[derive(Debug, Serialize)]
struct Tail {
    /// Whether these are all writes in this direction.
    complete: bool,
    verified: bool,
    checkpoint: Option<Checkpoint>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    reading(global, &args.archive, async |session| {
        let key = args.key.bytes()?;
        list(session, args, &key).await
    })
}

/// Prints the writes page by page: there may be more than fit into memory.
async fn list(session: &Session, args: &Args, key: &[u8]) -> Result<Exit, CliError> {
    let output = session.output;
    let limit = args.limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    // One more than wanted tells whether there are more.
    let page_size = args.limit.map_or(MAX_PAGE, |limit| limit.saturating_add(1).min(MAX_PAGE));
    let options = session.read_options(args.at.index(&session.ledger).await?);
    let mut history = session.ledger.history(key).options(options).page_size(page_size);
    if args.oldest_first {
        history = history.oldest_first();
    }
    let order = if args.oldest_first { "oldest_first" } else { "newest_first" };
    let head = Head { ledger: session.ledger_name.clone(), key: Bytes::of(key), order };
    let mut listing = None;
    let mut table = Table::new(["REVISION", "INDEX", "TIME", "WRITE", "VALUE"]);
    let (mut count, mut complete, mut checkpoint) = (0, true, None);
    while complete && let Some(page) = history.next_page().await? {
        let mut entries = page.entries;
        checkpoint = Some(page.checkpoint);
        if entries.is_empty() {
            continue;
        }
        complete = entries.len() <= limit - count;
        entries.truncate(limit - count);
        count += entries.len();
        let writes: Vec<Item> = entries.iter().map(|entry| Item::of_history(key, entry)).collect();
        let listing = match &mut listing {
            Some(listing) => listing,
            none => none.insert(Listing::begin(output, "history", &head, "writes")?),
        };
        listing.items(&writes)?;
        if !output.is_document() {
            writes.iter().zip(&entries).for_each(|(item, entry)| row(&mut table, item, entry));
            output.text(&table.take_block())?;
        }
    }
    let proof = output.proof(checkpoint.as_deref());
    let Some(listing) = listing else {
        return Err(CliError::not_found(
            format!("not found: key {} was never written ({proof})", text::key(key)),
            "`quorate scan --prefix P` lists the keys that begin with P",
        ));
    };
    output.text(&table.to_string())?;
    let checkpoint = checkpoint.as_deref().map(Checkpoint::of);
    listing.end(&Tail { complete, verified: checkpoint.is_some(), checkpoint })?;
    output.hint(&format!("{}; {proof}", text::count(count, "write")));
    if !complete {
        output.warn(&text::cut_off(count, "write"));
    }
    Ok(Exit::Done)
}

fn row(table: &mut Table<5>, item: &Item, entry: &HistoryEntry) {
    table.row([
        &entry.revision.to_string(),
        &entry.index.to_string(),
        &entry.time.map(time::rfc3339).unwrap_or_default(),
        item.state,
        &entry.value.as_ref().map(|value| text::value(&value.value)).unwrap_or_default(),
    ]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;
    use crate::output::golden::{CHECKPOINT, ITEM, checkpoint, item};
    use crate::output::listing::whole;

    #[test]
    fn the_document_keeps_its_form() {
        let head = Head { ledger: "default".into(), key: Bytes::of(b"greeting"), order: "newest_first" };
        let tail = Tail { complete: true, verified: true, checkpoint: Some(checkpoint()) };
        let text = whole(Format::Json, "history", (&head, "writes", &tail), &[&[item()]]);
        let expected = format!(
            r#"{{"schema": 1,"kind": "history","ledger": "default","key": {{"utf8": "greeting"}},"order": "newest_first","writes": [{{{ITEM}}}],"complete": true,"verified": true,"checkpoint": {{{CHECKPOINT}}}}}"#
        );
        assert_eq!(text.lines().map(str::trim_start).collect::<String>(), expected);
    }
}

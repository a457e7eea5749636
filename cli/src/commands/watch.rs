//! `quorate watch`: the transactions of a ledger as they are certified, each with its proof.

use futures::StreamExt as _;
use quorate_client::{CheckpointOptions, Delivery, LogIndex, TransactionRecord};
use serde::Serialize;

use crate::args::{ArchiveArgs, Global, KeyAs, Position};
use crate::error::{CliError, Exit};
use crate::output::json::{Operation, operation_word};
use crate::output::{text, time};
use crate::process::StopSignal;
use crate::session::{Session, reading};

/// Stream the transactions of a ledger
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Shows each transaction once, in log order, as soon as a certified checkpoint covers it. The stream
is proven to be complete, even with --prefix. If a node fails, the command continues with another
node. With -o json, each transaction is printed on one line, and its `next` field is the --since
value that resumes after it.

  quorate watch                                  # from now on
  quorate watch --since 0 --prefix builds/       # everything so far, then from now on
  quorate watch --since 1h                       # the last hour, then from now on
  quorate watch --since 0 --limit 10 -o json     # the first ten")]
pub(crate) struct Args {
    /// Log index or commit time to start at: 17, 2026-12-01, 2026-12-01T09:30:00+01:00, or 7d for seven days ago [default: the
    /// current end of the log]
    #[arg(long = "since", value_name = "INDEX|TIME", value_parser = Position::parse_first)]
    from: Option<Position>,

    /// Show only transactions that write or delete a key with this prefix
    #[arg(long, value_name = "PREFIX", default_value = "")]
    prefix: String,

    #[command(flatten)]
    key_as: KeyAs,

    /// Omit the values
    #[arg(long)]
    keys_only: bool,

    /// Stop after this many transactions
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,

    #[command(flatten)]
    archive: ArchiveArgs,
}

/// The document `change`, one on each line.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    index: String,
    time: String,
    /// As reported by the leader of that time.
    author: Option<String>,
    request_id: String,
    operations: Vec<Operation>,
    /// The `--since` that continues after it.
    next: String,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    reading(global, &args.archive, async |session| follow(session, args).await)
}

async fn follow(session: &Session, args: &Args) -> Result<Exit, CliError> {
    let mut stop = StopSignal::listen()?;
    let prefix = args.key_as.encoding.decode(&args.prefix)?;
    let from = match args.from {
        Some(from) => from.first_index(&session.ledger).await?,
        None => {
            let latest = session.ledger.checkpoint(CheckpointOptions::latest()).await?;
            latest.checkpoint().size.next_index()
        }
    };
    let subscription = session.ledger.subscribe(from).prefix(prefix);
    let subscription = if args.keys_only { subscription.without_contents() } else { subscription };
    session.output.hint(&format!("from log index {from} on; Ctrl-C stops"));
    let mut deliveries = subscription.stream();
    let (mut position, mut shown) = (from, 0_u32);
    while args.limit.is_none_or(|limit| shown < limit) {
        let delivery = tokio::select! {
            _ = stop.received() => break,
            delivery = deliveries.next() => delivery,
        };
        match delivery {
            // A time that is still to come has no log index yet.
            Some(Ok(Delivery::Transaction(early)))
                if Some(early.time) < args.from.and_then(Position::time) => {}
            Some(Ok(Delivery::Transaction(transaction))) => {
                position = transaction.index.next().unwrap_or(transaction.index);
                show(session, &transaction, position)?;
                shown = shown.saturating_add(1);
            }
            Some(Ok(Delivery::UpTo { next, .. })) => position = next,
            Some(Err(error)) => {
                if !error.is_rotated() {
                    session.output.hint(&format!("to continue: --since {position}"));
                }
                return Err(error.into());
            }
            None => break,
        }
    }
    let count = text::count(shown, "transaction");
    session.output.hint(&format!("{count}; to continue: --since {position}"));
    Ok(Exit::Done)
}

fn show(session: &Session, transaction: &TransactionRecord, next: LogIndex) -> Result<(), CliError> {
    let document = Document {
        ledger: session.ledger_name.clone(),
        index: transaction.index.to_string(),
        time: time::rfc3339(transaction.time),
        author: transaction.author.clone(),
        request_id: transaction.request_id.to_string(),
        operations: transaction.operations.iter().map(Operation::of).collect(),
        next: next.to_string(),
    };
    session.output.event("change", &document, |_| lines(transaction))
}

/// A line for each operation.
fn lines(transaction: &TransactionRecord) -> String {
    let line = |operation: &quorate_client::OperationRecord| {
        let value = operation.value.as_ref().map(|value| text::value(&value.value));
        format!(
            "{:>8}  {}  {:<6}  {}  {}\n",
            transaction.index,
            time::rfc3339(transaction.time),
            operation_word(operation.kind),
            text::key(&operation.key),
            value.unwrap_or_default()
        )
    };
    transaction.operations.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::some;
    use crate::output::json::{Bytes, line};

    #[test]
    fn the_document_is_one_line_and_keeps_its_form() {
        let operation = Operation {
            operation: "delete",
            key: Bytes::of(b"k"),
            revision: "3".into(),
            previous_index: some("12"),
            expires_at: None,
            value_length: None,
            value_digest: None,
            value: None,
        };
        let document = Document {
            ledger: "default".into(),
            index: "17".into(),
            time: "2026-11-23T00:35:45.000001Z".into(),
            author: None,
            request_id: "cd".repeat(32),
            operations: vec![operation],
            next: "18".into(),
        };
        let expected = format!(
            concat!(
                r#"{{"schema":1,"kind":"change","ledger":"default","index":"17","#,
                r#""time":"2026-11-23T00:35:45.000001Z","author":null,"request_id":"{}","#,
                r#""operations":[{{"operation":"delete","key":{{"utf8":"k"}},"revision":"3","previous_index":"12","#,
                r#""expires_at":null,"value_length":null,"value_digest":null,"value":null}}],"next":"18"}}"#,
                "\n"
            ),
            "cd".repeat(32)
        );
        assert_eq!(line("change", &document).unwrap_or_default(), expected);
    }
}

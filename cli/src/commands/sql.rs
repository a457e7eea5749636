//! `quorate sql`: queries a verified local copy of a ledger or a trail.

mod results;

use std::io::Read as _;

use quorate_client::Micros;
use quorate_mirror::{Cell, Error, Mirror, Source, Target, Verified};
use quorate_tables::has_capture;

pub(super) use self::results::csv_line;
use crate::args::{ArchiveArgs, Global, OutputFormat, parse_at};
use crate::copy::{self, LocalCopy, SourceArgs};
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::{Session, reading};

/// Query a ledger or a trail with SQL, through a verified local copy
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The command brings a local SQLite copy of the ledger up to date, runs the query, and names the
certified checkpoint as of which the result holds. Every row is verified as it arrives. The first
run copies the whole ledger, or every ledger of a trail. The main tables, each of which also has
the column ledger (docs/reference/sql-schema.md lists all of them):

  events          stream, key, log_index, position, time, author, value, json, erased_at
  current_values  key, revision, log_index, time, author, value, json, expires_at
  history         the same, and operation, superseded_at, erased_at
  artifacts       sha256, name, kind, recorded_status, signer, log_index, time, author, json
  components      artifact, artifact_name, artifact_recorded_status, name, version, purl, sha256
  attestations    subject, predicate_type, format, document, log_index, time, author

The last three show what was recorded, which is not a verdict: `quorate list` shows that. Tables that
`quorate table capture` records appear under their own names and columns.

  quorate sql \"SELECT time, value FROM events WHERE CAST(json ->> 'user' AS TEXT) = ?\" --param alice
  quorate sql \"CREATE INDEX by_user ON operations (CAST(json ->> 'user' AS TEXT), time)\"
  quorate sql -o csv 'SELECT * FROM current_values' > values.csv
  quorate sql --at 2026-03-31 'SELECT sum(balance) FROM accounts'
  quorate sql --verify")]
pub(crate) struct Args {
    /// A query in SQLite's dialect, CREATE INDEX or DROP INDEX; - reads it from stdin
    #[arg(required_unless_present = "verify")]
    statement: Option<String>,

    /// Value to bind to the next ? in the query; may be repeated. 100 and 9.5 are numbers, and 007 is text
    #[arg(long = "param", value_name = "VALUE", requires = "statement", allow_hyphen_values = true)]
    parameters: Vec<String>,

    /// Bind every --param as text
    #[arg(long, requires = "parameters")]
    text_params: bool,

    /// Query what was certified at this time: 2026-12-01T09:30:00+01:00, 2026-12-01 for the end of that day in UTC, or 7d for seven
    /// days ago
    #[arg(long, value_name = "TIME", value_parser = parse_at, requires = "statement")]
    at: Option<Micros>,

    /// Recompute the whole copy first, to show that no row was changed, added or removed
    #[arg(long)]
    verify: bool,

    #[command(flatten)]
    copy: LocalCopy,

    #[command(flatten)]
    source: SourceArgs,

    #[command(flatten)]
    archives: ArchiveArgs,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let statement = args.statement.as_deref().map(read_statement).transpose()?;
    if matches!(global.output, OutputFormat::Csv | OutputFormat::Jsonl) && statement.is_none() {
        return Err(CliError::usage(
            format!("--output {} prints the rows of a query, but no query was given", global.output.name()),
            "give a query, or use another output format",
        ));
    }
    let bind = |text: &String| {
        if args.text_params { Ok(Cell::Text(text.clone())) } else { Cell::parameter(text) }
    };
    let parameters = args.parameters.iter().map(bind).collect::<Result<Vec<_>, _>>()?;
    copy::require_cluster(&args.archives)?;
    reading(global, &args.archives, async |session| {
        let mut source = args.source.open(session).await?;
        let target = args.copy.target(session).await?;
        let Some(statement) = &statement else {
            return copy::show_verified(session, &update_and_verify(session, &target, &mut source).await?);
        };
        let mut mirror = Mirror::open(&target).await?;
        let is_query = match mirror.prepare(statement).await {
            // The views of captured tables exist only after the update.
            Err(Error::Statement(why))
                if why.starts_with("no such ") && !matches!(has_capture(&source.trail).await, Ok(false)) =>
            {
                true
            }
            prepared => prepared?,
        };
        if args.verify {
            session.output.hint(&copy::describe(&update_and_verify(session, &target, &mut source).await?));
        }
        if !is_query {
            session.output.hint("the copy's indexes were changed");
            return Ok(Exit::Done);
        }
        let (mut snapshot, qualified) =
            copy::history(session, mirror, source).await?.into_snapshot(args.at).await?;
        warn_of_short_names(session, statement, &qualified);
        let not_json = snapshot.events_not_json().await?;
        let updated = &snapshot.updated;
        let count = snapshot.query(statement, &parameters, |columns, rows| {
            results::print(session, global.output, updated, not_json, &columns, rows)
        })??;
        if !args.verify {
            copy::warn_of_late_start(session, &updated.coverage);
        }
        report_not_json(session, statement, not_json);
        session.output.hint(&format!(
            "{}{} as of {}, {}",
            text::count(count, "row"),
            copy::in_ledgers(&updated.coverage),
            updated.checkpoint.checkpoint().origin,
            session.output.proof(Some(&updated.checkpoint))
        ));
        Ok(Exit::Done)
    })
}

/// The short name of such a table means one of the copy's own views, or a table in another schema.
fn warn_of_short_names(session: &Session, statement: &str, qualified: &[String]) {
    let mentions = |name: &str| statement.to_lowercase().contains(&name.to_lowercase());
    for name in qualified
        .iter()
        .filter(|name| !mentions(name) && name.split_once('.').is_some_and(|it| mentions(it.1)))
    {
        session.output.warn(&text::line(&format!(
            "to query the captured table {name}, write its whole name in double quotes"
        )));
    }
}

fn report_not_json(session: &Session, statement: &str, count: u64) {
    if count == 0 {
        return;
    }
    let message = format!(
        "{} could not be parsed as JSON, and no condition on a JSON field matches such an event; to list them, select from events \
         WHERE json IS NULL AND erased_at IS NULL",
        text::count(count, "event")
    );
    // Plain text is normal in a log, and a query that reads no JSON misses nothing.
    match statement.to_ascii_lowercase().contains("json") {
        true => session.output.warn(&message),
        false => session.output.hint(&message),
    }
}

fn read_statement(argument: &str) -> Result<String, CliError> {
    const MAX_LENGTH: u64 = 16 << 20;
    if argument != "-" {
        return Ok(argument.to_owned());
    }
    let mut bytes = Vec::new();
    std::io::stdin().take(MAX_LENGTH + 1).read_to_end(&mut bytes).map_err(CliError::io("read", "stdin"))?;
    if bytes.len() as u64 > MAX_LENGTH {
        return Err(CliError::usage(
            "the statement is longer than 16 MiB",
            "check what is piped into the command",
        ));
    }
    quorate_core::text::read(&bytes).map_err(|error| CliError::usage(error, "save the statement as UTF-8"))
}

async fn update_and_verify(
    session: &Session,
    target: &Target,
    source: &mut Source,
) -> Result<Verified, CliError> {
    let updated = copy::update(session, &mut Mirror::open(target).await?, source).await;
    // A modified copy can make the update fail, and then verification has the better explanation.
    let updated = match updated {
        Err(error @ (Error::Client(_) | Error::Lost { .. } | Error::Archive { .. })) => {
            return Err(error.into());
        }
        updated => updated,
    };
    let mut mirror = Mirror::open(target).await?;
    let verified = copy::verify(session, &mut mirror, source).await?;
    mirror.drop_derived().await?;
    copy::warn_of_erased(session, &updated?);
    Ok(verified)
}

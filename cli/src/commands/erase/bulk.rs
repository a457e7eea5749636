//! `quorate erase` for many values: selects them, asks once, and erases them in batches.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use quorate_admin::retention::{self, Plan, Selection, Target};
use quorate_client::Micros;
use quorate_client::files::write_atomically;
use quorate_time::clock;
use serde::Serialize;

use crate::args::{Global, KeyAs, parse_since};
use crate::confirm::ask_terminal;
use crate::error::{CliError, Exit};
use crate::output::json::Bytes;
use crate::output::{Table, text};
use crate::process::StopSignal;
use crate::session::{Session, online};

/// How many values are shown before the confirmation.
const SAMPLE: usize = 10;
const RESUME: &str = "repeat the command to erase the rest";

/// The options of the form that erases one value.
const SINGLE: [&str; 9] = [
    "key",
    "revision",
    "receipt",
    "wait",
    "idempotency_key",
    "if_absent",
    "if_exists",
    "if_revision",
    "if_unmodified_after",
];

#[derive(Debug, clap::Args)]
#[group(id = "bulk", conflicts_with_all = SINGLE)]
#[command(next_help_heading = "Many values")]
pub(super) struct Args {
    /// Erase all revisions of the keys with this prefix
    #[arg(long, value_name = "PREFIX", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    prefix: Option<String>,

    /// Erase the values that were written before this time: 365d for 365 days ago, 2026-12-01, or 2026-12-01T09:30:00+01:00
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    older_than: Option<Micros>,

    /// Erase the values in this list, or - for stdin: CSV, JSON Lines or JSON with the columns key and revision
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,

    /// Leave out values that were written before this time, and do not read that part of the log
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Micros>,

    /// Leave out each key's current value
    #[arg(long)]
    keep_current: bool,

    /// Also erase artifact records, untrusts, SBOMs, attestations, Sigstore logs, and the cursors of imports and appends
    #[arg(long)]
    include_protected: bool,

    /// Erase nothing if more than this many values match; required with --i-understand
    #[arg(long, value_name = "N")]
    max: Option<usize>,

    /// Count the values and show the first ones, without erasing any
    #[arg(long)]
    dry_run: bool,

    /// Save all selected keys and revisions to this CSV file, which --from reads
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
}

/// The document `erasure`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    dry_run: bool,
    values: String,
    keys: String,
    /// How many of the values are the latest write of their key; `None` if the log could not be read.
    current: Option<String>,
    protected: String,
    erased: String,
    first: Vec<Selected>,
}

#[derive(Debug, Serialize)]
struct Selected {
    key: Bytes,
    revision: String,
}

pub(super) fn run(
    global: &Global,
    args: &Args,
    key_as: KeyAs,
    given: Option<&str>,
) -> Result<Exit, CliError> {
    if given.is_some() && args.max.is_none() && !args.dry_run {
        return Err(CliError::usage(
            "without a prompt, nobody checks the count, so --i-understand needs --max",
            "add --max N with the most values that you expect; --dry-run counts them",
        ));
    }
    let selection = selection(args, key_as)?;
    online(global, async |session| {
        let spinner = session.output.spinner().with_message("reading the log");
        let plan = retention::plan(&session.ledger, &selection).await;
        spinner.finish_and_clear();
        let plan = plan?;
        review(session, args, &plan)?;
        if args.dry_run || plan.targets.is_empty() {
            return report(session, args, &plan, 0);
        }
        ask(session, &plan, given)?;
        execute(session, &plan).await?;
        let exit = report(session, args, &plan, plan.targets.len())?;
        session
            .output
            .hint("the nodes are now destroying them: `quorate status` shows which still hold erased values");
        Ok(exit)
    })
}

fn selection(args: &Args, key_as: KeyAs) -> Result<Selection, CliError> {
    if args.prefix.is_none() && args.older_than.is_none() && args.from.is_none() {
        return Err(CliError::usage("no values are selected", "give --prefix, --older-than or --from"));
    }
    if args.older_than.is_some_and(|time| time > clock::now()) {
        return Err(CliError::usage(
            "--older-than is in the future",
            "give a past date, or an age such as 365d",
        ));
    }
    let written = args.since.unwrap_or(Micros::new(0))..args.older_than.unwrap_or(Micros::new(u64::MAX));
    if args.since.is_some() && written.is_empty() {
        return Err(CliError::usage(
            "--older-than is not later than --since, so there is nothing between them",
            "durations count back from now: --since 400d --older-than 365d",
        ));
    }
    Ok(Selection {
        prefix: key_as.encoding.decode(args.prefix.as_deref().unwrap_or_default())?,
        written: args.since.or(args.older_than).map(|_| written),
        listed: args.from.as_deref().map(|path| read_list(path, key_as)).transpose()?,
        keep_current: args.keep_current,
        include_protected: args.include_protected,
    })
}

fn read_list(path: &Path, key_as: KeyAs) -> Result<BTreeSet<Target>, CliError> {
    let decode_key = |key: &str| key_as.encoding.decode(key).ok();
    if path == Path::new("-") {
        return Ok(retention::read_list(io::stdin().lock(), &decode_key)?);
    }
    Ok(retention::read_list(File::open(path).map_err(CliError::io("read", path))?, &decode_key)?)
}

/// Saves the plan, says what it leaves out, and refuses it if it is larger than expected.
fn review(session: &Session, args: &Args, plan: &Plan) -> Result<(), CliError> {
    if let Some(path) = &args.save {
        let mut list = Vec::new();
        retention::write_list(&mut list, &plan.targets).map_err(CliError::io("write", path))?;
        write_atomically(path, &list)?;
    }
    if plan.protected > 0 {
        session.output.warn(&format!(
            "left out {} that artifact verdicts, Sigstore logs, imports or appends may depend on; --include-protected \
             selects them too (docs/operations/retention.md)",
            text::count(plan.protected, "value")
        ));
    }
    if plan.current.is_none() {
        session
            .output
            .warn("this role cannot read the log, so the list is unchecked, and may include erased values");
    }
    match args.max {
        Some(max) if plan.targets.len() > max => Err(CliError::Message {
            exit: Exit::Error,
            message: format!(
                "nothing was erased: {} is more than --max {max}",
                text::count(plan.targets.len(), "value")
            ),
            next: Some(
                "review the selection with --dry-run and without --max, and raise --max if it is right"
                    .to_owned(),
            ),
        }),
        _ => Ok(()),
    }
}

fn ask(session: &Session, plan: &Plan, given: Option<&str>) -> Result<(), CliError> {
    let (ledger, what) = (&session.ledger_name, describe(session, plan));
    let typed = match given {
        // The list may have come through stdin, so the question goes to the terminal itself.
        None if io::stderr().is_terminal() => ask_terminal(&format!(
            "{}This destroys {what} on every node. It cannot be undone.\nType the name of the ledger",
            sample(plan)
        ))?,
        given => given.unwrap_or_default().to_owned(),
    };
    if typed == *ledger {
        return Ok(());
    }
    let next =
        format!("to confirm: --i-understand {} --max {}", text::shell_word(ledger), plan.targets.len());
    Err(CliError::usage(format!("nothing was erased: this permanently destroys {what}"), next))
}

async fn execute(session: &Session, plan: &Plan) -> Result<(), CliError> {
    let (mut signal, mut erased) = (StopSignal::listen()?, 0);
    let bar = session.output.progress_bar("erasing", plan.targets.len());
    let stop = async {
        signal.received().await;
    };
    let count = |batch: usize| {
        erased += batch;
        bar.inc(batch as u64);
    };
    let result = plan.execute(&session.ledger, stop, count).await;
    bar.finish_and_clear();
    let source = match result {
        Ok(()) if erased == plan.targets.len() => return Ok(()),
        Ok(()) => CliError::other("stopped by a signal"),
        Err(error) => error.into(),
    };
    // The advice for a single write, to repeat its idempotency key, does not apply.
    let (exit, advice) = source.exit();
    let advice = advice.filter(|_| exit != Exit::Unavailable);
    Err(CliError::Partly {
        done: format!(
            "at least {} of {} were erased",
            text::thousands(erased),
            text::count(plan.targets.len(), "value")
        ),
        next: advice.unwrap_or_else(|| RESUME.to_owned()),
        source: Box::new(source),
    })
}

fn describe(session: &Session, plan: &Plan) -> String {
    let current = plan
        .current
        .filter(|current| *current > 0)
        .map(|current| format!(" (including {})", text::count(current, "current value")));
    let (values, keys) = (text::count(plan.targets.len(), "value"), text::count(plan.keys, "key"));
    format!("{values} of {keys} in the ledger {}{}", session.ledger_name, current.unwrap_or_default())
}

fn sample(plan: &Plan) -> String {
    let mut table = Table::new(["KEY", "REVISION"]);
    for target in plan.targets.iter().take(SAMPLE) {
        table.row([&text::key(&target.key), &target.revision.to_string()]);
    }
    match plan.targets.len().saturating_sub(SAMPLE) {
        0 => table.to_string(),
        more => format!("{table}and {} more; --save FILE lists all\n", text::thousands(more)),
    }
}

fn report(session: &Session, args: &Args, plan: &Plan, erased: usize) -> Result<Exit, CliError> {
    let selected =
        |target: &Target| Selected { key: Bytes::of(&target.key), revision: target.revision.to_string() };
    let document = Document {
        ledger: session.ledger_name.clone(),
        dry_run: args.dry_run,
        values: plan.targets.len().to_string(),
        keys: plan.keys.to_string(),
        current: plan.current.map(|current| current.to_string()),
        protected: plan.protected.to_string(),
        erased: erased.to_string(),
        first: plan.targets.iter().take(SAMPLE).map(selected).collect(),
    };
    session.output.result("erasure", &document, |_| match (plan.targets.is_empty(), args.dry_run) {
        (true, _) => "nothing to erase: no value matches that is not erased already\n".to_owned(),
        (false, true) => format!("{}would erase {}\n", sample(plan), describe(session, plan)),
        (false, false) => format!("erased {}\n", describe(session, plan)),
    })?;
    Ok(Exit::Done)
}

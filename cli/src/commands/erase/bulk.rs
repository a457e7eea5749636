//! `quorate erase` for many values: selects them, asks once, and erases them in batches.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use quorate_admin::backup::Archives;
use quorate_admin::retention::{self, ListForm, Row, Scope, Selection, TrailPlan};
use quorate_base::time::clock;
use quorate_client::Micros;
use quorate_client::files::write_atomically;

use super::apply::Erasure;
use crate::args::{Global, KeyAs, parse_since};
use crate::confirm::ask_terminal;
use crate::error::{CliError, Exit};
use crate::output::{Output, text};
use crate::session::with_archives;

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

    /// Erase the values in this list, or - for stdin: CSV, JSON Lines or JSON with the columns key, revision and optionally ledger
    #[arg(long = "file", value_name = "FILE")]
    from: Option<PathBuf>,

    /// Accept a list without any text, which is otherwise taken for the output of a failed query
    #[arg(long, requires = "from")]
    allow_empty: bool,

    /// Leave out values that were written before this time, and do not read that part of the log
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Micros>,

    /// Leave out each key's current value
    #[arg(long)]
    keep_current: bool,

    /// Let --older-than without --prefix or --file erase the current values of keys
    #[arg(long, requires = "older_than", conflicts_with = "keep_current")]
    include_current: bool,

    /// Also erase artifact records, untrusts, SBOMs, attestations, Sigstore logs, and the cursors of imports and appends
    #[arg(long)]
    include_protected: bool,

    /// Erase nothing if more than this many values match; required with --i-understand
    #[arg(long, value_name = "N")]
    max: Option<usize>,

    /// Count the values and show the first ones, without erasing any
    #[arg(long)]
    dry_run: bool,

    /// Save all selected keys and revisions to this CSV file, which --file reads
    #[arg(long = "out", value_name = "FILE")]
    save: Option<PathBuf>,
}

pub(super) fn run(
    global: &Global,
    args: &Args,
    key_as: KeyAs,
    given: Option<&str>,
    access: &Archives,
) -> Result<Exit, CliError> {
    if given.is_some() && args.max.is_none() && !args.dry_run {
        return Err(CliError::usage(
            "without a prompt, nobody checks the count, so --i-understand needs --max",
            "add --max N with the most values that you expect; --dry-run counts them",
        ));
    }
    let selection = selection(args, key_as)?;
    let rows = args.from.as_deref().map(|path| read_list(path, args, key_as, global.output())).transpose()?;
    with_archives(global, access.clone(), async |session| {
        let scope = Scope::open(&session.ledger, global.single_ledger).await?;
        let spinner = session.output.spinner().with_message("reading the log");
        let plan = Box::pin(retention::plan_trail(&scope, &selection, rows.as_ref())).await;
        spinner.finish_and_clear();
        let erasure = Erasure { session, scope: &scope, plan: &plan? };
        review(&erasure, args)?;
        if args.dry_run {
            return erasure.report(None);
        }
        if erasure.plan.count() > 0 {
            ask(&erasure, given)?;
        }
        erasure.apply(access).await
    })
}

fn selection(args: &Args, key_as: KeyAs) -> Result<Selection, CliError> {
    if args.prefix.is_none() && args.older_than.is_none() && args.from.is_none() {
        return Err(CliError::usage("no values are selected", "give --prefix, --older-than or --file"));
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
        listed: None,
        keep_current: args.keep_current,
        include_protected: args.include_protected,
    })
}

fn read_list(path: &Path, args: &Args, key_as: KeyAs, output: Output) -> Result<BTreeSet<Row>, CliError> {
    let decode_key = |key: &str| key_as.encoding.decode(key).ok();
    let is_piped = path == Path::new("-");
    let list = match is_piped {
        true => retention::read_rows(io::stdin().lock(), &decode_key)?,
        false => retention::read_rows(File::open(path).map_err(CliError::io("read", path))?, &decode_key)?,
    };
    match list.form {
        ListForm::Blank if args.allow_empty => {}
        ListForm::Blank => {
            return Err(CliError::usage(
                "nothing was erased: the list has no text at all, so the command that wrote it may have failed",
                "write the list with `quorate sql -o json`, whose result is never blank; --allow-empty accepts a blank list",
            ));
        }
        ListForm::Lines if is_piped => output.warn(
            "CSV and JSON Lines look complete even if the command that wrote them failed halfway; check its exit code, or use \
             `quorate sql -o json`",
        ),
        _ => {}
    }
    Ok(list.rows)
}

/// Saves the plan, says what it leaves out, and refuses it if it is not what was probably meant.
fn review(Erasure { session, scope, plan }: &Erasure<'_>, args: &Args) -> Result<(), CliError> {
    if let Some(path) = &args.save {
        let mut list = Vec::new();
        let written = match scope.has_rotated() {
            true => retention::write_rows(&mut list, plan.values()),
            false => retention::write_list(
                &mut list,
                &Vec::from_iter(plan.values().map(|(_, it)| it.target.clone())),
            ),
        };
        written.map_err(CliError::io("write", path))?;
        write_atomically(path, &list)?;
    }
    require_intended(plan, args)?;
    if plan.unlocated > 0 {
        session.output.warn(&format!(
            "left out {} of the list that no ledger between --since and --older-than has",
            text::count(plan.unlocated, "row")
        ));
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
        Some(max) if plan.count() > max => Err(CliError::Message {
            exit: Exit::Error,
            message: format!(
                "nothing was erased: {} is more than --max {max}",
                text::count(plan.count(), "value")
            ),
            next: Some(
                "review the selection with --dry-run and without --max, and raise --max if it is right"
                    .to_owned(),
            ),
        }),
        _ => Ok(()),
    }
}

fn require_intended(plan: &TrailPlan, args: &Args) -> Result<(), CliError> {
    if args.from.is_some() && plan.protected > 0 {
        return Err(CliError::failed(
            format!(
                "nothing was erased: the list has {} that artifact verdicts, Sigstore logs, imports or appends may depend on",
                text::count(plan.protected, "value")
            ),
            "remove them from the list, or add --include-protected (docs/operations/retention.md)",
        ));
    }
    let is_by_age_alone = args.prefix.is_none() && args.from.is_none() && !args.include_current;
    match plan.current.filter(|current| is_by_age_alone && *current > 0) {
        Some(current) => Err(CliError::usage(
            format!(
                "nothing was erased: age alone also selects {}, which may merely not have changed",
                text::count(current, "current value")
            ),
            "add --prefix events/ to erase old events, --keep-current to erase only replaced values, or --include-current",
        )),
        None => Ok(()),
    }
}

fn ask(erasure: &Erasure<'_>, given: Option<&str>) -> Result<(), CliError> {
    let ledger = &erasure.session.ledger_name;
    let what = erasure.describe();
    let typed = match given {
        // The list may have come through stdin, so the question goes to the terminal itself.
        None if io::stderr().is_terminal() => ask_terminal(&format!(
            "{}This destroys {what} on every node. It cannot be undone.\nType the name of the ledger",
            erasure.sample()
        ))?,
        given => given.unwrap_or_default().to_owned(),
    };
    if typed == *ledger {
        return Ok(());
    }
    let next =
        format!("to confirm: --i-understand {} --max {}", text::shell_word(ledger), erasure.plan.count());
    Err(CliError::usage(format!("nothing was erased: this permanently destroys {what}"), next))
}

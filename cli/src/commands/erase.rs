//! `quorate erase`: destroys one value, or many.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use quorate_admin::backup::Archives;
use quorate_admin::retention::{
    self, ArchiveErasures, Executed, HeldOnNodes, ListForm, RewrittenArchive, Row, SAMPLE, Scope, Selected,
    Selection, Target, TrailPlan, UnchangedArchive, apply_erasures, plan_trail,
};
use quorate_archive_s3::Location;
use quorate_base::time::clock;
use quorate_client::files::write_atomically;
use quorate_client::{Micros, Revision, Transaction};

use crate::args::{Global, IdentityArgs, KeyAs, RecipientArgs, WriteArgs, parse_since};
use crate::confirm::{ask_terminal, confirm};
use crate::error::{CliError, Exit};
use crate::output::json::about;
use crate::output::{Output, Table, text};
use crate::process::StopSignal;
use crate::session::{Session, with_archives};

/// Permanently destroy one value of a key, or many values (requires the eraser role)
#[derive(Debug, clap::Args)]
#[command(override_usage = "quorate erase [OPTIONS] <KEY> --revision <REVISION>
       quorate erase [OPTIONS] <--prefix <PREFIX>|--older-than <TIME>|--file <FILE>>...")]
#[command(after_help = "\
Every node removes the value, its attributes and the salt of its digest from its database, snapshot
and log. The key, revision, timestamps, length and digest remain, and all proofs and receipts stay
valid. Reads return \"erased\" with a proof of the erasure. Other revisions keep their values.

The command returns once the erasure is recorded. The nodes then need seconds to minutes to remove
the data, and an offline node starts when it returns. `quorate status` shows which nodes still hold
erased values. Earlier backups, exports and receipts still contain the value (see
docs/operations/erasure.md).

  quorate history person/4711
  quorate erase person/4711 --revision 2
  quorate erase person/4711 --revision 2 --i-understand person/4711    # no confirmation prompt

With --prefix, --older-than or --file, the command erases every value that meets all the given
conditions. It shows a count and asks once. If it is interrupted, repeat it. Selecting by prefix or
age also requires the auditor or reader role (see docs/operations/erasure.md).

  quorate erase --prefix person/4711/ --dry-run
  quorate erase --file values.csv
  quorate erase --prefix events/ --older-than 365d --i-understand default --max 100000

In a trail, the command covers all ledgers, and rewrites the archives of those that were dropped. It
exits with code 1 and lists them if an archive cannot be changed. It does the same for a rotated ledger
if the cluster does not have signed writes yet, because only then do the nodes destroy such values.")]
pub(crate) struct Args {
    /// Key, 1 to 1,024 bytes
    #[arg(value_name = "KEY", requires = "revision", required_unless_present_any = ["prefix", "older_than", "from"])]
    key: Option<String>,

    #[command(flatten)]
    key_as: KeyAs,

    /// Revision to erase (see `quorate history KEY`)
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(u64).range(1..), requires = "key")]
    revision: Option<u64>,

    /// Confirm by repeating the key, or for many values the name of the ledger [default: prompt on the terminal]
    #[arg(long, value_name = "KEY|LEDGER")]
    i_understand: Option<String>,

    #[command(flatten)]
    write: WriteArgs,

    #[command(flatten)]
    bulk: BulkArgs,

    #[command(flatten)]
    archives: ArchiveArgs,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let access = args.archives.read()?;
    let (Some(given), Some(revision)) = (&args.key, args.revision) else {
        return erase_many(global, &args.bulk, args.key_as, args.i_understand.as_deref(), &access);
    };
    args.write.check()?;
    let (key, shown) = (args.key_as.encoding.decode(given)?, text::shell_word(given));
    let what = format!("the value of revision {revision} of key {shown}");
    let warning = format!("This destroys {what} on every node. It cannot be undone.\nType the key");
    let consequence = format!("this destroys {what} permanently");
    confirm(args.i_understand.as_deref(), given, &warning, &consequence)?;
    let target = Target { key: key.into(), revision: Revision::new(revision) };
    with_archives(global, access.clone(), async |session| {
        let scope = Scope::open(&session.ledger, global.single_ledger).await?;
        let result = Box::pin(erase_one(session, &scope, args, &target, &access)).await;
        if !result.as_ref().is_err_and(|error| ["ledger_frozen", "ledger_dropped"].contains(&error.reason()))
        {
            return result;
        }
        // The ledger may have been rotated in the meantime.
        let later = Scope::open(&session.ledger, global.single_ledger).await?;
        if later.trail().members().len() == scope.trail().members().len() {
            return result;
        }
        Box::pin(erase_one(session, &later, args, &target, &access)).await
    })
}

async fn erase_one(
    session: &Session,
    scope: &Scope,
    args: &Args,
    target: &Target,
    access: &Archives,
) -> Result<Exit, CliError> {
    if !scope.has_rotated() {
        return erase_in_ledger(session, args, target).await;
    }
    let selection =
        Selection { listed: Some([target.clone()].into()), include_protected: true, ..Selection::default() };
    let plan = plan_trail(scope, &selection, None).await?;
    if let Some(current) = plan.ledgers.iter().find(|part| part.listed > 0 && !part.is_rotated) {
        return erase_in_ledger(&session.for_ledger(current.ledger.name()), args, target).await;
    }
    if args.write.has_condition_or_receipt() {
        return Err(CliError::usage(
            "nothing was erased: the value is in a rotated ledger, where conditions and --receipt do not apply",
            "repeat the command without them",
        ));
    }
    Erasure { session, scope, plan: &plan }.apply(access).await
}

async fn erase_in_ledger(
    session: &Session,
    args: &Args,
    Target { key, revision }: &Target,
) -> Result<Exit, CliError> {
    let exit =
        args.write.commit(session, key, Transaction::new().erase(key.clone(), *revision), "erased").await?;
    session
        .output
        .hint("the nodes are now destroying it: `quorate status` shows which still hold erased values");
    Ok(exit)
}

const RESUME: &str = "repeat the command to erase the rest";

/// A plan, with the ledgers that it was made for.
pub(super) struct Erasure<'a> {
    pub(super) session: &'a Session,
    pub(super) scope: &'a Scope,
    pub(super) plan: &'a TrailPlan,
}

impl Erasure<'_> {
    /// Erases the values, and then removes those of rotated ledgers from their archives, including any that an earlier run left there.
    async fn apply(&self, access: &Archives) -> Result<Exit, CliError> {
        self.rewrite_archives(&self.execute().await?.rotated, access).await
    }

    /// As [`Self::apply`], but for the archives of all ledgers. A caller needs this if it cannot name the values of an earlier run.
    pub(super) async fn apply_to_trail(&self, access: &Archives) -> Result<Exit, CliError> {
        let mut rotated = BTreeSet::from_iter(self.execute().await?.rotated);
        let members = self.scope.trail().members().iter().filter(|member| member.rotation.is_some());
        rotated.extend(members.map(|member| member.ledger.name().to_owned()));
        self.rewrite_archives(&Vec::from_iter(rotated), access).await
    }

    async fn rewrite_archives(&self, rotated: &[String], access: &Archives) -> Result<Exit, CliError> {
        let output = self.session.output;
        let spinner = output.spinner().with_message("rewriting archives");
        let archives = Box::pin(apply_erasures(self.scope.trail(), rotated, access)).await;
        spinner.finish_and_clear();
        let archives = archives.map_err(|error| CliError::Partly {
            done: "the erasures are recorded, but archives may still hold the values".to_owned(),
            next: "repeat the command to rewrite them".to_owned(),
            source: Box::new(error.into()),
        })?;
        self.report(Some(archives.clone()))?;
        if self.plan.count() > 0 && archives.on_nodes.is_empty() {
            output.hint(
                "the nodes are now destroying them: `quorate status` shows which still hold erased values",
            );
        }
        if archives.is_complete() {
            return Ok(Exit::Done);
        }
        output.warn(
            "the erasure is recorded, and readers of the trail no longer show these values, but they are not destroyed everywhere; \
             `quorate trail maintain` or the same command tries again (docs/operations/erasure.md)",
        );
        Ok(Exit::Error)
    }

    async fn execute(&self) -> Result<Executed, CliError> {
        let mut signal = StopSignal::listen()?;
        let mut erased = 0;
        let bar = self.session.output.progress_bar("erasing", self.plan.count());
        let stop = async {
            signal.received().await;
        };
        let count = |batch: usize| {
            erased += batch;
            bar.inc(batch as u64);
        };
        let result = Box::pin(self.plan.execute(stop, count)).await;
        bar.finish_and_clear();
        let source = match result {
            Ok(executed) if !executed.is_stopped => return Ok(executed),
            Ok(_) => CliError::other("stopped by a signal"),
            Err(error) => error.into(),
        };
        // The advice for a single write, to repeat its idempotency key, does not apply, nor does that for a refused selection.
        let (exit, advice) = source.exit();
        let advice = advice.filter(|_| exit != Exit::Unavailable && source.client().is_some());
        Err(CliError::Partly {
            done: format!(
                "at least {} of {} were erased",
                text::thousands(erased),
                text::count(self.plan.count(), "value")
            ),
            next: advice.unwrap_or_else(|| RESUME.to_owned()),
            source: Box::new(source),
        })
    }

    /// `archives` is `None` in a dry run.
    pub(super) fn report(&self, archives: Option<ArchiveErasures>) -> Result<Exit, CliError> {
        let report = self.plan.report(archives);
        self.session.output.result("erasure", &about("ledger", &self.session.ledger_name, &report), |_| {
            let summary = match (self.plan.count(), report.dry_run) {
                (0, _) => "nothing to erase: no value matches that is not erased already\n".to_owned(),
                (_, true) => format!("{}would erase {}\n", self.sample(), self.describe()),
                (_, false) => format!("erased {}\n", self.describe()),
            };
            summary + &archive_lines(&report.archives)
        })
    }

    fn describe(&self) -> String {
        let Self { session, scope, plan } = self;
        let current = plan.current.filter(|current| *current > 0);
        let current =
            current.map(|current| format!(" (including {})", text::count(current, "current value")));
        let values = text::count(plan.count(), "value");
        let keys = text::count(plan.keys, "key");
        let kind = if scope.has_several() { "trail" } else { "ledger" };
        format!("{values} of {keys} in the {kind} {}{}", session.ledger_name, current.unwrap_or_default())
    }

    fn sample(&self) -> String {
        let mut with_ledgers = Table::new(["KEY", "REVISION", "LEDGER"]);
        let mut without = Table::new(["KEY", "REVISION"]);
        for (ledger, Selected { target, .. }) in self.plan.values().take(SAMPLE) {
            with_ledgers.row([&text::key(&target.key), &target.revision.to_string(), ledger]);
            without.row([&text::key(&target.key), &target.revision.to_string()]);
        }
        let table = if self.scope.has_several() { with_ledgers.to_string() } else { without.to_string() };
        match self.plan.count().saturating_sub(SAMPLE) {
            0 => table,
            more => format!("{table}and {} more; --out FILE lists all\n", text::thousands(more)),
        }
    }
}

#[derive(Debug, clap::Args)]
#[group(id = "archives")]
#[command(next_help_heading = "Archives of a trail")]
pub(super) struct ArchiveArgs {
    /// Use the archives under this directory or s3://BUCKET/PREFIX instead of those at the recorded locations
    #[arg(long, value_name = "LOCATION")]
    archive: Option<Location>,

    #[command(flatten)]
    identities: IdentityArgs,

    #[command(flatten)]
    recipients: RecipientArgs,
}

impl ArchiveArgs {
    pub(super) fn read(&self) -> Result<Archives, CliError> {
        let identities = self.identities.read()?;
        Ok(Archives { identities, recipients: self.recipients.read()?, location: self.archive.clone() })
    }
}

/// One line for each ledger.
pub(crate) fn archive_lines(erasures: &ArchiveErasures) -> String {
    let rewritten =
        erasures.rewritten.iter().map(|RewrittenArchive { ledger, location, removed, .. }| {
            format!("ledger {ledger}: rewrote the archive at {location}; values removed: {removed}")
        });
    let unchanged = erasures.unchanged.iter().map(|UnchangedArchive { ledger, location, reason, .. }| {
            format!("ledger {ledger}: the archive at {location} was NOT changed, and may still hold erased values: {reason}")
        });
    let on_nodes = erasures.on_nodes.iter().map(|HeldOnNodes { ledger, .. }| {
            format!("ledger {ledger}: the nodes hold values that were erased before the cluster had signed writes; erase them again after `quorate hardening enable`, or let `quorate trail maintain` archive and drop the ledger")
        });
    rewritten.chain(unchanged).chain(on_nodes).map(|line| format!("{}\n", text::line(&line))).collect()
}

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
struct BulkArgs {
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

/// `quorate erase` for many values: selects them, asks once, and erases them in batches.
fn erase_many(
    global: &Global,
    args: &BulkArgs,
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

fn selection(args: &BulkArgs, key_as: KeyAs) -> Result<Selection, CliError> {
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

fn read_list(path: &Path, args: &BulkArgs, key_as: KeyAs, output: Output) -> Result<BTreeSet<Row>, CliError> {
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
fn review(Erasure { session, scope, plan }: &Erasure<'_>, args: &BulkArgs) -> Result<(), CliError> {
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
             selects them too (docs/operations/erasure.md)",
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

fn require_intended(plan: &TrailPlan, args: &BulkArgs) -> Result<(), CliError> {
    if args.from.is_some() && plan.protected > 0 {
        return Err(CliError::failed(
            format!(
                "nothing was erased: the list has {} that artifact verdicts, Sigstore logs, imports or appends may depend on",
                text::count(plan.protected, "value")
            ),
            "remove them from the list, or add --include-protected (docs/operations/erasure.md)",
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

pub(super) fn ask(erasure: &Erasure<'_>, given: Option<&str>) -> Result<(), CliError> {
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

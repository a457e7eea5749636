//! `quorate table erase`: destroys all recorded versions of some rows.

use clap::builder::NonEmptyStringValueParser;
use quorate_admin::backup::Archives;
use quorate_admin::retention::{Row, Scope, Selection, Target, TrailPlan, plan_trail};
use quorate_client::Revision;
use quorate_tables::{Condition, StoredValue, TableName};

use super::args::CopyArgs;
use crate::args::Global;
use crate::commands::erase::{ArchiveArgs, Erasure, ask};
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::{Session, with_archives};

/// Permanently destroy every recorded version of some rows (requires the eraser and notary roles)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Selects each row that has ever had these values. First delete the rows in the database, and run
`quorate table verify`, which waits until that is captured. If a row is still there, the ledger keeps
a digest of it, `verify` lists it, and its next change records it again. The table stays verifiable
either way. If the command is interrupted, repeat it.

  quorate table erase customers id=4711 --reason 'request 17' --dry-run
  quorate table erase orders customer_id=4711 --reason 'request 17' --i-understand default")]
pub(crate) struct Args {
    /// A table, or SCHEMA.TABLE outside the schema public
    table: TableName,

    /// The primary key, or any other columns
    #[arg(value_name = "COLUMN=VALUE", required = true)]
    conditions: Vec<Condition>,

    /// Why; it is stored permanently, so it must not name the person
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reason: String,

    /// Count the values and show the first ones, without erasing any
    #[arg(long)]
    dry_run: bool,

    /// Confirm by repeating the name of the ledger [default: prompt on the terminal]
    #[arg(long, value_name = "LEDGER", conflicts_with = "dry_run")]
    i_understand: Option<String>,

    #[command(flatten)]
    copy: CopyArgs,

    #[command(flatten)]
    archives: ArchiveArgs,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let access = args.archives.read()?;
    with_archives(global, access.clone(), async |session| Box::pin(erase(session, args, &access)).await)
}

async fn erase(session: &Session, args: &Args, access: &Archives) -> Result<Exit, CliError> {
    let mut history = args.copy.open(session).await?;
    let scope = Scope::open(&session.ledger, false).await?;
    let mut values = history.unfinished_erasure()?;
    let rows = values.is_empty().then(|| history.plan_erasure(&args.table, &args.conditions)).transpose()?;
    values.extend(rows.iter().flat_map(|it| it.values.clone()));
    let erasure = Erasure { session, scope: &scope, plan: &plan(&scope, &values).await? };
    if let Some(live) = rows.as_ref().map(quorate_tables::ErasurePlan::live_rows).filter(|live| *live > 0) {
        let rows = text::count(live, "row");
        session.output.warn(&format!("the database still has {rows} of these; the ledger keeps a digest of each, and records its next change"));
    }
    if args.dry_run {
        return erasure.report(None);
    }
    // The history has forgotten the values of an earlier run, but an archive may still hold them.
    if values.is_empty() {
        return erasure.apply_to_trail(access).await;
    }
    ask(&erasure, args.i_understand.as_deref())?;
    if let Some(rows) = &rows {
        history.record_erasure(rows, &args.reason).await?;
    }
    let exit = erasure.apply_to_trail(access).await?;
    // This removes the values from the local copy too.
    history.refresh().await?;
    crate::copy::warn_of_erased(session, &history.updated);
    if rows.is_none() {
        session.output.error(
            Exit::Error,
            "this run has only finished an erasure that was interrupted",
            Some("repeat the command"),
        );
        return Ok(Exit::Error);
    }
    if !history.plan_erasure(&args.table, &args.conditions)?.values.is_empty() {
        session.output.error(
            Exit::Error,
            "more versions of these rows were recorded meanwhile",
            Some("repeat the command"),
        );
        return Ok(Exit::Error);
    }
    Ok(exit)
}

async fn plan(scope: &Scope, values: &[StoredValue]) -> Result<TrailPlan, CliError> {
    let row = |StoredValue { ledger, key, revision }: &StoredValue| {
        let target = Target { key: key.clone().into(), revision: Revision::new(*revision) };
        Row { target, ledger: Some(ledger.clone()), place: None }
    };
    let selection = Selection { include_protected: true, ..Selection::default() };
    Ok(Box::pin(plan_trail(scope, &selection, Some(&values.iter().map(row).collect()))).await?)
}

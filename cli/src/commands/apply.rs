//! `quorate apply`: makes a cluster match a file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_admin::access::{CLIENT_SECRET_WARNING, ClientKey, can_authenticate, grants_of, warnings};
use quorate_admin::apply::{self, Action, Change, Declaration, Kind, Options, Plan, Reconciler, Undeclared};
use quorate_client::files::read_text;
use quorate_core::system::access::ANONYMOUS;
use serde::Serialize;
use serde_json::json;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::{Session, online};

/// Set up ledgers, trails, roles, issuers and signers from one file
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Adds what the file declares, and replaces the roles and rules that it narrows. If the cluster has other
access, the command lists it and exits with 6, unless --prune removes it. Ledgers are never removed.
The command requires administrator access, and is safe to interrupt and repeat.
docs/operations/apply.md describes the file.

With --dry-run, the exit code is 6 if the cluster differs from the file, which includes disabled
access control. Keys and untrusts are not part of the file.

Examples:
  quorate apply --export > deployment.toml
  quorate apply deployment.toml --dry-run
  quorate apply deployment.toml --prune")]
pub(crate) struct Args {
    /// The file (TOML); - for stdin
    #[arg(required_unless_present = "export")]
    file: Option<PathBuf>,
    /// Show the difference without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Also remove the roles, issuers, rules and signers that the file does not declare
    #[arg(long)]
    prune: bool,
    /// Allow the file to restore roles, rules and settings that were revoked or replaced earlier
    #[arg(long)]
    restore_revoked: bool,
    /// Print the cluster as such a file, without any secrets, and change nothing
    #[arg(long, conflicts_with_all = ["file", "dry_run", "prune", "restore_revoked"])]
    export: bool,
}

/// The document `apply`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    dry_run: bool,
    changes: Vec<Change>,
    undeclared: &'a [Change],
    blocked: &'a [Change],
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let global = &global.without_ledger();
    let Some(path) = &args.file else { return online(global, export) };
    let declaration = read(path)?;
    online(global, async |session| {
        let options = Options {
            undeclared: if args.prune { Undeclared::Prune } else { Undeclared::Report },
            restore_revoked: args.restore_revoked,
            is_operator: is_operator(global, session)?,
        };
        let reconciler = Reconciler { client: &session.client, declaration: &declaration, options };
        if args.dry_run { preview(session, reconciler).await } else { execute(session, reconciler).await }
    })
}

fn read(path: &Path) -> Result<Declaration, CliError> {
    Declaration::parse(&read_text(path)?, path.parent().unwrap_or(Path::new(""))).map_err(|error| {
        let next = "correct the file; nothing was changed (docs/operations/apply.md)";
        CliError::usage(format!("{}, {error}", path.display()), next)
    })
}

/// Whether the session uses an operator certificate.
fn is_operator(global: &Global, session: &Session) -> Result<bool, CliError> {
    // A context can name a certificate that an API key replaces, and that need not exist.
    let certificate = global.settings()?.cert.and_then(|path| ClientKey::read(&path).ok());
    Ok(certificate.is_some_and(|it| it.is_operator() && session.client.public_key() == Some(it.public_key)))
}

async fn preview(session: &Session, reconciler: Reconciler<'_>) -> Result<Exit, CliError> {
    let plan = Box::pin(reconciler.plan()).await?;
    show(session, &plan, plan.changes().cloned().collect(), true)?;
    if let Err(error) = reconciler.refuse_restoring(&plan) {
        session.output.warn(&format!("applying it needs --restore-revoked, because {error}"));
    }
    Ok(if plan.is_in_sync() { Exit::Done } else { Exit::Drift })
}

async fn execute(session: &Session, reconciler: Reconciler<'_>) -> Result<Exit, CliError> {
    let mut done = Vec::new();
    let plan = match Box::pin(reconciler.apply(&mut done)).await.map_err(CliError::from) {
        Err(error) if !done.is_empty() => {
            let advice = error.exit().1.map(|next| format!("{next}; ")).unwrap_or_default();
            return Err(CliError::Partly {
                done: format!("before that, the command made {}", text::count(done.len(), "change")),
                source: Box::new(error),
                next: format!("{advice}repeating the command makes the remaining changes"),
            });
        }
        applied => applied?,
    };
    let is_new_role = |change: &&Change| change.kind == Kind::Principal && change.action == Action::Add;
    let principals: BTreeSet<String> = done.iter().filter(is_new_role).map(|it| it.name.clone()).collect();
    let has_secret =
        |name: &str| reconciler.declaration.issuers.get(name).is_some_and(|it| !it.client_secret.is_empty());
    if done.iter().any(|change| change.kind == Kind::Issuer && has_secret(&change.name)) {
        session.output.warn(CLIENT_SECRET_WARNING);
    }
    show(session, &plan, done, false)?;
    for name in &principals {
        session.output.warn_all(warnings::of_roles(&session.client, &plan.access, name).await);
        if name == ANONYMOUS {
            session.output.warn_all(grants_of(&plan.access, name).iter().filter_map(warnings::of_public));
        }
    }
    let keyless: Vec<_> =
        principals.into_iter().filter(|name| !can_authenticate(&plan.access, name)).collect();
    if !keyless.is_empty() {
        let names = text::shorten(&keyless.join(", "), 200);
        session
            .output
            .hint(&format!("`quorate access key NAME` creates a key for those that have none yet: {names}"));
    }
    let excess: String = plan.excess_access().map(|entry| format!("\n  {entry}")).collect();
    match (plan.blocked.is_empty(), excess.is_empty()) {
        (false, _) => Ok(Exit::Frozen),
        (true, true) => Ok(Exit::Done),
        (true, false) => Err(CliError::Message {
            exit: Exit::Drift,
            message: format!("the cluster still has access that the file does not declare:{excess}"),
            next: Some(
                "pass --prune to remove it, or add it to the file; what the file declares is in effect"
                    .to_owned(),
            ),
        }),
    }
}

fn show(session: &Session, plan: &Plan, changes: Vec<Change>, dry_run: bool) -> Result<(), CliError> {
    session.output.result(
        "apply",
        &Document { dry_run, changes, undeclared: &plan.undeclared, blocked: &plan.blocked },
        table,
    )?;
    session.output.warn_all(&plan.warnings);
    if !plan.blocked.is_empty() {
        session
            .output
            .warn("some changes need a ledger that is frozen or dropped: thaw it, or correct the file");
    }
    // Otherwise the command ends with an error that says so.
    let is_tolerated = dry_run || !plan.blocked.is_empty() || plan.excess_access().next().is_none();
    if is_tolerated && !plan.undeclared.is_empty() {
        session.output.warn(
            "the cluster has access that the file does not declare: add it to the file, or pass --prune",
        );
    }
    Ok(())
}

fn table(document: &Document<'_>) -> String {
    let line = |change: &Change| {
        let (sign, note) = match change.action {
            Action::Add if change.restores_revoked => ('+', " (revoked earlier)"),
            Action::Add => ('+', ""),
            Action::Remove => ('-', ""),
            Action::Keep => ('?', " (not declared)"),
        };
        format!("{sign} {}{note}\n", text::line(&change.to_string()))
    };
    let blocked =
        document.blocked.iter().map(|it| format!("! {} (ledger frozen)\n", text::line(&it.to_string())));
    let lines: String = document.changes.iter().chain(document.undeclared).map(line).chain(blocked).collect();
    let count = text::count(document.changes.len(), "change");
    match (document.changes.is_empty(), document.dry_run) {
        (true, _) if lines.is_empty() => "nothing to change: the cluster matches the file\n".to_owned(),
        (true, _) => format!("{lines}nothing to change\n"),
        (false, true) => format!("{lines}would make {count}\n"),
        (false, false) => format!("{lines}made {count}\n"),
    }
}

async fn export(session: &Session) -> Result<Exit, CliError> {
    let export = Box::pin(apply::export(&session.client)).await?;
    session.output.warn_all(&export.warnings);
    session.output.result("declaration", &json!({"toml": export.text}), |_| export.text.clone())
}

//! `quorate retract`: records the decision that some facts about artifacts no longer count.

use std::ffi::OsString;

use clap::ArgGroup;
use quorate_admin::access::can_authenticate;
use quorate_base::time::clock;
use quorate_client::{Hash, LogIndex, Micros};
use quorate_core::hash::ParseHashError;
use quorate_notary::{Retractable, RetractedCounts};
use serde::Serialize;

use crate::args::{Global, Position, hash_named, parse_since};
use crate::confirm::confirm;
use crate::error::{CliError, Exit};
use crate::output::{text, time};
use crate::session::{Session, online};

/// The arguments that do not belong to `--author`.
const OTHER_FORMS: [&str; 4] = ["artifact", "document", "erased", "transaction"];

/// Retract a wrong SBOM, or everything that a stolen key recorded
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("what").required(true).args(["document", "erased", "author", "transaction"]))]
#[command(override_usage = "\
quorate retract [OPTIONS] <ARTIFACT> <--document <SHA256>...|--erased>
       quorate retract [OPTIONS] --author <PRINCIPAL> --since <TIME>
       quorate retract [OPTIONS] --transaction <INDEX|TIME>")]
#[command(after_help = "\
SBOMs, attestations and aliases count against an artifact until they are retracted. A retraction is
a recorded decision, and removes nothing from the history. It needs the role notary or administrator.

--author retracts every record, SBOM, attestation and untrust that a principal has written since a
time, including the legitimate ones. Revoke the stolen key first, and rebuild afterwards. If the
command is interrupted, run it again.

--transaction undoes one transaction, which may be an earlier retraction. If a retraction is erased
or overwritten with something unreadable, no artifact is trusted, because it may have covered any
approval; the verdicts then name its index. Retract that transaction, and then repeat the retraction
that it held, if there was one.

  quorate retract release.tar.gz --document \"$SHA256\" --reason 'describes another build'
  quorate retract release.tar.gz --erased
  quorate retract --author ci --since 2026-12-01T09:30:00Z --dry-run
  quorate retract --transaction 4711")]
pub(crate) struct Args {
    /// The artifact for --document or --erased, in any form that `quorate explain` accepts
    #[arg(value_name = "ARTIFACT", conflicts_with_all = ["author", "transaction"])]
    artifact: Option<OsString>,

    /// Retract the artifact's SBOMs or attestations with these hashes, which `quorate explain` lists
    #[arg(long, value_name = "SHA256", num_args = 1.., requires = "artifact", value_parser = parse_digest)]
    document: Vec<String>,

    /// Accept the loss of whatever the artifact's erased records stated
    #[arg(long, requires = "artifact")]
    erased: bool,

    /// Retract all that this principal has written about artifacts since --since
    #[arg(long, value_name = "PRINCIPAL", requires = "since")]
    author: Option<String>,

    /// The start of the time for --author: 2026-12-01, 2026-12-01T09:30:00+01:00, or 7d for seven days ago; UTC unless a time
    /// zone is given
    #[arg(long, value_name = "TIME", value_parser = parse_since, conflicts_with_all = OTHER_FORMS)]
    since: Option<Micros>,

    /// Retract the transaction at this log index, or the last one at or before this commit time
    #[arg(long, value_name = "INDEX|TIME", value_parser = Position::parse_last)]
    transaction: Option<Position>,

    /// Why the facts are retracted; stored with the decision
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,

    /// Show what would be retracted, without writing anything
    #[arg(long)]
    dry_run: bool,

    /// Confirm --author without a prompt, by repeating the principal
    #[arg(long, value_name = "PRINCIPAL", conflicts_with_all = OTHER_FORMS)]
    i_understand: Option<String>,

    /// Exclude files and subdirectories, as when the directory was notarized; may be repeated
    #[arg(long, value_name = "NAME", conflicts_with_all = ["author", "transaction"])]
    exclude: Vec<String>,
}

/// The document `retracted_facts`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    dry_run: bool,
    #[serde(flatten)]
    removed: RetractedCounts,
    /// The last transaction that recorded the decision.
    index: Option<String>,
    repairs: String,
}

fn parse_digest(text: &str) -> Result<String, ParseHashError> {
    Hash::from_hex(&text.to_ascii_lowercase()).map(|digest| digest.to_string())
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    if args.since.is_some_and(|since| since > clock::now()) {
        return Err(CliError::usage("--since is in the future", "give a past time, or an age such as 7d"));
    }
    online(global, async |session| {
        let notary = session.notary();
        let mut plans = Vec::new();
        for what in select(session, args).await? {
            plans.push(notary.plan_retraction(&what).await?);
        }
        let removed = RetractedCounts::total(&plans);
        if let Some((principal, since)) = args.author.as_deref().zip(args.since) {
            review_author(session, args, principal, since, removed).await?;
        }
        let mut index = None;
        let mut repairs = 0;
        // An empty plan still completes the repairs of an interrupted run.
        for plan in plans.iter().filter(|_| !args.dry_run) {
            let retracted = notary.retract(plan, args.reason.as_deref().unwrap_or_default()).await?;
            index = retracted.index.or(index);
            repairs += retracted.repairs;
        }
        report(session, args, removed, index, repairs)
    })
}

async fn select(session: &Session, args: &Args) -> Result<Vec<Retractable>, CliError> {
    if let Some(name) = &args.artifact {
        let artifacts = hash_named(name, &args.exclude, session.output).await?;
        let name = name.to_string_lossy();
        return Ok(session
            .notary()
            .find_retractable(&name, artifacts.distinct(), &args.document, args.erased)
            .await?);
    }
    let author = args.author.clone().zip(args.since).map(|(name, since)| Retractable::Author(name, since));
    let index = match args.transaction {
        // Such a time would select another transaction when the command is repeated, namely this retraction.
        Some(Position::Time(time)) if time > clock::now() => {
            return Err(CliError::usage(
                "--transaction is in the future",
                "give a past time of day, or a log index",
            ));
        }
        Some(Position::Time(time)) => {
            let index = session.ledger.transaction_index_at(time).await?;
            session.output.hint(&format!("the last transaction at that time has the log index {index}"));
            Some(index)
        }
        Some(Position::Index(index)) => Some(index),
        None => None,
    };
    Ok(author.into_iter().chain(index.map(Retractable::Transaction)).collect())
}

/// States the consequences of retracting a principal's writes, and asks for confirmation.
async fn review_author(
    session: &Session,
    args: &Args,
    principal: &str,
    since: Micros,
    removed: RetractedCounts,
) -> Result<(), CliError> {
    let name = text::line(principal);
    let since = time::rfc3339(since);
    if removed.transactions == 0 {
        session.output.hint(&format!(
            "{name} has written nothing about artifacts in the ledger {} since {since}, or it is retracted already",
            session.ledger_name
        ));
        return Ok(());
    }
    session.output.warn(&format!(
        "everything that {name} has written about artifacts since {since} stops counting, including its legitimate records \
         and SBOMs, and its untrusts are lifted"
    ));
    let revoke = format!("`quorate access revoke {} --key ID`", text::shell_word(&name));
    // Only an administrator can list the keys.
    match session.client.list_access().await.map(|access| can_authenticate(&access, principal)) {
        Ok(false) => {}
        Ok(true) => session.output.warn(&format!(
            "{name} still has a key or a login rule, and later writes will count: revoke the stolen key first, with {revoke}"
        )),
        Err(_) => session.output.warn(&format!(
            "later writes will count: make sure that an administrator has revoked the stolen key, with {revoke}"
        )),
    }
    if args.dry_run {
        return Ok(());
    }
    let what = format!("{} in the ledger {}", describe(args, removed), session.ledger_name);
    confirm(
        args.i_understand.as_deref(),
        principal,
        &format!("This retracts {what}.\nType the name of the principal"),
        &format!("nothing was retracted: this retracts {what}"),
    )
}

fn describe(args: &Args, removed: RetractedCounts) -> String {
    let counts = [
        (removed.approvals, "trusted record"),
        (removed.withdrawals, "untrusted or unsupported record"),
        (removed.documents, if args.artifact.is_some() { "document" } else { "attestation" }),
        (removed.other_writes, if args.erased { "erased value" } else { "other write" }),
    ];
    let present = counts.into_iter().filter(|(number, _)| *number > 0);
    let parts = present.map(|(number, thing)| text::count(number, thing)).collect::<Vec<_>>().join(", ");
    match removed.transactions {
        0 => parts,
        transactions => format!("{} ({parts})", text::count(transactions, "transaction")),
    }
}

fn report(
    session: &Session,
    args: &Args,
    removed: RetractedCounts,
    index: Option<LogIndex>,
    repairs: usize,
) -> Result<Exit, CliError> {
    let document = Document {
        ledger: session.ledger_name.clone(),
        dry_run: args.dry_run,
        removed,
        index: index.map(|index| index.to_string()),
        repairs: repairs.to_string(),
    };
    session.output.result("retracted_facts", &document, |_| {
        let decision = match index {
            _ if removed == RetractedCounts::default() => "nothing new to retract".to_owned(),
            Some(index) => format!("retracted {} at index {index}", describe(args, removed)),
            None => format!("would retract {}", describe(args, removed)),
        };
        match (index, repairs) {
            (None, 0) => format!("{decision}; nothing was changed\n"),
            (Some(_), 0) => format!("{decision}\n"),
            _ => format!("{decision}; updated the current values with {}\n", text::count(repairs, "write")),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let mut removed = RetractedCounts::default();
        removed.transactions = 1;
        removed.approvals = 2;
        removed.withdrawals = 3;
        removed.documents = 4;
        removed.other_writes = 5;
        let document = Document {
            ledger: "default".into(),
            dry_run: false,
            removed,
            index: some("17"),
            repairs: "6".into(),
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "retracted_facts","ledger": "default","dry_run": false,"transactions": "1","approvals": "2","#,
            r#""withdrawals": "3","documents": "4","other_writes": "5","index": "17","repairs": "6"}"#
        );
        assert_eq!(compact("retracted_facts", &document), expected);
    }
}

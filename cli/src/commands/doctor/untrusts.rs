//! `quorate doctor`: whether a ledger needs `quorate notary migrate`.

use std::time::Duration;

use quorate_base::time::clock::Stopwatch;
use quorate_client::Error as ClientError;
use quorate_config::check::Finding;
use quorate_notary::{Error, Migration, Notary};

use crate::output::text;
use crate::session::Session;

const CHECK: &str = "untrusts";
/// The check reads logs, which can be of any length. These limit the time for one ledger, and for all.
const LIMIT_EACH: Duration = Duration::from_secs(2);
const LIMIT_ALL: Duration = Duration::from_secs(6);

/// Checks the selected ledger first, then the others. Ledgers without records, and those that the caller may not read, have no
/// finding.
pub(super) async fn examine(session: &Session) -> Vec<Finding> {
    let (watch, mut findings) = (Stopwatch::start(), Vec::new());
    let Ok(Ok(mut ledgers)) = tokio::time::timeout(LIMIT_ALL, session.client.list_ledgers()).await else {
        return findings;
    };
    ledgers.retain(|ledger| !ledger.name.starts_with('_') && ledger.archive.is_none());
    ledgers.sort_by_key(|ledger| ledger.name != session.ledger_name);
    for (checked, ledger) in ledgers.iter().enumerate() {
        let notary = Notary::new(session.client.ledger(&ledger.name).single_ledger());
        let remaining = LIMIT_ALL.saturating_sub(watch.elapsed());
        match tokio::time::timeout(remaining, notary.check_migration(LIMIT_EACH)).await {
            Ok(Ok(migration)) => findings.extend(finding(&ledger.name, &migration)),
            Ok(Err(Error::Client(ClientError::Denied { .. }))) => {}
            Ok(Err(error)) => {
                findings.push(Finding::warn(CHECK, &ledger.name, error, advice(&ledger.name, " --dry-run")))
            }
            Err(_) => {
                let found = format!(
                    "not checked in time: {}; --ledger selects one",
                    text::count(ledgers.len() - checked, "ledger")
                );
                findings.push(Finding::ok(CHECK, "other ledgers", found));
                break;
            }
        }
    }
    findings
}

fn finding(ledger: &str, migration: &Migration) -> Option<Finding> {
    let warn = |found: &str| Some(Finding::warn(CHECK, ledger, found, advice(ledger, "")));
    match migration {
        Migration { artifacts, .. } if !artifacts.is_empty() => {
            let count = text::count(artifacts.len(), "artifact");
            warn(&format!(
                "a migration is due: an earlier release withdrew {count} without a seal or under one identity only"
            ))
        }
        Migration { has_records: false, .. } => None,
        Migration { complete: true, .. } => Some(Finding::ok(CHECK, ledger, "no migration is due")),
        Migration { ran_before: true, .. } => {
            Some(Finding::ok(CHECK, ledger, "migrated; the log since then is too long to check completely"))
        }
        Migration { .. } => warn("never migrated, and the log is too long to check here"),
    }
}

fn advice(ledger: &str, options: &str) -> String {
    format!("run `quorate notary migrate --ledger {ledger}{options}`")
}

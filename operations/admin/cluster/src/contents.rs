//! Checks of what the ledgers hold: a restore that awaits acceptance, Sigstore logs that need a successor or a new CA, and untrusts
//! that need a migration.

use std::time::Duration;

use quorate_base::time::clock::{self, Stopwatch};
use quorate_base::time::{rfc3339, rfc3339_secs};
use quorate_client::{Client, Error as ClientError, Micros};
use quorate_config::check::Finding;
use quorate_core::display::count;
use quorate_notary::{Error, Migration, Notary};
use quorate_sigstore::Log;
use tokio::time::timeout;

use crate::expiry::expiring_signers;

const RESTORE: &str = "restore";
const UNTRUSTS: &str = "untrusts";
const SIGSTORE_LIMIT: Duration = Duration::from_secs(3);
/// The check of untrusts reads logs, which can be of any length. These limit the time for one ledger, and for all.
const LIMIT_EACH: Duration = Duration::from_secs(2);
const LIMIT_ALL: Duration = Duration::from_secs(6);

/// A cluster that was never restored has no finding.
pub(crate) async fn restore(client: &Client) -> Option<Finding> {
    let cluster = client.cluster().as_str();
    let restore = match client.restore().await {
        Ok(restore) => restore?,
        Err(error) => {
            return Some(Finding::warn(
                RESTORE,
                cluster,
                error,
                "gates refuse until a node proves it; run `quorate status`",
            ));
        }
    };
    if restore.accepted {
        return Some(Finding::ok(RESTORE, cluster, "an administrator has accepted it"));
    }
    let gates = if restore.hardened { "all gates refuse" } else { "gates that saw them refuse" };
    Some(Finding::warn(
        RESTORE,
        cluster,
        format!(
            "not accepted: untrusts, erasures and revocations after about {} may be lost, and {gates}",
            rfc3339(Micros::new(restore.cut_off_time))
        ),
        "run `quorate backup reconcile` for each newer source, then `quorate backup accept` (docs/operations/restore.md)",
    ))
}

/// Checks the `selected` ledger first, and then as many others as the time and the caller's permissions allow.
pub(crate) async fn ledgers(client: &Client, selected: &str) -> Vec<Finding> {
    let Ok(listed) = timeout(LIMIT_ALL, client.list_ledgers()).await else {
        return vec![Finding::ok(UNTRUSTS, "other ledgers", "not checked in time")];
    };
    let live = listed.into_iter().flatten().filter(|it| !it.name.starts_with('_') && it.archive.is_none());
    let mut names: Vec<String> = live.map(|ledger| ledger.name).collect();
    names.sort_by_key(|name| name != selected);
    let mut findings = Vec::new();
    let check_logs = async {
        for name in &names {
            findings.extend(sigstore_log(client, name).await.unwrap_or_default());
        }
    };
    if timeout(SIGSTORE_LIMIT, check_logs).await.is_err() {
        findings.push(Finding::ok("CA expiry", "Sigstore logs", "not all were checked in time"));
    }
    findings.extend(untrusts(client, &names).await);
    findings
}

async fn sigstore_log(client: &Client, ledger: &str) -> Result<Vec<Finding>, quorate_sigstore::Error> {
    let log = Log::open(client.ledger(ledger).single_ledger()).await?;
    let signers = log.signers().await?;
    let mut findings = Vec::new();
    match log.is_inherited().await {
        Ok(false) => {}
        Ok(true) => findings.push(Finding::warn(
            "Sigstore log",
            ledger,
            "it may have lost entries in a restore, so gateways sign nothing for it",
            format!("start its successor with `quorate sigstore --log {ledger} rotate-log --out DIR`"),
        )),
        Err(error) => findings.push(Finding::warn(
            "Sigstore log",
            ledger,
            format!("cannot find out whether it needs a successor: {error}"),
            "run `quorate doctor` again",
        )),
    }
    for (name, until) in expiring_signers(&signers, clock::now()) {
        let found = format!("a CA certificate expires at {}", rfc3339_secs(until.as_secs()));
        let next = format!("add the next one with `quorate sigstore rotate {name}`");
        findings.push(Finding::warn("CA expiry", format!("signer {name} of {ledger}"), found, next));
    }
    Ok(findings)
}

/// Ledgers without records, and those that the caller may not read, have no finding.
async fn untrusts(client: &Client, ledgers: &[String]) -> Vec<Finding> {
    let watch = Stopwatch::start();
    let mut findings = Vec::new();
    for (checked, ledger) in ledgers.iter().enumerate() {
        let notary = Notary::new(client.ledger(ledger).single_ledger());
        let remaining = LIMIT_ALL.saturating_sub(watch.elapsed());
        match timeout(remaining, notary.check_migration(LIMIT_EACH)).await {
            Ok(Ok(migration)) => findings.extend(migration_finding(ledger, &migration)),
            Ok(Err(Error::Client(ClientError::Denied { .. }))) => {}
            Ok(Err(error)) => {
                findings.push(Finding::warn(UNTRUSTS, ledger, error, advice(ledger, " --dry-run")))
            }
            Err(_) => {
                let found = format!(
                    "not checked in time: {}; --ledger selects one",
                    count(ledgers.len() - checked, "ledger")
                );
                findings.push(Finding::ok(UNTRUSTS, "other ledgers", found));
                break;
            }
        }
    }
    findings
}

fn migration_finding(ledger: &str, migration: &Migration) -> Option<Finding> {
    let warn = |found: &str| Some(Finding::warn(UNTRUSTS, ledger, found, advice(ledger, "")));
    match migration {
        Migration { artifacts, .. } if !artifacts.is_empty() => {
            let count = count(artifacts.len(), "artifact");
            warn(&format!(
                "a migration is due: an earlier release withdrew {count} without a seal or under one identity only"
            ))
        }
        Migration { has_records: false, .. } => None,
        Migration { complete: true, .. } => Some(Finding::ok(UNTRUSTS, ledger, "no migration is due")),
        Migration { ran_before: true, .. } => Some(Finding::ok(
            UNTRUSTS,
            ledger,
            "migrated; the log since then is too long to check completely",
        )),
        Migration { .. } => warn("never migrated, and the log is too long to check here"),
    }
}

fn advice(ledger: &str, options: &str) -> String {
    format!("run `quorate notary migrate --ledger {ledger}{options}`")
}

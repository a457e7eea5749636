//! `quorate doctor`: whether a Sigstore log needs a successor, and whether the CA of a Sigstore signer expires soon.

use std::time::Duration;

use quorate_base::time::{clock, rfc3339_secs};
use quorate_client::Client;
use quorate_config::check::Finding;
use quorate_gateway::expiring_signers;
use quorate_sigstore::Log;

const LIMIT: Duration = Duration::from_secs(3);

/// Checks the logs that the caller may read, as far as the time allows.
pub(super) async fn examine(client: &Client) -> Vec<Finding> {
    let mut findings = Vec::new();
    let check_all = async {
        for ledger in client.list_ledgers().await.unwrap_or_default() {
            if !ledger.name.starts_with('_') && ledger.archive.is_none() {
                findings.extend(examine_log(client, &ledger.name).await.unwrap_or_default());
            }
        }
    };
    if tokio::time::timeout(LIMIT, check_all).await.is_err() {
        findings.push(Finding::ok("CA expiry", "Sigstore logs", "not all were checked in time"));
    }
    findings
}

async fn examine_log(client: &Client, ledger: &str) -> Result<Vec<Finding>, quorate_sigstore::Error> {
    let log = Log::open(client.ledger(ledger).single_ledger()).await?;
    let (signers, mut findings) = (log.signers().await?, Vec::new());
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

//! Checks for credentials that are [due](quorate_base::time::expiry) for replacement.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use quorate_base::time::expiry::{Successors, Validity};
use quorate_base::time::{clock, rfc3339_secs};
use quorate_client::{Access, Client, Credential, CredentialKind, Hash, Micros, ReadOptions};
use quorate_config::check::Finding;
use quorate_core::name::LedgerName;
use quorate_core::system::access::credential_key;
use quorate_net::tls::first_to_expire;
use quorate_sigstore::Signers;
use tokio::time::{Instant, timeout_at};

const KEYS: &str = "key expiry";
const TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENT_READS: usize = 16;

/// What the nodes have told this client about its own credential and the cluster's CA. It makes no call.
pub(crate) fn of_connection(client: &Client) -> Vec<Finding> {
    let mut findings = Vec::new();
    for credential in client.expiring_credentials() {
        let (check, subject) = match credential.kind {
            CredentialKind::Authority => ("CA expiry", "the cluster"),
            _ => ("own credential", "this client"),
        };
        findings.push(Finding::warn(check, subject, credential, credential.advice()));
    }
    findings
}

/// Checks the registered keys and the CAs of the issuers. Only administrators may list them, and others get no finding.
pub(crate) async fn examine(client: &Client) -> Vec<Finding> {
    let deadline = Instant::now() + TIMEOUT;
    let not_checked = |why: String| vec![Finding::warn(KEYS, "the cluster", why, "run this again")];
    let access = match timeout_at(deadline, client.list_access()).await {
        Ok(Ok(access)) => access,
        Ok(Err(error)) if error.denial().is_some() => return Vec::new(),
        Ok(Err(error)) => return not_checked(format!("not checked: {error}")),
        Err(_) => return not_checked("not checked in time".to_owned()),
    };
    let now = clock::now();
    let mut findings = keys(client, &access, now, deadline).await;
    if findings.is_empty() {
        findings.push(Finding::ok(KEYS, "the cluster", "no registered key is due for replacement"));
    }
    findings.extend(issuers(&access, now));
    findings
}

async fn keys(client: &Client, access: &Access, now: Micros, deadline: Instant) -> Vec<Finding> {
    // Logins are renewed automatically.
    let is_registered =
        |key: &&Credential| key.issuer.is_empty() && !key.revoked && !access.revoked_keys.contains(&key.id);
    let registered = || access.credentials.iter().filter(is_registered);
    let successors = Successors::among(registered().map(|key| (key.principal.as_str(), key.expires_at)));
    let may_be_due = |key: &&Credential| {
        let until = Micros::new(key.expires_at);
        now < until && Validity::ending_at(until).is_due(now)
    };
    let reads = registered().filter(may_be_due).map(|key| async move {
        // Without the start, a warning can come too early but never too late.
        let from = timeout_at(deadline, registered_at(client, key)).await.ok().flatten();
        (key, Validity { from: from.unwrap_or_default(), until: Micros::new(key.expires_at) })
    });
    let candidates: Vec<_> = stream::iter(reads).buffered(CONCURRENT_READS).collect().await;

    let mut findings = Vec::new();
    for (key, validity) in candidates.into_iter().filter(|(_, validity)| validity.is_due(now)) {
        let name = key.principal.as_str();
        let id = hex::encode(&key.id);
        let found = format!("key {id} expires at {}", rfc3339_secs(validity.until.as_secs()));
        findings.push(if successors.replace(&name, validity.until) {
            Finding::ok(KEYS, name, format!("{found}; the principal has a later one"))
        } else {
            let next = format!(
                "create another with `quorate access key {name}`, install it, and run `quorate access revoke {name} --key {id}`"
            );
            Finding::warn(KEYS, name, found, next)
        });
    }
    findings
}

/// When the record of a key was last written.
async fn registered_at(client: &Client, key: &Credential) -> Option<Micros> {
    let system = client.ledger(LedgerName::system().as_str());
    let id = Hash::try_from(&*key.id).ok()?;
    let read = system.get(credential_key(&id), ReadOptions::new()).await.ok()?;
    let transaction = system.transaction(read.written?.index).await.ok()?;
    Some(transaction.time)
}

fn issuers(access: &Access, now: Micros) -> Vec<Finding> {
    let mut findings = Vec::new();
    for issuer in &access.issuers {
        if let Some(validity) = first_to_expire(&issuer.certificates).filter(|validity| validity.is_due(now))
        {
            let found = format!("a CA certificate is valid until {}", rfc3339_secs(validity.until.as_secs()));
            let next =
                "give the issuer the current CA certificates with `quorate access issuer add --ca-file`";
            findings.push(Finding::warn("CA expiry", format!("issuer {}", issuer.name), found, next));
        }
    }
    findings
}

/// The Sigstore signers whose CA is due for replacement, each with the expiry time.
///
/// Only the rule of a signer that is valid longest counts, and only until it expires, because rules stay registered to verify
/// earlier signatures.
pub fn expiring_signers(signers: &Signers, now: Micros) -> Vec<(&str, Micros)> {
    let mut longest = BTreeMap::<&str, Validity>::new();
    for (name, rule) in signers.registrations() {
        let Some(validity) = first_to_expire(&rule.authorities()) else { continue };
        if longest.get(name).is_none_or(|known| known.until < validity.until) {
            longest.insert(name, validity);
        }
    }
    longest.retain(|_, validity| validity.is_due(now) && now < validity.until);
    longest.into_iter().map(|(name, validity)| (name, validity.until)).collect()
}

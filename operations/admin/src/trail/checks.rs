//! The conditions under which a trail can be rotated. Nothing here changes the cluster.

use quorate_client::{Client, Error, Grant, Ledger, LedgerInfo, Query, ReadOptions};
use quorate_core::display;
use quorate_keys::registry::{ADVISORY, ATTESTATION, MIGRATED, RANGE, RETRACTIONS, SIGSTORE_LOG};
use quorate_notary::rule::Slot;
use quorate_trail::{Trail, names};

use super::error::TrailError;
use crate::access::{covers, missing_grants, owns_control};

/// The keys of artifact records are digests in hexadecimal. These ranges hold all of them, and no event.
const DIGEST_RANGES: [(&str, &str); 3] = [("0", ":"), ("a", "eg"), ("f", "fg")];
/// How many keys of each range are examined. A ledger may hold millions of other keys there.
const SAMPLE: u32 = 1_000;

/// Opens a trail that [`create`](super::create()) has prepared.
pub async fn open(client: &Client, name: &str) -> Result<Trail, TrailError> {
    names::check(name)?;
    let ledgers = client.list_ledgers().await?;
    let trail = Trail::open(&client.ledger(name)).await?;
    let exists = find(&ledgers, name).and(find(&ledgers, trail.control().name())).is_some();
    if !exists || !owns_control(&trail).await? {
        return Err(TrailError::NotCreated(name.to_owned()));
    }
    Ok(trail)
}

pub(crate) fn find<'a>(ledgers: &'a [LedgerInfo], name: &str) -> Option<&'a LedgerInfo> {
    ledgers.iter().find(|ledger| ledger.name == name)
}

/// A rotation or a drop before the lost ones are reapplied could contradict them.
pub(super) async fn refuse_pending_restore(client: &Client) -> Result<(), TrailError> {
    match client.restore().await? {
        Some(restore) if !restore.accepted => Err(TrailError::RestorePending),
        _ => Ok(()),
    }
}

/// Returns the revision of the ledger's freeze record, unless the ledger is frozen.
pub(super) async fn refuse_frozen(ledger: &Ledger) -> Result<u64, TrailError> {
    let changes = ledger.client().freeze_history(ledger.name()).await?;
    match changes.last() {
        Some(last) if last.frozen => {
            Err(TrailError::Frozen { ledger: ledger.name().to_owned(), reason: last.reason.clone() })
        }
        _ => Ok(changes.len() as u64),
    }
}

pub(super) async fn refuse_notary_records(ledger: &Ledger) -> Result<(), TrailError> {
    let families = [ADVISORY, ATTESTATION, MIGRATED, RANGE, RETRACTIONS, SIGSTORE_LOG];
    let reserved = families.map(|family| Query::Prefix(family.prefix().into()));
    let digests =
        DIGEST_RANGES.map(|(first, end)| Query::Range { first: first.into(), end: Some(end.into()) });
    for query in reserved.into_iter().chain(digests) {
        let is_reserved = matches!(query, Query::Prefix(_));
        let is_record = |key: &[u8]| is_reserved || str::from_utf8(key).ok().and_then(Slot::parse).is_some();
        let scan = ledger.scan(query, ReadOptions::new().linearizable());
        let page = scan.keys_only().with_absent().page_size(SAMPLE).next_page().await?;
        if let Some(entry) = page.iter().flat_map(|page| &page.entries).find(|entry| is_record(&entry.key)) {
            let key = display::key(&entry.key).to_string();
            return Err(TrailError::NotaryRecords { ledger: ledger.name().to_owned(), key });
        }
    }
    Ok(())
}

/// Fails if a principal would lose access, or a signature requirement would end, with the next rotation.
pub(super) async fn refuse_unextended_access(trail: &Trail) -> Result<(), TrailError> {
    let mut missing = Vec::new();
    for principal in trail.client().list_access().await?.principals {
        let grants = missing_grants(trail.name(), trail.is_rotated(), &principal.grants);
        let describe =
            |Grant { role, ledger, .. }| format!("the role {role} on {ledger} for {}", principal.name);
        missing.extend(grants.into_iter().map(describe));
    }
    let patterns = missing_signature_requirements(trail).await?;
    missing.extend(patterns.iter().map(|pattern| format!("a signature requirement on {pattern}")));
    if missing.is_empty() {
        return Ok(());
    }
    Err(TrailError::AccessNotExtended { trail: trail.name().to_owned(), missing })
}

/// The parts of the trail that accept unsigned writes although its current ledger does not.
pub(super) async fn missing_signature_requirements(trail: &Trail) -> Result<Vec<String>, Error> {
    let signed = trail.client().hardening().await?.map(|record| record.signed_ledgers).unwrap_or_default();
    let is_signed = |ledgers: &str| signed.iter().any(|pattern| covers(pattern, ledgers));
    let mut missing = vec![names::later_ledgers(trail.name()), names::control(trail.name())];
    missing.retain(|ledgers| is_signed(trail.current().name()) && !is_signed(ledgers));
    Ok(missing)
}

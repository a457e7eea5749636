//! The system records of a restored or recovered cluster: its first transaction, and the acceptance of what it may have lost.

use prost::{Message as _, bytes::Bytes};
use quorate_core::{
    name::LedgerName,
    restore::{RESTORE_KEY, RestoreRecord},
};

use super::{
    COSIGNERS_KEY, DocumentWrite, LEDGER_PREFIX, Lineage, NotCommitted, SystemChange, SystemRules, change_of,
    check_ledger,
};
use crate::{judge::malformed, outcome::Rejection, registry::draft::Draft, view::ClusterState};

/// Judges the first transaction of a cluster that continues another.
///
/// A restored or recovered cluster has an id, an origin and keys of its own, and the leaves of the previous cluster. The state
/// that its nodes start with carries the document that says so ([`ClusterState::continues`], here `lineage`). Until that
/// document is written, nothing else is: the first transaction writes it, the cosigner set under the new origin, and the
/// records of all ledgers anew. This is the one exception to "written once" for those records.
pub(super) fn continuation(
    writes: &[DocumentWrite<'_>],
    rules: &SystemRules<'_>,
    lineage: &Bytes,
    draft: &mut Draft,
) -> Result<Vec<SystemChange>, NotCommitted> {
    let cluster = rules.cluster;
    let key = Lineage::decode(lineage.clone())
        .map_err(|error| malformed("writes".to_owned(), format!("the state's lineage: {error}")))?
        .key();
    if !writes.iter().any(|write| write.key == key) {
        return Err(Rejection::NotContinued.into());
    }
    let mut changes = vec![SystemChange::Continued];
    let (mut ledgers, mut cosigners) = (0_u32, false);
    for write in writes {
        match write.key {
            written if written == key => match write.put {
                Some(put) if put.value == *lineage && put.expires_at == 0 => {}
                _ => {
                    return Err(write.invalid("it must be the lineage that the state was made with"));
                }
            },
            // Earlier releases did not write this record, and their blocks may be replayed, so it is optional here.
            RESTORE_KEY => changes.push(pending_restore(write, cluster)?),
            COSIGNERS_KEY => {
                change_of(write, rules, draft)?;
                cosigners = true;
            }
            written if written.starts_with(LEDGER_PREFIX) => {
                check_continued_ledger(write, cluster)?;
                ledgers = ledgers.saturating_add(1);
            }
            _ => changes.extend(change_of(write, rules, draft)?),
        }
    }
    // All but `_system` itself. A key occurs at most once in a request.
    let expected = cluster.next_ledger.0.saturating_sub(1);
    if !cosigners || ledgers != expected {
        let problem = format!("it writes the cosigners and the records of all {expected} ledgers");
        return Err(malformed("writes".to_owned(), problem).into());
    }
    Ok(changes)
}

/// The record of a ledger that the history has, under the new origin.
fn check_continued_ledger(write: &DocumentWrite<'_>, cluster: &ClusterState) -> Result<(), NotCommitted> {
    let key = || write.wrong("key", "the record of a ledger that the history has");
    let name = write.key.strip_prefix(LEDGER_PREFIX).and_then(|name| str::from_utf8(name).ok());
    let name = LedgerName::new(name.ok_or_else(key)?).map_err(|_| key())?;
    let (Some(put), Some(origin), true) = (write.put, &cluster.origin, write.exists) else {
        return Err(key());
    };
    if put.expires_at != 0 {
        return Err(write.wrong("put.expires_at", "documents of _system do not expire"));
    }
    check_ledger(&write.document()?, &name, origin).map_err(|problem| write.invalid(problem))
}

fn pending_restore(write: &DocumentWrite<'_>, cluster: &ClusterState) -> Result<SystemChange, NotCommitted> {
    let record: RestoreRecord = write.document()?;
    let is_own = cluster.origin.as_ref().is_some_and(|origin| record.is_of(origin));
    if !is_own || record.accepted || write.put.is_none_or(|put| put.expires_at != 0) {
        return Err(write.invalid("it must name this cluster, await acceptance, and not expire"));
    }
    Ok(SystemChange::Restore(record))
}

/// Clients rely on this being the only change of the record, because they accept a proof of any age that no restore is pending.
pub(super) fn acceptance(
    write: &DocumentWrite<'_>,
    rules: &SystemRules<'_>,
) -> Result<SystemChange, NotCommitted> {
    let record: RestoreRecord = write.document()?;
    let expected = RestoreRecord::acceptance(rules.cluster.restore.as_deref(), &record.reason)
        .map_err(|error| write.invalid(error))?;
    if record != expected {
        return Err(write.invalid("an acceptance changes only the fields accepted and reason"));
    }
    Ok(SystemChange::Restore(record))
}

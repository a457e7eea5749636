//! The system records that the first transaction of a new, restored or recovered cluster writes.
//!
//! They follow from the cluster file and the history, so the followers of a hardened cluster can compare the leader's with their own.
//! Ledger records that do not fit into it are written before it, by [renewals](quorate_ledger::renewal).

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    answer::KeyRange,
    entry::MAX_OPS,
    name::{LedgerName, NameError},
    position::NodeId,
    system::{
        access::{FIRST_CLIENT, Grant, LEDGER_PREFIX, MAX_GRANTS, Role},
        hardening::HARDENING_KEY,
        restore::{RESTORE_KEY, RestoreRecord},
    },
};
use quorate_ledger::{
    block::Request,
    features,
    registry::{COSIGNERS_KEY, CosignerSet, node_key},
    renewal, system,
};

use crate::{
    config::cluster::Cluster,
    context::NodeContext,
    store::{
        faults::StoreFault,
        state::{Direction, LedgerView, ReadView},
    },
};

/// The ledger with which every cluster starts.
pub(crate) const DEFAULT_LEDGER: &str = "default";

/// The key and the value of a system record.
type Record = (Vec<u8>, Vec<u8>);

/// Why the first transaction cannot be built.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FirstTransactionError {
    #[error(transparent)]
    Lineage(#[from] prost::DecodeError),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("there is no epoch after the last one")]
    EpochOverflow,
    #[error(transparent)]
    Store(#[from] StoreFault),
}

/// The records to write in the state `view`. If it continues a history, the first one is the lineage.
pub(crate) fn records(
    cluster: &Cluster,
    view: &ReadView,
    log_vkey: impl Fn(&LedgerName) -> String,
) -> Result<Vec<Record>, FirstTransactionError> {
    let ledger = |name: &LedgerName| ledger_record(cluster, name, log_vkey(name));
    let mut records = match &view.cluster().continues {
        None => of_new_cluster(cluster, ledger(&LedgerName::new(DEFAULT_LEDGER)?)),
        Some(lineage) => of_continuation(cluster, view, lineage)?,
    };
    if view.cluster().continues.is_some() && !needs_renewals(cluster, view)? {
        records.extend(ledger_names(view).map(ledger));
    }
    records.extend(last_records(cluster, view));
    Ok(records)
}

/// Whether the cluster continues a history whose ledger records do not fit into the first transaction. Renewals do not change this.
pub(crate) fn needs_renewals(cluster: &Cluster, view: &ReadView) -> Result<bool, FirstTransactionError> {
    let Some(lineage) = &view.cluster().continues else { return Ok(false) };
    let others = of_continuation(cluster, view, lineage)?.len() + last_records(cluster, view).len();
    Ok(others + ledger_names(view).count() > MAX_OPS)
}

/// The records of the next renewal. If there are none, the first transaction is due.
pub(crate) fn next_renewal(
    cluster: &Cluster,
    view: &ReadView,
    log_vkey: impl Fn(&LedgerName) -> String,
) -> Result<Vec<Record>, FirstTransactionError> {
    let mut records = Vec::new();
    let (Some(lineage), true) = (&view.cluster().continues, needs_renewals(cluster, view)?) else {
        return Ok(records);
    };
    let inherited = system::Lineage::decode(lineage.clone())?.system_size();
    let system = system_of(view)?;
    for write in system.state_leaves(&KeyRange::prefix(LEDGER_PREFIX), Direction::Ascending, system.size())? {
        let write = write?;
        if inherited.contains(write.index()) {
            let name = write.key().strip_prefix(LEDGER_PREFIX).unwrap_or_default();
            let name = LedgerName::new(&String::from_utf8_lossy(name))?;
            records.push(ledger_record(cluster, &name, log_vkey(&name)));
        }
        if records.len() == MAX_OPS {
            break;
        }
    }
    Ok(records)
}

fn system_of(view: &ReadView) -> Result<&LedgerView, StoreFault> {
    view.system().map(|system| &**system).ok_or_else(|| StoreFault::damaged("the state", "it has no _system"))
}

fn ledger_names(view: &ReadView) -> impl Iterator<Item = &LedgerName> {
    view.ledgers().iter().map(|ledger| &ledger.head().name).filter(|name| !name.is_registry())
}

fn ledger_record(cluster: &Cluster, name: &LedgerName, log_vkey: String) -> Record {
    let origin = cluster.origin.ledger(name).to_string();
    let record = system::LedgerRecord { name: name.to_string(), origin, log_vkey };
    (system::ledger_key(name), record.encode_to_vec())
}

fn last_records(cluster: &Cluster, view: &ReadView) -> Vec<Record> {
    let mut records = Vec::new();
    if cluster.hardening.is_some() || view.cluster().continues.is_some() {
        let has_signed_writes = cluster.hardening.as_ref().is_some_and(|keys| keys.signed_writes);
        let needed = if has_signed_writes { features::SIGNED_WRITES } else { features::HARDENING };
        records.push(feature(needed.max(view.cluster().features)));
    }
    if let Some(keys) = &cluster.hardening {
        let signed_ledgers =
            view.cluster().access.hardening().map(|inherited| inherited.signed_ledgers.clone());
        let hardening = keys.record(&cluster.id, signed_ledgers.unwrap_or_default());
        records.push((HARDENING_KEY.to_vec(), hardening.encode_to_vec()));
    }
    records
}

/// Whether a leader must not propose this request yet, because its followers accept only renewals and the first transaction.
pub(crate) fn is_premature(node: &NodeContext, request: &Request) -> bool {
    let is_first = || {
        request.ledger == LedgerName::SYSTEM && request.writes.iter().any(|write| write.key == COSIGNERS_KEY)
    };
    node.cluster.hardening.is_some()
        && node.state.view().cluster().registry.cosigners().is_none()
        && !is_first()
        && !renewal::is_renewal(node.state.view().cluster(), request)
}

fn of_new_cluster(cluster: &Cluster, default_ledger: Record) -> Vec<Record> {
    let mut records = vec![
        (COSIGNERS_KEY.to_vec(), cluster.cosigner_set().encode_to_vec()),
        (system::SETTINGS_KEY.to_vec(), system::SettingsRecord::from(cluster.settings).encode_to_vec()),
        default_ledger,
    ];
    records.extend(nodes(cluster));
    if let Some(key) = &cluster.first_client {
        // The role `builder` needs this feature. A hardened cluster records it among the last records.
        if cluster.hardening.is_none() {
            records.push(feature(features::HARDENING));
        }
        records.push((system::ACCESS_KEY.to_vec(), system::AccessRecord { closed: true }.encode_to_vec()));
        records.extend(first_client(cluster, key, client_roles("*").into()));
    }
    records
}

fn of_continuation(
    cluster: &Cluster,
    view: &ReadView,
    lineage: &Bytes,
) -> Result<Vec<Record>, FirstTransactionError> {
    let epoch = view.cluster().epoch.next().ok_or(FirstTransactionError::EpochOverflow)?;
    let cosigners = CosignerSet { epoch: epoch.get(), ..cluster.cosigner_set() };
    let decoded = system::Lineage::decode(lineage.clone())?;
    let mut records = vec![
        (decoded.key(), lineage.to_vec()),
        (RESTORE_KEY.to_vec(), pending_restore(cluster, view, &decoded)?.encode_to_vec()),
        (COSIGNERS_KEY.to_vec(), cosigners.encode_to_vec()),
    ];
    records.extend(nodes(cluster));
    // The keys in the history are not valid here, because they may have been revoked after the backup.
    if let Some(key) = cluster.first_client.as_ref().filter(|_| view.cluster().access.is_closed()) {
        records.extend(first_client(
            cluster,
            key,
            inherited_roles(view.cluster().access.grants(FIRST_CLIENT)),
        ));
    }
    Ok(records)
}

fn pending_restore(
    cluster: &Cluster,
    view: &ReadView,
    lineage: &system::Lineage,
) -> Result<RestoreRecord, StoreFault> {
    let mut previous =
        view.cluster().restore.as_ref().map(|earlier| earlier.previous.clone()).unwrap_or_default();
    previous.push(lineage.previous.clone());
    // Renewals advance the head of `_system`, but are not inherited.
    let inherited = system_of(view)?.commit_leaf(lineage.system_size())?;
    let inherited = inherited
        .ok_or_else(|| StoreFault::damaged("the lineage", "no block of _system ends at its size"))?;
    let others = view.ledgers().iter().map(|ledger| ledger.head()).filter(|head| !head.name.is_registry());
    Ok(RestoreRecord {
        cluster: cluster.origin.to_string(),
        previous,
        cut_off_time: others.map(|head| head.time).fold(inherited.time, Ord::max).get(),
        hardened: cluster.hardening.is_some(),
        accepted: false,
        reason: String::new(),
    })
}

fn nodes(cluster: &Cluster) -> impl Iterator<Item = Record> {
    cluster.node_records().into_iter().map(|node| (node_key(NodeId::new(node.node_id)), node.encode_to_vec()))
}

fn feature(newest: u32) -> Record {
    (system::FEATURES_KEY.to_vec(), system::FeaturesRecord { newest }.encode_to_vec())
}

/// Replaces the roles of the first client with those that release 0.3.0 gave it. A follower that catches up from the start of the
/// log must accept the first transaction of a cluster that was founded then.
pub(crate) fn as_of_release_0_3(mut records: Vec<Record>) -> Vec<Record> {
    let (key, value) = client_principal(vec![Grant::new(Role::Notary, "*")]);
    if let Some(record) = records.iter_mut().find(|record| record.0 == key) {
        record.1 = value;
    }
    records
}

/// The first client may read, write and approve, but not lift a refusal: its key is the one that gets copied to build machines.
fn client_roles(ledgers: &str) -> [Grant; 2] {
    [Role::Builder, Role::Writer].map(|role| Grant::new(role, ledgers))
}

/// What a history allowed the first client, as far as a new cluster would allow it too.
fn inherited_roles(grants: &[Grant]) -> Vec<Grant> {
    let limited = grants.iter().flat_map(|grant| match grant.role() {
        Role::Administrator => client_roles("*").to_vec(),
        Role::Notary => client_roles(&grant.ledger).to_vec(),
        Role::Verifier | Role::Auditor | Role::Reader | Role::Writer | Role::Builder => vec![grant.clone()],
        _ => Vec::new(),
    });
    let mut roles = Vec::new();
    for grant in limited {
        // An invalid record would keep the cluster from ever starting.
        if !roles.contains(&grant) && roles.len() < MAX_GRANTS {
            roles.push(grant);
        }
    }
    roles
}

fn client_principal(grants: Vec<Grant>) -> Record {
    let principal = system::PrincipalRecord { name: FIRST_CLIENT.to_owned(), grants };
    (system::principal_key(FIRST_CLIENT), principal.encode_to_vec())
}

fn first_client(cluster: &Cluster, key: &Bytes, grants: Vec<Grant>) -> [Record; 2] {
    let credential = system::CredentialRecord {
        cluster_id: Bytes::copy_from_slice(cluster.id.as_bytes()),
        principal: FIRST_CLIENT.to_owned(),
        public_key: key.clone(),
        note: "made with the cluster".to_owned(),
        ..system::CredentialRecord::default()
    };
    [client_principal(grants), (system::credential_key(&credential.id()), credential.encode_to_vec())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_continuation_gives_the_first_client_no_more_than_it_had() {
        assert_eq!(inherited_roles(&[]), []);
        let reader = [Grant::new(Role::Reader, "a")];
        assert_eq!(inherited_roles(&reader), reader);
        let lifting = [Role::Notary, Role::Writer, Role::Eraser].map(|role| Grant::new(role, "a"));
        assert_eq!(inherited_roles(&lifting), client_roles("a"));
        let most: Vec<_> = (0..MAX_GRANTS).map(|at| Grant::new(Role::Notary, format!("l{at}"))).collect();
        system::PrincipalRecord { name: FIRST_CLIENT.to_owned(), grants: inherited_roles(&most) }
            .validate()
            .unwrap();
    }
}

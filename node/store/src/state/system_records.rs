//! The documents of `_system`, read back: the nodes of the cluster, who may do what, which ledgers are frozen or dropped, and which features
//! are in use.
//!
//! What they mean is decided in [`quorate_ledger::system`], which also lists them.

use std::{collections::BTreeMap, sync::Arc};

use prost::Message;
use quorate_core::{
    answer::KeyRange,
    entry::MAX_NOT_AFTER,
    name::LedgerName,
    position::{Micros, Revision},
    state_tree::StateLeaf,
    system::{
        dropped::{DROPPED_PREFIX, DropRecord, DroppedLedger},
        hardening::HARDENING_KEY,
        login::MAX_TOKEN_LIFE,
        restore::{RESTORE_KEY, RestoreRecord},
    },
};
use quorate_ledger::{
    access::{Access, AccessDocuments},
    registry::{COSIGNERS_KEY, INVITATION_PREFIX, NODE_PREFIX, Registry},
    system::{
        ACCESS_KEY, CREDENTIAL_PREFIX, FEATURES_KEY, FROZEN_PREFIX, FeaturesRecord, FreezeRecord,
        ISSUER_PREFIX, LOGIN_PREFIX, LoginRecord, PRINCIPAL_PREFIX, REVOCATION_PREFIX, SETTINGS_KEY,
        SettingsRecord, TokenId, Unreadable, check_known, frozen_key,
    },
};

use super::{
    contents::StoredContent,
    database::{Direction, after_prefix},
    ledger::LedgerView,
    options::Table,
    rows,
    view::ReadView,
};
use crate::faults::StoreFault;

/// The newest freeze document of a ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Freeze {
    pub revision: Revision,
    pub record: FreezeRecord,
}

impl ReadView {
    /// The newest freeze document of a ledger; `None` if it was never frozen.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn freeze(&self, ledger: &LedgerName) -> Result<Option<Freeze>, StoreFault> {
        let Some(system) = self.system() else {
            return Ok(None);
        };
        let key = frozen_key(ledger);
        let (Some(revision), Some(record)) = (self.system_revision(&key)?, newest(system, &key)?) else {
            return Ok(None);
        };
        Ok(Some(Freeze { revision, record }))
    }

    /// What is written about a token.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn login(&self, token: &TokenId) -> Result<Option<LoginRecord>, StoreFault> {
        self.system().map_or(Ok(None), |system| newest(system, &token.key()))
    }

    /// How often a document of `_system` was written; `None`: never.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn system_revision(&self, key: &[u8]) -> Result<Option<Revision>, StoreFault> {
        let Some(write) = self.system().map(|system| system.newest(key)).transpose()?.flatten() else {
            return Ok(None);
        };
        let revision = write.op().get(1..9).and_then(|bytes| bytes.first_chunk::<8>());
        Ok(Some(revision.map_or(Revision::FIRST, |bytes| Revision::from_be_bytes(*bytes))))
    }
}

/// The ledgers that take no transactions, each with the reason.
pub(super) fn frozen(view: &ReadView) -> Result<BTreeMap<LedgerName, String>, StoreFault> {
    let Some(system) = view.system() else {
        return Ok(BTreeMap::new());
    };
    let documents: Vec<FreezeRecord> = all(system, FROZEN_PREFIX)?;
    let frozen = documents.into_iter().filter(FreezeRecord::is_frozen);
    let named = frozen.map(|record| match LedgerName::new(&record.ledger) {
        Ok(name) => Ok((name, record.reason)),
        Err(error) => Err(view.database.damaged(Table::Meta, FROZEN_PREFIX, error)),
    });
    named.collect()
}

/// The ledgers whose entries exist only in an archive.
pub(super) fn dropped(view: &ReadView) -> Result<BTreeMap<LedgerName, Arc<DroppedLedger>>, StoreFault> {
    let records: Vec<DropRecord> =
        view.system().map_or(Ok(Vec::new()), |system| all(system, DROPPED_PREFIX))?;
    let named = records.into_iter().map(|record| match record.validate() {
        Ok(dropped) => Ok((dropped.name().clone(), Arc::new(dropped))),
        Err(error) => Err(view.database.damaged(Table::Meta, DROPPED_PREFIX, error)),
    });
    named.collect()
}

/// Who may do what.
pub(super) fn access(view: &ReadView) -> Result<Access, StoreFault> {
    let (Some(system), Some(cluster)) = (view.system(), &view.cluster().id) else {
        return Ok(Access::default());
    };
    let time = system.head().time;
    let documents = AccessDocuments {
        mode: newest(system, ACCESS_KEY)?,
        hardening: newest(system, HARDENING_KEY)?,
        principals: all(system, PRINCIPAL_PREFIX)?,
        credentials: all(system, CREDENTIAL_PREFIX)?,
        revocations: all(system, REVOCATION_PREFIX)?,
        issuers: all(system, ISSUER_PREFIX)?,
        logins: logins(system, time)?,
        time,
    };
    Ok(Access::from_documents(cluster, documents))
}

/// The keys of all logins whose requests can be valid at `time`. Later keys only announce long-lived tokens, and anyone can write
/// those.
fn login_range(time: Micros) -> Option<KeyRange> {
    let start = Micros::new(time.get().saturating_sub(MAX_NOT_AFTER.get()));
    let end = Micros::new(time.get().saturating_add(MAX_TOKEN_LIFE + Micros::PER_SECOND));
    KeyRange::new(TokenId::first_key(start), Some(TokenId::first_key(end))).ok()
}

/// The records in the [`login_range`].
fn logins(system: &LedgerView, time: Micros) -> Result<Vec<(TokenId, LoginRecord)>, StoreFault> {
    let Some(range) = login_range(time) else {
        return Ok(Vec::new());
    };
    let named = |write: StateLeaf| {
        let token = TokenId::of_key(write.key());
        let token = token.ok_or_else(|| system.damaged_leaf(write.index(), "its key names no token"))?;
        Ok((token, document(system, &write, write.key())?))
    };
    let writes = system.state_leaves(&range, Direction::Ascending, system.size())?;
    writes.map(|write| write.and_then(named)).collect()
}

/// The state of the last restore or recovery.
pub(super) fn restore(view: &ReadView) -> Result<Option<RestoreRecord>, StoreFault> {
    view.system().map_or(Ok(None), |system| newest(system, RESTORE_KEY))
}

/// Number of the newest feature that blocks may hold.
pub(super) fn features(view: &ReadView) -> Result<u32, StoreFault> {
    let Some(system) = view.system() else {
        return Ok(0);
    };
    let record: Option<FeaturesRecord> = newest(system, FEATURES_KEY)?;
    Ok(record.unwrap_or_default().newest)
}

/// The nodes of the cluster. Epoch and settings in the row `applied` must agree with the documents.
pub(super) fn registry(view: &ReadView) -> Result<Registry, StoreFault> {
    let Some(system) = view.system() else {
        return Ok(Registry::default());
    };
    let disagrees = |what: &str| view.database.damaged(Table::Meta, rows::APPLIED, what);
    let origin = view.cluster().origin.as_ref().ok_or_else(|| disagrees("it names no origin"))?;
    let cosigners = newest(system, COSIGNERS_KEY)?;
    let (nodes, invitations) = (all(system, NODE_PREFIX)?, all(system, INVITATION_PREFIX)?);
    let registry = Registry::from_documents(origin, nodes, invitations, cosigners);
    if registry.epoch() != view.cluster().epoch {
        return Err(disagrees("its epoch is not that of the cosigner set"));
    }
    if view.cluster().continues.is_some() && registry.cosigners().is_some() {
        return Err(disagrees("it waits for the first transaction, and there is a cosigner set"));
    }
    let settings: Option<SettingsRecord> = newest(system, SETTINGS_KEY)?;
    if settings.is_some_and(|settings| settings != SettingsRecord::from(view.cluster().settings)) {
        return Err(disagrees("its settings are not those of the document"));
    }
    Ok(registry)
}

/// Checks that this version knows every document. A newer version may have written others, whose effect is unknown here.
/// Logins of tokens that have expired are left out: there can be millions, and they have no effect.
pub(super) fn check(view: &ReadView) -> Result<(), StoreFault> {
    let Some(system) = view.system() else {
        return Ok(());
    };
    let before = KeyRange::new(Vec::new(), Some(LOGIN_PREFIX.to_vec())).ok();
    let logins = login_range(system.head().time);
    let after = after_prefix(LOGIN_PREFIX).and_then(|start| KeyRange::new(start, None).ok());
    let leaves = |range| system.state_leaves(range, Direction::Ascending, system.size());
    let scans: Vec<_> = before.iter().chain(&logins).chain(&after).map(leaves).collect::<Result<_, _>>()?;
    for write in scans.into_iter().flatten() {
        let write = write?;
        let StoredContent::Present(content) = system.written(write.index(), write.key())? else {
            return Err(system.damaged_leaf(write.index(), "a document of _system has to be here"));
        };
        check_known(write.key(), &content.value, view.features).map_err(|problem| match problem {
            Unreadable::Malformed(_) => system.damaged_leaf(write.index(), problem),
            Unreadable::Newer(_) => {
                let place = format!("{}, _system, index {}", view.database.path().display(), write.index());
                StoreFault::newer(place, problem)
            }
        })?;
    }
    Ok(())
}

/// The newest document under a key.
pub(super) fn newest<M: Message + Default>(system: &LedgerView, key: &[u8]) -> Result<Option<M>, StoreFault> {
    match system.newest(key)? {
        Some(write) => document(system, &write, key).map(Some),
        None => Ok(None),
    }
}

/// The newest documents under all keys that start with `prefix`.
fn all<M: Message + Default>(system: &LedgerView, prefix: &[u8]) -> Result<Vec<M>, StoreFault> {
    let range = KeyRange::prefix(prefix);
    let writes = system.state_leaves(&range, Direction::Ascending, system.size())?;
    writes.map(|write| write.and_then(|write| document(system, &write, write.key()))).collect()
}

/// The document that a write put.
pub(super) fn document<M: Message + Default>(
    system: &LedgerView,
    write: &StateLeaf,
    key: &[u8],
) -> Result<M, StoreFault> {
    let index = write.index();
    let StoredContent::Present(content) = system.written(index, key)? else {
        return Err(system.damaged_leaf(index, "a document of _system has to be here"));
    };
    M::decode(content.value).map_err(|error| system.damaged_leaf(index, error))
}

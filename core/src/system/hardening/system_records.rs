//! The system records as a client or an auditor has read them, with proofs.

use std::collections::{BTreeMap, BTreeSet};

use prost::{Message, bytes::Bytes};

use super::{
    error::HardeningError,
    record::{HARDENING_KEY, HardeningRecord},
    rules::decode,
    signature::RecordWrite,
    view::SystemView,
};
use crate::{
    hash::Hash,
    name::{ClusterId, ClusterOrigin},
    position::NodeId,
    system::{
        access::{
            CREDENTIAL_PREFIX, CredentialRecord, LEDGER_PREFIX, PRINCIPAL_PREFIX, PrincipalRecord,
            REVOCATION_PREFIX, RevocationRecord,
        },
        login::{ISSUER_PREFIX, IssuerRecord, LOGIN_PREFIX},
        nodes::{INVITATION_PREFIX, InvitationRecord, NODE_PREFIX, NodeRecord},
    },
};

/// The latest revision of each system record, except those of logins and ledgers, which are many and carry no authority.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemRecords {
    origin: ClusterOrigin,
    records: BTreeMap<Bytes, RecordWrite>,
    hardening: Option<HardeningRecord>,
    principals: BTreeMap<String, PrincipalRecord>,
    credentials: BTreeMap<Hash, CredentialRecord>,
    inherited_credentials: BTreeMap<Hash, CredentialRecord>,
    revocations: BTreeSet<Hash>,
    issuers: BTreeMap<String, IssuerRecord>,
    disabled_issuers: BTreeMap<String, IssuerRecord>,
    nodes: BTreeMap<NodeId, NodeRecord>,
    invitations: BTreeMap<NodeId, InvitationRecord>,
}

impl SystemRecords {
    /// The state of a cluster before its first record.
    #[must_use]
    pub const fn new(origin: ClusterOrigin) -> Self {
        Self {
            origin,
            records: BTreeMap::new(),
            hardening: None,
            principals: BTreeMap::new(),
            credentials: BTreeMap::new(),
            inherited_credentials: BTreeMap::new(),
            revocations: BTreeSet::new(),
            issuers: BTreeMap::new(),
            disabled_issuers: BTreeMap::new(),
            nodes: BTreeMap::new(),
            invitations: BTreeMap::new(),
        }
    }

    /// The same records as a restored or recovered cluster sees them before its first transaction.
    ///
    /// # Errors
    /// As [`SystemRecords::put`].
    pub fn continued_by(&self, origin: ClusterOrigin) -> Result<Self, HardeningError> {
        let mut continued = Self::new(origin);
        self.records.values().try_for_each(|write| continued.put(write.clone()))?;
        Ok(continued)
    }

    /// Adds a record, or replaces its previous revision.
    ///
    /// # Errors
    /// [`HardeningError::InvalidRecord`] if it cannot be decoded.
    pub fn put(&mut self, write: RecordWrite) -> Result<(), HardeningError> {
        match &*write.key {
            key if key.starts_with(LOGIN_PREFIX) || key.starts_with(LEDGER_PREFIX) => return Ok(()),
            HARDENING_KEY => self.hardening = Some(decode(&write)?),
            key if key.starts_with(PRINCIPAL_PREFIX) => {
                let record: PrincipalRecord = decode(&write)?;
                self.principals.insert(record.name.clone(), record);
            }
            key if key.starts_with(CREDENTIAL_PREFIX) => self.put_credential(decode(&write)?),
            key if key.starts_with(REVOCATION_PREFIX) => {
                let record: RevocationRecord = decode(&write)?;
                let id =
                    Hash::try_from(&*record.key_id).map_err(|error| HardeningError::invalid(key, error))?;
                self.revocations.insert(id);
            }
            key if key.starts_with(ISSUER_PREFIX) => self.put_issuer(decode(&write)?),
            key if key.starts_with(NODE_PREFIX) => {
                let record: NodeRecord = decode(&write)?;
                if record.cosigner().is_of(&self.origin) {
                    self.nodes.insert(NodeId::new(record.node_id), record);
                }
            }
            key if key.starts_with(INVITATION_PREFIX) => {
                let record: InvitationRecord = decode(&write)?;
                self.invitations.insert(NodeId::new(record.node_id), record);
            }
            _ => {}
        }
        self.records.insert(write.key.clone(), write);
        Ok(())
    }

    fn is_own(&self, cluster_id: &[u8]) -> bool {
        ClusterId::try_from(cluster_id).is_ok_and(|id| self.origin.has_id(&id))
    }

    fn put_credential(&mut self, record: CredentialRecord) {
        if self.is_own(&record.cluster_id) {
            self.inherited_credentials.remove(&record.id());
            self.credentials.insert(record.id(), record);
        } else {
            self.inherited_credentials.insert(record.id(), record);
        }
    }

    fn put_issuer(&mut self, mut record: IssuerRecord) {
        record.disabled |= !self.is_own(&record.cluster_id);
        self.issuers.remove(&record.name);
        self.disabled_issuers.remove(&record.name);
        if !record.rules.is_empty() {
            let issuers = if record.disabled { &mut self.disabled_issuers } else { &mut self.issuers };
            issuers.insert(record.name.clone(), record);
        }
    }

    /// The latest write of a key.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&RecordWrite> {
        self.records.get(key)
    }

    /// Decodes the latest record under a key. A key that was never written gives the default record.
    ///
    /// # Errors
    /// [`HardeningError::InvalidRecord`].
    pub fn record<M: Message + Default>(&self, key: &[u8]) -> Result<M, HardeningError> {
        self.get(key).map_or_else(|| Ok(M::default()), decode)
    }

    /// The latest revision of a key, or 0 if it was never written.
    #[must_use]
    pub fn revision(&self, key: &[u8]) -> u64 {
        self.get(key).map_or(0, |write| write.revision)
    }

    /// The write that would store the next revision of a key.
    #[must_use]
    pub fn next_write(&self, key: &[u8], value: Vec<u8>) -> RecordWrite {
        RecordWrite {
            key: Bytes::copy_from_slice(key),
            revision: self.revision(key).saturating_add(1),
            value: value.into(),
        }
    }

    /// The latest write of every key, in key order.
    pub fn writes(&self) -> impl Iterator<Item = &RecordWrite> {
        self.records.values()
    }

    /// The decoded records.
    #[must_use]
    pub const fn view(&self) -> SystemView<'_> {
        SystemView {
            origin: &self.origin,
            hardening: self.hardening.as_ref(),
            principals: &self.principals,
            credentials: &self.credentials,
            inherited_credentials: &self.inherited_credentials,
            revocations: &self.revocations,
            issuers: &self.issuers,
            disabled_issuers: &self.disabled_issuers,
            nodes: &self.nodes,
            invitations: &self.invitations,
        }
    }
}

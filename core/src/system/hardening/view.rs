//! The state against which administrative changes are built and verified, and the authority of a key in it.

use std::collections::{BTreeMap, BTreeSet};

use super::{error::HardeningError, record::HardeningRecord};
use crate::{
    hash::Hash,
    name::ClusterOrigin,
    position::{Micros, NodeId},
    system::{
        access::{CredentialRecord, Grant, OPERATOR, PrincipalRecord, Right},
        login::IssuerRecord,
        nodes::{InvitationRecord, NodeRecord},
    },
};

/// The system records of one cluster at one point of its log. A replica takes them from its state, and clients and auditors from
/// [proven records](super::SystemRecords), so that all apply the same rules.
#[derive(Debug, Clone, Copy)]
pub struct SystemView<'a> {
    /// The cluster.
    pub origin: &'a ClusterOrigin,
    /// `None` if the cluster is not hardened.
    pub hardening: Option<&'a HardeningRecord>,
    /// The principals, by name.
    pub principals: &'a BTreeMap<String, PrincipalRecord>,
    /// The credentials of this cluster, by ID.
    pub credentials: &'a BTreeMap<Hash, CredentialRecord>,
    /// The credentials of the clusters whose history this one continues. They are not accepted.
    pub inherited_credentials: &'a BTreeMap<Hash, CredentialRecord>,
    /// The keys that were revoked by their ID.
    pub revocations: &'a BTreeSet<Hash>,
    /// The enabled issuers, by name.
    pub issuers: &'a BTreeMap<String, IssuerRecord>,
    /// The issuers that have rules, but are disabled.
    pub disabled_issuers: &'a BTreeMap<String, IssuerRecord>,
    /// The current and former nodes.
    pub nodes: &'a BTreeMap<NodeId, NodeRecord>,
    /// The invitations, including used ones.
    pub invitations: &'a BTreeMap<NodeId, InvitationRecord>,
}

/// Whether these grants allow anything that a hardened cluster accepts only from an administrator key.
#[must_use]
pub fn is_administrative(grants: &[Grant]) -> bool {
    grants.iter().any(|grant| grant.role().allows(Right::Operate) || grant.role().allows(Right::Erase))
}

impl<'a> SystemView<'a> {
    /// The grants of a principal.
    #[must_use]
    pub fn grants(&self, principal: &str) -> &'a [Grant] {
        self.principals.get(principal).map_or(&[], |record| &record.grants)
    }

    /// Whether every write must be signed by its author.
    #[must_use]
    pub fn has_signed_writes(&self) -> bool {
        self.hardening.is_some_and(|hardening| hardening.signed_writes)
    }

    /// The highest node ID that a node or an invitation has taken.
    #[must_use]
    pub fn highest_node_id(&self) -> u64 {
        self.nodes.keys().chain(self.invitations.keys()).max().map_or(0, |id| id.get())
    }

    /// Whether a key was ever revoked, in this cluster or before a restore.
    #[must_use]
    pub fn is_revoked(&self, key: &Hash) -> bool {
        let record = self.credentials.get(key).or_else(|| self.inherited_credentials.get(key));
        record.is_some_and(|record| record.revoked) || self.revocations.contains(key)
    }

    /// The principal for which a key can sign changes of [sealed keys](crate::seal) at `time`. The key must be an administrator key
    /// or a registered credential, because the leader can forge a login.
    ///
    /// # Errors
    /// [`HardeningError::NotListed`] if the key is neither, or [`HardeningError::InvalidKey`].
    pub fn signer(&self, key: &Hash, time: Micros) -> Result<&'a str, HardeningError> {
        let credential = match self.administrator(key, time) {
            Err(error @ HardeningError::NotListed { .. }) => self.credentials.get(key).ok_or(error)?,
            listed => return listed,
        };
        let has_expired = credential.expires_at != 0 && credential.expires_at <= time.get();
        if has_expired || self.is_revoked(key) {
            return Err(HardeningError::InvalidKey { key: *key, principal: credential.principal.clone() });
        }
        Ok(&credential.principal)
    }

    /// The principal for which a key can sign administrative changes at `time`.
    ///
    /// # Errors
    /// [`HardeningError::NotListed`] or [`HardeningError::InvalidKey`].
    pub fn administrator(&self, key: &Hash, time: Micros) -> Result<&'a str, HardeningError> {
        let not_listed = || HardeningError::NotListed { key: *key };
        let hardening = self.hardening.ok_or_else(not_listed)?;
        if hardening.recovery_key_id() == *key {
            return Ok(OPERATOR);
        }
        let principal =
            &hardening.keys.iter().find(|listed| listed.id() == *key).ok_or_else(not_listed)?.principal;
        let is_registered = self.credentials.get(key).is_some_and(|credential| {
            credential.principal == *principal
                && (credential.expires_at == 0 || time.get() < credential.expires_at)
        });
        if self.is_revoked(key) || !(principal == OPERATOR || is_registered) {
            return Err(HardeningError::InvalidKey { key: *key, principal: principal.clone() });
        }
        Ok(principal)
    }
}

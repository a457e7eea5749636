//! What authorises a transaction of `_system`.
//!
//! Records that need no signature are listed here. Every other key needs one, so a kind of record that a later release adds is
//! protected by default.
//!
//! The leader must not be able to use an invitation itself.
//! A leader that saw an invitation's secret could register keys of its own under the reserved ID, and the administrator would then
//! promote them. In a hardened cluster, the secret is therefore the seed of a key with which the new node signs its record. The
//! leader sees only the public key.

use ed25519_dalek::{Signature, Signer as _, SigningKey};
use prost::{Message, bytes::Bytes};

use super::{
    error::HardeningError,
    record::{HARDENING_KEY, HardeningRecord},
    signature::{ADMIN_SIGNATURE_KEY, AdminSignature, RecordWrite, SIGNATURE_LIFETIME, records_subject},
    view::SystemView,
};
use crate::{
    key::read_public_key,
    name::{ClusterId, LedgerName},
    position::{LogIndex, Micros, NodeId},
    system::{
        access::{CLUSTER, LEDGER_PREFIX, OPERATOR, Right},
        epochs::COSIGNERS_KEY,
        frozen::FROZEN_PREFIX,
        login::{IssuerRecord, LOGIN_PREFIX, LoginRecord, LoginStatement, attestations_needed},
        nodes::{INVITATION_PREFIX, NODE_PREFIX, NodeRecord, NodeState, SECRET_LEN, secret_hash},
    },
};

/// A transaction of `_system`, proposed or committed.
#[derive(Debug, Clone, Copy)]
pub struct SystemTransaction<'a> {
    /// Its log index.
    pub index: LogIndex,
    /// The time of its leaf.
    pub time: Micros,
    /// The principal to which it is attributed.
    pub author: &'a str,
    /// Its writes.
    pub writes: &'a [RecordWrite],
}

impl SystemTransaction<'_> {
    fn write(&self, key: &[u8]) -> Option<&RecordWrite> {
        self.writes.iter().find(|write| write.key == key)
    }
}

pub(super) fn decode<M: Message + Default>(write: &RecordWrite) -> Result<M, HardeningError> {
    M::decode(write.value.clone()).map_err(|error| HardeningError::invalid(&write.key, error))
}

fn describe(key: &[u8]) -> String {
    format!("writing the system record \"{}\"", key.escape_ascii())
}

impl SystemView<'_> {
    /// Checks that a transaction has the authority that it needs in this state, which is the one just before it. Returns whether an
    /// administrator signed it.
    ///
    /// # Errors
    /// [`HardeningError`].
    pub fn authorise(&self, transaction: &SystemTransaction<'_>) -> Result<bool, HardeningError> {
        let next: Option<HardeningRecord> = transaction.write(HARDENING_KEY).map(decode).transpose()?;
        if self.nodes.is_empty() {
            return self.check_bootstrap(next.as_ref()).map(|()| false);
        }
        // A running cluster has no administrator keys yet, so the record that hardens it is signed by one of its own keys.
        let Some(hardening) = self.hardening.or(next.as_ref()) else {
            return Ok(false);
        };
        let view = SystemView { hardening: Some(hardening), ..*self };
        let Some(signature) = transaction.write(ADMIN_SIGNATURE_KEY) else {
            return view.check_unsigned(transaction).map(|()| false);
        };
        let signature = view.check_signed(transaction, signature)?;
        match (self.hardening, &next) {
            (None, Some(first)) => self.check_first(first, transaction.index)?,
            (Some(current), Some(next)) => check_amendment(current, next, &signature)?,
            (_, None) => {}
        }
        Ok(true)
    }

    /// Before a new or restored cluster has nodes, no administrator can have signed anything. Each node compares that transaction
    /// with its cluster file instead.
    fn check_bootstrap(&self, next: Option<&HardeningRecord>) -> Result<(), HardeningError> {
        match (self.hardening, next) {
            (None, _) => Ok(()),
            (Some(inherited), Some(next))
                if inherited.signed_ledgers == next.signed_ledgers
                    && (next.signed_writes || !inherited.signed_writes) =>
            {
                Ok(())
            }
            (Some(_), _) => Err(HardeningError::NotContinued),
        }
    }

    fn check_first(&self, first: &HardeningRecord, index: LogIndex) -> Result<(), HardeningError> {
        if first.hardened_at != index.get() || first.last_unsigned_node != self.highest_node_id() {
            return Err(HardeningError::OtherChange);
        }
        // Such a change was not signed, and the leader could complete it after the cluster is hardened.
        match self
            .nodes
            .values()
            .find(|node| matches!(node.standing(), NodeState::Joining | NodeState::Leaving))
        {
            Some(node) => Err(HardeningError::MembershipChanging { node: node.node_id }),
            None => Ok(()),
        }
    }

    fn check_signed(
        &self,
        transaction: &SystemTransaction<'_>,
        write: &RecordWrite,
    ) -> Result<AdminSignature, HardeningError> {
        let signature: AdminSignature = decode(write)?;
        if signature.encode_to_vec() != write.value {
            return Err(HardeningError::invalid(&write.key, "its encoding is not canonical"));
        }
        let subject = records_subject(write.revision, transaction.writes);
        let key = signature.verify(&self.origin.ledger(&LedgerName::system()), &subject)?;
        if transaction.time.get() > signature.signed_at.saturating_add(SIGNATURE_LIFETIME) {
            return Err(HardeningError::Expired);
        }
        let principal = self.administrator(&key, transaction.time)?;
        if ![CLUSTER, principal].contains(&transaction.author) {
            return Err(HardeningError::OtherAuthor {
                author: transaction.author.to_owned(),
                principal: principal.to_owned(),
            });
        }
        for write in transaction.writes {
            let right = right_for(&write.key);
            if principal != OPERATOR && !self.grants(principal).iter().any(|grant| grant.role().allows(right))
            {
                return Err(HardeningError::NotGranted {
                    principal: principal.to_owned(),
                    action: describe(&write.key),
                });
            }
        }
        // The signature does not cover the set, so a leader could otherwise start an epoch with any signed change.
        let changes_nodes = transaction.writes.iter().any(|write| write.key.starts_with(NODE_PREFIX));
        if transaction.write(COSIGNERS_KEY).is_some() && !changes_nodes {
            return Err(HardeningError::OtherChange);
        }
        Ok(signature)
    }

    fn check_unsigned(&self, transaction: &SystemTransaction<'_>) -> Result<(), HardeningError> {
        for write in transaction.writes {
            let is_allowed = match &*write.key {
                COSIGNERS_KEY => transaction.writes.iter().any(|write| self.completes_removal(write)),
                key if key.starts_with(NODE_PREFIX) => {
                    self.completes_removal(write) || self.is_invited(&decode(write)?)
                }
                key if key.starts_with(LOGIN_PREFIX) => self.is_permitted_login(key, &decode(write)?)?,
                key => key.starts_with(LEDGER_PREFIX),
            };
            if !is_allowed {
                return Err(HardeningError::SignatureRequired { action: describe(&write.key) });
            }
        }
        Ok(())
    }

    /// Whether a write removes a node that an administrator has marked as leaving.
    fn completes_removal(&self, write: &RecordWrite) -> bool {
        write.key.starts_with(NODE_PREFIX)
            && decode::<NodeRecord>(write).is_ok_and(|record| {
                let before = self.nodes.get(&NodeId::new(record.node_id)).map(NodeRecord::standing);
                before == Some(NodeState::Leaving) && record.standing() == NodeState::Removed
            })
    }

    /// Whether this is the first record of a node, signed with the key of its invitation.
    fn is_invited(&self, record: &NodeRecord) -> bool {
        let id = NodeId::new(record.node_id);
        let hardening = self.hardening.filter(|hardening| record.node_id > hardening.last_unsigned_node);
        let cluster = hardening.and_then(|hardening| ClusterId::try_from(&*hardening.cluster_id).ok());
        let (Some(cluster), Some(invitation), Some(key)) =
            (cluster, self.invitations.get(&id), InvitationKey::signer_of(record))
        else {
            return false;
        };
        !self.nodes.contains_key(&id)
            && record.standing() == NodeState::Joining
            && *invitation.secret_hash == *secret_hash(&cluster, id, &key).as_bytes()
    }

    /// Replicas cannot verify a token, but they confine a login to the principals that an administrator gave its issuer. With signed
    /// writes, a majority of the nodes must also have verified it.
    fn is_permitted_login(&self, key: &[u8], login: &LoginRecord) -> Result<bool, HardeningError> {
        if login.is_announcement() {
            return Ok(true);
        }
        let has_rules = |issuer: &&IssuerRecord| login.principals().all(|name| issuer.has_rule_for(name));
        let Some(issuer) = self.issuers.get(&login.issuer).filter(has_rules) else { return Ok(false) };
        if self.has_signed_writes() {
            let found = LoginStatement::new(key, login, issuer).attesters(&login.attestations, self.nodes);
            let needed = attestations_needed(self.nodes);
            if found < needed {
                return Err(HardeningError::TooFewAttestations { found, needed });
            }
        }
        Ok(true)
    }
}

fn check_amendment(
    current: &HardeningRecord,
    next: &HardeningRecord,
    signature: &AdminSignature,
) -> Result<(), HardeningError> {
    if next.recovery_key != current.recovery_key && signature.public_key != current.recovery_key {
        return Err(HardeningError::RecoveryKey);
    }
    if current.signed_writes && !next.signed_writes {
        return Err(HardeningError::invalid(
            HARDENING_KEY,
            "signed_writes is never cleared: repeat the change with a current release of the client",
        ));
    }
    if next.hardened_at != current.hardened_at || next.last_unsigned_node != current.last_unsigned_node {
        return Err(HardeningError::invalid(
            HARDENING_KEY,
            "hardened_at and last_unsigned_node never change",
        ));
    }
    Ok(())
}

fn right_for(key: &[u8]) -> Right {
    let is_operational = [COSIGNERS_KEY, ADMIN_SIGNATURE_KEY].contains(&key)
        || [NODE_PREFIX, INVITATION_PREFIX, FROZEN_PREFIX].iter().any(|prefix| key.starts_with(prefix));
    if is_operational { Right::Operate } else { Right::Administer }
}

const CONTEXT: &[u8] = b"quorate-registration/v1\n";

/// The key that an invitation's secret seeds.
#[derive(Debug)]
pub struct InvitationKey(SigningKey);

impl InvitationKey {
    /// Derives the key.
    #[must_use]
    pub fn new(secret: &[u8; SECRET_LEN]) -> Self {
        Self(SigningKey::from_bytes(secret))
    }

    /// The public key, which the cluster receives in place of the secret.
    #[must_use]
    pub fn public_key(&self) -> [u8; SECRET_LEN] {
        self.0.verifying_key().to_bytes()
    }

    /// Sets a record's `invitation_secret` to the public key and its signature of the other fields.
    #[must_use]
    pub fn sign(&self, record: NodeRecord) -> NodeRecord {
        let signature = self.0.sign(&message(&record)).to_bytes();
        let proof = [self.public_key().as_slice(), &signature].concat();
        NodeRecord { invitation_secret: proof.into(), ..record }
    }

    /// Returns the public key that signed a record, or `None` if the record has no valid signature.
    #[must_use]
    pub fn signer_of(record: &NodeRecord) -> Option<[u8; SECRET_LEN]> {
        let (public_key, signature) = record.invitation_secret.split_first_chunk::<SECRET_LEN>()?;
        let signature = Signature::from_slice(signature).ok()?;
        read_public_key(public_key).ok()?.verify_strict(&message(record), &signature).ok()?;
        Some(*public_key)
    }
}

fn message(record: &NodeRecord) -> Vec<u8> {
    let unsigned = NodeRecord { invitation_secret: Bytes::new(), ..record.clone() };
    [CONTEXT, &unsigned.encode_to_vec()].concat()
}

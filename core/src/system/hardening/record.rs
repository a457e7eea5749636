//! The system record `hardening`.

use std::collections::BTreeSet;

use prost::{Message, bytes::Bytes};

use super::{error::HardeningError, signature::AdminPublicKey};
use crate::{
    hash::Hash,
    name::{ClusterId, LedgerName},
    system::access::{Grant, OPERATOR, Role, covers_ledger, credential_id, validate_principal},
};

/// The key of the [`HardeningRecord`].
pub const HARDENING_KEY: &[u8] = b"hardening";
/// The maximum number of administrator keys.
pub const MAX_ADMIN_KEYS: usize = 1_024;
/// The maximum number of names and patterns of signed ledgers.
pub const MAX_SIGNED_LEDGERS: usize = 1_024;
/// The maximum number of keys and issuers that are declared unsigned.
pub const MAX_UNSIGNED: usize = 4_096;

/// The complete list of keys that can sign administrative changes.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct HardeningRecord {
    /// The ID of the cluster, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster_id: Bytes,
    /// The keys. Each has only the rights of its principal, and none once it is revoked.
    #[prost(message, repeated, tag = "2")]
    pub keys: Vec<AdminKey>,
    /// A public key whose secret is kept offline. It has every right, cannot be revoked, and alone can replace itself.
    #[prost(bytes = "bytes", tag = "3")]
    pub recovery_key: Bytes,
    /// The ledgers that accept only signed writes: names, or name prefixes followed by `*`.
    #[prost(string, repeated, tag = "4")]
    pub signed_ledgers: Vec<String>,
    /// The log index of the transaction that hardened a running cluster, or 0 if the cluster was created hardened. The
    /// administrator signs it, so that a leader can insert nothing after the state that the administrator reviewed.
    #[prost(uint64, tag = "5")]
    pub hardened_at: u64,
    /// The highest node ID that was taken when a running cluster was hardened. Invitations up to it were not signed, and are void.
    #[prost(uint64, tag = "6")]
    pub last_unsigned_node: u64,
    /// Whether replicas require every write to be signed by its author, and every login to be attested. It is never cleared.
    #[prost(bool, tag = "7")]
    pub signed_writes: bool,
    /// The IDs of the registered keys that write without a signature, and therefore cannot confer trust.
    #[prost(bytes = "bytes", repeated, tag = "8")]
    pub unsigned_keys: Vec<Bytes>,
    /// The names of the issuers whose logins and certificates do so.
    #[prost(string, repeated, tag = "9")]
    pub unsigned_issuers: Vec<String>,
}

/// A key that can sign administrative changes.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AdminKey {
    /// The DER of a `SubjectPublicKeyInfo`.
    #[prost(bytes = "bytes", tag = "1")]
    pub public_key: Bytes,
    /// The principal to which the key is registered, or `operator` for the key of an operator certificate.
    #[prost(string, tag = "2")]
    pub principal: String,
}

impl AdminKey {
    /// The key of an operator certificate.
    #[must_use]
    pub fn operator(public_key: impl Into<Bytes>) -> Self {
        Self { public_key: public_key.into(), principal: OPERATOR.to_owned() }
    }

    /// The [ID](credential_id) of the key.
    #[must_use]
    pub fn id(&self) -> Hash {
        credential_id(&self.public_key)
    }
}

impl HardeningRecord {
    /// The [ID](credential_id) of the recovery key.
    #[must_use]
    pub fn recovery_key_id(&self) -> Hash {
        credential_id(&self.recovery_key)
    }

    /// Whether a ledger accepts only signed writes.
    #[must_use]
    pub fn requires_signatures(&self, ledger: &LedgerName) -> bool {
        self.signed_ledgers.iter().any(|pattern| covers_ledger(pattern, ledger))
    }

    /// Whether a registered key is declared unsigned.
    #[must_use]
    pub fn is_unsigned_key(&self, key: &Hash) -> bool {
        self.unsigned_keys.iter().any(|declared| **declared == *key.as_bytes())
    }

    /// Whether an issuer is declared unsigned.
    #[must_use]
    pub fn is_unsigned_issuer(&self, name: &str) -> bool {
        self.unsigned_issuers.iter().any(|declared| declared == name)
    }

    /// Checks the form of the record, and that it is for this cluster.
    ///
    /// # Errors
    /// [`HardeningError::InvalidRecord`] or [`HardeningError::KeyType`].
    pub fn validate(&self, cluster: &ClusterId) -> Result<(), HardeningError> {
        let invalid = |problem: String| HardeningError::invalid(HARDENING_KEY, problem);
        if *self.cluster_id != *cluster.as_bytes() {
            return Err(invalid(format!("cluster_id is not that of this cluster, {cluster}")));
        }
        if !(1..=MAX_ADMIN_KEYS).contains(&self.keys.len()) {
            return Err(invalid(format!("it must list 1 to {MAX_ADMIN_KEYS} keys, not {}", self.keys.len())));
        }
        if self.signed_ledgers.len() > MAX_SIGNED_LEDGERS {
            return Err(invalid(format!(
                "it can list at most {MAX_SIGNED_LEDGERS} signed ledgers: use a pattern such as `trail-*`"
            )));
        }
        let declared = self.unsigned_keys.len().saturating_add(self.unsigned_issuers.len());
        if declared > MAX_UNSIGNED {
            return Err(invalid(format!("it can declare at most {MAX_UNSIGNED} keys and issuers unsigned")));
        }
        if declared > 0 && !self.signed_writes {
            return Err(invalid("unsigned keys and issuers require signed_writes".to_owned()));
        }
        if self.unsigned_keys.iter().any(|key| Hash::try_from(&**key).is_err()) {
            return Err(invalid("the ID of an unsigned key has 32 bytes".to_owned()));
        }
        AdminPublicKey::parse(&self.recovery_key)?;
        let mut seen = BTreeSet::from([&self.recovery_key]);
        for key in &self.keys {
            AdminPublicKey::parse(&key.public_key)?;
            if key.principal != OPERATOR {
                validate_principal(&key.principal).map_err(|error| invalid(error.to_string()))?;
            }
            if !seen.insert(&key.public_key) {
                return Err(invalid(format!(
                    "key {} is listed twice, or is also the recovery key",
                    key.id()
                )));
            }
        }
        for pattern in &self.signed_ledgers {
            Grant::new(Role::Writer, pattern).validate().map_err(|error| invalid(error.to_string()))?;
            if pattern.starts_with('_') {
                return Err(invalid(format!(
                    "ledger {pattern} is internal, and nodes must be able to write to it"
                )));
            }
        }
        Ok(())
    }
}

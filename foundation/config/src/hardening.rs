//! The section `[hardening]` of a cluster file: the administrator keys with which a hardened cluster starts.
//!
//! Nodes use it only for the cluster's first transaction. From then on, the keys in `_system` count.

use bytes::Bytes;
use quorate_core::{
    name::ClusterId,
    system::hardening::{AdminKey, AdminPublicKey, HardeningRecord},
};
use serde::{Deserialize, Serialize};

use crate::ValidationError;

/// The section as it is written. Each key is a `SubjectPublicKeyInfo` in hex digits.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HardeningFile {
    /// The public key of the certificate in the directory `operator`.
    pub operator_key: String,
    /// The public key of the certificate in the directory `recovery`.
    pub recovery_key: String,
    /// Whether the cluster starts with signed writes. Files of release 0.3.0 lack it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub signed_writes: bool,
}

/// The same section, validated.
#[derive(Debug, Clone)]
pub struct InitialKeys {
    pub operator_key: Bytes,
    pub recovery_key: Bytes,
    pub signed_writes: bool,
}

impl InitialKeys {
    pub(crate) fn from_file(file: &HardeningFile) -> Result<Self, ValidationError> {
        let operator_key = public_key("hardening.operator_key", &file.operator_key)?;
        let recovery_key = public_key("hardening.recovery_key", &file.recovery_key)?;
        if operator_key == recovery_key {
            return Err(ValidationError::rule(
                "hardening.recovery_key must differ from hardening.operator_key",
            ));
        }
        Ok(Self { operator_key, recovery_key, signed_writes: file.signed_writes })
    }

    pub(crate) fn to_file(&self) -> HardeningFile {
        HardeningFile {
            operator_key: hex::encode(&self.operator_key),
            recovery_key: hex::encode(&self.recovery_key),
            signed_writes: self.signed_writes,
        }
    }

    /// The record that the cluster's first transaction writes.
    #[must_use]
    pub fn record(&self, cluster: &ClusterId, signed_ledgers: Vec<String>) -> HardeningRecord {
        HardeningRecord {
            cluster_id: Bytes::copy_from_slice(cluster.as_bytes()),
            keys: vec![AdminKey::operator(self.operator_key.clone())],
            recovery_key: self.recovery_key.clone(),
            signed_ledgers,
            signed_writes: self.signed_writes,
            ..HardeningRecord::default()
        }
    }
}

fn public_key(field: &str, text: &str) -> Result<Bytes, ValidationError> {
    let key = hex::decode(text).map_err(|error| ValidationError::value(field, error))?;
    AdminPublicKey::parse(&key).map_err(|error| ValidationError::value(field, error))?;
    Ok(key.into())
}

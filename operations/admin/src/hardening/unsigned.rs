//! Which credentials can be declared unsigned, and which have to be.

use std::collections::BTreeSet;

use quorate_client::{Bytes, Micros};
use quorate_core::key::can_sign;
use quorate_core::system::access::{ACCESS_KEY, ANONYMOUS, AccessRecord, CredentialRecord, Right};
use quorate_core::system::hardening::{HardeningRecord, SystemRecords, SystemView};

use super::error::HardenError;
use super::keys::{KeyReference, valid_keys};
use crate::access::AccessError;

/// The keys and issuers that an administrator names in a declaration.
#[derive(Debug, Clone, Default)]
pub struct Credentials {
    /// Registered keys.
    pub keys: Vec<KeyReference>,
    /// The names of issuers.
    pub issuers: Vec<String>,
}

impl Credentials {
    pub(super) fn declare(
        &self,
        view: SystemView<'_>,
        record: &mut HardeningRecord,
    ) -> Result<(), HardenError> {
        let signers = signers(view);
        for reference in &self.keys {
            let id = reference.id(view)?;
            let refused = |problem: String| Err(HardenError::CannotBeUnsigned { key: id, problem });
            match view.credentials.get(&id) {
                _ if view.is_revoked(&id) => return refused("it was revoked".to_owned()),
                None => return refused("it is not registered to a principal".to_owned()),
                Some(CredentialRecord { principal, .. }) if signers.contains(principal.as_str()) => {
                    return refused(format!("{principal} writes only with a signing key"));
                }
                Some(_) if record.is_unsigned_key(&id) => {}
                Some(_) => record.unsigned_keys.push(Bytes::copy_from_slice(id.as_bytes())),
            }
        }
        for name in &self.issuers {
            check_issuer(view, name)?;
            if !record.is_unsigned_issuer(name) {
                record.unsigned_issuers.push(name.clone());
            }
        }
        Ok(())
    }

    pub(super) fn withdraw(
        &self,
        view: SystemView<'_>,
        record: &mut HardeningRecord,
    ) -> Result<(), HardenError> {
        for reference in &self.keys {
            let id = reference.id(view)?;
            record.unsigned_keys.retain(|declared| **declared != *id.as_bytes());
        }
        for name in &self.issuers {
            if !record.is_unsigned_issuer(name) {
                check_issuer(view, name)?;
            }
            record.unsigned_issuers.retain(|declared| declared != name);
        }
        Ok(())
    }
}

fn check_issuer(view: SystemView<'_>, name: &str) -> Result<(), HardenError> {
    let exists = view.issuers.contains_key(name) || view.disabled_issuers.contains_key(name);
    exists.then_some(()).ok_or_else(|| AccessError::UnknownIssuer(name.to_owned()).into())
}

/// The principals that have a signing key. They keep its rules, so no declaration applies to them.
fn signers(view: SystemView<'_>) -> BTreeSet<&str> {
    view.credentials
        .values()
        .filter(|key| key.demands_signatures())
        .map(|key| key.principal.as_str())
        .collect()
}

/// Whether a principal may write to some ledger.
pub(crate) fn may_write(records: &SystemRecords, principal: &str) -> bool {
    let view = records.view();
    let mut grants = view.grants(principal).iter().chain(view.grants(ANONYMOUS));
    grants.any(|grant| grant.role().allows(Right::Write))
        || !records.record::<AccessRecord>(ACCESS_KEY).is_ok_and(|access| access.closed)
}

/// The valid keys that may write without a signature until the cluster has signed writes.
pub(super) fn writing_keys(records: &SystemRecords, now: Micros) -> Vec<&CredentialRecord> {
    let signers = signers(records.view());
    valid_keys(records.view(), now)
        .filter(|key| !signers.contains(key.principal.as_str()) && may_write(records, &key.principal))
        .collect()
}

/// The valid keys that may write, and whose signatures replicas cannot verify, such as RSA and P-384 keys.
pub fn keys_that_cannot_sign(records: &SystemRecords, now: Micros) -> Vec<&CredentialRecord> {
    writing_keys(records, now).into_iter().filter(|key| !can_sign(&key.public_key)).collect()
}

//! Builds, finds and revokes credentials.

use std::collections::BTreeMap;

use quorate_client::{Access, AccessChange, Bytes, Credential};
use quorate_core::system::access::credential_id;

/// A credential for a public key (DER SubjectPublicKeyInfo). It does not expire, and is not a signing key.
pub fn credential(principal: &str, public_key: Vec<u8>) -> Credential {
    Credential {
        id: Bytes::copy_from_slice(credential_id(&public_key).as_bytes()),
        principal: principal.to_owned(),
        public_key: public_key.into(),
        ..Credential::default()
    }
}

/// The keys and logins of this cluster, followed by the keys of the cluster that it was restored from.
pub(super) fn all_keys(access: &Access) -> impl Iterator<Item = &Credential> {
    access.credentials.iter().chain(&access.inherited_credentials)
}

/// Revokes the selected keys. A login is listed once for each of its principals, but has one key.
pub(crate) fn without_keys(now: &Access, is_gone: impl Fn(&Credential) -> bool) -> AccessChange {
    let gone: BTreeMap<_, _> =
        all_keys(now).filter(|key| !key.revoked && is_gone(key)).map(|key| (&key.id, key)).collect();
    let credentials = gone.into_values().map(|key| Credential { revoked: true, ..key.clone() }).collect();
    AccessChange { credentials, ..AccessChange::default() }
}

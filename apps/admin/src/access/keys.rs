//! Registers public keys.

use quorate_client::{Access, AccessChange, Bytes, Client, Credential, Grant, Micros};
use quorate_core::access::credential_id;
use quorate_core::text::restore;
use x509_parser::error::{PEMError, X509Error};
use x509_parser::nom;

use super::error::AccessError;
use super::grants::{grants_of, with_grant};
use super::retry::change;

/// Whether the cluster accepts a registered key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyState {
    /// The key is accepted.
    Valid,
    /// The key has reached its expiry time.
    Expired,
    /// An administrator revoked the key.
    Revoked,
}

impl KeyState {
    /// The state of a key at the time `now`.
    pub fn of(key: &Credential, now: Micros) -> Self {
        match key.expires_at {
            _ if key.revoked => Self::Revoked,
            at if at != 0 && at <= now.get() => Self::Expired,
            _ => Self::Valid,
        }
    }
}

/// A credential for a public key (DER SubjectPublicKeyInfo). It does not expire, and is not a signing key.
pub fn credential(principal: &str, public_key: Vec<u8>) -> Credential {
    Credential {
        id: Bytes::copy_from_slice(credential_id(&public_key).as_bytes()),
        principal: principal.to_owned(),
        public_key: public_key.into(),
        ..Credential::default()
    }
}

/// Registers a key. With `first_grant`, its principal must be new, and gets that role in the same transaction. Otherwise
/// the principal must already have a role.
pub async fn add_key(
    client: &Client,
    credential: &Credential,
    first_grant: Option<&Grant>,
) -> Result<Access, AccessError> {
    let name = &credential.principal;
    change(client, |now| {
        if now.credentials.contains(credential) {
            return Ok(AccessChange::default());
        }
        refuse_other_owner(&now.credentials, credential)?;
        let change = match first_grant {
            Some(_) if !grants_of(now, name).is_empty() => {
                return Err(AccessError::PrincipalExists(name.clone()));
            }
            Some(grant) => with_grant(now, name, grant),
            None if grants_of(now, name).is_empty() => return Err(AccessError::NoGrants(name.clone())),
            None => AccessChange::default(),
        };
        Ok(AccessChange { credentials: vec![credential.clone()], ..change })
    })
    .await
}

/// A key belongs to one principal. Registering it again for the same one changes when it expires.
fn refuse_other_owner(known: &[Credential], new: &Credential) -> Result<(), AccessError> {
    match known.iter().find(|key| key.id == new.id && key.principal != new.principal) {
        Some(key) => Err(AccessError::KeyInUse { owner: key.principal.clone() }),
        None => Ok(()),
    }
}

/// A file contains neither a certificate nor a public key.
#[derive(Debug, thiserror::Error)]
pub enum PublicKeyError {
    /// The file is not PEM.
    #[error(transparent)]
    Pem(#[from] nom::Err<PEMError>),
    /// The certificate is malformed.
    #[error(transparent)]
    Certificate(#[from] nom::Err<X509Error>),
    /// The PEM block has another label.
    #[error("it holds a {0}, not a certificate")]
    Label(String),
}

/// Extracts the public key from a PEM certificate or a PEM public key.
pub fn public_key_from_pem(file: &[u8]) -> Result<Vec<u8>, PublicKeyError> {
    let (_, pem) = x509_parser::pem::parse_x509_pem(&restore(file))?;
    match pem.label.as_str() {
        "PUBLIC KEY" => Ok(pem.contents),
        "CERTIFICATE" => Ok(pem.parse_x509()?.public_key().raw.to_vec()),
        _ => Err(PublicKeyError::Label(pem.label)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_one_owner() {
        let key = |principal: &str| Credential { principal: principal.into(), ..Credential::default() };
        assert!(refuse_other_owner(&[key("a")], &key("a")).is_ok());
        assert!(refuse_other_owner(&[key("a")], &key("b")).unwrap_err().to_string().contains("belongs to a"));
    }
}

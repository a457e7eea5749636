//! The key or certificate behind a signature, and the names by which it is searched and untrusted.

use std::fmt;

use quorate_core::hash::Hash;
use quorate_signature::PublicKey;
use rustls_pki_types::SubjectPublicKeyInfoDer;
use rustls_pki_types::pem::PemObject as _;
use serde::{Deserialize, Serialize};

use super::certificate::Certificate;
use crate::error::Error;

/// A public key, possibly within a certificate.
#[derive(Debug, Clone)]
pub struct Credential {
    key: PublicKey,
    pub(crate) certificate: Option<Certificate>,
}

/// A signer, written `key:HEX` or `identity:NAME`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SignerId(String);

impl SignerId {
    /// The key with this [ID](PublicKey::id).
    pub fn key(id: Hash) -> Self {
        Self(format!("key:{id}"))
    }

    /// An email address, URI or username, in any letter case and from any issuer, so that no other spelling escapes an untrust.
    pub fn identity(name: &str) -> Self {
        Self(format!("identity:{}", name.trim().to_lowercase()))
    }
}

impl fmt::Display for SignerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<PublicKey> for Credential {
    fn from(key: PublicKey) -> Self {
        Self { key, certificate: None }
    }
}

impl Credential {
    pub(crate) fn from_certificate(der: &[u8]) -> Result<Self, Error> {
        Certificate::parse(der).map(|(certificate, key)| Self { key, certificate: Some(certificate) })
    }

    /// The public key.
    pub const fn key(&self) -> &PublicKey {
        &self.key
    }

    /// The email address, URI or username that the certificate states.
    pub fn identity(&self) -> Option<&str> {
        self.certificate.as_ref()?.identity.as_ref().map(|(_, name)| name.as_str())
    }

    /// The OIDC issuer that the certificate states.
    pub fn issuer(&self) -> Option<&str> {
        self.certificate.as_ref()?.issuer.as_deref()
    }

    /// The repository that the certificate states as the source of the build.
    pub fn source_repository(&self) -> Option<&str> {
        self.certificate.as_ref()?.source_repository.as_deref()
    }

    /// The git ref that the certificate states as the source of the build.
    pub fn source_ref(&self) -> Option<&str> {
        self.certificate.as_ref()?.source_ref.as_deref()
    }

    pub(crate) fn is(&self, signer: &SignerId) -> bool {
        self.ids().any(|id| id == *signer)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = SignerId> {
        std::iter::once(SignerId::key(self.key.id())).chain(self.identity().map(SignerId::identity))
    }
}

impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.identity() {
            Some(identity) => write!(f, "{identity} (issuer {})", self.issuer().unwrap_or("unknown")),
            None => write!(f, "key {}", self.key.id()),
        }
    }
}

/// Parses a PEM file such as `cosign.pub`.
pub fn read_public_key(file: &[u8]) -> Result<PublicKey, Error> {
    let text = quorate_core::text::restore(file);
    match SubjectPublicKeyInfoDer::pem_slice_iter(&text).collect::<Vec<_>>().as_slice() {
        [Ok(der)] => PublicKey::from_der(der).map_err(|error| Error::invalid("public key", error)),
        _ => Err(Error::invalid(
            "public key",
            "expected one PEM block of type PUBLIC KEY; `cosign public-key --key KEY` prints it",
        )),
    }
}

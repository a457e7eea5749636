//! Signs administrative changes with the key that the client presents in TLS handshakes.

use std::sync::Arc;

use quorate_core::hardening::{AdminSignature, HardeningError};
use quorate_core::hash::Hash;
use quorate_core::name::Origin;
use quorate_core::position::Micros;
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};

use crate::error::{ConfigError, Error};

const SCHEMES: [SignatureScheme; 2] = [SignatureScheme::ED25519, SignatureScheme::ECDSA_NISTP256_SHA256];

/// Asks the TLS settings for the key each time, so that it follows a renewed certificate.
#[derive(Debug)]
pub(crate) struct AdminSigner(Option<Arc<dyn ResolvesClientCert>>);

impl AdminSigner {
    pub(crate) fn new(tls: Option<&ClientConfig>) -> Self {
        Self(tls.map(|tls| Arc::clone(&tls.client_auth_cert_resolver)))
    }

    fn identity(&self) -> Option<Arc<CertifiedKey>> {
        self.0.as_ref()?.resolve(&[], &SCHEMES)
    }

    /// The DER of the key's `SubjectPublicKeyInfo`.
    pub(crate) fn public_key(&self) -> Option<Vec<u8>> {
        Some(self.identity()?.key.public_key()?.to_vec())
    }

    pub(crate) fn sign(&self, origin: &Origin, now: Micros, subject: &Hash) -> Result<AdminSignature, Error> {
        let identity = self.identity().ok_or_else(|| {
            Error::denied(
                "operator_only",
                "this change must be signed: use an operator certificate or an administrator's API key",
            )
        })?;
        let unusable = |problem: String| Error::from(ConfigError::Tls { what: "client key", problem });
        let (Some(signer), Some(public_key)) =
            (identity.key.choose_scheme(&SCHEMES), identity.key.public_key())
        else {
            return Err(unusable(HardeningError::KeyType.to_string()));
        };
        AdminSignature::sign(origin, now, subject, &public_key, |message| signer.sign(message))
            .map_err(|error| unusable(error.to_string()))
    }
}

//! The settings of a public ledger as one file, which its owner publishes at any URL.
//!
//! Readers learn the fingerprint of its trust policy through another channel. It pins everything that responses are verified with,
//! so a changed file can at worst lead them to a server whose responses are stale or rejected.

use std::path::Path;

use quorate_client::files::{FileError, create_directory, publish, read_text};
use quorate_client::{Hash, Policy};
use quorate_core::name::{LedgerName, Origin};
use quorate_core::policy::PolicyFileError;
use serde::{Deserialize, Serialize};

use crate::context::{Context, endpoint_list};
use crate::http::{self, HttpError};

const MAX_REDIRECTIONS: usize = 5;

/// Everything that is needed to read and verify a public ledger. None of it is secret.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PublicLedger {
    /// The addresses of the nodes.
    pub endpoints: Vec<String>,
    /// The CA certificates of the nodes, in PEM.
    pub cacert: String,
    /// The trust policy of the ledger.
    pub policy: String,
}

/// The settings of a public ledger cannot be used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum PublicLedgerError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("it is not a file of `quorate policy publish`: {0}")]
    Json(#[from] serde_json::Error),
    #[error("its policy: {0}")]
    Policy(#[from] PolicyFileError),
    #[error("its policy names no ledger")]
    NoLedger,
    #[error("its policy does not have the given fingerprint")]
    Fingerprint,
}

impl PublicLedger {
    /// Reads the settings from an HTTP or HTTPS URL, or from a file.
    pub async fn fetch(location: &str) -> Result<Self, PublicLedgerError> {
        if ["https://", "http://"].iter().any(|scheme| location.starts_with(scheme)) {
            return Ok(http::json(http::client(MAX_REDIRECTIONS)?.get(location)).await?);
        }
        Ok(serde_json::from_str(&read_text(Path::new(location))?)?)
    }

    /// Checks the fingerprint, writes the policy and the CA certificates to `directory`, and returns a context that uses them.
    pub fn install(
        &self,
        fingerprint: &Hash,
        directory: &Path,
    ) -> Result<(Context, LedgerName), PublicLedgerError> {
        // The fingerprint does not cover administrators.
        let policy = Policy::parse(&self.policy)?.with_administrators([]);
        if policy.fingerprint() != *fingerprint {
            return Err(PublicLedgerError::Fingerprint);
        }
        let origin = policy.logs().first().and_then(|log| Origin::parse(log.key().name()).ok());
        let ledger = origin.ok_or(PublicLedgerError::NoLedger)?.ledger().clone();
        let (policy_file, cacert) =
            (directory.join(format!("{ledger}.policy")), directory.join("authority.crt"));
        create_directory(directory)?;
        publish(&policy_file, &policy.to_bytes())?;
        publish(&cacert, self.cacert.as_bytes())?;
        let endpoints = endpoint_list(&self.endpoints);
        Ok((
            Context {
                endpoints,
                policy: vec![policy_file],
                cacert: Some(cacert),
                ledger: Some(ledger.clone()),
                ..Context::default()
            },
            ledger,
        ))
    }
}

/// Only the certificates of a PEM file, which may hold a private key too.
pub fn certificates_in(pem: &str) -> String {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    let bodies = pem.split(BEGIN).skip(1).filter_map(|rest| rest.split_once(END));
    bodies.fold(String::new(), |all, (body, _)| format!("{all}{BEGIN}{body}{END}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_key_beside_the_certificate_is_not_published() {
        let certificate = "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n";
        let key = "-----BEGIN PRIVATE KEY-----\nBB==\n-----END PRIVATE KEY-----\n";
        assert_eq!(certificates_in(&[key, certificate, key, certificate].concat()), certificate.repeat(2));
    }
}

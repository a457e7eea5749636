//! TLS settings of a client: which authorities it trusts, and its own certificate.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::text::restore;
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::ring::default_provider;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, SignatureScheme};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use zeroize::Zeroizing;

use crate::api_key::ApiKey;
use crate::error::{ConfigError, Error};

/// The contents of PEM files.
#[derive(Clone, Default)]
pub(crate) struct TlsFiles {
    /// Certificates of the authorities that issue the replicas' certificates.
    pub(crate) ca: Option<Vec<u8>>,
    pub(crate) identity: Option<Identity>,
}

/// What a client shows in the handshake, to say who it is.
#[derive(Clone)]
pub(crate) enum Identity {
    /// A certificate chain and its private key.
    Pem {
        chain: Vec<u8>,
        key: Zeroizing<Vec<u8>>,
        /// The files in which both are renewed.
        files: Option<[PathBuf; 2]>,
    },
    ApiKey(ApiKey),
}

/// The TLS settings. `None` if no authority was given: then only plaintext is possible.
pub(crate) fn client_tls(files: &TlsFiles) -> Result<Option<Arc<ClientConfig>>, Error> {
    let Some(ca) = &files.ca else {
        return Ok(None);
    };
    let mut roots = RootCertStore::empty();
    for certificate in certificates("CA file", ca)? {
        roots.add(certificate).map_err(|error| problem("CA file", error))?;
    }
    let provider = Arc::new(default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| problem("protocol versions", error))?
        .with_root_certificates(roots);
    let fixed = |key| Arc::new(SingleCertAndKey::from(key));
    let mut config = match &files.identity {
        None => builder.with_no_client_auth(),
        Some(Identity::Pem { chain, key, files: None }) => {
            builder.with_client_cert_resolver(fixed(certified_key(chain, key)?))
        }
        Some(Identity::Pem { chain, key, files: Some(files) }) => {
            let last = Mutex::new(Arc::new(certified_key(chain, key)?));
            let mut config =
                builder.with_client_cert_resolver(Arc::new(Renewed { files: files.clone(), last }));
            // A resumed session would keep the certificate of the connection before.
            config.resumption = Resumption::disabled();
            config
        }
        Some(Identity::ApiKey(key)) => {
            let (certificate, key) = key.to_pem()?;
            builder.with_client_cert_resolver(fixed(certified_key(certificate.as_bytes(), key.as_bytes())?))
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Some(Arc::new(config)))
}

/// Reads the certificate and its key again for every connection.
#[derive(Debug)]
struct Renewed {
    files: [PathBuf; 2],
    /// Used while the files cannot be read or do not match, as in the middle of a renewal.
    last: Mutex<Arc<CertifiedKey>>,
}

impl ResolvesClientCert for Renewed {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let read = |path| fs::read(path).ok().map(|file| Zeroizing::new(restore(&Zeroizing::new(file))));
        let [chain, key] = self.files.each_ref().map(read);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Ok(renewed)) = chain.zip(key).map(|(chain, key)| certified_key(&chain, &key)) {
            *last = Arc::new(renewed);
        }
        Some(Arc::clone(&last))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn certified_key(chain: &[u8], key: &[u8]) -> Result<CertifiedKey, ConfigError> {
    let chain = certificates("client certificate", chain)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| problem("client key", error))?;
    CertifiedKey::from_der(chain, key, &default_provider())
        .map_err(|error| problem("client certificate and key", error))
}

fn certificates(what: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let certificates = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let certificates = certificates.map_err(|error| problem(what, error))?;
    match certificates.is_empty() {
        true => Err(problem(what, "it contains no certificate")),
        false => Ok(certificates),
    }
}

fn problem(what: &'static str, problem: impl ToString) -> ConfigError {
    ConfigError::Tls { what, problem: problem.to_string() }
}

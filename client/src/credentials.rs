//! What a client connects with: the CAs that it trusts, and its own identity.
//!
//! The two are reloaded separately, so an unusable CA file does not hold back a new key. An identity is replaced as a whole, so
//! the key that signs a request can always be the one that sends it.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use quorate_base::http::tls;
use quorate_base::service::Reloading;
use quorate_base::time::clock;
use quorate_base::time::expiry::{CredentialKind, Reminders};
use quorate_core::authorship::AuthorKey;
use quorate_core::hash::Hash;
use quorate_core::name::Origin;
use quorate_core::position::Micros;
use quorate_core::system::access::credential_id;
use quorate_core::system::hardening::{AdminSignature, HardeningError};
use quorate_core::text::restore;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, SignatureScheme};
use rustls_pki_types::PrivateKeyDer;
use rustls_pki_types::pem::PemObject as _;
use zeroize::Zeroizing;

use crate::api_key::ApiKey;
use crate::batch_signer::BatchSigner;
use crate::error::{ConfigError, Error};
use crate::expiry::ExpiringCredential;
use crate::files::{read_list, read_text};

/// The signatures that replicas can verify.
const SCHEMES: [SignatureScheme; 2] = [SignatureScheme::ED25519, SignatureScheme::ECDSA_NISTP256_SHA256];

/// Why files cannot be reloaded. It is only ever shown in a warning.
pub(crate) type LoadError = Box<dyn std::error::Error>;

type Warn = dyn Fn(&str) + Send + Sync;

/// Where the client reports problems that no call returns.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Warnings")]
pub(crate) struct Warnings {
    warn: Option<Arc<Warn>>,
    /// Shared by the clients of one builder and its clones, so that they do not repeat each other.
    reminders: Arc<Reminders<(CredentialKind, Option<Hash>)>>,
}

impl Warnings {
    pub(crate) fn to(warn: Arc<Warn>) -> Self {
        Self { warn: Some(warn), reminders: Arc::default() }
    }

    pub(crate) fn send(&self, message: &str) {
        if let Some(warn) = &self.warn {
            warn(message);
        }
    }

    /// Reports a credential, unless that was done within the last day.
    pub(crate) fn remind(&self, credential: &ExpiringCredential) {
        // Without a function there is no need for the lock, which a forked process may have inherited while it was held.
        if self.warn.is_some() && self.reminders.take((credential.kind, credential.key_id), clock::now()) {
            self.send(&format!("{credential}: {}", credential.advice()));
        }
    }

    /// Reports that the files of `what` are unusable.
    pub(crate) fn keeping(&self, what: &'static str) -> impl FnOnce(&str) {
        move |problem| self.send(&format!("the previous {what} stays in use: {problem}"))
    }
}

/// The sources of a client's credentials. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Credentials {
    /// Without CAs, only plaintext connections are possible.
    pub(crate) roots: Option<Arc<Reloading<RootCertStore>>>,
    pub(crate) identity: Arc<Reloading<Identity>>,
    pub(crate) warnings: Warnings,
}

impl Default for Credentials {
    fn default() -> Self {
        let identity = Arc::new(Reloading::fixed(Identity::default()));
        Self { roots: None, identity, warnings: Warnings::default() }
    }
}

impl Credentials {
    pub(crate) fn identity(&self) -> Arc<Identity> {
        self.identity.current(self.warnings.keeping("identity"))
    }

    pub(crate) fn current(&self) -> Snapshot {
        let roots = self.roots.as_ref().map(|roots| roots.current(self.warnings.keeping("CA certificate")));
        Snapshot { roots, identity: self.identity() }
    }

    /// Checks the files at once, and returns whether they hold another identity than this one.
    pub(crate) fn has_replaced(&self, identity: &Arc<Identity>) -> bool {
        !Arc::ptr_eq(identity, &self.identity.reload(self.warnings.keeping("identity")))
    }
}

/// The credentials at one moment.
#[derive(Debug)]
pub(crate) struct Snapshot {
    roots: Option<Arc<RootCertStore>>,
    pub(crate) identity: Arc<Identity>,
}

impl Snapshot {
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.roots.as_ref().map(Arc::as_ptr) == other.roots.as_ref().map(Arc::as_ptr)
            && Arc::ptr_eq(&self.identity, &other.identity)
    }

    pub(crate) fn with_identity(&self, identity: &Arc<Identity>) -> Self {
        Self { roots: self.roots.clone(), identity: Arc::clone(identity) }
    }

    /// A configuration with its own session cache: a session that was resumed from earlier credentials would skip the
    /// verification of the server, and keep the earlier identity.
    pub(crate) fn tls(&self) -> Option<Arc<ClientConfig>> {
        let builder = tls::config().with_root_certificates(self.roots.clone()?);
        let mut config = match self.identity.certified.clone() {
            Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Some(Arc::new(config))
    }
}

pub(crate) fn roots(pem: &[u8]) -> Result<RootCertStore, Error> {
    tls::roots(pem).map_err(|error| unusable("CA file", error))
}

pub(crate) fn read_roots([path]: &[PathBuf; 1]) -> Result<RootCertStore, LoadError> {
    Ok(roots(&read_list(path)?)?)
}

/// Who a client is. The default is anonymous.
#[derive(Debug, Default)]
pub(crate) struct Identity {
    /// Presented in TLS handshakes, and signs administrative changes.
    certified: Option<Arc<CertifiedKey>>,
    /// Signs transactions, unless replicas cannot verify this type of key.
    pub(crate) batches: Option<BatchSigner>,
    /// Of a signing key, which signs each transaction separately and with the principal's name.
    pub(crate) author: Option<(String, AuthorKey)>,
}

impl Identity {
    pub(crate) fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, Error> {
        let chain = tls::certificates(chain).map_err(|error| unusable("client certificate", error))?;
        let key = PrivateKeyDer::from_pem_slice(&Zeroizing::new(restore(key)))
            .map_err(|error| unusable("client key", error))?;
        let certified = CertifiedKey::from_der(chain, key, tls::config().crypto_provider())
            .map_err(|error| unusable("client certificate and key", error))?;
        let public_key = certified.key.public_key().map(|key| Bytes::copy_from_slice(&key));
        let batches = certified.key.choose_scheme(&SCHEMES).zip(public_key);
        let batches = batches.map(|(key, public_key)| BatchSigner::new(key, public_key));
        Ok(Self { certified: Some(Arc::new(certified)), batches, author: None })
    }

    pub(crate) fn from_api_key(key: &ApiKey) -> Result<Self, Error> {
        let (chain, secret) = key.to_pem()?;
        Ok(Self { author: key.author(), ..Self::from_pem(chain.as_bytes(), secret.as_bytes())? })
    }

    pub(crate) fn read_pem([chain, key]: &[PathBuf; 2]) -> Result<Self, LoadError> {
        Ok(Self::from_pem(&read_list(chain)?, &Zeroizing::new(read_list(key)?))?)
    }

    pub(crate) fn read_api_key([path]: &[PathBuf; 1]) -> Result<Self, LoadError> {
        Ok(Self::from_api_key(&read_text(path)?.parse()?)?)
    }

    /// What remains without TLS. Writes are anonymous, but the key still signs administrative changes.
    pub(crate) fn without_tls(&self) -> Self {
        Self { certified: self.certified.clone(), batches: None, author: self.author.clone() }
    }

    /// The DER of the key's `SubjectPublicKeyInfo`.
    pub(crate) fn public_key(&self) -> Option<Vec<u8>> {
        Some(self.certified.as_ref()?.key.public_key()?.to_vec())
    }

    pub(crate) fn key_id(&self) -> Option<Hash> {
        self.public_key().map(|key| credential_id(&key))
    }

    /// Signs an administrative change.
    pub(crate) fn sign(&self, origin: &Origin, now: Micros, subject: &Hash) -> Result<AdminSignature, Error> {
        let Some(certified) = &self.certified else {
            let message =
                "this change must be signed: use an operator certificate or an administrator's API key";
            return Err(Error::denied("operator_only", message));
        };
        let Some((signer, public_key)) = certified.key.choose_scheme(&SCHEMES).zip(self.public_key()) else {
            return Err(unusable("client key", HardeningError::KeyType));
        };
        AdminSignature::sign(origin, now, subject, &public_key, |message| signer.sign(message))
            .map_err(|error| unusable("client key", error))
    }
}

pub(crate) fn unusable(what: &'static str, problem: impl ToString) -> Error {
    ConfigError::Tls { what, problem: problem.to_string() }.into()
}

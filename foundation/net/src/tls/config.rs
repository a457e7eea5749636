//! Certificates and trust anchors as loaded, and the client-facing TLS configuration.

use std::{
    path::Path,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use quorate_base::http::tls::certificates;
use quorate_base::time::expiry::Validity;
use quorate_core::{name::ClusterId, position::Micros};
use rustls::{
    RootCertStore, ServerConfig,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier},
    crypto::CryptoProvider,
    server::WebPkiClientVerifier,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject};

use super::{
    IdentityError,
    clients::{AnyClient, ClientIdentity},
    files::{self, FileError},
    validity,
};

/// The protocol of a node's TLS ports (RFC 9113): gRPC over HTTP/2.
pub(super) const ALPN_HTTP2: &[u8] = b"h2";

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(quorate_base::http::tls::provider())
}

#[derive(derive_more::Debug)]
#[debug("Credentials {{ certificates: {}, .. }}", chain.len())]
pub struct Credentials {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Credentials {
    /// Reads a chain (leaf first) and its key, both PEM. The key's file must be closed to others.
    ///
    /// # Errors
    /// [`TlsError::File`], [`TlsError::Pem`].
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let chain = certificates(&files::read_public(certificate)?)
            .map_err(|reason| TlsError::pem(certificate, "a certificate", reason))?;
        let key_bytes = files::read_secret(key)?;
        let key = PrivateKeyDer::from_pem_slice(&key_bytes)
            .map_err(|error| TlsError::pem(key, "a private key", error.to_string()))?;
        Ok(Self { chain, key })
    }

    /// The same from PEM text.
    ///
    /// # Errors
    /// [`TlsError::Pem`].
    pub fn from_pem(certificate: &str, key: &str) -> Result<Self, TlsError> {
        let chain = certificates(certificate.as_bytes())
            .map_err(|reason| TlsError::pem(Path::new("(memory)"), "a certificate", reason))?;
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes())
            .map_err(|error| TlsError::pem(Path::new("(memory)"), "a private key", error.to_string()))?;
        Ok(Self { chain, key })
    }

    /// When the leaf certificate expires; `None` if it cannot be read.
    #[must_use]
    pub fn expires_at(&self) -> Option<Micros> {
        let (_, leaf) = x509_parser::parse_x509_certificate(self.chain.first()?).ok()?;
        let seconds = u64::try_from(leaf.validity().not_after.timestamp()).ok()?;
        Micros::from_secs(seconds)
    }

    /// The validity of the certificate in the chain that expires first.
    #[must_use]
    pub fn validity(&self) -> Option<Validity> {
        validity::first_to_expire(&self.chain)
    }

    /// The same for the intermediate certificates, and their root in the file `authority`.
    pub(super) fn authority_validity(&self, authority: &Path) -> Option<Validity> {
        validity::of_authorities(&self.chain, authority)
    }

    /// Checks that the leaf certificate is valid at `now`.
    ///
    /// # Errors
    /// [`TlsError::NotValid`], and [`TlsError::OwnIdentity`] for one that cannot be read.
    pub fn check_valid(&self, now: Micros) -> Result<(), TlsError> {
        let leaf = self.chain.first().ok_or(IdentityError::Absent)?;
        let (_, leaf) = x509_parser::parse_x509_certificate(leaf).map_err(|_| IdentityError::Unreadable)?;
        let (from, until) = (leaf.validity().not_before, leaf.validity().not_after);
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        match (from.timestamp()..=until.timestamp()).contains(&now) {
            true => Ok(()),
            false => Err(TlsError::NotValid { from: from.to_string(), until: until.to_string() }),
        }
    }

    /// Checks that a client which calls `host` and trusts `roots` would accept this certificate at `now`: chain, names
    /// and validity.
    ///
    /// # Errors
    /// [`TlsError::Refused`] says why not.
    pub fn check_for_client(&self, roots: &Roots, host: &str, now: Micros) -> Result<(), TlsError> {
        let refused = |reason: String| TlsError::Refused { host: host.to_owned(), reason };
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots.0), provider()).build();
        let verifier = verifier.map_err(|error| TlsError::Verifier { reason: error.to_string() })?;
        let name = ServerName::try_from(host).map_err(|error| refused(error.to_string()))?;
        let (leaf, intermediates) =
            self.chain.split_first().ok_or_else(|| refused("it is empty".to_owned()))?;
        let now = UnixTime::since_unix_epoch(Duration::from_micros(now.get()));
        let verified = verifier.verify_server_cert(leaf, intermediates, &name, &[], now);
        verified.map(drop).map_err(|error| refused(error.to_string()))
    }

    /// Checks that nodes which trust `roots` accept this certificate from a client at `now`: chain and validity.
    ///
    /// # Errors
    /// [`TlsError::RefusedByNodes`] says why not.
    pub fn check_for_node(&self, roots: &Roots, now: Micros) -> Result<(), TlsError> {
        let refused = |reason: String| TlsError::RefusedByNodes { reason };
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots.0), provider()).build();
        let verifier = verifier.map_err(|error| TlsError::Verifier { reason: error.to_string() })?;
        let (leaf, intermediates) =
            self.chain.split_first().ok_or_else(|| refused("it is empty".to_owned()))?;
        let now = UnixTime::since_unix_epoch(Duration::from_micros(now.get()));
        let verified = verifier.verify_client_cert(leaf, intermediates, now);
        verified.map(drop).map_err(|error| refused(error.to_string()))
    }

    pub(super) fn chain(&self) -> &[CertificateDer<'static>] {
        &self.chain
    }

    pub(super) fn key(&self) -> PrivateKeyDer<'static> {
        self.key.clone_key()
    }
}

/// The authorities whose certificates are trusted.
#[derive(Clone, Debug)]
pub struct Roots(pub(super) Arc<RootCertStore>);

impl Roots {
    /// Reads one or more authority certificates from a PEM file. With several, a cluster can change its authority: the
    /// old and the new one are both trusted while certificates are replaced.
    ///
    /// # Errors
    /// [`TlsError::File`], [`TlsError::Pem`].
    pub fn load(path: &Path) -> Result<Self, TlsError> {
        Self::parse(path, &files::read_public(path)?)
    }

    /// The same from PEM text.
    ///
    /// # Errors
    /// [`TlsError::Pem`].
    pub fn from_pem(pem: &str) -> Result<Self, TlsError> {
        Self::parse(Path::new("(memory)"), pem.as_bytes())
    }

    fn parse(path: &Path, pem: &[u8]) -> Result<Self, TlsError> {
        const EXPECTED: &str = "an authority's certificate";
        let mut store = RootCertStore::empty();
        for certificate in certificates(pem).map_err(|reason| TlsError::pem(path, EXPECTED, reason))? {
            store.add(certificate).map_err(|reason| TlsError::pem(path, EXPECTED, reason))?;
        }
        Ok(Self(Arc::new(store)))
    }
}

/// TLS towards clients, with a certificate that can be replaced while serving. Clones share the certificate.
#[derive(Clone, derive_more::Debug)]
#[debug("ServerTls {{ .. }}")]
pub struct ServerTls {
    config: Arc<RwLock<Arc<ServerConfig>>>,
    /// The cluster whose operators are recognised by their certificates.
    operators: Option<ClusterId>,
}

impl ServerTls {
    /// Clients are not asked for a certificate.
    ///
    /// # Errors
    /// [`TlsError::Credentials`] if key and certificate do not belong together.
    pub fn new(credentials: &Credentials) -> Result<Self, TlsError> {
        let config = server_config(credentials, None)?;
        Ok(Self { config: Arc::new(RwLock::new(Arc::new(config))), operators: None })
    }

    /// Like [`ServerTls::new`], for a port that serves HTTP/1.1 instead of gRPC.
    ///
    /// # Errors
    /// As for [`ServerTls::new`].
    pub fn for_http1(credentials: &Credentials) -> Result<Self, TlsError> {
        let mut config = server_config(credentials, None)?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self { config: Arc::new(RwLock::new(Arc::new(config))), operators: None })
    }

    /// Uses the configuration of `other` from the next handshake on.
    pub fn replace_with(&self, other: &Self) {
        *self.config.write().unwrap_or_else(PoisonError::into_inner) = other.current();
    }

    /// Clients may show a certificate ([`super::clients`]). Who shows one issued by `roots` that names an operator of this
    /// cluster is one.
    ///
    /// # Errors
    /// [`TlsError::Credentials`], [`TlsError::Verifier`].
    pub fn with_operators(
        credentials: &Credentials,
        roots: &Roots,
        cluster: ClusterId,
    ) -> Result<Self, TlsError> {
        let config = server_config(credentials, Some(roots))?;
        Ok(Self { config: Arc::new(RwLock::new(Arc::new(config))), operators: Some(cluster) })
    }

    /// Uses these from the next handshake on. Existing connections are not affected. On an error nothing changes.
    ///
    /// # Errors
    /// As when it was made.
    pub fn replace(&self, credentials: &Credentials, roots: &Roots) -> Result<(), TlsError> {
        let config = Arc::new(server_config(credentials, self.operators.map(|_| roots))?);
        *self.config.write().unwrap_or_else(PoisonError::into_inner) = config;
        Ok(())
    }

    pub(super) fn current(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Who a client is that showed these certificates. They were verified in the handshake.
    pub(super) fn identify(&self, shown: Option<&[CertificateDer<'_>]>) -> ClientIdentity {
        ClientIdentity::of(shown, self.operators)
    }
}

fn server_config(credentials: &Credentials, roots: Option<&Roots>) -> Result<ServerConfig, TlsError> {
    let builder = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Credentials)?;
    let builder = match roots {
        None => builder.with_no_client_auth(),
        Some(roots) => {
            let verifier = AnyClient::new(Arc::clone(&roots.0), provider());
            let verifier = verifier.map_err(|error| TlsError::Verifier { reason: error.to_string() })?;
            builder.with_client_cert_verifier(Arc::new(verifier))
        }
    };
    let mut config = builder
        .with_single_cert(credentials.chain().to_vec(), credentials.key())
        .map_err(TlsError::Credentials)?;
    config.alpn_protocols = vec![ALPN_HTTP2.to_vec()];
    Ok(config)
}

#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{path} does not hold {expected} in PEM: {reason}")]
    Pem { path: String, expected: &'static str, reason: String },
    #[error("certificate and private key cannot be used together: {0}; reissue both")]
    Credentials(#[source] rustls::Error),
    /// The trust anchors cannot be used to verify peers.
    #[error("the authority's certificates cannot be used to verify peers: {reason}")]
    Verifier { reason: String },
    #[error(
        "a client that calls {host:?} would refuse it: {reason}; issue a new one, or correct the cluster file"
    )]
    Refused { host: String, reason: String },
    #[error("the nodes refuse it and end the connection: {reason}; is it another cluster's?")]
    RefusedByNodes { reason: String },
    #[error(
        "the certificate is valid from {from} until {until}, which is not now: issue a new one, or correct the clock"
    )]
    NotValid { from: String, until: String },
    /// This node's certificate is for another node or cluster.
    #[error("this node's own peer certificate (tls.peer_certificate) is wrong: {}", own_problem(.0))]
    OwnIdentity(#[from] IdentityError),
    #[error("this node's own peer certificate would be refused by its peers: {0}; issue a new one")]
    OwnCertificate(#[source] rustls::Error),
}

impl TlsError {
    fn pem(path: &Path, expected: &'static str, reason: impl ToString) -> Self {
        Self::Pem { path: path.display().to_string(), expected, reason: reason.to_string() }
    }
}

/// An [`IdentityError`] about this node's own certificate: other words than when a peer shows it.
fn own_problem(error: &IdentityError) -> String {
    match error {
        IdentityError::OtherCluster { got, own } => format!(
            "it was issued to a node of cluster {got}, and the cluster file names cluster {own}: correct \
             node.cluster_file or tls.peer_certificate"
        ),
        IdentityError::OtherNode { got, expected } => format!(
            "it was issued to node {got}, and node.id is {expected}: correct node.id or tls.peer_certificate"
        ),
        other => other.to_string(),
    }
}

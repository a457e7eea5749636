//! TLS between nodes: both sides show a certificate, both sides check it.

use std::{
    io,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use quorate_core::position::{Micros, NodeId};
use quorate_runtime::host;
use rustls::{
    ClientConfig, ServerConfig,
    client::{Resumption, danger::ServerCertVerifier},
    server::NoServerSessionStorage,
    version::TLS13,
};
use rustls_pki_types::{ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{
    Connection, Credentials, IdentityError, PeerIdentity, Roots, TlsError,
    config::{ALPN_HTTP2, provider},
    connection,
    verify::{self, DialledPeer, IncomingPeer},
};

/// This node's side of every connection to and from its peers. Clones share the certificates.
#[derive(Clone, derive_more::Debug)]
#[debug("PeerTls {{ own: {own:?}, .. }}")]
pub struct PeerTls {
    own: PeerIdentity,
    current: Arc<RwLock<Arc<Material>>>,
}

/// What handshakes currently use. Replaced as a whole, so that no handshake sees half of a change.
struct Material {
    credentials: Credentials,
    roots: Roots,
    server: Arc<ServerConfig>,
}

impl PeerTls {
    /// Acts as `own` with these credentials, and trusts peers whose certificates chain to `roots`.
    ///
    /// Its own certificate is checked at `now` as a peer would check it: a node that every peer would refuse
    /// fails at once.
    ///
    /// # Errors
    /// [`TlsError::OwnIdentity`], [`TlsError::OwnCertificate`], [`TlsError::Credentials`], [`TlsError::Verifier`].
    pub fn new(
        own: PeerIdentity,
        credentials: Credentials,
        roots: Roots,
        now: Micros,
    ) -> Result<Self, TlsError> {
        let material = Material::new(own, credentials, roots, now)?;
        Ok(Self { own, current: Arc::new(RwLock::new(Arc::new(material))) })
    }

    /// Uses these from the next handshake on, in both directions. Existing connections are not affected. On
    /// an error nothing changes.
    ///
    /// # Errors
    /// As [`PeerTls::new`].
    pub fn replace(&self, credentials: Credentials, roots: Roots, now: Micros) -> Result<(), TlsError> {
        let material = Arc::new(Material::new(self.own, credentials, roots, now)?);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = material;
        Ok(())
    }

    /// Connects to the node `expected`, and makes sure it is that node. With TLS 1.3 the other side's verdict on *our*
    /// certificate arrives with the first read.
    async fn connect(&self, address: &str, expected: NodeId) -> Result<Connection, DialError> {
        let connector = TlsConnector::from(Arc::new(self.client_config(expected, address)?));
        let name =
            ServerName::try_from("peer").map_err(|_| DialError::refused(address, expected, "bad name"))?;
        let failed = |source| DialError::io(address, expected, source);
        let tcp = TcpStream::connect(address).await.map_err(failed)?;
        let (local, remote) = connection::prepare(&tcp).map_err(failed)?;
        let tls = connector.connect(name, tcp).await.map_err(verify::reason).map_err(failed)?;
        Ok(Connection::tls(tls.into(), local, remote, Some(expected)))
    }

    pub(super) fn server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.material().server)
    }

    fn material(&self) -> Arc<Material> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Each connection has its own configuration: it knows which node it must reach, and resumes no session.
    fn client_config(&self, expected: NodeId, address: &str) -> Result<ClientConfig, DialError> {
        let material = self.material();
        let verifier = DialledPeer::new(self.own, expected, Arc::clone(&material.roots.0));
        let build = || {
            ClientConfig::builder_with_provider(provider())
                .with_protocol_versions(&[&TLS13])?
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(verifier))
                .with_client_auth_cert(material.credentials.chain().to_vec(), material.credentials.key())
        };
        let mut config = build()
            .map_err(|error: rustls::Error| DialError::refused(address, expected, error.to_string()))?;
        config.alpn_protocols = vec![ALPN_HTTP2.to_vec()];
        config.enable_sni = false;
        config.resumption = Resumption::disabled();
        Ok(config)
    }
}

impl Material {
    fn new(own: PeerIdentity, credentials: Credentials, roots: Roots, now: Micros) -> Result<Self, TlsError> {
        check_own(own, &credentials, &roots, now)?;
        let verifier = IncomingPeer::new(own, Arc::clone(&roots.0))?;
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(TlsError::Credentials)?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_single_cert(credentials.chain().to_vec(), credentials.key())
            .map_err(TlsError::Credentials)?;
        server.alpn_protocols = vec![ALPN_HTTP2.to_vec()];
        // A resumed session would skip the verification of a certificate that is no longer accepted.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        Ok(Self { credentials, roots, server: Arc::new(server) })
    }
}

/// Judges this node's certificate as a peer that dials it would.
fn check_own(
    own: PeerIdentity,
    credentials: &Credentials,
    roots: &Roots,
    now: Micros,
) -> Result<(), TlsError> {
    let Some((leaf, intermediates)) = credentials.chain().split_first() else {
        return Err(TlsError::OwnIdentity(IdentityError::Absent));
    };
    let named = PeerIdentity::of_certificate(leaf)?;
    if named.cluster != own.cluster {
        return Err(IdentityError::OtherCluster { got: named.cluster, own: own.cluster }.into());
    }
    if named.node != own.node {
        return Err(IdentityError::OtherNode { got: named.node, expected: own.node }.into());
    }
    let now = UnixTime::since_unix_epoch(Duration::from_micros(now.get()));
    let name = ServerName::try_from("peer").map_err(|_| IdentityError::Unreadable)?;
    DialledPeer::new(own, own.node, Arc::clone(&roots.0))
        .verify_server_cert(leaf, intermediates, &name, &[], now)
        .map_err(TlsError::OwnCertificate)?;
    Ok(())
}

/// How connections between nodes are protected, in both directions.
#[derive(Clone, Debug)]
pub enum PeerSecurity {
    /// Not at all: anyone who can reach the port is trusted to be the node it claims to be. Only by an
    /// explicit flag.
    Plaintext,
    /// Mutual TLS.
    Tls(PeerTls),
}

impl PeerSecurity {
    /// Connects to the node `expected` at `address` ("host:port") within `timeout`. In plaintext nobody checks
    /// who answers.
    ///
    /// # Errors
    /// [`DialError`].
    pub async fn dial(
        &self,
        address: &str,
        expected: NodeId,
        timeout: Duration,
    ) -> Result<Connection, DialError> {
        let connect = async {
            match self {
                Self::Tls(tls) => tls.connect(address, expected).await,
                Self::Plaintext => {
                    connect_plain(address).await.map_err(|source| DialError::io(address, expected, source))
                }
            }
        };
        let timed_out = |_| DialError::Timeout { address: address.to_owned(), node: expected, timeout };
        tokio::time::timeout(timeout, connect).await.map_err(timed_out)?
    }
}

async fn connect_plain(address: &str) -> io::Result<Connection> {
    if let Some(simulator) = host::simulator() {
        return simulator.connect(address).await.map(Connection::simulated);
    }
    let tcp = TcpStream::connect(address).await?;
    let (local, remote) = connection::prepare(&tcp)?;
    Ok(Connection::new(tcp, local, remote))
}

/// Why a peer could not be reached.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// The network, or a refused certificate (the source says which).
    #[error("cannot reach node {node} at {address}: {source}")]
    Io {
        node: NodeId,
        address: String,
        /// The reason.
        source: io::Error,
    },
    #[error("cannot reach node {node} at {address}: no connection within {timeout:?}")]
    Timeout {
        node: NodeId,
        address: String,
        /// How long was waited.
        timeout: Duration,
    },
    #[error("cannot dial node {node} at {address}: {reason}")]
    Refused { node: NodeId, address: String, reason: String },
}

impl DialError {
    fn io(address: &str, node: NodeId, source: io::Error) -> Self {
        Self::Io { node, address: address.to_owned(), source }
    }

    fn refused(address: &str, node: NodeId, reason: impl Into<String>) -> Self {
        Self::Refused { node, address: address.to_owned(), reason: reason.into() }
    }
}

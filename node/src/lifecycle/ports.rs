//! The ports of a node: bound before anything else is opened, served once there is something to answer.

use std::net::SocketAddr;

use quorate_core::position::NodeId;
use quorate_net::tls::CertificateEnds;

use super::{
    error::RunError,
    open::{self, PortSecurity},
    servers::StatusPorts,
};
use crate::{
    clock::Clock,
    config::{NodeConfig, cluster::Cluster},
    tls::{self, ListenError, Listener, PeerIdentity, PeerSecurity, Reloader, Security},
};

/// Maximum connections of other nodes.
const PEER_CONNECTIONS: usize = 128;

/// Maximum connections on the HTTP port, half of which are served at a time.
const HTTP_CONNECTIONS: usize = 1_024;

/// Where a running node is reached.
#[derive(Debug, Clone, Copy)]
pub struct Running {
    /// gRPC for clients.
    pub client: SocketAddr,
    /// gRPC for nodes.
    pub peer: SocketAddr,
    pub http: SocketAddr,
}

/// The bound ports, which do not accept connections yet.
pub(super) struct Ports {
    pub(super) client: Listener,
    pub(super) peer: Listener,
    pub(super) http: Listener,
    pub(super) peer_security: PeerSecurity,
    /// Replaces the certificates; `None` without TLS, and once it is running.
    pub(super) reloader: Option<Reloader>,
    pub(super) certificates: CertificateEnds,
    pub(super) own: PeerIdentity,
    pub(super) running: Running,
}

impl Ports {
    pub(super) async fn bind(
        config: &NodeConfig,
        cluster: &Cluster,
        clock: &Clock,
    ) -> Result<Self, RunError> {
        let own = PeerIdentity { cluster: cluster.id, node: NodeId::new(config.node.id) };
        let PortSecurity { client, peer: peer_security, reloader } = open::port_security(config, own, clock)?;
        let listen = &config.listen;
        let mut limits = tls::Limits { connections: config.limits.connections, ..tls::Limits::default() };
        if let Some(most) = config.limits.handshakes_per_second {
            limits.handshakes_per_second = most.get();
        }
        let client = tls::listen("client", &listen.client.to_string(), client, limits).await?;
        let peer = bind("peer", listen.peer, peer_security.listening(), PEER_CONNECTIONS).await?;
        let http = http(config).await?;
        let running =
            Running { client: client.local_addr(), peer: peer.local_addr(), http: http.local_addr() };
        let certificates = reloader.as_ref().map(Reloader::ends).unwrap_or_default();
        Ok(Self { client, peer, http, peer_security, reloader, certificates, own, running })
    }

    /// The ports that a node serves while it does not take part.
    pub(super) fn for_status(&self) -> StatusPorts {
        StatusPorts { client: Some(self.client.clone()), http: self.http.clone() }
    }
}

/// Binds the HTTP port.
pub(super) async fn http(config: &NodeConfig) -> Result<Listener, ListenError> {
    bind("http", config.listen.http, Security::Plaintext, HTTP_CONNECTIONS).await
}

async fn bind(
    name: &'static str,
    address: SocketAddr,
    security: Security,
    connections: usize,
) -> Result<Listener, ListenError> {
    let limits = tls::Limits { connections, ..tls::Limits::default() };
    tls::listen(name, &address.to_string(), security, limits).await
}

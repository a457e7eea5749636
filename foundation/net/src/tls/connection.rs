//! One accepted or dialled connection.

use std::{
    any::Any,
    fmt, io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use quorate_core::{hash::Hash, position::NodeId};
use quorate_runtime::host::Link;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    sync::OwnedSemaphorePermit,
};
use tokio_rustls::TlsStream;
use tonic::transport::server::Connected;

use crate::address::canonical;

use super::{client_chain::ClientChain, clients::ClientIdentity};

/// A quiet connection is probed after this time...
const KEEPALIVE_IDLE: Duration = Duration::from_secs(15);
/// ...then this often; the kernel gives up after a few probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// What is known of the other side of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionInfo {
    pub local: SocketAddr,
    pub remote: SocketAddr,
    pub encrypted: bool,
    /// The node at the other end, proven by its certificate. `None` for other clients and on plaintext connections.
    pub peer: Option<NodeId>,
    /// Whether a client proved by its certificate that it is an operator of the cluster.
    pub operator: bool,
    /// The [id](quorate_core::system::access::credential_id) of the public key whose secret a client proved to have.
    pub credential: Option<Hash>,
    /// The client's certificate, unless it is self-issued. It is not verified yet.
    pub chain: Option<Arc<ClientChain>>,
}

/// An open connection, encrypted or not. It counts towards the listener's limit until it is dropped.
pub struct Connection {
    io: Box<dyn Io>,
    info: ConnectionInfo,
    slot: Option<OwnedSemaphorePermit>,
    share: Option<Box<dyn Any + Send + Sync>>,
}

/// A TCP stream, a TLS stream or a simulated link.
pub(super) trait Io: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static> Io for T {}

impl Connection {
    pub(super) fn simulated(link: Box<dyn Link>) -> Self {
        let (local, remote) = link.ends();
        Self::new(link, local, remote)
    }

    pub(super) fn new(io: impl Io, local: SocketAddr, remote: SocketAddr) -> Self {
        let info = ConnectionInfo {
            local,
            remote,
            encrypted: false,
            peer: None,
            operator: false,
            credential: None,
            chain: None,
        };
        Self { io: Box::new(io), info, slot: None, share: None }
    }

    pub(super) fn tls(
        stream: TlsStream<TcpStream>,
        local: SocketAddr,
        remote: SocketAddr,
        peer: Option<NodeId>,
    ) -> Self {
        let mut connection = Self::new(stream, local, remote);
        connection.info.encrypted = true;
        connection.info.peer = peer;
        connection
    }

    /// Notes who the client proved to be.
    pub(super) fn of_client(mut self, client: ClientIdentity) -> Self {
        (self.info.operator, self.info.credential) = (client.is_operator, client.credential);
        self.info.peer = self.info.peer.or(client.node);
        self.info.chain = client.chain;
        self
    }

    /// Keeps the permit until the connection is dropped.
    pub(super) fn holding(mut self, slot: OwnedSemaphorePermit) -> Self {
        self.slot = Some(slot);
        self
    }

    /// Keeps something else until the connection is dropped.
    pub fn also_holding(mut self, share: Box<dyn Any + Send + Sync>) -> Self {
        self.share = Some(share);
        self
    }

    #[must_use]
    pub fn info(&self) -> ConnectionInfo {
        self.info.clone()
    }
}

/// Sets the socket options of all connections (small writes are sent at once, dead peers are noticed), and returns the
/// local and the remote address.
pub(super) fn prepare(stream: &TcpStream) -> io::Result<(SocketAddr, SocketAddr)> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_IDLE).with_interval(KEEPALIVE_INTERVAL);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)?;
    Ok((canonical(stream.local_addr()?), canonical(stream.peer_addr()?)))
}

/// Hands what the handshake proved to the calls of a connection.
impl Connected for Connection {
    type ConnectInfo = ConnectionInfo;

    fn connect_info(&self) -> ConnectionInfo {
        self.info()
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("info", &self.info)
            .field("counted", &(self.slot.is_some(), self.share.is_some()))
            .finish_non_exhaustive()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

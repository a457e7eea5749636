//! The accept loop.
//!
//! Contract: [`listen`] binds, [`Listener::incoming`] starts accepting, dropping the [`Incoming`] stops it and
//! frees the port at once (connections already handed out live on). Limits are enforced before work is done: over the
//! limit of connections a new one is closed after its handshake; over the limit of handshakes new ones wait in the kernel's
//! queue, and those under way must be quick. So clients that begin handshakes and do not end them hardly delay others.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll},
    time::Duration,
};

use futures::Stream;
use quorate_core::position::NodeId;
use quorate_runtime::{clock::Clock, host, sync::lock};
use rustls::ServerConfig;
use tokio::{
    net::{TcpListener, TcpStream, lookup_host},
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;

use crate::address;

use super::{
    Connection, IdentityError, PeerIdentity, PeerSecurity, PeerTls, ServerTls, clients::ClientIdentity,
    connection, handshake_rate::HandshakeRate, verify,
};

/// Connections accepted and waiting to be taken.
const READY: usize = 64;
/// How often a slow handshake looks whether others wait for its place.
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// Pause after the operating system refused to accept (no file descriptors left, for example).
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How connections are protected.
#[derive(Clone, Debug)]
pub enum Security {
    /// Not at all: everything can be read and changed on the way. Only by an explicit flag.
    Plaintext,
    /// TLS towards clients.
    Server(ServerTls),
    /// Mutual TLS between nodes.
    Peer(PeerTls),
}

impl Security {
    fn config(&self) -> Option<Arc<ServerConfig>> {
        match self {
            Self::Plaintext => None,
            Self::Server(tls) => Some(tls.current()),
            Self::Peer(tls) => Some(tls.server()),
        }
    }
}

impl PeerSecurity {
    /// How a listener protects its connections in the same way.
    #[must_use]
    pub fn listening(&self) -> Security {
        match self {
            Self::Plaintext => Security::Plaintext,
            Self::Tls(tls) => Security::Peer(tls.clone()),
        }
    }
}

/// What a listener may hold at once.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Open connections; one more is closed.
    pub connections: usize,
    /// Handshakes under way; further clients wait.
    pub handshakes: usize,
    /// TLS handshakes that may begin in a second; further connections are closed.
    pub handshakes_per_second: usize,
    /// A handshake that takes longer is given up.
    pub handshake_timeout: Duration,
    /// The same while others wait for its place.
    pub hurried_handshake: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 4_096,
            handshakes: 1_024,
            handshakes_per_second: 4_096,
            handshake_timeout: Duration::from_secs(5),
            hurried_handshake: Duration::from_secs(2),
        }
    }
}

/// A bound port that does not accept yet. Clones share the port: one may accept after the other, and it is closed with
/// the last of them.
#[derive(Clone, Debug)]
pub struct Listener {
    name: &'static str,
    socket: Socket,
    local: SocketAddr,
    security: Security,
    limits: Limits,
}

#[derive(Clone, Debug)]
enum Socket {
    Tcp(Arc<TcpListener>),
    Simulated(Arc<dyn host::Port>),
}

impl Socket {
    /// Gives the address in use, too.
    async fn bind(address: SocketAddr) -> io::Result<(SocketAddr, Self)> {
        if let Some(simulator) = host::simulator() {
            return Ok((address, Self::Simulated(simulator.listen(address).await?)));
        }
        let socket = TcpListener::from_std(address::bind(address)?)?;
        Ok((socket.local_addr()?, Self::Tcp(Arc::new(socket))))
    }
}

/// Binds `address` ("host:port"; port 0 takes any free one). `name` says in errors, logs and metrics what the
/// port is for, such as "client".
///
/// # Errors
/// [`ListenError`].
pub async fn listen(
    name: &'static str,
    address: &str,
    security: Security,
    limits: Limits,
) -> Result<Listener, ListenError> {
    let resolved = lookup_host(address).await;
    let resolved =
        resolved.map_err(|source| ListenError::Address { name, address: address.to_owned(), source })?;
    let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for candidate in resolved {
        match Socket::bind(candidate).await {
            Ok((local, socket)) => return Ok(Listener { name, socket, local, security, limits }),
            Err(error) => failure = error,
        }
    }
    Err(ListenError::bind(name, address, failure))
}

impl Listener {
    /// The address in use.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Starts to accept.
    #[must_use]
    pub fn incoming(self) -> Incoming {
        let (ready, connections) = mpsc::channel(READY);
        let accepting = Accepting {
            name: self.name,
            security: self.security,
            limits: self.limits,
            slots: Arc::new(Semaphore::new(self.limits.connections)),
            handshakes: Arc::new(Semaphore::new(self.limits.handshakes)),
            ready,
            voice: Arc::new(Semaphore::new(1)),
        };
        let lent = LentSocket::default();
        // Ends by itself when the other end of `ready` is dropped.
        match self.socket {
            Socket::Tcp(socket) => {
                *lent.lock() = Some(socket);
                tokio::spawn(Arc::new(accepting).run(lent.clone()))
            }
            Socket::Simulated(port) => tokio::spawn(accepting.run_simulated(port)),
        };
        Incoming { connections, limit: self.limits.connections, lent }
    }
}

/// The socket of an accept loop, which can be taken away from it. The loop learns only some time later that it is to end, and
/// whoever binds the port again meanwhile would find it in use.
#[derive(Clone, Debug, Default)]
struct LentSocket(Arc<Mutex<Option<Arc<TcpListener>>>>);

impl LentSocket {
    /// Never completes once the socket is taken away.
    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|cx| self.lock().as_ref().map_or(Poll::Pending, |socket| socket.poll_accept(cx))).await
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<TcpListener>>> {
        lock(&self.0)
    }
}

/// The connections of a listener, ready for use. Also a stream, as servers want it; it never ends by itself.
#[derive(Debug)]
pub struct Incoming {
    connections: mpsc::Receiver<Connection>,
    limit: usize,
    lent: LentSocket,
}

impl Drop for Incoming {
    fn drop(&mut self) {
        *self.lent.lock() = None;
    }
}

impl Incoming {
    /// How many connections may be open.
    pub const fn limit(&self) -> usize {
        self.limit
    }

    /// The next connection; `None` only when the process is being torn down.
    pub async fn accept(&mut self) -> Option<Connection> {
        self.connections.recv().await
    }
}

impl Stream for Incoming {
    type Item = io::Result<Connection>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.connections.poll_recv(cx).map(|next| next.map(Ok))
    }
}

/// State of the accept loop.
struct Accepting {
    name: &'static str,
    security: Security,
    limits: Limits,
    slots: Arc<Semaphore>,
    handshakes: Arc<Semaphore>,
    ready: mpsc::Sender<Connection>,
    /// Taken for a second after a warning.
    voice: Arc<Semaphore>,
}

impl Accepting {
    async fn run(self: Arc<Self>, socket: LentSocket) {
        // Aborts handshakes under way when this ends.
        let mut tasks = JoinSet::new();
        let mut rate = HandshakeRate::default();
        loop {
            while tasks.try_join_next().is_some() {}
            let next = async {
                let turn = Arc::clone(&self.handshakes).acquire_owned().await;
                (turn, socket.accept().await)
            };
            let (turn, accepted) = tokio::select! {
                next = next => next,
                () = self.ready.closed() => return,
            };
            match (turn, accepted) {
                (Ok(turn), Ok((stream, remote))) => {
                    let remote = address::canonical(remote);
                    if self.is_within(&mut rate, remote) {
                        tasks.spawn(Arc::clone(&self).welcome(stream, remote, turn));
                    }
                }
                (Err(_), _) => return,
                (_, Err(error)) => {
                    tracing::warn!(listener = self.name, %error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn run_simulated(self, port: Arc<dyn host::Port>) {
        loop {
            tokio::select! {
                Ok(link) = port.accept() => drop(self.ready.send(Connection::simulated(link)).await),
                () = self.ready.closed() => return,
            }
        }
    }

    /// Whether one more handshake may begin now.
    fn is_within(&self, rate: &mut HandshakeRate, remote: SocketAddr) -> bool {
        let limit = self.limits.handshakes_per_second;
        if matches!(self.security, Security::Plaintext)
            || rate.admit(remote.ip(), limit, Clock::system().monotonic())
        {
            return true;
        }
        refused(self.name, "rate");
        if self.may_speak() {
            tracing::warn!(listener = self.name, %remote, limit, "too many handshakes in a second");
        }
        false
    }

    /// Hands a connection out after its handshake, if there is room for it. Only then does it count towards the limit: who ends
    /// no handshake takes no place of others.
    async fn welcome(self: Arc<Self>, stream: TcpStream, remote: SocketAddr, turn: OwnedSemaphorePermit) {
        let name = self.name;
        let shaken = tokio::select! {
            shaken = handshake(stream, &self.security) => shaken,
            took = too_long(&self.handshakes, self.limits) => {
                Err(io::Error::new(io::ErrorKind::TimedOut, format!("no handshake within {took:?}")))
            }
        };
        drop(turn);
        match (shaken, Arc::clone(&self.slots).try_acquire_owned()) {
            // The receiver is gone when the listener is being dropped; so is the connection then.
            (Ok(connection), Ok(slot)) => drop(self.ready.send(connection.holding(slot)).await),
            (Ok(_), Err(_)) => {
                refused(name, "limit");
                if self.may_speak() {
                    let limit = self.limits.connections;
                    tracing::warn!(listener = name, %remote, limit, "too many connections");
                }
            }
            (Err(failure), _) => {
                refused(name, "handshake");
                if matches!(self.security, Security::Peer(_)) && self.may_speak() {
                    tracing::warn!(listener = name, %remote, %failure, "peer refused");
                } else {
                    tracing::debug!(listener = name, %remote, %failure, "connection refused");
                }
            }
        }
    }

    /// Lets one warning through in a second: a flood of connections must not become a flood of log lines.
    fn may_speak(&self) -> bool {
        let Ok(turn) = Arc::clone(&self.voice).try_acquire_owned() else { return false };
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            drop(turn);
        });
        true
    }
}

/// Returns once a handshake has taken too long, and says how long that was.
async fn too_long(places: &Semaphore, limits: Limits) -> Duration {
    let mut took = limits.hurried_handshake.min(limits.handshake_timeout);
    tokio::time::sleep(took).await;
    while took < limits.handshake_timeout && places.available_permits() > 0 {
        tokio::time::sleep(LOOK_AGAIN).await;
        took = took.saturating_add(LOOK_AGAIN);
    }
    took
}

fn refused(listener: &'static str, reason: &'static str) {
    metrics::counter!("quorate_connections_refused_total", "listener" => listener, "reason" => reason)
        .increment(1);
}

async fn handshake(stream: TcpStream, security: &Security) -> io::Result<Connection> {
    // Nothing is set up for a client that never says a word.
    if !matches!(security, Security::Plaintext) && stream.peek(&mut [0]).await? == 0 {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "closed before the handshake began"));
    }
    let (local, remote) = connection::prepare(&stream)?;
    let Some(config) = security.config() else {
        return Ok(Connection::new(stream, local, remote));
    };
    let tls = TlsAcceptor::from(config).accept(stream).await.map_err(verify::reason)?;
    let (peer, client) = match security {
        Security::Peer(_) => {
            (Some(authenticated(&tls).map_err(io::Error::other)?), ClientIdentity::default())
        }
        Security::Server(server) => (None, server.identify(tls.get_ref().1.peer_certificates())),
        Security::Plaintext => (None, ClientIdentity::default()),
    };
    Ok(Connection::tls(tls.into(), local, remote, peer).of_client(client))
}

/// The node whose certificate the handshake accepted.
fn authenticated(tls: &tokio_rustls::server::TlsStream<TcpStream>) -> Result<NodeId, IdentityError> {
    let leaf = tls.get_ref().1.peer_certificates().and_then(<[_]>::first).ok_or(IdentityError::Absent)?;
    PeerIdentity::of_certificate(leaf).map(|peer| peer.node)
}

/// Why a port cannot be listened on.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// Not "host:port", or a host that is unknown.
    #[error("the {name} address \"{address}\" is not usable: {source}; write it as \"host:port\"")]
    Address {
        /// What the port is for.
        name: &'static str,
        /// What was given.
        address: String,
        /// The reason.
        source: io::Error,
    },
    #[error(
        "cannot listen on {address} ({name}): the port is in use by another process; stop that process (`ss -ltnp` lists \
         them) or configure another {name} address"
    )]
    InUse {
        /// What the port is for.
        name: &'static str,
        address: String,
    },
    #[error("cannot listen on {address} ({name}): {source}; {hint}", hint = bind_hint(source))]
    Bind {
        /// What the port is for.
        name: &'static str,
        address: String,
        /// The reason.
        source: io::Error,
    },
}

impl ListenError {
    fn bind(name: &'static str, address: &str, source: io::Error) -> Self {
        let address = address.to_owned();
        match source.kind() {
            io::ErrorKind::AddrInUse => Self::InUse { name, address },
            _ => Self::Bind { name, address, source },
        }
    }
}

/// What to do about an address that cannot be bound.
fn bind_hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => "choose a port from 1024 on, or grant the right to bind it",
        io::ErrorKind::AddrNotAvailable => {
            "choose an address of this machine, or 0.0.0.0 for all (or [::] with IPv6)"
        }
        _ => "check the address",
    }
}

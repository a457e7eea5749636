//! The address of a replica, and how a connection to it is opened.
//!
//! A name is looked up for every connection: where containers are replaced, it leads somewhere else by then. If it has several
//! addresses, they are tried side by side, each a moment after the one before (RFC 8305), until one has completed the TLS
//! handshake: a frozen process accepts TCP connections too, in its kernel.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _};
use hyper_util::rt::TokioIo;
use quorate_proto::gathered::Gathered;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint, Uri};

use super::diagnostics::Diagnostics;
use super::failure::stream_fault;
use crate::credentials::Credentials;
use crate::error::{ConfigError, ConnectionFault};

/// How long opening a connection may take, TLS handshake included.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The next address of a name is tried this long after the one before, or as soon as that one has failed.
const STAGGER: Duration = Duration::from_millis(250);
/// A connection is pinged this often, idle or not...
const PING_INTERVAL: Duration = Duration::from_secs(4);
/// ...and closed if a ping is not answered within this time.
const PING_TIMEOUT: Duration = Duration::from_secs(3);
/// Flow-control window of one call: a large value is sent without waiting for the other side.
const STREAM_WINDOW: u32 = 4 << 20;
/// Flow-control window of a connection.
const CONNECTION_WINDOW: u32 = 16 << 20;
/// Calls that may wait for their turn on a connection.
const QUEUE: usize = 4096;

/// How this library names itself. Nodes leave it to this library to notice a reused idempotency key, because it does so with proof.
const USER_AGENT: &str = concat!(env!("CARGO_PKG_NAME"), "/", env!("CARGO_PKG_VERSION"));

/// The address of a replica, as the user wrote it and as it is dialled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EndpointAddress {
    text: Arc<str>,
    host: String,
    port: u16,
    encrypted: bool,
}

impl EndpointAddress {
    /// The same address with another text in messages.
    pub(super) fn shown_as(self, text: String) -> Self {
        Self { text: text.into(), ..self }
    }

    /// Reads `https://host:port`, `http://host:port` or `host:port`; the last is encrypted unless `plaintext`.
    pub(crate) fn parse(text: &str, plaintext: bool) -> Result<Self, ConfigError> {
        let error =
            |problem: &str| ConfigError::Endpoint { endpoint: text.to_owned(), problem: problem.to_owned() };
        let (encrypted, rest) = match text.split_once("://") {
            Some(("https", rest)) => (true, rest),
            Some(("http", rest)) => (false, rest),
            Some(_) => return Err(error("the scheme is neither http nor https")),
            None => (!plaintext, text),
        };
        let authority = rest.strip_suffix('/').unwrap_or(rest);
        let (host, port) = authority.rsplit_once(':').ok_or_else(|| error("the port is missing"))?;
        let port = port.parse().map_err(|_| error("the port is not a number from 0 to 65535"))?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        if host.is_empty() || host.contains(['/', '@', '?', '#']) {
            return Err(error("the host is missing or malformed"));
        }
        let scheme = if encrypted { "https" } else { "http" };
        let address =
            Self { text: format!("{scheme}://{authority}").into(), host: host.to_owned(), port, encrypted };
        address.uri()?;
        Ok(address)
    }

    /// The address with its scheme.
    pub(crate) const fn text(&self) -> &Arc<str> {
        &self.text
    }

    /// Another `host:port` of the same cluster, encrypted if this one is.
    pub(crate) fn sibling(&self, authority: &str) -> Result<Self, ConfigError> {
        Self::parse(authority, !self.encrypted)
    }

    /// A channel that connects when it is first used. Each connection notes whether the certificate there was issued by
    /// another authority.
    pub(crate) fn channel(
        &self,
        tls: Option<Arc<ClientConfig>>,
        connector: Option<Connector>,
        is_of_other_authority: Arc<AtomicBool>,
    ) -> Result<Channel, ConfigError> {
        let endpoint = Endpoint::from(self.uri()?)
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .buffer_size(QUEUE)
            .user_agent(USER_AGENT)
            .expect("the name of a package and a version are a valid header");
        let dial = Arc::new(self.dialler(tls, connector)?);
        Ok(endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let dial = Arc::clone(&dial);
            let is_of_other_authority = Arc::clone(&is_of_other_authority);
            async move {
                let connected = dial.connect().await;
                let is_other =
                    connected.as_ref().err().and_then(stream_fault) == Some(ConnectionFault::OtherAuthority);
                is_of_other_authority.store(is_other, Ordering::Relaxed);
                connected.map(Gathered::new).map(TokioIo::new)
            }
        })))
    }

    fn uri(&self) -> Result<Uri, ConfigError> {
        self.text.parse().map_err(|error: <Uri as std::str::FromStr>::Err| ConfigError::Endpoint {
            endpoint: self.text.to_string(),
            problem: error.to_string(),
        })
    }

    fn dialler(
        &self,
        tls: Option<Arc<ClientConfig>>,
        connector: Option<Connector>,
    ) -> Result<Dialler, ConfigError> {
        let tls = match (self.encrypted, tls) {
            (false, _) => None,
            (true, None) => {
                let help = "https needs the certificate of the cluster's authority: pass it to ClientBuilder::ca_pem";
                return Err(ConfigError::Missing { setting: "CA certificate", help });
            }
            (true, Some(config)) => {
                let name = ServerName::try_from(self.host.clone()).map_err(|error| {
                    ConfigError::Endpoint { endpoint: self.text.to_string(), problem: error.to_string() }
                })?;
                Some((TlsConnector::from(config), name))
            }
        };
        Ok(Dialler { host: self.host.clone(), port: self.port, tls, connector })
    }
}

/// How the connections of a client are opened.
#[derive(Debug, Clone, Default)]
pub(crate) struct Dialling {
    pub(crate) credentials: Credentials,
    pub(crate) connector: Option<Connector>,
    pub(crate) diagnostics: Diagnostics,
}

type Connect = dyn Fn(&str, u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> + Send + Sync;

/// The user's own way to a host and port.
#[derive(Clone, derive_more::Debug)]
#[debug("Connector")]
pub(crate) struct Connector(Arc<Connect>);

impl Connector {
    pub(crate) fn new<F, S>(connect: impl Fn(&str, u16) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<S>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        Self(Arc::new(move |host, port| {
            connect(host, port).map_ok(|stream| Box::new(stream) as Box<dyn Stream>).boxed()
        }))
    }
}

/// Opens connections to one address.
struct Dialler {
    host: String,
    port: u16,
    tls: Option<(TlsConnector, ServerName<'static>)>,
    connector: Option<Connector>,
}

/// A byte stream, encrypted or not.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Dialler {
    async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        if let Some(Connector(connect)) = &self.connector {
            return self.secure(connect(&self.host, self.port).await?).await;
        }
        let addresses = tokio::net::lookup_host((self.host.as_str(), self.port)).await?.collect();
        self.connect_to_any(addresses).await
    }

    async fn connect_to_any(&self, mut addresses: VecDeque<SocketAddr>) -> io::Result<Box<dyn Stream>> {
        let mut attempts = FuturesUnordered::new();
        let mut last = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
        loop {
            attempts.extend(addresses.pop_front().map(|address| self.connect_to(address)));
            let stagger = if addresses.is_empty() { Duration::MAX } else { STAGGER };
            match tokio::time::timeout(stagger, attempts.next()).await {
                Ok(Some(Ok(stream))) => return Ok(stream),
                Ok(Some(Err(error))) => last = error,
                Ok(None) => return Err(last),
                Err(_) => {}
            }
        }
    }

    async fn connect_to(&self, address: SocketAddr) -> io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        self.secure(stream).await
    }

    async fn secure(&self, stream: impl Stream + 'static) -> io::Result<Box<dyn Stream>> {
        match &self.tls {
            None => Ok(Box::new(stream)),
            Some((tls, name)) => Ok(Box::new(tls.connect(name.clone(), stream).await?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_with_their_scheme() {
        for (text, plaintext, full, encrypted) in [
            ("https://a.example:1", true, "https://a.example:1", true),
            ("http://[::1]:2/", false, "http://[::1]:2", false),
            ("127.0.0.1:7400", false, "https://127.0.0.1:7400", true),
            ("127.0.0.1:7400", true, "http://127.0.0.1:7400", false),
        ] {
            let address = EndpointAddress::parse(text, plaintext).unwrap();
            assert_eq!((address.text().as_ref(), address.encrypted), (full, encrypted));
        }
        assert_eq!(EndpointAddress::parse("http://[::1]:2", false).unwrap().host, "::1");
    }

    #[test]
    fn a_wrong_address_is_refused_by_name() {
        for text in ["", "a", "ftp://a:1", "http://:1", "http://a:99999", "http://a/b:1", "https://"] {
            let error = EndpointAddress::parse(text, false).unwrap_err().to_string();
            assert!(error.contains(&format!("{text:?}")), "{error}");
        }
    }

    #[tokio::test]
    async fn one_good_address_of_a_name_is_enough() {
        let (listener, closed) =
            (std::net::TcpListener::bind("127.0.0.1:0"), std::net::TcpListener::bind("127.0.0.1:0"));
        let (listener, closed) = (listener.unwrap(), closed.unwrap());
        let (good, refuses) = (listener.local_addr().unwrap(), closed.local_addr().unwrap());
        drop(closed);
        let dialler = Dialler { host: String::new(), port: 0, tls: None, connector: None };
        assert!(dialler.connect_to_any([refuses, good, refuses].into()).await.is_ok());
        assert!(dialler.connect_to_any([refuses, refuses].into()).await.is_err());
        assert!(dialler.connect_to_any(VecDeque::new()).await.is_err());
    }
}

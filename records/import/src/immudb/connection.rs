//! A session with an immudb server: unary gRPC calls over HTTP/2. They block, and their answers are not checked.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use prost::Message;
use quorate_client::files::read_text;
use quorate_core::failure::Kind;
use reqwest::{Certificate, Client, ClientBuilder, Identity, Url};
use tokio::runtime::Handle;
use zeroize::Zeroizing;

use super::wire::{OpenSessionRequest, OpenSessionResponse};
use crate::error::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the server may be silent in a call.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_ANSWER: usize = 256 << 20;

/// How to connect to an immudb database.
#[derive(Clone)]
pub struct Server {
    /// The gRPC endpoint: `http://HOST:PORT` or `https://HOST:PORT`.
    pub address: Url,
    /// The name of the database.
    pub database: String,
    /// A user with read permission.
    pub username: String,
    /// The password of that user.
    pub password: Zeroizing<String>,
    /// A PEM file with the CA certificates to trust instead of the system's.
    pub ca_certificate: Option<PathBuf>,
    /// The PEM files that together hold a client certificate and its key.
    pub client_identity: Vec<PathBuf>,
    /// The name that the server's certificate must have, instead of the host in `address`.
    pub server_name: Option<String>,
}

/// The addresses of a URL's host if that is this machine. No resolver is asked, because it may ask the network even for `localhost`.
pub(super) fn loopback_addresses(url: &Url) -> Option<Vec<SocketAddr>> {
    let addresses: Vec<IpAddr> = match url.host_str()? {
        "localhost" => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        host => vec![
            host.trim_matches(['[', ']'])
                .parse()
                .ok()
                .filter(|ip: &IpAddr| ip.to_canonical().is_loopback())?,
        ],
    };
    let port = url.port_or_known_default()?;
    Some(addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect())
}

/// Why a call has no result.
pub(super) enum Failure {
    Unreachable(String),
    /// With the server's message.
    Refused(String),
    TooLarge,
}

impl Failure {
    fn unreachable(error: &(dyn std::error::Error + 'static)) -> Self {
        Self::Unreachable(quorate_base::http::root_cause(error))
    }

    /// `next` is what to try if the server has refused.
    pub(super) fn into_error(self, action: &str, next: &str) -> Error {
        match self {
            Self::Unreachable(cause) => Error::Source {
                kind: Kind::Unavailable,
                message: format!("cannot {action}: no answer from immudb: {cause}"),
                hint: Some(
                    "check that it runs and that this is its gRPC port, usually 3322. Another machine must prove its name with TLS: \
                     give its CA with --source-cacert. If it has no TLS, use a tunnel to localhost, or write http://HOST:PORT, \
                     which sends the password unencrypted"
                        .to_owned(),
                ),
            },
            Self::Refused(message) => Error::rejected(format!("cannot {action}: immudb says: {message}"), next),
            Self::TooLarge => Error::other(format!("cannot {action}: the answer has more than {MAX_ANSWER} bytes")),
        }
    }
}

pub(super) struct Connection {
    client: Client,
    address: Url,
    session: Option<String>,
}

impl Connection {
    pub(super) fn open(server: &Server) -> Result<Self, Error> {
        let Server { address, database, username, password, .. } = server;
        let (builder, named) = route(server)?;
        let connection = Self { client: client(builder, server)?, address: named, session: None };
        let request = OpenSessionRequest {
            username: username.clone().into(),
            password: Bytes::copy_from_slice(password.as_bytes()),
            database: database.clone(),
        };
        let opened: OpenSessionResponse = connection.call("OpenSession", &request).map_err(|failure| {
            let action = format!("open {database} at {} as {username}", address.authority());
            failure.into_error(&action, "check --database, --username and --password-file")
        })?;
        Ok(Self { session: Some(opened.session), ..connection })
    }

    /// A server has room for few sessions. If this fails, it ends the session itself after some minutes.
    pub(super) fn close(&self) {
        let call =
            async { tokio::time::timeout(CONNECT_TIMEOUT, self.exchange("CloseSession", Vec::new())).await };
        Handle::current().block_on(call).ok();
    }

    pub(super) fn call<A: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<A, Failure> {
        let answer = Handle::current().block_on(self.exchange(method, request.encode_to_vec()))?;
        A::decode(answer).map_err(|error| Failure::unreachable(&error))
    }

    async fn exchange(&self, method: &str, message: Vec<u8>) -> Result<Bytes, Failure> {
        let length = u32::try_from(message.len()).map_err(|_| Failure::TooLarge)?;
        let request = self.client.post(format!("{}immudb.schema.ImmuService/{method}", self.address));
        let request =
            self.session.iter().fold(request, |request, session| request.header("sessionid", session));
        let request = request.header("content-type", "application/grpc").header("te", "trailers");
        let sent = request.body([&[0], &length.to_be_bytes()[..], &message].concat()).send().await;
        let (head, body) =
            hyper::Response::from(sent.map_err(|error| Failure::unreachable(&error))?).into_parts();
        let body = Limited::new(body, MAX_ANSWER).collect().await.map_err(|error| {
            if error.is::<LengthLimitError>() { Failure::TooLarge } else { Failure::unreachable(&*error) }
        })?;
        let not_grpc =
            || Failure::Unreachable(format!("what came is not gRPC (HTTP status {})", head.status));
        // An answer without a message may have its status in the headers.
        let trailers = body.trailers().unwrap_or(&head.headers);
        if trailers.get("grpc-status").ok_or_else(not_grpc)? != "0" {
            let message = trailers.get("grpc-message").and_then(|message| message.to_str().ok());
            return Err(Failure::Refused(message.unwrap_or("failed").to_owned()));
        }
        let frame = body.to_bytes();
        match frame[..] {
            [0, _, _, _, _, ..] => Ok(frame.slice(5..)),
            _ => Err(not_grpc()),
        }
    }
}

/// Returns the URL to call, whose host is what the certificate must name, and a builder that dials the server's address for it.
fn route(server: &Server) -> Result<(ClientBuilder, Url), Error> {
    let (mut url, mut dialled) = (server.address.clone(), loopback_addresses(&server.address));
    if let Some(name) = &server.server_name {
        // An IP address in the URL would be dialled as it is.
        if url.set_host(Some(name)).is_err() || (url.domain().is_none() && url != server.address) {
            return Err(Error::invalid_options(
                "the server name is not a host name",
                "correct IMMUCLIENT_SERVERNAME",
            ));
        }
        if dialled.is_none() {
            let resolved = server.address.socket_addrs(|| None);
            dialled = Some(
                resolved.map_err(|error| Failure::unreachable(&error).into_error("find the server", ""))?,
            );
        }
    }
    let builder = match url.domain().zip(dialled) {
        Some((name, addresses)) => quorate_base::http::client().resolve_to_addrs(name, &addresses),
        None => quorate_base::http::client(),
    };
    Ok((builder, url))
}

fn client(builder: ClientBuilder, server: &Server) -> Result<Client, Error> {
    if server.address.scheme() == "http"
        && (server.ca_certificate.is_some() || !server.client_identity.is_empty())
    {
        return Err(Error::invalid_options(
            "a certificate is given, and the address has no TLS",
            "give https://HOST:PORT",
        ));
    }
    let not_pem = |path: &Path, what: &str| {
        Error::invalid_options(format!("{} is not {what}", path.display()), "give a PEM file")
    };
    let mut builder = builder
        .http2_prior_knowledge()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT);
    if let Some(path) = &server.ca_certificate {
        let roots =
            Certificate::from_pem_bundle(read_text(path)?.as_bytes()).ok().filter(|roots| !roots.is_empty());
        builder = builder.tls_certs_only(roots.ok_or_else(|| not_pem(path, "a certificate"))?);
    } else if server.address.scheme() == "http" {
        // Otherwise the system's are loaded, and a container may have none.
        builder = builder.tls_certs_only([]);
    }
    if let Some(path) = server.client_identity.first() {
        let mut pem = Zeroizing::new(String::new());
        for path in &server.client_identity {
            pem.extend([read_text(path)?.as_str(), "\n"]);
        }
        let identity = Identity::from_pem(pem.as_bytes());
        builder = builder.identity(identity.map_err(|_| not_pem(path, "a certificate with its key"))?);
    }
    builder.build().map_err(|error| Failure::unreachable(&error).into_error("set up TLS", ""))
}

//! A session with an immudb server: unary gRPC calls over HTTP/2. They block, and their answers are not checked.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use prost::Message;
use reqwest::{Certificate, Client, Identity, Url};
use tokio::runtime::Handle;

use super::super::source::refused;
use super::wire::{OpenSessionRequest, OpenSessionResponse};
use crate::error::{CliError, Exit};
use crate::files::read_text;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the server may be silent in a call.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_ANSWER: usize = 256 << 20;
/// Not `IMMUDB_PASSWORD`: on machines that have switched to `quorate.notary`, that holds an API key of Quorate.
const PASSWORD_VARIABLE: &str = "IMMUCLIENT_PASSWORD";

#[derive(Debug, clap::Args)]
pub(super) struct Server {
    /// The server: HOST:PORT, or https://HOST:PORT if it uses TLS
    #[arg(value_name = "ADDRESS", value_parser = parse_address)]
    address: Url,

    /// The database to import
    #[arg(long, value_name = "NAME", default_value = "defaultdb")]
    pub(super) database: String,

    /// A user of immudb who may read it
    #[arg(long, value_name = "NAME", default_value = "immudb")]
    username: String,

    /// File with the user's password, or - for stdin [default: the variable IMMUCLIENT_PASSWORD, or immudb]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// CA certificate of the server [default: those of this system]
    #[arg(long, value_name = "FILE")]
    source_cacert: Option<PathBuf>,

    /// PEM file with a client certificate and its key, if the server asks for one
    #[arg(long, value_name = "FILE")]
    source_cert: Option<PathBuf>,
}

fn parse_address(text: &str) -> Result<Url, &'static str> {
    let url = match (text.contains("://"), text.contains(':')) {
        (true, _) => text.to_owned(),
        (false, true) => format!("http://{text}"),
        (false, false) => format!("http://{text}:3322"),
    };
    let is_plain = |url: &Url| {
        ["http", "https"].contains(&url.scheme()) && url.path() == "/" && !text.contains(['@', '?', '#'])
    };
    Url::parse(&url).ok().filter(is_plain).ok_or("give HOST:PORT, or https://HOST:PORT")
}

/// Why a call has no result.
pub(super) enum Failure {
    Unreachable(String),
    /// With the server's message.
    Refused(String),
    TooLarge,
}

impl Failure {
    fn unreachable(error: &(dyn Error + 'static)) -> Self {
        let cause = std::iter::successors(Some(error), |error| (*error).source()).last();
        Self::Unreachable(cause.unwrap_or(error).to_string())
    }

    /// `next` is what to try if the server has refused.
    pub(super) fn into_error(self, action: &str, next: &str) -> CliError {
        match self {
            Self::Unreachable(cause) => CliError::Message {
                exit: Exit::Unavailable,
                message: format!("cannot {action}: no answer from immudb: {cause}"),
                next: Some(
                    "check that it runs and that this is its gRPC port, usually 3322; with TLS give https://HOST:PORT and \
                     --source-cacert"
                        .to_owned(),
                ),
            },
            Self::Refused(message) => refused(format!("cannot {action}: immudb says: {message}"), next),
            Self::TooLarge => CliError::other(format!("cannot {action}: the answer has more than {MAX_ANSWER} bytes")),
        }
    }
}

pub(super) struct Connection {
    client: Client,
    address: Url,
    session: Option<String>,
}

impl Connection {
    pub(super) fn open(server: &Server) -> Result<Self, CliError> {
        let password = match &server.password_file {
            Some(path) => read_text(path)?.trim_end_matches('\n').to_owned(),
            None => std::env::var(PASSWORD_VARIABLE).unwrap_or_else(|_| "immudb".to_owned()),
        };
        let Server { address, database, username, .. } = server;
        let connection = Self { client: client(server)?, address: address.clone(), session: None };
        let request = OpenSessionRequest {
            username: username.clone().into(),
            password: password.into(),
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

fn client(server: &Server) -> Result<Client, CliError> {
    if server.address.scheme() == "http" && (server.source_cacert.is_some() || server.source_cert.is_some()) {
        return Err(CliError::usage(
            "a certificate is given, and the address has no TLS",
            "give https://HOST:PORT",
        ));
    }
    // One provider for the whole process. If another part installed it first, it is the same.
    rustls::crypto::ring::default_provider().install_default().ok();
    let not_pem = |path: &Path, what: &str| {
        CliError::usage(format!("{} is not {what}", path.display()), "give a PEM file")
    };
    let mut builder = Client::builder()
        .http2_prior_knowledge()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT);
    if let Some(path) = &server.source_cacert {
        let roots =
            Certificate::from_pem_bundle(read_text(path)?.as_bytes()).ok().filter(|roots| !roots.is_empty());
        builder = builder.tls_certs_only(roots.ok_or_else(|| not_pem(path, "a certificate"))?);
    } else if server.address.scheme() == "http" {
        // Otherwise the system's are loaded, and a container may have none.
        builder = builder.tls_certs_only([]);
    }
    if let Some(path) = &server.source_cert {
        let identity = Identity::from_pem(read_text(path)?.as_bytes());
        builder = builder.identity(identity.map_err(|_| not_pem(path, "a certificate with its key"))?);
    }
    builder.build().map_err(|error| Failure::unreachable(&error).into_error("set up TLS", ""))
}

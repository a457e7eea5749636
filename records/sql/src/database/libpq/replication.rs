//! A connection for logical replication, which the driver cannot make. It goes to the host that an ordinary connection has just
//! reached, with the same protection.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::{Buf as _, Bytes, BytesMut};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{self, ChannelBinding, ScramSha256};
use postgres_protocol::message::frontend;
use rustls::ClientConfig;
use sha2::{Digest as _, Sha256, Sha384, Sha512};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding as Binding, SslMode, SslNegotiation};
use x509_parser::oid_registry as oids;

use crate::error::Error;

const READ_BYTES: usize = 128 << 10;

/// How one host was reached.
pub(super) struct Route {
    pub(super) config: Config,
    pub(super) tls: ClientConfig,
    pub(super) name: String,
    /// `None` for a socket in the directory `name`.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

/// A session with a walsender of the database.
pub struct Replication {
    socket: Box<dyn Socket>,
    received: BytesMut,
}

fn broken(error: io::Error) -> Error {
    Error::Unreachable(format!("the replication connection failed: {error}"))
}

fn refused(message: impl ToString) -> Error {
    Error::Replication { code: String::new(), message: message.to_string() }
}

impl Route {
    /// Returns the socket, and with TLS the server's certificate.
    async fn open(&self) -> io::Result<(Box<dyn Socket>, Option<Vec<u8>>)> {
        let Some(address) = self.address else {
            return Ok((
                Box::new(UnixStream::connect(format!("{}/.s.PGSQL.{}", self.name, self.port)).await?),
                None,
            ));
        };
        let mut socket = TcpStream::connect((address, self.port)).await?;
        socket.set_nodelay(true)?;
        let mut has_tls = self.config.get_ssl_mode() != SslMode::Disable;
        if has_tls && self.config.get_ssl_negotiation() != SslNegotiation::Direct {
            let mut request = BytesMut::new();
            frontend::ssl_request(&mut request);
            socket.write_all(&request).await?;
            has_tls = socket.read_u8().await? == b'S';
            if !has_tls && self.config.get_ssl_mode() != SslMode::Prefer {
                return Err(io::Error::other("the server declined TLS"));
            }
        }
        if !has_tls {
            return Ok((Box::new(socket), None));
        }
        let name = self.name.clone().try_into().map_err(io::Error::other)?;
        let socket =
            tokio_rustls::TlsConnector::from(Arc::new(self.tls.clone())).connect(name, socket).await?;
        let certificate = socket.get_ref().1.peer_certificates().and_then(<[_]>::first).map(|it| it.to_vec());
        Ok((Box::new(socket), certificate))
    }
}

/// The value of `tls-server-end-point` (RFC 5929), for the signature algorithms that have one.
fn end_point(certificate: &[u8]) -> Option<Vec<u8>> {
    let algorithm = x509_parser::parse_x509_certificate(certificate).ok()?.1.signature_algorithm.algorithm;
    let is = |known: &[_]| known.contains(&algorithm);
    if is(&[oids::OID_PKCS1_SHA1WITHRSA, oids::OID_PKCS1_SHA256WITHRSA, oids::OID_SIG_ECDSA_WITH_SHA256]) {
        Some(Sha256::digest(certificate).to_vec())
    } else if is(&[oids::OID_PKCS1_SHA384WITHRSA, oids::OID_SIG_ECDSA_WITH_SHA384]) {
        Some(Sha384::digest(certificate).to_vec())
    } else {
        is(&[oids::OID_PKCS1_SHA512WITHRSA, oids::OID_SIG_ECDSA_WITH_SHA512])
            .then(|| Sha512::digest(certificate).to_vec())
    }
}

impl Replication {
    pub(super) async fn connect(route: &Route) -> Result<Self, Error> {
        let (socket, certificate) = route.open().await.map_err(broken)?;
        let mut connection = Self { socket, received: BytesMut::new() };
        let config = &route.config;
        let parameters = [
            ("user", config.get_user()),
            ("database", config.get_dbname()),
            ("options", config.get_options()),
            ("application_name", config.get_application_name()),
            ("client_encoding", Some("UTF8")),
            ("replication", Some("database")),
        ];
        let given = parameters.into_iter().filter_map(|(name, value)| Some((name, value?)));
        connection.write(|buffer| frontend::startup_message(given, buffer)).await?;
        let binding = certificate
            .filter(|_| config.get_channel_binding() != Binding::Disable)
            .and_then(|it| end_point(&it));
        connection.log_in(config, binding).await?;
        while connection.read().await?.0 != b'Z' {}
        Ok(connection)
    }

    async fn log_in(&mut self, config: &Config, binding: Option<Vec<u8>>) -> Result<(), Error> {
        let (method, data) = self.challenge().await?;
        let offers_binding =
            method == 10 && data.split(|byte| *byte == 0).any(|it| it == sasl::SCRAM_SHA_256_PLUS.as_bytes());
        if config.get_channel_binding() == Binding::Require && !(offers_binding && binding.is_some()) {
            return Err(refused("the server did not use channel binding"));
        }
        let password = || config.get_password().ok_or_else(|| refused("the server asks for a password"));
        match (method, &data[..]) {
            (0, _) => return Ok(()),
            (3, _) => {
                let password = password()?;
                self.write(|buffer| frontend::password_message(password, buffer)).await?;
            }
            (5, &[a, b, c, d]) => {
                let hash =
                    md5_hash(config.get_user().unwrap_or_default().as_bytes(), password()?, [a, b, c, d]);
                self.write(|buffer| frontend::password_message(hash.as_bytes(), buffer)).await?;
            }
            (10, _) => {
                let (mechanism, binding) = match binding {
                    Some(value) if offers_binding => {
                        (sasl::SCRAM_SHA_256_PLUS, ChannelBinding::tls_server_end_point(value))
                    }
                    Some(_) => (sasl::SCRAM_SHA_256, ChannelBinding::unrequested()),
                    None => (sasl::SCRAM_SHA_256, ChannelBinding::unsupported()),
                };
                let mut scram = ScramSha256::new(password()?, binding);
                self.write(|buffer| frontend::sasl_initial_response(mechanism, scram.message(), buffer))
                    .await?;
                scram.update(&self.challenge().await?.1).map_err(refused)?;
                self.write(|buffer| frontend::sasl_response(scram.message(), buffer)).await?;
                scram.finish(&self.challenge().await?.1).map_err(refused)?;
            }
            _ => return Err(refused("the server's authentication method is not supported")),
        }
        if self.challenge().await?.0 == 0 {
            Ok(())
        } else {
            Err(refused("the server did not complete the login"))
        }
    }

    /// The number and the data of the next authentication message.
    async fn challenge(&mut self) -> Result<(i32, Bytes), Error> {
        let (tag, mut body) = self.read().await?;
        let method = body.try_get_i32().ok().filter(|_| tag == b'R');
        Ok((method.ok_or_else(|| refused("the server sent an unexpected message"))?, body))
    }

    /// Runs a command, and returns the values of its last row. After `START_REPLICATION`, use [`Replication::receive`].
    pub async fn query(&mut self, command: &str) -> Result<Vec<String>, Error> {
        self.write(|buffer| frontend::query(command, buffer)).await?;
        let mut values = Vec::new();
        loop {
            match self.read().await? {
                (b'Z' | b'W', _) => return Ok(values),
                (b'D', mut row) => {
                    values.clear();
                    for _ in 0..row.try_get_u16().map_err(refused)? {
                        let length = usize::try_from(row.try_get_i32().map_err(refused)?).unwrap_or_default();
                        values
                            .push(String::from_utf8_lossy(&row.split_to(length.min(row.len()))).into_owned());
                    }
                }
                _ => {}
            }
        }
    }

    /// The next message of the stream. It is safe to cancel.
    pub async fn receive(&mut self) -> Result<Bytes, Error> {
        loop {
            match self.read().await? {
                (b'd', data) => return Ok(data),
                (b'c' | b'C', _) => {
                    return Err(Error::Unreachable("the server has ended the replication".to_owned()));
                }
                _ => {}
            }
        }
    }

    /// Sends a message into the stream.
    pub async fn send(&mut self, data: &[u8]) -> Result<(), Error> {
        self.write(|buffer| frontend::CopyData::new(data).map(|it| it.write(buffer))).await
    }

    async fn write(&mut self, encode: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<(), Error> {
        let mut buffer = BytesMut::new();
        encode(&mut buffer).map_err(refused)?;
        self.socket.write_all(&buffer).await.map_err(broken)?;
        self.socket.flush().await.map_err(broken)
    }

    /// The tag and the body of the next message that is neither an error nor a notice.
    async fn read(&mut self) -> Result<(u8, Bytes), Error> {
        loop {
            if let Some(&[tag, a, b, c, d]) = self.received.first_chunk()
                && let length = (u32::from_be_bytes([a, b, c, d]) as usize).max(4) + 1
                && self.received.len() >= length
            {
                let body = self.received.split_to(length).freeze().slice(5..);
                let field = |kind: u8| {
                    let found = body.split(|byte| *byte == 0).find_map(|it| it.strip_prefix(&[kind]));
                    String::from_utf8_lossy(found.unwrap_or_default()).into_owned()
                };
                match tag {
                    b'E' => return Err(Error::Replication { code: field(b'C'), message: field(b'M') }),
                    b'N' => continue,
                    _ => return Ok((tag, body)),
                }
            }
            if self.received.capacity() - self.received.len() < READ_BYTES / 8 {
                self.received.reserve(READ_BYTES);
            }
            if self.socket.read_buf(&mut self.received).await.map_err(broken)? == 0 {
                return Err(broken(io::ErrorKind::UnexpectedEof.into()));
            }
        }
    }
}

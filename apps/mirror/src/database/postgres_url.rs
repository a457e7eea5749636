//! Reads a PostgreSQL connection URL. `sslmode` and `sslrootcert` have the meaning that they have for `psql`, except that
//! `verify-ca` checks the host name too. The driver supports neither, so they are applied here.

use std::fmt::Display;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use quorate_http::{tls, verify_handshake_signatures};
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, RootCertStore};
use tokio_postgres::Config;
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::error::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The default of two hours would leave a mirror waiting that long for a server that has vanished.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// Where Debian and Red Hat put the server's socket.
const SOCKET_DIRECTORY: &str = "/var/run/postgresql";

/// `password` applies if the URL has none. Errors never repeat the URL, because it may contain one.
pub(super) fn parse(url: &str, password: Option<&str>) -> Result<(Config, MakeRustlsConnect), Error> {
    let (base, query) = url.split_once('?').unwrap_or((url, ""));
    let (tls, others): (Vec<_>, Vec<_>) = query
        .split_terminator('&')
        .partition(|pair| pair.starts_with("sslmode=") || pair.starts_with("sslrootcert="));
    let option = |name: &str| {
        let value = tls.iter().rev().find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))?;
        Some(percent_decode_str(value).decode_utf8_lossy().into_owned())
    };
    let mut config: Config = format!("{base}?{}", others.join("&")).parse()?;
    let roots = option("sslrootcert");
    let (mode, verifies) = match option("sslmode").as_deref() {
        Some("disable") => (SslMode::Disable, false),
        // Naming a CA shows the intent to authenticate the server, so it must not be able to decline TLS.
        None | Some("allow" | "prefer" | "require") if roots.is_some() => (SslMode::Require, true),
        None | Some("allow" | "prefer") => (SslMode::Prefer, false),
        Some("require") => (SslMode::Require, false),
        Some("verify-ca" | "verify-full") => (SslMode::Require, true),
        Some(_) => return Err(invalid("sslmode must be disable, prefer, require or verify-full")),
    };
    let keepalive = config.get_keepalives_idle().min(KEEPALIVE);
    config.ssl_mode(mode).keepalives_idle(keepalive);
    if config.get_connect_timeout().is_none() {
        config.connect_timeout(CONNECT_TIMEOUT);
    }
    if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
        config.host(SOCKET_DIRECTORY);
    }
    if config.get_application_name().is_none() {
        config.application_name("quorate mirror");
    }
    if let (None, Some(password)) = (config.get_password(), password) {
        config.password(password);
    }
    let roots = verifies.then(|| trusted_roots(roots.as_deref())).transpose()?;
    Ok((config, MakeRustlsConnect::new(client_config(roots))))
}

fn invalid(problem: impl Display) -> Error {
    Error::Settings(format!("the PostgreSQL URL cannot be used: {problem}"))
}

fn trusted_roots(file: Option<&str>) -> Result<RootCertStore, Error> {
    let Some(file) = file.filter(|file| *file != "system") else {
        let none = |_| invalid("no CA certificate was found; name a PEM file with sslrootcert");
        return tls::system_roots().map_err(none);
    };
    let unusable = |problem: String| invalid(format!("sslrootcert {file}: {problem}"));
    let pem = fs::read(file).map_err(|error| unusable(error.to_string()))?;
    tls::roots(&pem).map_err(|error| unusable(error.to_string()))
}

fn client_config(roots: Option<RootCertStore>) -> ClientConfig {
    let builder = tls::config();
    let algorithms = builder.crypto_provider().signature_verification_algorithms;
    let unverified = Arc::new(AnyCertificate { algorithms });
    match roots {
        Some(roots) => builder.with_root_certificates(roots).with_no_client_auth(),
        None => builder.dangerous().with_custom_certificate_verifier(unverified).with_no_client_auth(),
    }
}

/// Encrypts without authenticating the server, as `prefer` and `require` are defined to. A default installation has a self-signed
/// certificate.
#[derive(Debug)]
struct AnyCertificate {
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    verify_handshake_signatures!(algorithms);
}

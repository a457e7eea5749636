//! The arguments of `quorate import immudb`.

use std::num::NonZeroU64;
use std::path::PathBuf;

use clap::builder::TypedValueParser as _;
use quorate_client::Hash;
use quorate_client::files::read_text;
use quorate_import::immudb::{self, Url};

use crate::error::CliError;

/// Not `IMMUDB_PASSWORD`: on machines that have switched to `quorate.notary`, that holds an API key of Quorate.
const PASSWORD_VARIABLE: &str = "IMMUCLIENT_PASSWORD";

#[derive(Debug, clap::Args)]
struct Server {
    /// Server address: HOST:PORT, or https://HOST:PORT for TLS
    #[arg(value_name = "ADDRESS", value_parser = parse_address)]
    address: Url,

    /// Database to import
    #[arg(long, value_name = "NAME", default_value = "defaultdb")]
    database: String,

    /// Name of an immudb user with read access to the database
    #[arg(long, value_name = "NAME", default_value = "immudb")]
    username: String,

    /// File containing the user's password, or - for stdin [default: the IMMUCLIENT_PASSWORD environment variable, or immudb]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// CA certificate of the server [default: the system's CA certificates]
    #[arg(long, value_name = "FILE")]
    source_cacert: Option<PathBuf>,

    /// PEM file containing a client certificate and its key, if the server requires one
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

/// Import every key of an immudb database with its full history, verifying immudb's proofs
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    server: Server,

    /// Public key that verifies the server's signed state, in the format used by immudb clients
    #[arg(long, value_name = "FILE")]
    public_key: Option<PathBuf>,

    /// Previously recorded state (from `immuclient current`) that the history must contain
    #[arg(long, value_name = "TX:HASH", value_parser = parse_state)]
    state: Option<(NonZeroU64, Hash)>,

    /// First transaction to import; use this if older values were truncated
    #[arg(long, value_name = "TX", default_value = "1", value_parser = clap::value_parser!(u64).range(1..).try_map(NonZeroU64::try_from))]
    from: NonZeroU64,
}

fn parse_state(text: &str) -> Result<(NonZeroU64, Hash), &'static str> {
    let state = text
        .split_once(':')
        .and_then(|(tx, hash)| tx.parse().ok().zip(Hash::from_hex(&hash.to_lowercase()).ok()));
    state.ok_or("give the id of a transaction, a colon, and its hash in 64 hex digits")
}

impl Args {
    pub(super) fn options(&self) -> Result<immudb::Options, CliError> {
        let server = &self.server;
        let password = match &server.password_file {
            Some(path) => read_text(path)?.trim_end_matches('\n').to_owned(),
            None => std::env::var(PASSWORD_VARIABLE).unwrap_or_else(|_| "immudb".to_owned()),
        };
        let server = immudb::Server {
            address: server.address.clone(),
            database: server.database.clone(),
            username: server.username.clone(),
            password: password.into(),
            ca_certificate: server.source_cacert.clone(),
            client_certificate: server.source_cert.clone(),
        };
        Ok(immudb::Options {
            server,
            public_key: self.public_key.clone(),
            state: self.state,
            from: self.from,
        })
    }
}

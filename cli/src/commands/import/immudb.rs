//! The arguments of `quorate import immudb`.

use std::num::NonZeroU64;
use std::path::PathBuf;

use clap::builder::TypedValueParser as _;
use quorate_client::Hash;
use quorate_import::immudb::{self, Settings};

use crate::error::CliError;

#[derive(Debug, Clone, clap::Args)]
struct Server {
    /// Server address as HOST:PORT. Another machine must prove its name with TLS, unless you write http://HOST:PORT
    #[arg(value_name = "ADDRESS")]
    address: Option<String>,

    /// Database to import [default: defaultdb]
    #[arg(long, value_name = "NAME")]
    database: Option<String>,

    /// Name of an immudb user with read access to the database [default: immudb]
    #[arg(long, value_name = "NAME")]
    username: Option<String>,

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

/// Import every key of an immudb database with its full history, verifying immudb's proofs
#[derive(Debug, clap::Args)]
#[command(after_help = "\
What the options leave open is taken from immuclient's environment variables, such as
IMMUCLIENT_IMMUDB_ADDRESS, IMMUCLIENT_USERNAME and IMMUCLIENT_MTLS (docs/import.md).")]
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

    /// Exit with code 0 although SQL tables, documents, sorted sets or non-indexed entries are left out
    #[arg(long)]
    pub(super) allow_partial: bool,
}

fn parse_state(text: &str) -> Result<(NonZeroU64, Hash), &'static str> {
    let state = text
        .split_once(':')
        .and_then(|(tx, hash)| tx.parse().ok().zip(Hash::from_hex(&hash.to_lowercase()).ok()));
    state.ok_or("give the id of a transaction, a colon, and its hash in 64 hex digits")
}

impl Args {
    pub(super) fn options(&self) -> Result<immudb::Options, CliError> {
        let Server { address, database, username, password_file, source_cacert, source_cert } =
            self.server.clone();
        let public_key = self.public_key.clone();
        let settings =
            Settings { address, database, username, password_file, source_cacert, source_cert, public_key };
        let (server, public_key) = settings.complete_from_environment()?;
        Ok(immudb::Options { server, public_key, state: self.state, from: self.from })
    }
}

//! The arguments of `quorate import immudb`.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::builder::TypedValueParser as _;
use quorate_client::Hash;
use quorate_client::files::read_text;
use quorate_import::immudb::{self, Url, loopback_addresses};

use crate::error::CliError;

const PORT: &str = "3322";

#[derive(Debug, clap::Args)]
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

/// The variables of immuclient, by their names after `IMMUCLIENT_`. Those that begin with `IMMUDB_` alone are not read: on machines
/// that have switched to `quorate.notary`, they hold Quorate's address and API key.
struct Variables(BTreeMap<String, String>);

impl Variables {
    fn of_process() -> Result<Self, CliError> {
        let mut variables = BTreeMap::new();
        for (name, value) in std::env::vars_os() {
            let Some(short) = name.to_str().and_then(|name| name.strip_prefix("IMMUCLIENT_")) else {
                continue;
            };
            variables
                .insert(short.to_owned(), value.into_string().map_err(|_| unusable(short, "is not UTF-8"))?);
        }
        Ok(Self(variables))
    }

    /// As in immuclient, an empty variable is not set.
    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// For a variable that turns a check on. An empty value is probably a shell variable that was not set.
    fn get_check(&self, name: &str) -> Result<Option<&str>, CliError> {
        if self.0.get(name).is_some_and(String::is_empty) {
            Err(unusable(name, "is empty"))
        } else {
            Ok(self.get(name))
        }
    }

    /// False is immuclient's default, which images and examples set, so it is no decision to send a password unencrypted.
    fn demands_tls(&self) -> Result<bool, CliError> {
        match self.get_check("MTLS")? {
            Some("1" | "t" | "T" | "true" | "True" | "TRUE") => Ok(true),
            None | Some("0" | "f" | "F" | "false" | "False" | "FALSE") => Ok(false),
            Some(_) => Err(unusable("MTLS", "is neither true nor false")),
        }
    }

    fn password(&self) -> Result<String, CliError> {
        let password = self.get("PASSWORD").unwrap_or("immudb");
        let Some(encoded) = password.trim().strip_prefix("enc:") else { return Ok(password.to_owned()) };
        let decoded = BASE64_STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        Ok(decoded.ok_or_else(|| unusable("PASSWORD", "is not base64 after enc:"))?.trim().to_owned())
    }
}

fn unusable(variable: &str, problem: &str) -> CliError {
    CliError::usage(format!("IMMUCLIENT_{variable} {problem}"), "correct it, or unset it")
}

impl Server {
    fn complete(&self, variables: &Variables) -> Result<immudb::Server, CliError> {
        let demands_tls = variables.demands_tls()?;
        let for_tls = |name| variables.get(name).filter(|_| demands_tls);
        let ca_certificate = self.source_cacert.clone().or(for_tls("CLIENTCAS").map(PathBuf::from));
        let client_identity: Vec<PathBuf> = match &self.source_cert {
            Some(file) => vec![file.clone()],
            None => ["CERTIFICATE", "PKEY"].into_iter().filter_map(for_tls).map(PathBuf::from).collect(),
        };
        let address =
            self.address(variables, demands_tls || ca_certificate.is_some() || !client_identity.is_empty())?;
        if demands_tls && address.scheme() == "http" {
            return Err(unusable("MTLS", "demands TLS, and the address begins with http://"));
        }
        let password = match &self.password_file {
            Some(path) => read_text(path)?.trim_end_matches('\n').to_owned(),
            None => variables.password()?,
        };
        Ok(immudb::Server {
            address,
            database: self
                .database
                .as_deref()
                .or(variables.get("DATABASE"))
                .unwrap_or("defaultdb")
                .to_owned(),
            username: self.username.as_deref().or(variables.get("USERNAME")).unwrap_or("immudb").to_owned(),
            password: password.into(),
            ca_certificate,
            client_identity,
            server_name: for_tls("SERVERNAME").map(str::to_owned),
        })
    }

    fn address(&self, variables: &Variables, demands_tls: bool) -> Result<Url, CliError> {
        let next = "give HOST:PORT, https://HOST:PORT or http://HOST:PORT, or set IMMUCLIENT_IMMUDB_ADDRESS";
        let text = self.address.as_deref().or(variables.get("IMMUDB_ADDRESS"));
        let text = text.ok_or_else(|| CliError::usage("the address of immudb is missing", next))?;
        let parse = |text: &str| {
            let is_plain = |url: &Url| {
                ["http", "https"].contains(&url.scheme())
                    && url.path() == "/"
                    && !text.contains(['@', '?', '#'])
            };
            let url = Url::parse(text).ok().filter(is_plain);
            url.ok_or_else(|| CliError::usage("the address of immudb is invalid", next))
        };
        if text.contains("://") {
            return parse(text);
        }
        let has_port = text.contains(':') && !text.ends_with(']');
        let port = variables.get("IMMUDB_PORT").unwrap_or(PORT);
        let authority = if has_port { text.to_owned() } else { format!("{text}:{port}") };
        let secure = parse(&format!("https://{authority}"))?;
        if demands_tls || loopback_addresses(&secure).is_none() {
            Ok(secure)
        } else {
            parse(&format!("http://{authority}"))
        }
    }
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
        let variables = Variables::of_process()?;
        let public_key = match &self.public_key {
            Some(file) => Some(file.clone()),
            None => variables.get_check("SERVER_SIGNING_PUB_KEY")?.map(PathBuf::from),
        };
        let server = self.server.complete(&variables)?;
        Ok(immudb::Options { server, public_key, state: self.state, from: self.from })
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;

    /// The connection in words, or the error. `variables` are `NAME=VALUE` words.
    fn completed(arguments: &str, variables: &str) -> String {
        let words = ["immudb"].into_iter().chain(arguments.split_whitespace());
        let matches = Server::augment_args(Command::new("immudb")).try_get_matches_from(words).unwrap();
        let pairs = variables.split(' ').filter_map(|word| word.split_once('='));
        let variables = Variables(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
        match Server::from_arg_matches(&matches).unwrap().complete(&variables) {
            Ok(it) => {
                let files = (it.server_name, it.ca_certificate, it.client_identity);
                format!("{}{} {}:{} {files:?}", it.address, it.database, it.username, *it.password)
            }
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn another_machine_needs_tls_and_variables_fill_in_for_options() {
        let tls = "SERVERNAME=localhost CLIENTCAS=ca CERTIFICATE=crt PKEY=key";
        for (arguments, variables, expected) in [
            ("db.example", "", "https://db.example:3322/defaultdb immudb:immudb"),
            (
                "db.example:7",
                &format!("MTLS=false {tls}"),
                "https://db.example:7/defaultdb immudb:immudb (None, None, [])",
            ),
            ("db.example", &format!("MTLS=true {tls}"), r#"(Some("localhost"), Some("ca"), ["crt", "key"])"#),
            ("http://db.example:7", "", "http://db.example:7/"),
            ("http://db.example:7", "MTLS=true", "demands TLS"),
            ("localhost", "", "http://localhost:3322/"),
            ("[::1]", "MTLS=1", "https://[::1]:3322/"),
            ("127.0.0.1:7 --source-cacert ca", "", "https://127.0.0.1:7/"),
            (
                "",
                "IMMUDB_ADDRESS=a IMMUDB_PORT=7 DATABASE=d USERNAME=u PASSWORD=enc:cHc=",
                "https://a:7/d u:pw",
            ),
            (
                "b:8 --database e --username v",
                "IMMUDB_ADDRESS=a IMMUDB_PORT=7 DATABASE=d USERNAME=u",
                "https://b:8/e v:",
            ),
            ("a", "MTLS=yes", "neither true nor false"),
            ("a", "MTLS=", "is empty"),
            ("", "", "is missing"),
        ] {
            let found = completed(arguments, variables);
            assert!(found.contains(expected), "{arguments} with {variables}: {found}");
        }
    }
}

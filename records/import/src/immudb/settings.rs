//! Completes the settings of an immudb server from immuclient's environment variables, and decides whether it must use TLS.

use std::collections::BTreeMap;
use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_client::files::read_text;
use reqwest::Url;

use super::connection::{Server, loopback_addresses};
use crate::error::Error;

const PORT: &str = "3322";

/// What the user has set explicitly.
#[derive(Debug, Clone, Default)]
#[expect(missing_docs, reason = "the fields are the options of `quorate import immudb`")]
pub struct Settings {
    pub address: Option<String>,
    pub database: Option<String>,
    pub username: Option<String>,
    pub password_file: Option<PathBuf>,
    pub source_cacert: Option<PathBuf>,
    pub source_cert: Option<PathBuf>,
    pub public_key: Option<PathBuf>,
}

/// The variables of immuclient, by their names after `IMMUCLIENT_`. Those that begin with `IMMUDB_` alone are not read: on machines
/// that have switched to `quorate.notary`, they hold Quorate's address and API key.
struct Variables(BTreeMap<String, String>);

impl Variables {
    fn of_process() -> Result<Self, Error> {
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
    fn get_check(&self, name: &str) -> Result<Option<&str>, Error> {
        if self.0.get(name).is_some_and(String::is_empty) {
            Err(unusable(name, "is empty"))
        } else {
            Ok(self.get(name))
        }
    }

    /// False is immuclient's default, which images and examples set, so it is no decision to send a password unencrypted.
    fn demands_tls(&self) -> Result<bool, Error> {
        match self.get_check("MTLS")? {
            Some("1" | "t" | "T" | "true" | "True" | "TRUE") => Ok(true),
            None | Some("0" | "f" | "F" | "false" | "False" | "FALSE") => Ok(false),
            Some(_) => Err(unusable("MTLS", "is neither true nor false")),
        }
    }

    fn password(&self) -> Result<String, Error> {
        let password = self.get("PASSWORD").unwrap_or("immudb");
        let Some(encoded) = password.trim().strip_prefix("enc:") else { return Ok(password.to_owned()) };
        let decoded = BASE64_STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        Ok(decoded.ok_or_else(|| unusable("PASSWORD", "is not base64 after enc:"))?.trim().to_owned())
    }
}

fn unusable(variable: &str, problem: &str) -> Error {
    Error::invalid_options(format!("IMMUCLIENT_{variable} {problem}"), "correct it, or unset it")
}

impl Settings {
    /// Returns the server, and the file of the key that must have signed its state.
    pub fn complete_from_environment(&self) -> Result<(Server, Option<PathBuf>), Error> {
        let variables = Variables::of_process()?;
        let public_key = match &self.public_key {
            Some(file) => Some(file.clone()),
            None => variables.get_check("SERVER_SIGNING_PUB_KEY")?.map(PathBuf::from),
        };
        Ok((self.complete(&variables)?, public_key))
    }

    fn complete(&self, variables: &Variables) -> Result<Server, Error> {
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
        Ok(Server {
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

    fn address(&self, variables: &Variables, demands_tls: bool) -> Result<Url, Error> {
        let next = "give HOST:PORT, https://HOST:PORT or http://HOST:PORT, or set IMMUCLIENT_IMMUDB_ADDRESS";
        let text = self.address.as_deref().or(variables.get("IMMUDB_ADDRESS"));
        let text = text.ok_or_else(|| Error::invalid_options("the address of immudb is missing", next))?;
        let parse = |text: &str| {
            let is_plain = |url: &Url| {
                ["http", "https"].contains(&url.scheme())
                    && url.path() == "/"
                    && !text.contains(['@', '?', '#'])
            };
            let url = Url::parse(text).ok().filter(is_plain);
            url.ok_or_else(|| Error::invalid_options("the address of immudb is invalid", next))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The connection in words, or the error. `variables` are `NAME=VALUE` words.
    fn completed(arguments: &str, variables: &str) -> String {
        let words: Vec<_> = arguments.split_whitespace().collect();
        let option = |name| words.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1].to_owned());
        let settings = Settings {
            address: words.first().map(|address| (*address).to_owned()),
            database: option("--database"),
            username: option("--username"),
            source_cacert: option("--source-cacert").map(PathBuf::from),
            ..Settings::default()
        };
        let pairs = variables.split(' ').filter_map(|word| word.split_once('='));
        let variables = Variables(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
        match settings.complete(&variables) {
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

//! Credentials that a program prints or a container's agent serves. They are fetched again before they expire.
//!
//! Contract: no error quotes the document that holds them.

use std::{collections::BTreeMap, path::PathBuf, process::Stdio, sync::Arc, time::Duration};

use async_trait::async_trait;
use chrono::DateTime;
use object_store::{CredentialProvider, aws::AwsCredential};
use quorate_base::time::clock;
use reqwest::{Client, Url, header::AUTHORIZATION};
use serde::Deserialize;
use tokio::{process::Command, sync::Mutex};

use super::http::failure;

/// A program may ask the user for a code, or to unlock a keychain.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(120);
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);
const AGENT_ATTEMPTS: u32 = 3;
const MAX_DOCUMENT: usize = 1 << 20;
/// Credentials are replaced this many seconds before they expire.
const MARGIN: u64 = 300;
/// The seconds between two fetches within the margin, because a source may return the same credentials until they expire.
const PAUSE: u64 = 10;

pub(super) enum Source {
    Program {
        program: String,
        arguments: Vec<String>,
        variables: BTreeMap<String, String>,
    },
    /// The file takes precedence over the token, and is read each time because the kubelet replaces it.
    Agent {
        client: Client,
        url: Url,
        token_file: Option<PathBuf>,
        token: Option<String>,
    },
}

#[derive(derive_more::Debug)]
#[debug("Temporary({name:?})")]
pub(super) struct Temporary {
    /// What messages call the source.
    name: String,
    source: Source,
    held: Mutex<Option<Held>>,
}

/// Times are seconds since the Unix epoch.
struct Held {
    credential: Arc<AwsCredential>,
    expires_at: u64,
    fetch_at: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Document {
    version: Option<u64>,
    access_key_id: String,
    secret_access_key: String,
    #[serde(alias = "Token")]
    session_token: Option<String>,
    expiration: Option<String>,
}

#[async_trait]
impl CredentialProvider for Temporary {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.at(clock::now().as_secs()).await.map_err(|problem| failure(format!("{}: {problem}", self.name)))
    }
}

impl Temporary {
    pub(super) fn new(name: String, source: Source) -> Self {
        Self { name, source, held: Mutex::default() }
    }

    async fn at(&self, now: u64) -> Result<Arc<AwsCredential>, String> {
        let mut held = self.held.lock().await;
        if let Some(held) = held.as_ref().filter(|held| now < held.fetch_at) {
            return Ok(Arc::clone(&held.credential));
        }
        let (credential, expires_at) = match (self.fetch(now).await, held.take()) {
            (Err(_), Some(old)) if now < old.expires_at => (old.credential, old.expires_at),
            (fetched, _) => fetched?,
        };
        let fetch_at = expires_at.saturating_sub(MARGIN).max(now + PAUSE).min(expires_at);
        *held = Some(Held { credential: Arc::clone(&credential), expires_at, fetch_at });
        Ok(credential)
    }

    async fn fetch(&self, now: u64) -> Result<(Arc<AwsCredential>, u64), String> {
        let bytes = match &self.source {
            Source::Program { program, arguments, variables } => {
                run(Command::new(program).args(arguments).envs(variables)).await?
            }
            Source::Agent { client, url, token_file, token } => {
                let read = |path: &PathBuf| {
                    std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
                };
                let token = token_file.as_ref().map(read).transpose()?.or_else(|| token.clone());
                ask(client, url, token.as_deref()).await?
            }
        };
        let document = serde_json::from_slice::<Document>(&bytes).ok();
        let document = document
            .filter(|it| it.version.is_none_or(|version| version == 1))
            .ok_or("it did not return credentials in JSON of version 1")?;
        let expiry = document.expiration.map(|text| DateTime::parse_from_rfc3339(&text)).transpose();
        let expiry = expiry.map_err(|_| "its Expiration is not an RFC 3339 time")?;
        let expires_at = expiry.map_or(u64::MAX, |time| u64::try_from(time.timestamp()).unwrap_or(0));
        if expires_at <= now {
            return Err("it returned credentials that have expired".to_owned());
        }
        let token = document.session_token.filter(|token| !token.is_empty());
        let credential =
            AwsCredential { key_id: document.access_key_id, secret_key: document.secret_access_key, token };
        Ok((Arc::new(credential), expires_at))
    }
}

async fn run(command: &mut Command) -> Result<Vec<u8>, String> {
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let output = tokio::time::timeout(PROGRAM_TIMEOUT, output).await;
    let output = output.map_err(|_| format!("it did not finish within {} s", PROGRAM_TIMEOUT.as_secs()))?;
    let output = output.map_err(|error| format!("it cannot be run: {error}"))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(format!("it failed ({}): {}", output.status, stderr.trim().lines().last().unwrap_or_default()))
}

async fn ask(client: &Client, url: &Url, token: Option<&str>) -> Result<Vec<u8>, String> {
    let mut attempt = 1;
    loop {
        let mut request = client.get(url.clone()).timeout(AGENT_TIMEOUT);
        if let Some(token) = token {
            request = request.header(AUTHORIZATION, token.trim());
        }
        let body = async {
            quorate_base::http::read_body(request.send().await?.error_for_status()?, MAX_DOCUMENT).await
        };
        match body.await {
            Ok(body) => return Ok(body.unwrap_or_default()),
            // The path of the URL is what authorises a task.
            Err(error) if attempt == AGENT_ATTEMPTS => {
                return Err(quorate_base::http::causes(&error.without_url()));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(250) * attempt).await,
        }
        attempt += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn credentials_are_replaced_before_they_expire_and_outlast_a_failing_source() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let arguments = vec![file.path().display().to_string()];
        let source = Source::Program { program: "cat".to_owned(), arguments, variables: BTreeMap::new() };
        let temporary = Temporary::new(String::new(), source);
        let issue = |key: &str, hour: u32| {
            format!(
                r#"{{"Version":1,"AccessKeyId":"{key}","SecretAccessKey":"s","Expiration":"1970-01-01T0{hour}:00:00Z"}}"#
            )
        };
        for (now, printed, expected) in [
            (0, issue("first", 1), Ok("first")),
            (3_299, issue("second", 2), Ok("first")),
            (3_300, issue("second", 2), Ok("second")),
            (7_000, "secret".to_owned(), Ok("second")),
            (7_009, issue("third", 3), Ok("second")),
            (7_200, "secret".to_owned(), Err("it did not return credentials in JSON of version 1")),
            (7_201, issue("second", 2), Err("it returned credentials that have expired")),
            (7_202, issue("third", 3), Ok("third")),
        ] {
            std::fs::write(&file, printed).unwrap();
            let found = temporary.at(now).await;
            assert_eq!(found.as_ref().map(|it| &*it.key_id).map_err(String::as_str), expected, "{now}");
        }
    }
}

//! Where a login gets its tokens.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use quorate_client::files::read_text;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::error::LoginError;
use super::refresh::Refresh;
use crate::{http, variables};

/// GitHub's own toolkit repeats the request too, because one failure would fail the job.
const GITHUB_RETRY_DELAYS: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(3)];
const GITHUB_URL: &str = "ACTIONS_ID_TOKEN_REQUEST_URL";
const GITHUB_TOKEN: &str = "ACTIONS_ID_TOKEN_REQUEST_TOKEN";

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// A source of tokens. It is saved with the login, and asked again at each renewal.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    /// There was only one token, from a pipe or from a provider that issues no refresh tokens.
    Exhausted,
    /// `QUORATE_ID_TOKEN`.
    Variable,
    /// A file that its platform replaces, as the kubelet does.
    File(PathBuf),
    /// A shell command that prints a token for `$AUDIENCE`.
    Command(String),
    GitHub,
    Provider(Refresh),
}

#[derive(Deserialize)]
struct GitHubResponse {
    value: String,
}

fn variable(name: &str) -> Option<Zeroizing<String>> {
    env::var(name).ok().filter(|value| !value.trim().is_empty()).map(Zeroizing::new)
}

impl Source {
    /// The source that the environment offers.
    pub(super) fn from_env() -> Option<Self> {
        if variable(variables::ID_TOKEN.name).is_some() {
            return Some(Self::Variable);
        }
        variable(GITHUB_URL).and(variable(GITHUB_TOKEN)).map(|_| Self::GitHub)
    }

    /// The current token of a source whose tokens are issued without asking.
    pub(super) fn read(&self) -> Result<Option<Zeroizing<String>>, LoginError> {
        Ok(match self {
            Self::Variable => variable(variables::ID_TOKEN.name),
            Self::File(path) => Some(read_text(path)?),
            _ => None,
        })
    }

    /// The current or next token. `audience` is requested where the source offers that choice, and a command
    /// runs in `directory`.
    pub(super) async fn token(
        &mut self,
        audience: &str,
        directory: Option<&Path>,
    ) -> Result<Zeroizing<String>, LoginError> {
        match self {
            Self::Exhausted | Self::Variable | Self::File(_) => self.read()?.ok_or(LoginError::NoNewToken),
            Self::Command(command) => run(command, audience, directory).await,
            Self::GitHub => {
                let (url, bearer) =
                    variable(GITHUB_URL).zip(variable(GITHUB_TOKEN)).ok_or(LoginError::NoNewToken)?;
                ask_github(&url, &bearer, audience).await.map_err(LoginError::GitHub)
            }
            Self::Provider(refresh) => {
                let token = refresh.id_token().await;
                token.map_err(|problem| LoginError::Provider {
                    url: refresh.registration.token_endpoint.clone(),
                    problem,
                })
            }
        }
    }
}

async fn ask_github(url: &str, bearer: &str, audience: &str) -> Result<Zeroizing<String>, http::HttpError> {
    let client = http::client(0)?;
    let mut delays = GITHUB_RETRY_DELAYS.into_iter();
    loop {
        let mut request = client.get(url).bearer_auth(bearer).build()?;
        request.url_mut().query_pairs_mut().append_pair("audience", audience);
        match http::json::<GitHubResponse>(reqwest::RequestBuilder::from_parts(client.clone(), request)).await
        {
            Err(error)
                if error.is_transient()
                    && let Some(delay) = delays.next() =>
            {
                tokio::time::sleep(delay).await
            }
            response => return Ok(Zeroizing::new(response?.value)),
        }
    }
}

async fn run(
    command: &str,
    audience: &str,
    directory: Option<&Path>,
) -> Result<Zeroizing<String>, LoginError> {
    let mut shell = tokio::process::Command::new("sh");
    shell.arg("-c").arg(command).env("AUDIENCE", audience).stdin(Stdio::null()).kill_on_drop(true);
    if let Some(directory) = directory {
        shell.current_dir(if directory.is_dir() { directory } else { Path::new("/") });
    }
    let output = tokio::time::timeout(COMMAND_TIMEOUT, shell.output()).await;
    let output = output
        .map_err(|_| LoginError::Command(format!("it did not end within {} s", COMMAND_TIMEOUT.as_secs())))?;
    let output = output.map_err(|error| LoginError::Command(error.to_string()))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(LoginError::Command(format!(
            "{}: {}",
            output.status,
            stderr.trim().lines().last().unwrap_or_default()
        )));
    }
    Ok(Zeroizing::new(String::from_utf8_lossy(&output.stdout).into_owned()))
}

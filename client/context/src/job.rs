//! Login from a CI job: a token of its identity provider takes the place of an API key.
//!
//! The job's key is in a file before a node hears of it, and it is the same for the same token: a token is good for one key only.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_client::{ApiKey, Client, Error, Login};
use quorate_core::login::{Token, TokenError, audience_for};
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::error::ContextError;
use crate::identity::{KEPT, keep, read_key, write_key};
use crate::variables;

/// Longest time that the build server may take to make a token.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Where the job's token comes from.
enum Source {
    Given(Zeroizing<String>),
    /// GitHub Actions: the job asks for one, with the audience of its choice.
    Asked {
        url: String,
        bearer: Zeroizing<String>,
    },
}

/// The answer of GitHub.
#[derive(Deserialize)]
struct Made {
    value: String,
}

/// A job cannot log in.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum LoginError {
    #[error(transparent)]
    Context(#[from] ContextError),
    #[error(transparent)]
    Client(#[from] Error),
    #[error(transparent)]
    Malformed(#[from] TokenError),
    #[error("GitHub did not issue a token for this job: {0}")]
    GitHub(#[from] GitHubError),
    #[error("the token is tied to another key: it was used before, in another place")]
    TokenUsed,
    #[error("the cluster accepts no tokens, or only those whose audience names the job's key")]
    NotAccepted,
}

/// GitHub Actions did not issue a token.
#[derive(Debug, thiserror::Error)]
pub enum GitHubError {
    /// The URL of the token service is invalid.
    #[error("ACTIONS_ID_TOKEN_REQUEST_URL: {0}")]
    Url(<reqwest::Url as std::str::FromStr>::Err),
    /// The request failed or was rejected.
    #[error(transparent)]
    Request(#[from] reqwest::Error),
    /// The response does not contain a token.
    #[error("its answer: {0}")]
    Response(#[from] serde_json::Error),
}

/// The key of a job, and the source of the token that makes the cluster accept it.
///
/// Build a client with [`JobLogin::key`], and pass it to [`JobLogin::log_in`].
pub struct JobLogin {
    source: Source,
    key: ApiKey,
    file: PathBuf,
}

impl JobLogin {
    /// Prepares a login with this token. The key is stored in the directory of the file `contexts`.
    pub fn with_token(token: &str, contexts: &Path) -> Result<Self, LoginError> {
        let token = Zeroizing::new(token.trim().to_owned());
        let (key, file) = key_for(&token, contexts)?;
        Ok(Self { source: Source::Given(token), key, file })
    }

    /// Prepares a login with the token in `QUORATE_ID_TOKEN`, or with one from GitHub Actions. Returns `None` if the
    /// environment offers neither.
    pub fn from_env(contexts: &Path) -> Result<Option<Self>, LoginError> {
        let variable =
            |name| env::var(name).ok().filter(|value| !value.trim().is_empty()).map(Zeroizing::new);
        if let Some(token) = variable(variables::ID_TOKEN.name) {
            return Self::with_token(&token, contexts).map(Some);
        }
        let github = variable("ACTIONS_ID_TOKEN_REQUEST_URL").zip(variable("ACTIONS_ID_TOKEN_REQUEST_TOKEN"));
        let Some((url, bearer)) = github else { return Ok(None) };
        let key = ApiKey::generate()?;
        let file = keep(&key, contexts)?;
        Ok(Some(Self { source: Source::Asked { url: url.to_string(), bearer }, key, file }))
    }

    /// The key that identifies the job.
    pub const fn key(&self) -> &ApiKey {
        &self.key
    }

    /// The file in which the key is stored.
    pub fn key_file(&self) -> &Path {
        &self.file
    }

    /// Presents the token to the cluster, after fetching it if necessary. The client must use [`JobLogin::key`].
    pub async fn log_in(&self, client: &Client) -> Result<Login, LoginError> {
        let token = match &self.source {
            Source::Given(token) => token.clone(),
            Source::Asked { url, bearer } => {
                ask(url, bearer, &audience_for(client.cluster().as_ref(), &self.key.id()?)).await?
            }
        };
        client.login(&self.key, &token).await.map_err(explained)
    }
}

fn explained(error: Error) -> LoginError {
    match &error {
        Error::Rejected(why) if why.precondition.is_some() => LoginError::TokenUsed,
        // It could not even announce its key.
        Error::Denied { .. } if error.denial() == Some("unauthenticated") => LoginError::NotAccepted,
        _ => error.into(),
    }
}

/// The key of a token: that of an earlier login with it, or a new one.
fn key_for(token: &str, contexts: &Path) -> Result<(ApiKey, PathBuf), LoginError> {
    let read = Token::read(token)?;
    let name = String::from_utf8_lossy(&read.id().key()).into_owned();
    let hash = name.rsplit('/').next().and_then(|hash| hash.get(..16)).unwrap_or_default();
    let file = contexts.with_file_name(format!("job-{hash}.{KEPT}"));
    if file.exists() {
        return Ok((read_key(&file)?, file));
    }
    let key = ApiKey::generate()?;
    write_key(&key, &file).map_err(ContextError::File)?;
    Ok((key, file))
}

/// Asks GitHub for a token with this audience.
async fn ask(url: &str, bearer: &str, audience: &str) -> Result<Zeroizing<String>, GitHubError> {
    // Only the first call has an effect.
    rustls::crypto::ring::default_provider().install_default().ok();
    let mut url: reqwest::Url = url.parse().map_err(GitHubError::Url)?;
    url.query_pairs_mut().append_pair("audience", audience);
    let client = reqwest::Client::builder().timeout(TIMEOUT).redirect(reqwest::redirect::Policy::none());
    let response = client.build()?.get(url).bearer_auth(bearer).send().await?;
    let response = response.error_for_status().map_err(reqwest::Error::without_url)?;
    let made: Made = serde_json::from_slice(&response.bytes().await?)?;
    Ok(Zeroizing::new(made.value))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `{"exp":1790000000,"jti":"1"}` and the same with `"2"`.
    const TOKENS: [&str; 2] = [
        "e30.eyJleHAiOjE3OTAwMDAwMDAsImp0aSI6IjEifQ.c2ln",
        "e30.eyJleHAiOjE3OTAwMDAwMDAsImp0aSI6IjIifQ.c2ln",
    ];

    #[test]
    fn a_token_keeps_its_key() {
        let dir = tempfile::tempdir().unwrap();
        let contexts = dir.path().join("quorate/contexts.toml");
        let [one, two] = TOKENS.map(|token| key_for(token, &contexts).unwrap());
        assert!(one.0 != two.0 && one.1 != two.1);
        assert_eq!(key_for(TOKENS[0], &contexts).unwrap(), one);
        assert!(crate::identity::is_kept(&one.1, &contexts));
        assert!(key_for("secret", &contexts).is_err());
    }
}

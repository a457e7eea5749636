//! The public keys of issuers: from their documents, or fetched and kept for a while.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use jsonwebtoken::{
    decode_header,
    jwk::{Jwk, JwkSet, PublicKeyUse},
};
use quorate_core::login::{IssuerRecord, UrlError, validate_url};
use serde::{Deserialize, de::DeserializeOwned};

use super::signatures;
use crate::{clock::Clock, sync::lock};

/// Keys are fetched again after this time, so that one that the issuer has withdrawn is good for no longer.
const KEEP: Duration = Duration::from_secs(3_600);
/// An issuer is asked at most this often, whatever tokens name.
const PAUSE: Duration = Duration::from_secs(10);
/// Longest time for one answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Longest answer, bytes.
const MAX_ANSWER: usize = 256 << 10;

/// Why it is not known whether an issuer signed a token, or known that it did not.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    #[error("the token is not signed in a way that is accepted here (RS256, ES256, EdDSA): {0}")]
    Form(String),
    #[error("the issuer {issuer} did not sign this token")]
    Signature { issuer: String },
    #[error("the issuer {issuer} has no key {key:?}, which this token names as its signing key")]
    Unknown { issuer: String, key: String },
    /// Perhaps later, or from another node.
    #[error("the keys of the issuer {issuer} cannot be read: {problem}")]
    Unreachable { issuer: String, problem: String },
}

/// Why the keys in the record of an issuer are invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeySetError {
    #[error("keys: no JWK set: {error}")]
    Json { error: serde_json::Error },
    #[error("keys: there is none in the set")]
    Empty,
}

/// Why the keys of an issuer could not be fetched.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error(transparent)]
    Url(#[from] UrlError),
    #[error("{}", with_causes(.0))]
    Http(#[from] reqwest::Error),
    #[error("{place} is the metadata of another issuer, {issuer}")]
    WrongIssuer { place: String, issuer: String },
    #[error("{url} answers with more than {MAX_ANSWER} bytes")]
    TooLarge { url: String },
    #[error("{url} answers with something else: {error}")]
    Json { url: String, error: serde_json::Error },
}

/// The keys that were fetched.
pub(crate) struct IssuerKeys {
    clock: Clock,
    fetched: Mutex<BTreeMap<Place, FetchedOnce>>,
}

/// Where keys come from: the issuer's URL, and that of its keys.
type Place = (String, String);

/// Locked while keys are fetched, so that an issuer is asked once for all who wait.
type FetchedOnce = Arc<tokio::sync::Mutex<Fetched>>;

/// Times are monotonic.
#[derive(Default)]
struct Fetched {
    keys: JwkSet,
    since: Option<Duration>,
    last_try: Option<Duration>,
    /// Why the last try failed.
    problem: String,
}

impl IssuerKeys {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, fetched: Mutex::default() }
    }

    /// Checks that this issuer signed a token.
    pub(crate) async fn verify(&self, token: &str, issuer: &IssuerRecord) -> Result<(), KeyError> {
        let header = decode_header(token).map_err(|error| KeyError::Form(error.to_string()))?;
        let key = self.key(issuer, header.kid.as_deref()).await?;
        signatures::verify(token, header.alg, &key).map_err(|error| match error.kind() {
            jsonwebtoken::errors::ErrorKind::InvalidSignature => {
                KeyError::Signature { issuer: issuer.name.clone() }
            }
            _ => KeyError::Form(error.to_string()),
        })
    }

    async fn key(&self, issuer: &IssuerRecord, id: Option<&str>) -> Result<Jwk, KeyError> {
        let unknown =
            || KeyError::Unknown { issuer: issuer.name.clone(), key: id.unwrap_or_default().to_owned() };
        let unreachable = |problem: String| KeyError::Unreachable { issuer: issuer.name.clone(), problem };
        if !issuer.keys.is_empty() {
            let keys = serde_json::from_str(&issuer.keys).map_err(|error| unreachable(error.to_string()))?;
            return find(&keys, id).ok_or_else(unknown);
        }
        let place = (issuer.url.clone(), issuer.keys_url.clone());
        let fetched = {
            let mut all = lock(&self.fetched);
            Arc::clone(all.entry(place).or_default())
        };
        let mut fetched = fetched.lock().await;
        let now = self.clock.monotonic();
        let is_within =
            |since: Option<Duration>, time| since.is_some_and(|since| now.saturating_sub(since) < time);
        let is_kept = is_within(fetched.since, KEEP);
        if let Some(key) = find(&fetched.keys, id).filter(|_| is_kept) {
            return Ok(key);
        }
        if !is_within(fetched.last_try, PAUSE) {
            (fetched.last_try, fetched.problem) = (Some(now), "no answer in time".to_owned());
            match fetch(issuer).await {
                Ok(keys) => (fetched.keys, fetched.since) = (keys, Some(now)),
                Err(problem) => fetched.problem = problem.to_string(),
            }
        }
        match is_within(fetched.since, KEEP) {
            true => find(&fetched.keys, id).ok_or_else(unknown),
            false => Err(unreachable(fetched.problem.clone())),
        }
    }
}

/// Checks the keys in an issuer's document: none, or a set with keys.
///
/// # Errors
/// What is wrong with them.
pub(crate) fn check_keys(keys: &str) -> Result<(), KeySetError> {
    if keys.is_empty() {
        return Ok(());
    }
    let set: JwkSet = serde_json::from_str(keys).map_err(|error| KeySetError::Json { error })?;
    if set.keys.is_empty() { Err(KeySetError::Empty) } else { Ok(()) }
}

/// The key with this id. A token that names none can only be signed with the only one.
fn find(keys: &JwkSet, id: Option<&str>) -> Option<Jwk> {
    let signs = |key: &&Jwk| key.common.public_key_use != Some(PublicKeyUse::Encryption);
    let mut keys = keys.keys.iter().filter(signs);
    match id {
        Some(id) => keys.find(|key| key.common.key_id.as_deref() == Some(id)).cloned(),
        None => keys.next().filter(|_| keys.next().is_none()).cloned(),
    }
}

/// The part of an issuer's metadata that is read (OpenID Connect Discovery 1.0 §3).
#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    jwks_uri: String,
}

async fn fetch(issuer: &IssuerRecord) -> Result<JwkSet, FetchError> {
    if !issuer.keys_url.is_empty() {
        return get(&issuer.keys_url).await;
    }
    let place = format!("{}/.well-known/openid-configuration", issuer.url.trim_end_matches('/'));
    let metadata: Metadata = get(&place).await?;
    if metadata.issuer != issuer.url {
        return Err(FetchError::WrongIssuer { place, issuer: metadata.issuer });
    }
    get(&metadata.jwks_uri).await
}

/// Reads a small JSON document. Redirections are not followed.
async fn get<T: DeserializeOwned>(url: &str) -> Result<T, FetchError> {
    validate_url(url)?;
    // Only the first call has an effect.
    rustls::crypto::ring::default_provider().install_default().ok();
    let client = reqwest::Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .timeout(TIMEOUT)
        .user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION")))
        .build();
    let asked = async {
        let mut response = client?.get(url).send().await?.error_for_status()?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_ANSWER {
                break;
            }
        }
        Ok::<_, reqwest::Error>(body)
    };
    let body = asked.await?;
    if body.len() > MAX_ANSWER {
        return Err(FetchError::TooLarge { url: url.to_owned() });
    }
    serde_json::from_slice(&body).map_err(|error| FetchError::Json { url: url.to_owned(), error })
}

/// The library's errors do not say why a connection failed, but their causes do.
fn with_causes(error: &reqwest::Error) -> String {
    let first: &dyn std::error::Error = error;
    let causes = std::iter::successors(Some(first), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

//! The public keys of issuers: from their documents, or fetched and kept for a while.
//!
//! A JWK set (RFC 7517) is read as leniently as other verifiers read it.
//! A key that cannot verify tokens is skipped, so that it does not invalidate the others (RFC 7517 §5). Numbers may be padded, use
//! the standard base64 alphabet, and have too many or too few leading zeros.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Header, decode_header, errors::ErrorKind};
use quorate_core::system::login::{IssuerRecord, UrlError, is_same_issuer, validate_url};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use super::signatures;
use crate::{clock::Clock, sync::lock};

/// Keys are fetched again after this time, so that one that the issuer has withdrawn is good for no longer.
const KEEP: Duration = Duration::from_secs(3_600);
/// An issuer is asked at most this often, whatever tokens name.
const PAUSE: Duration = Duration::from_secs(1);
/// Longest time for one answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Longest answer, bytes.
const MAX_ANSWER: usize = 256 << 10;

/// Why it is not known whether an issuer signed a token, or known that it did not.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    #[error(
        "the token is not signed in a way that is accepted here (RS256 to RS512, PS256 to PS512, ES256, ES384, EdDSA): {0}"
    )]
    Form(String),
    #[error("the issuer {issuer} did not sign this token")]
    Signature { issuer: String },
    #[error("the issuer {issuer} has no key {key:?}, which this token names as its signing key")]
    Unknown { issuer: String, key: String },
    /// Perhaps later, or from another node.
    #[error("the keys of the issuer {issuer} cannot be read: {problem}")]
    Unreachable { issuer: String, problem: String },
}

/// Why the keys of an issuer could not be fetched.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error(transparent)]
    Url(#[from] UrlError),
    #[error("{}", quorate_base::http::causes(.0))]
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
    sources: Mutex<BTreeMap<Place, Arc<Source>>>,
}

/// Where keys come from: the issuer's URL, and that of its keys.
type Place = (String, String);

/// Times are monotonic.
#[derive(Default)]
struct Source {
    /// The keys, and when they were fetched. Tokens with a known key do not wait for a fetch.
    keys: Mutex<Option<(Arc<KeySet>, Duration)>>,
    /// Locked while keys are fetched, so that an issuer is asked once for all who wait.
    last_fetch: tokio::sync::Mutex<Option<LastFetch>>,
}

struct LastFetch {
    began: Duration,
    /// Why it failed, if it did.
    problem: Option<String>,
}

impl IssuerKeys {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, sources: Mutex::default() }
    }

    /// Checks that this issuer signed a token.
    pub(crate) async fn verify(&self, token: &str, issuer: &IssuerRecord) -> Result<(), KeyError> {
        let header = decode_header(token).map_err(|error| KeyError::Form(error.to_string()))?;
        if header.alg.family() == AlgorithmFamily::Hmac {
            return Err(KeyError::Form(format!("{:?} needs a shared secret", header.alg)));
        }
        let unreachable = |problem: String| KeyError::Unreachable { issuer: issuer.name.clone(), problem };
        let verify = |keys: &KeySet| verify_with(keys, token, &header, &issuer.name);
        if !issuer.keys.is_empty() {
            return verify(
                &serde_json::from_str(&issuer.keys).map_err(|error| unreachable(error.to_string()))?,
            );
        }
        let place = (issuer.url.clone(), issuer.keys_url.clone());
        let source = Arc::clone(lock(&self.sources).entry(place).or_default());
        let kept = lock(&source.keys)
            .clone()
            .filter(|(_, since)| self.clock.monotonic().saturating_sub(*since) < KEEP);
        if kept.is_some_and(|(keys, _)| verify(&keys).is_ok()) {
            return Ok(());
        }
        // The issuer may have rotated its key a moment ago, even under the same ID.
        verify(&*self.fetch_again(&source, issuer).await.map_err(unreachable)?)
    }

    /// The keys from a fetch that began after this call.
    async fn fetch_again(&self, source: &Source, issuer: &IssuerRecord) -> Result<Arc<KeySet>, String> {
        let arrived = self.clock.monotonic();
        let mut last = source.last_fetch.lock().await;
        if last.as_ref().is_none_or(|last| last.began <= arrived) {
            if let Some(last) = &*last {
                tokio::time::sleep(PAUSE.saturating_sub(self.clock.monotonic().saturating_sub(last.began)))
                    .await;
            }
            let began = self.clock.monotonic();
            // Noted first, because this call can be cancelled during the fetch.
            let last = last.insert(LastFetch { began, problem: Some("no answer in time".to_owned()) });
            let fetched = fetch(issuer).await.map(|keys| *lock(&source.keys) = Some((Arc::new(keys), began)));
            last.problem = fetched.err().map(|problem| problem.to_string());
        }
        match last.as_ref().and_then(|last| last.problem.clone()) {
            Some(problem) => Err(problem),
            None => Ok(lock(&source.keys).clone().unwrap_or_default().0),
        }
    }
}

fn verify_with(keys: &KeySet, token: &str, header: &Header, issuer: &str) -> Result<(), KeyError> {
    let id = header.kid.as_deref().filter(|id| !id.is_empty());
    let mut refusal = KeyError::Unknown { issuer: issuer.to_owned(), key: id.unwrap_or_default().to_owned() };
    for key in keys.candidates(id) {
        match signatures::verify(token, header.alg, key) {
            Ok(()) => return Ok(()),
            Err(error) if *error.kind() == ErrorKind::InvalidSignature => {
                refusal = KeyError::Signature { issuer: issuer.to_owned() };
            }
            Err(error) if matches!(refusal, KeyError::Unknown { .. }) => {
                refusal = KeyError::Form(error.to_string())
            }
            Err(_) => {}
        }
    }
    Err(refusal)
}

/// The part of an issuer's metadata that is read (OpenID Connect Discovery 1.0 §3).
#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    jwks_uri: String,
}

async fn fetch(issuer: &IssuerRecord) -> Result<KeySet, FetchError> {
    if !issuer.keys_url.is_empty() {
        return get(&issuer.keys_url).await;
    }
    let place = format!("{}/.well-known/openid-configuration", issuer.url.trim_end_matches('/'));
    let metadata: Metadata = get(&place).await?;
    if !is_same_issuer(&issuer.url, &metadata.issuer) {
        return Err(FetchError::WrongIssuer { place, issuer: metadata.issuer });
    }
    get(&metadata.jwks_uri).await
}

/// Reads a small JSON document.
async fn get<T: DeserializeOwned>(url: &str) -> Result<T, FetchError> {
    validate_url(url)?;
    let client = quorate_base::http::client()
        .redirect(quorate_base::http::https_redirects())
        .timeout(TIMEOUT)
        .build()?;
    let response = client.get(url).send().await?.error_for_status()?;
    let body = quorate_base::http::read_body(response, MAX_ANSWER).await?;
    let body = body.ok_or_else(|| FetchError::TooLarge { url: url.to_owned() })?;
    serde_json::from_slice(&body).map_err(|error| FetchError::Json { url: url.to_owned(), error })
}

/// The keys of a set that can verify tokens.
#[derive(Clone, Default, Deserialize)]
#[serde(from = "RawSet")]
pub(super) struct KeySet(Vec<(Option<String>, DecodingKey)>);

#[derive(Deserialize)]
struct RawSet {
    keys: Vec<Value>,
}

impl From<RawSet> for KeySet {
    fn from(set: RawSet) -> Self {
        let read = |key: &Value| Some((text(key, "kid").map(str::to_owned), verification_key(key)?));
        Self(set.keys.iter().filter_map(read).collect())
    }
}

impl KeySet {
    /// The keys that may have signed a token with this key ID. IDs are optional on both sides, and need not be unique.
    pub(super) fn candidates(&self, id: Option<&str>) -> impl Iterator<Item = &DecodingKey> {
        let fits = move |own: Option<&str>| own.zip(id).is_none_or(|(own, id)| own == id);
        self.0.iter().filter(move |(own, _)| fits(own.as_deref())).map(|(_, key)| key)
    }
}

fn verification_key(key: &Value) -> Option<DecodingKey> {
    if text(key, "use") == Some("enc") {
        return None;
    }
    let coordinate = |name, len| {
        let digits = number(key, name)?;
        Some(
            BASE64_URL_SAFE_NO_PAD.encode([vec![0; usize::checked_sub(len, digits.len())?], digits].concat()),
        )
    };
    let point = |len| DecodingKey::from_ec_components(&coordinate("x", len)?, &coordinate("y", len)?).ok();
    match (text(key, "kty")?, text(key, "crv")) {
        ("RSA", _) => Some(DecodingKey::from_rsa_raw_components(&number(key, "n")?, &number(key, "e")?)),
        ("EC", Some("P-256")) => point(32),
        ("EC", Some("P-384")) => point(48),
        ("OKP", Some("Ed25519")) => DecodingKey::from_ed_components(&coordinate("x", 32)?).ok(),
        _ => None,
    }
}

fn text<'k>(key: &'k Value, member: &str) -> Option<&'k str> {
    key.get(member)?.as_str().filter(|text| !text.is_empty())
}

/// A big-endian number without leading zeros.
fn number(key: &Value, member: &str) -> Option<Vec<u8>> {
    let text = text(key, member)?.trim_end_matches('=').replace('+', "-").replace('/', "_");
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
}

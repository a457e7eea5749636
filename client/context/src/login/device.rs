//! The OAuth 2.0 device flow (RFC 8628), by which a person confirms a login in a browser, and the refresh of its tokens.

use std::time::Duration;

use quorate_core::login::{Provider, is_same_issuer, validate_url};
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zeroize::Zeroizing;

use super::error::ProviderError;
use crate::http::{self, HttpError};

/// The scopes that are requested besides `openid`, as far as the provider lists them.
const USUAL_SCOPES: [&str; 4] = ["profile", "email", "groups", "offline_access"];

/// The default time between two polls, and its increase when the provider asks for one (RFC 8628 §3.5).
const INTERVAL_S: u64 = 5;

/// What a person must do to confirm a login.
#[derive(Debug, Clone)]
pub struct Confirmation {
    /// The page to open.
    pub url: String,
    /// The code that the page asks for or shows.
    pub code: String,
}

/// What is needed to get a person's next ID token.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Refresh {
    pub(super) token_endpoint: String,
    client_id: String,
    refresh_token: String,
}

#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    token_endpoint: String,
    device_authorization_endpoint: Option<String>,
    #[serde(default)]
    scopes_supported: Vec<String>,
}

/// Some providers write the numbers as strings, and name the page differently.
#[derive(Deserialize)]
struct DeviceCode {
    device_code: String,
    user_code: String,
    #[serde(alias = "verification_url")]
    verification_uri: String,
    verification_uri_complete: Option<String>,
    #[serde(default)]
    expires_in: Value,
    #[serde(default)]
    interval: Value,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: Option<String>,
    refresh_token: Option<String>,
}

#[derive(Deserialize)]
struct Refusal {
    error: String,
    error_description: Option<String>,
}

/// Runs the flow to its end, and returns the ID token. `show` tells the person what to do.
pub(super) async fn authorise(
    provider: &Provider,
    show: impl FnOnce(&Confirmation),
) -> Result<(Zeroizing<String>, Option<Refresh>), ProviderError> {
    let place = format!("{}/.well-known/openid-configuration", provider.url.trim_end_matches('/'));
    let metadata: Metadata = http::json(http::client(0)?.get(place)).await?;
    if !is_same_issuer(&provider.url, &metadata.issuer) {
        return Err(ProviderError::OtherIssuer(metadata.issuer));
    }
    let usual =
        USUAL_SCOPES.into_iter().filter(|scope| metadata.scopes_supported.iter().any(|known| known == scope));
    let mut scopes: Vec<&str> =
        if provider.scopes.is_empty() { usual.collect() } else { provider.scopes.split(' ').collect() };
    if !scopes.contains(&"openid") {
        scopes.insert(0, "openid");
    }
    let client_id = ("client_id", provider.client_id.as_str());
    let endpoint = metadata.device_authorization_endpoint.ok_or(ProviderError::NoDeviceFlow)?;
    let code: DeviceCode = post(&endpoint, &[client_id, ("scope", &scopes.join(" "))]).await?;
    let url = code.verification_uri_complete.clone().unwrap_or_else(|| code.verification_uri.clone());
    show(&Confirmation { url, code: code.user_code.clone() });
    let lifetime = Duration::from_secs(seconds(&code.expires_in).unwrap_or(600));
    let tokens = tokio::time::timeout(lifetime, poll(&metadata.token_endpoint, client_id, &code)).await;
    let Tokens { id_token, refresh_token } = tokens.map_err(|_| ProviderError::CodeExpired)??;
    let (token_endpoint, client_id) = (metadata.token_endpoint, provider.client_id.clone());
    let refresh = refresh_token.map(|refresh_token| Refresh { token_endpoint, client_id, refresh_token });
    Ok((id_token.ok_or(ProviderError::NoIdToken)?.into(), refresh))
}

async fn poll(endpoint: &str, client_id: (&str, &str), code: &DeviceCode) -> Result<Tokens, ProviderError> {
    let grant = ("grant_type", "urn:ietf:params:oauth:grant-type:device_code");
    let mut interval_s = seconds(&code.interval).unwrap_or(INTERVAL_S).max(1);
    loop {
        tokio::time::sleep(Duration::from_secs(interval_s)).await;
        match post(endpoint, &[grant, client_id, ("device_code", &code.device_code)]).await {
            Err(ProviderError::Refused { error, .. }) if error == "authorization_pending" => {}
            Err(ProviderError::Refused { error, .. }) if error == "slow_down" => {
                interval_s = interval_s.saturating_add(INTERVAL_S)
            }
            Err(ProviderError::Refused { error, .. }) if error == "expired_token" => {
                return Err(ProviderError::CodeExpired);
            }
            Err(ProviderError::Http(HttpError::Request(_))) => interval_s = interval_s.saturating_mul(2),
            result => return result,
        }
    }
}

impl Refresh {
    /// Gets a new ID token, which lists the person's current groups. The provider may replace the refresh token.
    pub(super) async fn id_token(&mut self) -> Result<Zeroizing<String>, ProviderError> {
        let form = [
            ("grant_type", "refresh_token"),
            ("client_id", &self.client_id),
            ("refresh_token", &self.refresh_token),
        ];
        let Tokens { id_token, refresh_token } = post(&self.token_endpoint, &form).await?;
        if let Some(next) = refresh_token {
            self.refresh_token = next;
        }
        id_token.map(Zeroizing::new).ok_or(ProviderError::NoIdToken)
    }
}

fn seconds(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

async fn post<T: DeserializeOwned>(endpoint: &str, form: &[(&str, &str)]) -> Result<T, ProviderError> {
    validate_url(endpoint)?;
    let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
    let request = http::client(0)?.post(endpoint).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let (status, body) = http::send(request.header(ACCEPT, "application/json").body(body)).await?;
    // Some providers refuse with status 200.
    match serde_json::from_slice(&body) {
        Ok(Refusal { error, error_description }) => {
            Err(ProviderError::Refused { error, description: error_description })
        }
        Err(_) if status.is_success() => Ok(serde_json::from_slice(&body).map_err(HttpError::Json)?),
        Err(_) => Err(HttpError::Status(status).into()),
    }
}

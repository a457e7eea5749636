//! The fuzz target of what a login reads: the responses of an OpenID provider, and its own state. Nothing is sent or executed.

use oauth2::{DeviceCodeErrorResponse, RequestTokenError, StandardDeviceAuthorizationResponse};
use reqwest::StatusCode;
use serde_json::Value;

use super::device::Metadata;
use super::oauth::{Tokens, endpoint, failure, standardise};
use super::state::State;

/// Reads `input` as each kind of document, and returns whether one accepts it.
///
/// # Panics
/// If a property of an accepted document does not hold.
pub fn accepts(input: &[u8]) -> bool {
    [metadata, response, state].map(|read| read(input)).iter().any(Option::is_some)
}

/// Tokens travel without TLS only to this machine, also as the HTTP client reads the URL.
fn metadata(input: &[u8]) -> Option<()> {
    let metadata: Metadata = serde_json::from_slice(input).ok()?;
    assert!(metadata.scopes("").iter().any(|scope| scope == "openid"));
    let url = endpoint(&metadata.device_endpoint()?).ok()?;
    let is_local = matches!(url.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"));
    assert!(url.scheme() == "https" || is_local, "{url}");
    Some(())
}

/// A refusal never becomes a success, and the ID token is the one that was sent.
fn response(input: &[u8]) -> Option<()> {
    for status in [StatusCode::FORBIDDEN, StatusCode::BAD_GATEWAY] {
        assert!(!standardise(status, input).is_ok_and(|(status, _)| status.is_success()));
    }
    let sent: Value = serde_json::from_slice(input).unwrap_or_default();
    let (status, body) = standardise(StatusCode::OK, input).ok()?;
    assert_eq!(status.is_success(), !sent["error"].is_string());
    let body = body.to_string();
    if !status.is_success() {
        let refusal: DeviceCodeErrorResponse = serde_json::from_str(&body).ok()?;
        assert!(!failure(RequestTokenError::ServerResponse(refusal)).to_string().is_empty());
    } else if let Ok(tokens) = serde_json::from_str::<Tokens>(&body) {
        assert_eq!(tokens.extra_fields().id_token.as_deref(), sent["id_token"].as_str());
    } else {
        let code: StandardDeviceAuthorizationResponse = serde_json::from_str(&body).ok()?;
        assert_eq!(Some(code.user_code().secret().as_str()), sent["user_code"].as_str());
    }
    Some(())
}

/// A state is the same when it is saved and loaded again.
fn state(input: &[u8]) -> Option<()> {
    let save = |state: State| serde_json::to_string(&state).expect("it was read from JSON");
    let saved = save(serde_json::from_slice(input).ok()?);
    assert_eq!(save(serde_json::from_str(&saved).expect("it was just saved")), saved);
    Some(())
}

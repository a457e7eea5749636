//! Runs the `oauth2` crate on our HTTP client, and adapts the responses of providers that deviate from RFC 6749 or RFC 8628.

use std::pin::Pin;

use oauth2::basic::{BasicRevocationErrorResponse, BasicTokenIntrospectionResponse, BasicTokenType};
use oauth2::{
    AsyncHttpClient, AuthType, Client, ClientId, ClientSecret, DeviceCodeErrorResponse, EndpointNotSet,
    EndpointSet, ExtraTokenFields, HttpRequest, HttpResponse, RequestTokenError, StandardRevocableToken,
    StandardTokenResponse, TokenUrl,
};
use quorate_core::system::login::validate_url;
use reqwest::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use url::Url;

use super::error::ProviderError;
use crate::http::{self, HttpError};

/// The lifetime of a device code whose provider states none.
const DEFAULT_LIFETIME_S: u64 = 600;

/// What OpenID Connect adds to a token response.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct OpenIdFields {
    pub(super) id_token: Option<String>,
}

impl ExtraTokenFields for OpenIdFields {}

pub(super) type Tokens = StandardTokenResponse<OpenIdFields, BasicTokenType>;

type OAuthClient = Client<
    DeviceCodeErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointSet,
>;

/// A client as it is registered at a provider.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Registration {
    pub(super) token_endpoint: String,
    pub(super) client_id: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) client_secret: String,
    /// Whether the secret is sent in the header `Authorization`, and not in the body.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) client_secret_basic: bool,
}

impl Registration {
    pub(super) fn client(&self) -> Result<OAuthClient, ProviderError> {
        let client = Client::new(ClientId::new(self.client_id.clone()))
            .set_token_uri(TokenUrl::from_url(endpoint(&self.token_endpoint)?))
            .set_auth_type(if self.client_secret_basic {
                AuthType::BasicAuth
            } else {
                AuthType::RequestBody
            });
        Ok(match self.client_secret.is_empty() {
            true => client,
            false => client.set_client_secret(ClientSecret::new(self.client_secret.clone())),
        })
    }
}

/// Parses the URL of an endpoint, which must use TLS or be on this machine.
pub(super) fn endpoint(url: &str) -> Result<Url, ProviderError> {
    validate_url(url)?;
    Url::parse(url).map_err(|error| ProviderError::Invalid(format!("{url}: {error}")))
}

/// An HTTP client that follows no redirection, because the requests carry secrets.
pub(super) struct Transport(reqwest::Client);

impl Transport {
    pub(super) fn new() -> Result<Self, HttpError> {
        http::client(0).map(Self)
    }
}

impl<'c> AsyncHttpClient<'c> for Transport {
    type Error = HttpError;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let request = reqwest::RequestBuilder::from_parts(self.0.clone(), request.try_into()?);
            let (status, body) = http::send(request).await?;
            let (status, body) = standardise(status, &body)?;
            let mut response = HttpResponse::new(body.to_string().into_bytes());
            *response.status_mut() = status;
            Ok(response)
        })
    }
}

/// The response in the form that the RFCs specify. After an error from here, the device flow goes on polling.
pub(super) fn standardise(status: StatusCode, body: &[u8]) -> Result<(StatusCode, Value), HttpError> {
    let is_temporary = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
    let mut fields = match serde_json::from_slice::<Map<String, Value>>(body) {
        // The status of a refusal varies: Google uses 403 and 428, and some providers use 200.
        Ok(fields) if fields.get("error").is_some_and(Value::is_string) => {
            return Ok((StatusCode::BAD_REQUEST, fields.into()));
        }
        _ if is_temporary => return Err(HttpError::Status(status)),
        _ if !status.is_success() => {
            // The status stands in for the missing error code, so that polling ends.
            return Ok((status, json!({ "error": status.as_str() })));
        }
        Ok(fields) => fields,
        Err(_) => Map::new(),
    };
    for name in ["expires_in", "interval"] {
        let seconds =
            fields.remove(name).and_then(|value| value.as_u64().or_else(|| value.as_str()?.parse().ok()));
        fields.extend(seconds.map(|seconds| (name.to_owned(), seconds.into())));
    }
    fields.entry("expires_in").or_insert(DEFAULT_LIFETIME_S.into());
    if let Some(url) = fields.remove("verification_url") {
        fields.entry("verification_uri").or_insert(url);
    }
    // A login uses neither of these, so their form must not make it fail.
    fields.remove("scope");
    fields.insert("token_type".to_owned(), "Bearer".into());
    Ok((StatusCode::OK, fields.into()))
}

/// Not a `From` implementation, which would make the crate `oauth2` part of our public API.
pub(super) fn failure(error: RequestTokenError<HttpError, DeviceCodeErrorResponse>) -> ProviderError {
    match error {
        RequestTokenError::ServerResponse(refusal) => {
            let error = refusal.error().as_ref();
            match (error.parse(), refusal.error_description().cloned()) {
                _ if error == "expired_token" => ProviderError::CodeExpired,
                (Ok(status), None) => ProviderError::Status(status),
                (_, description) => ProviderError::Refused { error: error.to_owned(), description },
            }
        }
        RequestTokenError::Request(error) => error.into(),
        RequestTokenError::Parse(error, _) => HttpError::Json(error.into_inner()).into(),
        RequestTokenError::Other(problem) => ProviderError::Invalid(problem),
    }
}

#[cfg(test)]
mod tests {
    use oauth2::StandardDeviceAuthorizationResponse;

    use super::*;

    fn read(status: u16, body: &str) -> Result<(StatusCode, Value), HttpError> {
        standardise(StatusCode::from_u16(status).unwrap(), body.as_bytes())
    }

    #[test]
    fn a_refusal_is_recognised_with_any_status() {
        for status in [200, 400, 403, 428, 429] {
            let (status, body) = read(status, r#"{"error":"slow_down"}"#).unwrap();
            assert_eq!((status, &body["error"]), (StatusCode::BAD_REQUEST, &json!("slow_down")));
        }
        let refusal = serde_json::from_value(read(404, "<html>").unwrap().1).unwrap();
        let error = failure(RequestTokenError::ServerResponse(refusal));
        assert!(matches!(error, ProviderError::Status(StatusCode::NOT_FOUND)));
        assert_eq!(error.to_string(), "it refused with HTTP 404 Not Found");
        assert!(matches!(read(502, "<html>"), Err(HttpError::Status(_))));
    }

    #[test]
    fn device_codes_are_read_in_the_forms_that_providers_use() {
        for rest in [
            r#""verification_url":"https://a.example/d","expires_in":600,"interval":5"#,
            r#""verification_url":"https://a.example/d","expires_in":"600","interval":"5""#,
            r#""verification_url":"https://b.example","verification_uri":"https://a.example/d""#,
        ] {
            let (_, body) = read(200, &format!(r#"{{"device_code":"d","user_code":"u",{rest}}}"#)).unwrap();
            let code: StandardDeviceAuthorizationResponse = serde_json::from_value(body).unwrap();
            assert_eq!(code.verification_uri().as_str(), "https://a.example/d");
            assert_eq!([code.expires_in().as_secs(), code.interval().as_secs()], [600, 5]);
        }
    }

    #[test]
    fn secrets_are_not_sent_without_tls() {
        assert!(endpoint("https://sso.example/token").is_ok());
        assert!(matches!(endpoint("http://sso.example/token"), Err(ProviderError::Url(_))));
    }
}

//! The OAuth 2.0 device flow (RFC 8628), by which a person confirms a login in a browser.

use std::time::Duration;

use oauth2::{
    DeviceAuthorizationUrl, PkceCodeChallenge, PkceCodeVerifier, Scope, StandardDeviceAuthorizationResponse,
    TokenResponse as _,
};
use quorate_core::login::{Provider, is_same_issuer};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::error::ProviderError;
use super::oauth::{HTTP_ERROR, Registration, Tokens, Transport, endpoint, failure};
use super::refresh::Refresh;
use crate::http;

/// The scopes that are requested besides `openid`, as far as the provider lists them.
const USUAL_SCOPES: [&str; 4] = ["profile", "email", "groups", "offline_access"];

/// The least time between two polls, whatever the provider allows.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// What a person must do to confirm a login.
#[derive(Debug, Clone)]
pub struct Confirmation {
    /// The page to open.
    pub url: String,
    /// The code that the page asks for or shows.
    pub code: String,
}

#[derive(Deserialize)]
pub(super) struct Metadata {
    issuer: String,
    token_endpoint: String,
    device_authorization_endpoint: Option<String>,
    #[serde(default)]
    scopes_supported: Vec<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

struct DeviceFlow {
    registration: Registration,
    device_endpoint: String,
    scopes: Vec<String>,
    transport: Transport,
}

/// Runs the flow to its end, and returns the ID token. `show` tells the person what to do.
pub(super) async fn authorise(
    provider: &Provider,
    show: impl FnOnce(&Confirmation),
) -> Result<(Zeroizing<String>, Option<Refresh>), ProviderError> {
    let flow = DeviceFlow::discover(provider).await?;
    let (code, verifier) = flow.start().await?;
    let url = code.verification_uri_complete().map_or(&**code.verification_uri(), |url| url.secret());
    show(&Confirmation { url: url.clone(), code: code.user_code().secret().clone() });
    let tokens = flow.poll(&code, verifier).await?;
    let mut refresh = tokens.refresh_token().map(|token| Refresh {
        registration: flow.registration,
        refresh_token: token.secret().clone(),
        scopes: flow.scopes,
    });
    let id_token = match (tokens.extra_fields().id_token.clone(), &mut refresh) {
        (Some(token), _) => token.into(),
        // OpenID Connect does not cover the device flow, so some providers issue an ID token only on a refresh.
        (None, Some(refresh)) => refresh.id_token().await?,
        (None, None) => return Err(ProviderError::NoIdToken),
    };
    Ok((id_token, refresh))
}

impl Metadata {
    pub(super) fn device_endpoint(&self) -> Option<String> {
        // GitLab has the endpoint, but does not list it.
        let of_gitlab =
            || Some(format!("{}/oauth/authorize_device", self.token_endpoint.strip_suffix("/oauth/token")?));
        self.device_authorization_endpoint.clone().or_else(of_gitlab)
    }

    /// The body is preferred, because Google documents only that, and providers that list no methods accept it.
    fn needs_basic(&self) -> bool {
        let is_listed =
            |method: &str| self.token_endpoint_auth_methods_supported.iter().any(|it| it == method);
        is_listed("client_secret_basic") && !is_listed("client_secret_post")
    }

    pub(super) fn scopes(&self, configured: &str) -> Vec<String> {
        let is_supported = |scope: &&str| self.scopes_supported.iter().any(|known| known == scope);
        let mut scopes: Vec<&str> = match configured.is_empty() {
            true => USUAL_SCOPES.into_iter().filter(is_supported).collect(),
            false => configured.split_whitespace().collect(),
        };
        if !scopes.contains(&"openid") {
            scopes.insert(0, "openid");
        }
        scopes.into_iter().map(str::to_owned).collect()
    }
}

impl DeviceFlow {
    async fn discover(provider: &Provider) -> Result<Self, ProviderError> {
        let place = format!("{}/.well-known/openid-configuration", provider.url.trim_end_matches('/'));
        let metadata: Metadata = http::json(http::client(0)?.get(place)).await?;
        if !is_same_issuer(&provider.url, &metadata.issuer) {
            return Err(ProviderError::OtherIssuer(metadata.issuer));
        }
        Ok(Self {
            device_endpoint: metadata.device_endpoint().ok_or(ProviderError::NoDeviceFlow)?,
            scopes: metadata.scopes(&provider.scopes),
            transport: Transport::new()?,
            registration: Registration {
                client_secret_basic: metadata.needs_basic(),
                token_endpoint: metadata.token_endpoint,
                client_id: provider.client_id.clone(),
                client_secret: provider.client_secret.clone(),
            },
        })
    }

    /// Requests a code, with PKCE (RFC 7636) if the provider demands it.
    ///
    /// No standard defines PKCE for this flow, and the metadata does not say where it applies. A provider that ignores the
    /// challenge may reject the verifier (RFC 9700 §2.1.1), and would do so only after the person has confirmed.
    async fn start(
        &self,
    ) -> Result<(StandardDeviceAuthorizationResponse, Option<PkceCodeVerifier>), ProviderError> {
        match self.request_code(None).await {
            Err(ProviderError::Refused { error, .. }) if error == "invalid_request" => {
                let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
                Ok((self.request_code(Some(challenge)).await?, Some(verifier)))
            }
            Err(ProviderError::Refused { error, .. }) if error.starts_with(&format!("{HTTP_ERROR}404")) => {
                Err(ProviderError::NoDeviceFlow)
            }
            code => Ok((code?, None)),
        }
    }

    async fn request_code(
        &self,
        challenge: Option<PkceCodeChallenge>,
    ) -> Result<StandardDeviceAuthorizationResponse, ProviderError> {
        let url = DeviceAuthorizationUrl::from_url(endpoint(&self.device_endpoint)?);
        let client = self.registration.client()?.set_device_authorization_url(url);
        let mut request =
            client.exchange_device_code().add_scopes(self.scopes.iter().cloned().map(Scope::new));
        if let Some(challenge) = &challenge {
            request = request
                .add_extra_param("code_challenge", challenge.as_str())
                .add_extra_param("code_challenge_method", challenge.method().as_str());
        }
        request.request_async(&self.transport).await.map_err(failure)
    }

    async fn poll(
        &self,
        code: &StandardDeviceAuthorizationResponse,
        verifier: Option<PkceCodeVerifier>,
    ) -> Result<Tokens, ProviderError> {
        let client = self.registration.client()?;
        let mut request = client.exchange_device_access_token(code);
        if let Some(verifier) = verifier {
            request = request.add_extra_param("code_verifier", verifier.into_secret());
        }
        let sleep = |interval: Duration| tokio::time::sleep(interval.max(MIN_INTERVAL));
        request.request_async(&self.transport, sleep, None).await.map_err(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metadata(token_endpoint: &str) -> Metadata {
        Metadata {
            issuer: String::new(),
            token_endpoint: token_endpoint.to_owned(),
            device_authorization_endpoint: None,
            token_endpoint_auth_methods_supported: Vec::new(),
            scopes_supported: ["api", "email", "openid"].map(str::to_owned).into(),
        }
    }

    #[test]
    fn the_unlisted_endpoint_of_gitlab_is_found() {
        let found = metadata("https://gitlab.example/oauth/token").device_endpoint();
        assert_eq!(found.unwrap(), "https://gitlab.example/oauth/authorize_device");
        assert_eq!(metadata("https://sso.example/token").device_endpoint(), None);
    }

    #[test]
    fn only_supported_scopes_are_requested_by_default() {
        assert_eq!(metadata("").scopes(""), ["openid", "email"]);
        assert_eq!(metadata("").scopes("roles  email"), ["openid", "roles", "email"]);
    }
}

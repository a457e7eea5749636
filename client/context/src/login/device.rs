//! The OAuth 2.0 device flow (RFC 8628), by which a person confirms a login in a browser.

use std::time::Duration;

use oauth2::{
    DeviceAuthorizationUrl, PkceCodeChallenge, PkceCodeVerifier, Scope, StandardDeviceAuthorizationResponse,
    TokenResponse as _,
};
use quorate_core::system::login::{Provider, is_same_issuer};
use reqwest::StatusCode;
use serde::Deserialize;
use zeroize::Zeroizing;

use super::error::ProviderError;
use super::oauth::{Registration, Tokens, Transport, endpoint, failure};
use super::refresh::Refresh;
use crate::http;

/// The scopes that are requested besides `openid`, as far as the provider lists them.
const USUAL_SCOPES: [&str; 4] = ["profile", "email", "groups", "offline_access"];

/// The least time between two polls, whatever the provider allows.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The most time between two polls after failures. The library's limit of 10 s would shorten the interval of a slower provider.
const MAX_INTERVAL: Duration = Duration::from_secs(30);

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
    let mut flow = DeviceFlow::discover(provider).await?;
    let (code, verifier) = match flow.start().await {
        Err(error) if flow.switch_method(&error) => flow.start().await,
        started => started,
    }?;
    let url = code.verification_uri_complete().map_or(&**code.verification_uri(), |url| url.secret());
    show(&Confirmation { url: url.clone(), code: code.user_code().secret().clone() });
    // Some providers authenticate the client only here.
    let tokens = match flow.poll(&code, verifier.as_ref()).await {
        Err(error) if flow.switch_method(&error) => flow.poll(&code, verifier.as_ref()).await,
        tokens => tokens,
    }?;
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
        let metadata: Metadata = http::json(http::metadata_client()?.get(place)).await?;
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

    /// Returns whether the secret will now be sent in the other way. The metadata lists the methods of the provider, but each
    /// client may be registered for only one of them.
    fn switch_method(&mut self, error: &ProviderError) -> bool {
        let is_unauthenticated = match error {
            ProviderError::Refused { error, .. } => error == "invalid_client",
            error => matches!(error, ProviderError::Status(StatusCode::UNAUTHORIZED)),
        };
        let switches = is_unauthenticated && !self.registration.client_secret.is_empty();
        self.registration.client_secret_basic ^= switches;
        switches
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
            Err(ProviderError::Status(StatusCode::NOT_FOUND)) => Err(ProviderError::NoDeviceFlow),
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
        verifier: Option<&PkceCodeVerifier>,
    ) -> Result<Tokens, ProviderError> {
        let client = self.registration.client()?;
        let mut request = client
            .exchange_device_access_token(code)
            .set_max_backoff_interval(MAX_INTERVAL.max(code.interval()));
        if let Some(verifier) = verifier {
            request = request.add_extra_param("code_verifier", verifier.secret().clone());
        }
        let sleep = |interval: Duration| tokio::time::sleep(interval.max(MIN_INTERVAL));
        request.request_async(&self.transport, sleep, None).await.map_err(failure)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _, Write as _};
    use std::net::TcpListener;

    use serde_json::json;

    use super::*;

    /// A provider that lists no methods. Requests whose path contains `checked` must have the secret in the header, and any
    /// other request may have it in the body.
    fn serve(checked: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        // One document serves as the metadata, the code and the tokens.
        let document = json!({"issuer": url, "token_endpoint": format!("{url}/oauth/token"), "device_code": "d",
            "user_code": "u", "verification_uri": url, "access_token": "a", "id_token": "id", "refresh_token": "r"});
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let (mut stream, mut head) = (BufReader::new(stream.unwrap()), String::new());
                while stream.read_line(&mut head).unwrap() > 2 {}
                let length =
                    head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                stream.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
                let (status, body) = match head.contains(checked) && !head.contains("authorization: Basic") {
                    true => (401, json!({"error": "invalid_client"})),
                    false => (200, document.clone()),
                };
                write!(stream.get_mut(), "HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n{body}").unwrap();
            }
        });
        url
    }

    #[tokio::test]
    async fn the_secret_is_sent_in_the_way_for_which_the_client_is_registered() {
        for (checked, is_basic) in [("/oauth/", true), ("/oauth/token", true), ("/none", false)] {
            let (client_id, client_secret) = ("quorate".to_owned(), "secret".to_owned());
            let provider = Provider { url: serve(checked), client_id, client_secret, ..Provider::default() };
            let (token, refresh) = authorise(&provider, |_| {}).await.unwrap();
            assert_eq!((token.as_str(), refresh.unwrap().registration.client_secret_basic), ("id", is_basic));
        }
    }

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

//! Gets a person's next ID token with a refresh token.

use oauth2::{RefreshToken, Scope, TokenResponse as _};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::error::ProviderError;
use super::oauth::{Registration, Transport, failure};

/// What is needed to get a person's next ID token. The Go client reads the same fields.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Refresh {
    #[serde(flatten)]
    pub(super) registration: Registration,
    pub(super) refresh_token: String,
    /// The scopes that the login requested. Earlier releases did not save them.
    #[serde(default)]
    pub(super) scopes: Vec<String>,
}

impl Refresh {
    /// Gets a new ID token, which lists the person's current groups. The refresh token may be replaced even if this fails.
    pub(super) async fn id_token(&mut self) -> Result<Zeroizing<String>, ProviderError> {
        // Without scopes, the request stands for those that were granted, which can be fewer than those that were requested.
        let mut token = self.exchange(Vec::new()).await?;
        if token.is_none() && !self.scopes.is_empty() {
            // Okta promises an ID token only if the request names `openid`.
            token = self.exchange(self.scopes.clone()).await?;
        }
        token.map(Zeroizing::new).ok_or(ProviderError::NoIdToken)
    }

    async fn exchange(&mut self, scopes: Vec<String>) -> Result<Option<String>, ProviderError> {
        let client = self.registration.client()?;
        let transport = Transport::new()?;
        let current = RefreshToken::new(self.refresh_token.clone());
        let request = client.exchange_refresh_token(&current).add_scopes(scopes.into_iter().map(Scope::new));
        let tokens = request.request_async(&transport).await.map_err(failure)?;
        if let Some(next) = tokens.refresh_token().filter(|next| !next.secret().is_empty()) {
            self.refresh_token.clone_from(next.secret());
        }
        Ok(tokens.extra_fields().id_token.clone())
    }
}

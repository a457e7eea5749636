//! Posts events as Standard Webhooks (<https://www.standardwebhooks.com>), which receivers have libraries to verify.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::http::{client, is_loopback, root_cause};
use quorate_base::time::clock;
use reqwest::{Client, Url, redirect};
use ring::hmac;

use super::error::FollowError;
use super::event::Event;

const TIMEOUT: Duration = Duration::from_secs(15);
/// The specification's minimum.
const MIN_SECRET_BYTES: usize = 24;

/// Where events are posted, and the key that signs them.
pub struct Webhook {
    client: Client,
    url: Url,
    key: hmac::Key,
}

impl Webhook {
    /// `secret` is base64, optionally after `whsec_`.
    ///
    /// # Errors
    /// [`FollowError::Webhook`] if the secret is weak, or if events would cross a network unencrypted. They name unfixed products.
    pub fn new(url: Url, secret: &str) -> Result<Self, FollowError> {
        let is_local = url.scheme() == "http" && is_loopback(&url);
        if url.scheme() != "https" && !is_local {
            return Err(FollowError::Webhook("must have an https URL, unless it is on this machine"));
        }
        let secret = STANDARD
            .decode(secret.trim().trim_start_matches("whsec_"))
            .ok()
            .filter(|it| it.len() >= MIN_SECRET_BYTES);
        let secret = secret.ok_or(FollowError::Webhook(
            "needs a secret of at least 24 bytes in base64, as from `openssl rand -base64 32`",
        ))?;
        let mut builder = client().timeout(TIMEOUT).redirect(redirect::Policy::none());
        if is_local {
            builder = builder.tls_certs_only([]);
        }
        let client =
            builder.build().map_err(|_| FollowError::Webhook("needs the system's CA certificates"))?;
        Ok(Self { client, url, key: hmac::Key::new(hmac::HMAC_SHA256, &secret) })
    }

    /// The error does not name the URL, which may contain a token.
    pub(super) async fn post(&self, event: &Event) -> Result<(), String> {
        let body = serde_json::to_string(event).expect("an event contains only strings");
        let timestamp = clock::now().as_secs();
        let signature = hmac::sign(&self.key, format!("{}.{timestamp}.{body}", event.id).as_bytes());
        let request = self
            .client
            .post(self.url.clone())
            .header("content-type", "application/json")
            .header("webhook-id", &event.id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", format!("v1,{}", STANDARD.encode(signature)));
        let status =
            request.body(body).send().await.map_err(|error| root_cause(&error.without_url()))?.status();
        if status.is_success() { Ok(()) } else { Err(format!("it responded with {status}")) }
    }
}

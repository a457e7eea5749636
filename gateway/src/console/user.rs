//! The console on a user's machine. It holds their rights, so it answers only requests with the secret in its address.

use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use prost::Message as _;
use quorate_client::{ApiKey, Client, ClientBuilder, Hash, Policy, ReadOptions, Relay};
use quorate_core::hash::sha256;
use quorate_core::name::LedgerName;
use quorate_core::system::access::{ANONYMOUS, CredentialRecord, credential_key};
use serde_json::json;
use tokio::sync::watch;

use super::guard::Guard;
use super::host::{FILE_ROUTE, Host, Refusal};
use super::impact::Searches;
use super::server;
use crate::error::GatewayError;

struct User {
    /// Hashes are compared, so the time that it takes tells nothing about the secret.
    authorization: Hash,
    builder: ClientBuilder,
    /// As it was given: the page follows changes of members itself.
    policy: Arc<Policy>,
    ledger: Option<LedgerName>,
    /// The client, and as whom the page has signed it in.
    session: watch::Sender<(Client, Option<String>)>,
    searches: Searches,
}

/// Serves on the loopback address until the process ends. Gives the address to open.
pub async fn serve_for_user(
    builder: ClientBuilder,
    port: u16,
    ledger: Option<LedgerName>,
) -> Result<String, GatewayError> {
    let mut secret = [0; 16];
    getrandom::fill(&mut secret).map_err(GatewayError::Random)?;
    let secret = hex::encode(secret);
    let client = builder.clone().build()?;
    let user = User {
        authorization: sha256(&[b"Bearer ", secret.as_bytes()]),
        builder,
        policy: client.policy(),
        ledger,
        session: watch::Sender::new((client, None)),
        searches: Searches::default(),
    };
    let address = server::spawn((Ipv4Addr::LOCALHOST, port).into(), Guard::default(), user).await?;
    // Not a cookie: browsers send those to every port of a host, so to other users' programs too.
    Ok(format!("http://{address}/console/#secret={secret}"))
}

impl User {
    async fn with_key(&self, text: &str) -> Result<(Client, String), Refusal> {
        let key: ApiKey = text.parse().map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error))?;
        let document = credential_key(&key.id()?);
        let client = self.builder.clone().api_key(key).build()?;
        // Nodes refuse a key that is revoked or has expired. An open cluster takes one that it does not know for nobody's.
        let read = client.ledger(LedgerName::SYSTEM).get(document, ReadOptions::new()).await?;
        let record = read.value.and_then(|value| CredentialRecord::decode(value.value).ok());
        let unknown =
            "this cluster does not know the key: an administrator can create one with `quorate access key`";
        Ok((client, record.ok_or_else(|| Refusal::forbidden(unknown))?.principal))
    }

    async fn with_token(&self, token: &str) -> Result<(Client, String), Refusal> {
        let key = ApiKey::generate()?;
        let client = self.builder.clone().api_key(key.clone()).build()?;
        let login = client.login(&key, token).await.map_err(|error| match error {
            quorate_client::Error::Rejected(why) if why.precondition.is_some() => {
                Refusal::forbidden("the token was used before: get a new one from its provider")
            }
            error => error.into(),
        })?;
        Ok((client, login.principal))
    }
}

impl Host for User {
    fn permit(&self, route: &str, headers: &HeaderMap) -> Result<(), Refusal> {
        let shown = headers.get(AUTHORIZATION).map(|value| sha256(&[value.as_bytes()]));
        if route == FILE_ROUTE || shown == Some(self.authorization) {
            return Ok(());
        }
        let why = "the secret is missing or out of date: open the whole address that `quorate console` or `quorate dev` printed";
        Err(Refusal::new(StatusCode::UNAUTHORIZED, why))
    }

    fn relay(&self) -> Relay {
        self.session.borrow().0.relay()
    }

    async fn config(&self) -> Result<serde_json::Value, Refusal> {
        Ok(json!({
            "source": "user",
            "policy": self.policy.to_string(),
            "ledger": self.ledger.as_ref().map(LedgerName::as_str),
            "principal": self.session.borrow().1,
        }))
    }

    async fn sign_in(&self, secret: &str) -> Result<(), Refusal> {
        let (client, principal) = match secret {
            "" => (self.builder.clone().anonymous().build()?, ANONYMOUS.to_owned()),
            // How the JSON at the beginning of every token is encoded.
            token if token.starts_with("ey") => self.with_token(token).await?,
            key => self.with_key(key).await?,
        };
        self.session.send_replace((client, Some(principal)));
        self.searches.clear().await;
        Ok(())
    }

    async fn impact(&self, request: &[u8]) -> Result<Bytes, Refusal> {
        let client = self.session.borrow().0.clone();
        self.searches.answer(client, request).await
    }
}

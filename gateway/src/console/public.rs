//! The console of a gateway. It relays without a key, so it shows only what is public.

use std::sync::Arc;

use axum::http::HeaderMap;
use quorate_client::{Client, Policy, Relay};
use serde_json::json;

use super::host::{Host, Refusal};

pub(crate) struct Public {
    relay: Relay,
    /// The policy as it was given, because the page follows membership changes itself.
    policy: Arc<Policy>,
}

impl Public {
    pub(crate) fn new(anonymous: &Client) -> Self {
        Self { relay: anonymous.relay(), policy: anonymous.policy() }
    }
}

impl Host for Public {
    fn permit(&self, _: &str, _: &HeaderMap) -> Result<(), Refusal> {
        Ok(())
    }

    fn relay(&self) -> Relay {
        self.relay.clone()
    }

    async fn config(&self) -> Result<serde_json::Value, Refusal> {
        Ok(json!({"source": "node", "node": null, "policy": self.policy.to_string()}))
    }

    async fn sign_in(&self, _: &str) -> Result<(), Refusal> {
        Err(Refusal::forbidden(
            "this console is shared and accepts no keys: run `quorate console` on your machine to sign in",
        ))
    }
}

//! The public list of identity providers through which people log in.
//!
//! A client reads it with a proof before it has logged in. If it took one node's word instead, that node could name the client ID of
//! another service, and so obtain the person's token for that service.

use prost::Message;

use super::issuer::IssuerRecord;

/// The key of the [`ProvidersRecord`].
pub const PROVIDERS_KEY: &[u8] = b"providers";

/// The issuers that have a client ID, without their rules.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ProvidersRecord {
    /// Ordered by name.
    #[prost(message, repeated, tag = "1")]
    pub providers: Vec<Provider>,
}

/// What a client needs for the OAuth 2.0 device flow (RFC 8628). The fields are those of the [`IssuerRecord`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Provider {
    /// The name of the issuer.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The issuer URL.
    #[prost(string, tag = "2")]
    pub url: String,
    /// The OAuth client ID.
    #[prost(string, tag = "3")]
    pub client_id: String,
    /// The scopes to request, separated by spaces.
    #[prost(string, tag = "4")]
    pub scopes: String,
    /// The client secret, if the provider requires one. Such a secret is on every user's machine, so it is not confidential.
    #[prost(string, tag = "5")]
    pub client_secret: String,
}

impl ProvidersRecord {
    /// Lists those of the issuers that are enabled and have a client ID.
    pub fn of<'a>(issuers: impl IntoIterator<Item = &'a IssuerRecord>) -> Self {
        let issuers = issuers.into_iter().filter(|issuer| issuer.is_enabled() && issuer.is_for_people());
        let providers = issuers.map(|issuer| {
            let IssuerRecord { name, url, client_id, scopes, client_secret, .. } = issuer.clone();
            Provider { name, url, client_id, scopes, client_secret }
        });
        Self { providers: providers.collect() }
    }
}

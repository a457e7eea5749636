//! Credentials for a registry, independent of where they are stored.

/// It does not implement `Debug`, so that it cannot be logged by accident.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Credential {
    Password {
        username: String,
        password: String,
    },
    /// An OAuth 2 refresh token, which the token service exchanges for an access token.
    IdentityToken(String),
    /// An access token, which is sent to the registry as it is.
    RegistryToken(String),
}

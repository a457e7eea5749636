//! The OAuth client secret of an issuer, which the cluster publishes.

use quorate_client::ApiKey;

/// What an administrator must know after storing a client secret.
pub const CLIENT_SECRET_WARNING: &str = "anyone who can reach this cluster can now read the client secret, which also stays in its \
    history and backups; use this client only for Quorate, allow it only the device and refresh grants, and rotate the secret at \
    the provider if it was confidential";

/// A file holds something else than a client secret.
#[derive(Debug, thiserror::Error)]
#[error("it does not contain just a client secret")]
pub struct NotAClientSecret;

/// The secret in the text of a file. A wrong file must not publish another credential.
pub fn parse_client_secret(text: &str) -> Result<String, NotAClientSecret> {
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        [secret] if !secret.starts_with('{') && secret.parse::<ApiKey>().is_err() => Ok(secret.to_owned()),
        _ => Err(NotAClientSecret),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_credentials_are_not_taken_for_a_client_secret() {
        assert_eq!(parse_client_secret(" made-up\r\n").unwrap(), "made-up");
        let api_key = ApiKey::generate().unwrap().reveal();
        for text in ["", &api_key, "{\"client_secret\":\"made-up\"}", "-----BEGIN PRIVATE KEY-----"] {
            assert!(parse_client_secret(text).is_err(), "{text}");
        }
    }
}

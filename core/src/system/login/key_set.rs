//! Checks a JWK set (RFC 7517) before it is stored in `_system`, which is permanent and readable by every principal.

use serde_json::Value;

/// The private members of RSA, elliptic curve and symmetric keys (RFC 7518 §6).
const PRIVATE_MEMBERS: [&str; 8] = ["d", "p", "q", "dp", "dq", "qi", "oth", "k"];

/// Why a text cannot be stored as the keys of an issuer. The messages never quote the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum KeySetError {
    #[error("keys: not a JWK set, which is a JSON object with a list named \"keys\"")]
    Malformed,
    #[error("keys: the JWK set is empty")]
    Empty,
    #[error("keys: the JWK set contains a private key (member {0:?}), which every principal could read")]
    Private(&'static str),
}

/// Checks that a text is a JWK set with at least one key, and without private members.
///
/// # Errors
/// [`KeySetError`].
pub fn validate_key_set(text: &str) -> Result<(), KeySetError> {
    let set: Value = serde_json::from_str(text).map_err(|_| KeySetError::Malformed)?;
    let keys = set.get("keys").and_then(Value::as_array).ok_or(KeySetError::Malformed)?;
    let is_present =
        |member: &&str| keys.iter().any(|key| key.get(member).is_some_and(|value| !value.is_null()));
    match PRIVATE_MEMBERS.into_iter().find(is_present) {
        Some(member) => Err(KeySetError::Private(member)),
        None if keys.is_empty() => Err(KeySetError::Empty),
        None => Ok(()),
    }
}

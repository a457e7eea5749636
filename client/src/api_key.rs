//! API keys: how a program proves who it is.
//!
//! An API key is an Ed25519 secret. The cluster keeps its public key only, and the client proves in the TLS handshake of
//! each connection that it has the secret, with a certificate that it makes of the key itself. The proof is of no use for
//! another connection or another replica, so a replica that lies learns nothing that opens another one.

use std::str::FromStr;

use quorate_core::authorship::AuthorKey;
use quorate_core::hash::{Hash, sha256};
use quorate_core::system::access::{credential_id, validate_principal};
use rcgen::{CertificateParams, DnType, KeyPair, PKCS_ED25519, PublicKeyData as _};
use rustls_pki_types::PrivatePkcs8KeyDer;
use zeroize::Zeroizing;

use crate::error::{ConfigError, Error};
use crate::random;

/// What the text of every key begins with, so that scanners for leaked secrets recognise it.
const PREFIX: &str = "quorate_key_";
/// What stands between the digits of a signing key and the name of its principal.
const SIGNS_AS: &str = "_signs_as_";
const SEED_LEN: usize = 32;
const CHECKSUM_LEN: usize = 4;
/// What precedes the seed in the DER of an Ed25519 private key (RFC 8410 §7).
const PKCS8_HEAD: [u8; 16] = [0x30, 46, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 34, 4, 32];

/// A secret by which a cluster knows who is calling. Pass it to [`ClientBuilder::api_key`](crate::ClientBuilder::api_key).
///
/// Its text is `quorate_key_` and 72 hex digits: the secret, and a checksum by which a mistyped key is told from one that
/// the cluster does not know. Neither [`Debug`](std::fmt::Debug) nor an error ever shows it.
///
/// The text of a *signing key* goes on with `_signs_as_` and a name. A client with such a key signs each of its transactions.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
// Leaves the secret out.
#[debug("ApiKey(..)")]
pub struct ApiKey {
    seed: Zeroizing<[u8; SEED_LEN]>,
    signs_as: Option<String>,
}

/// Why a text is no API key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ApiKeyError {
    /// It does not have the form of one.
    #[error("this is not an API key: expected {PREFIX} and 72 hex digits")]
    Form,
    /// It has the form, but a character is wrong.
    #[error("the API key was mistyped or damaged: its checksum is wrong")]
    Checksum,
}

impl ApiKey {
    /// Makes a new key. It is worth something once the cluster knows its [public key](Self::public_key).
    ///
    /// # Errors
    /// [`ConfigError::Random`] if the operating system provides no random numbers.
    pub fn generate() -> Result<Self, Error> {
        let mut seed = Zeroizing::new([0; SEED_LEN]);
        random::fill(seed.as_mut())?;
        Ok(Self { seed, signs_as: None })
    }

    /// Makes it a signing key of this principal. Register it as one: [`Credential::signs`](crate::Credential::signs).
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if no principal can have this name.
    pub fn signing_as(self, principal: &str) -> Result<Self, Error> {
        validate_principal(principal).map_err(|problem| Error::invalid("principal", problem.to_string()))?;
        Ok(Self { signs_as: Some(principal.to_owned()), ..self })
    }

    /// Whether a client with this key signs its transactions.
    #[must_use]
    pub const fn is_signing_key(&self) -> bool {
        self.signs_as.is_some()
    }

    /// Of a signing key: the principal, and what it signs with.
    pub(crate) fn author(&self) -> Option<(String, AuthorKey)> {
        Some((self.signs_as.clone()?, AuthorKey::from_seed(&self.seed)))
    }

    /// Its text, which is the secret: keep it out of logs and command lines.
    #[must_use]
    pub fn reveal(&self) -> Zeroizing<String> {
        let seed = Zeroizing::new(hex::encode(*self.seed));
        let name = self.signs_as.as_ref().map_or_else(String::new, |name| format!("{SIGNS_AS}{name}"));
        Zeroizing::new(format!("{PREFIX}{}{}{name}", *seed, hex::encode(self.checksum())))
    }

    /// Its public key, as the cluster keeps it: the DER of a `SubjectPublicKeyInfo`.
    ///
    /// # Errors
    /// [`ConfigError::Tls`] if the cryptographic library cannot use it.
    pub fn public_key(&self) -> Result<Vec<u8>, Error> {
        Ok(self.pair()?.subject_public_key_info())
    }

    /// The id by which the cluster names it: SHA-256 over its public key.
    ///
    /// # Errors
    /// As [`ApiKey::public_key`].
    pub fn id(&self) -> Result<Hash, Error> {
        Ok(credential_id(&self.public_key()?))
    }

    /// A self-signed certificate of this key, and its private key, as the contents of two PEM files. With these, programs in
    /// any language can show the key in a TLS handshake.
    ///
    /// # Errors
    /// As [`ApiKey::public_key`].
    pub fn to_pem(&self) -> Result<(String, Zeroizing<String>), Error> {
        let pair = self.pair()?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "Quorate API key");
        let certificate = params.self_signed(&*pair).map_err(unusable)?;
        Ok((certificate.pem(), Zeroizing::new(pair.serialize_pem())))
    }

    fn checksum(&self) -> [u8; CHECKSUM_LEN] {
        let name = self.signs_as.as_deref().unwrap_or_default();
        let [a, b, c, d, ..] = *sha256(&[PREFIX.as_bytes(), &*self.seed, name.as_bytes()]).as_bytes();
        [a, b, c, d]
    }

    fn pair(&self) -> Result<Zeroizing<KeyPair>, Error> {
        let der = Zeroizing::new([PKCS8_HEAD.as_slice(), self.seed.as_slice()].concat());
        let der = PrivatePkcs8KeyDer::from(der.as_slice());
        Ok(Zeroizing::new(KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ED25519).map_err(unusable)?))
    }
}

fn unusable(error: rcgen::Error) -> Error {
    ConfigError::Tls { what: "API key", problem: error.to_string() }.into()
}

/// Reads the text of a key, with white space around it or without.
impl FromStr for ApiKey {
    type Err = ApiKeyError;

    fn from_str(text: &str) -> Result<Self, ApiKeyError> {
        let text = text.trim().strip_prefix(PREFIX).ok_or(ApiKeyError::Form)?;
        let (digits, name) = text.split_once(SIGNS_AS).unwrap_or((text, ""));
        let mut bytes = Zeroizing::new([0; SEED_LEN + CHECKSUM_LEN]);
        hex::decode_to_slice(digits, bytes.as_mut()).map_err(|_| ApiKeyError::Form)?;
        let (seed, sum) = bytes.split_first_chunk::<SEED_LEN>().ok_or(ApiKeyError::Form)?;
        let key = Self { seed: Zeroizing::new(*seed), signs_as: (!name.is_empty()).then(|| name.to_owned()) };
        if key.checksum() != *sum {
            return Err(ApiKeyError::Checksum);
        }
        Ok(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_as_it_is_written() {
        let key = ApiKey::generate().unwrap();
        let text = key.reveal();
        assert_eq!(text.len(), PREFIX.len() + 72);
        assert_eq!(format!(" {}\r\n", *text).parse::<ApiKey>().unwrap(), key);
        assert_ne!(ApiKey::generate().unwrap(), key);
        assert_eq!(format!("{key:?}"), "ApiKey(..)");
    }

    #[test]
    fn a_signing_key_cannot_lose_or_change_its_name() {
        let key = ApiKey::generate().unwrap().signing_as("ci:app/main").unwrap();
        let text = key.reveal();
        assert_eq!(text.parse::<ApiKey>().unwrap(), key);
        assert_eq!(key.author().unwrap().1.public_key(), key.public_key().unwrap());
        for other in [&text[..PREFIX.len() + 72], &text[..text.len() - 1]] {
            assert_eq!(other.parse::<ApiKey>(), Err(ApiKeyError::Checksum));
        }
    }

    /// Keys that were handed out stay good: their text and their public key never change.
    #[test]
    fn the_text_of_a_known_key_is_fixed() {
        // The first key pair of RFC 8032 §7.1.
        let seed = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";
        let public = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
        let key =
            ApiKey { seed: Zeroizing::new(hex::decode(seed).unwrap().try_into().unwrap()), signs_as: None };
        assert_eq!(*key.reveal(), format!("quorate_key_{seed}dfc5270f"));
        assert_eq!(hex::encode(key.public_key().unwrap()), format!("302a300506032b6570032100{public}"));
    }

    #[test]
    fn a_mistyped_key_is_told_from_another_text() {
        let text = ApiKey::generate().unwrap().reveal();
        let other = |digit: char| if digit == '0' { '1' } else { '0' };
        for position in PREFIX.len()..text.len() {
            let wrong: String =
                text.char_indices().map(|(at, c)| if at == position { other(c) } else { c }).collect();
            assert_eq!(wrong.parse::<ApiKey>(), Err(ApiKeyError::Checksum), "{position}");
        }
        for other in
            ["", "secret", "quorate_key_", &text[1..], &text[..text.len() - 1], &format!("{}0", *text)]
        {
            assert_eq!(other.parse::<ApiKey>(), Err(ApiKeyError::Form), "{other}");
        }
    }
}

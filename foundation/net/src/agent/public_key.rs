//! An Ed25519 public key as OpenSSH writes it: `ssh-ed25519 AAAA… comment`.

use std::path::{Path, PathBuf};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ed25519_dalek::{Signature, SigningKey, VerifyingKey};

use super::protocol::{ED25519, blob, unblob};
use crate::tls::files::{self, FileError};

/// The public half of a key that an agent holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{ED25519} {}", STANDARD.encode(blob(_0)))]
pub struct PublicKey(pub [u8; 32]);

/// Why a file gives no public key. It never quotes the file, which may hold a secret by mistake.
#[derive(Debug, thiserror::Error)]
pub enum PublicKeyError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(
        "{}: expected the public key of the signer, one line that begins with ssh-ed25519; `quorate signer public-key` \
         prints it, and so does `ssh-add -L`",
        .0.display()
    )]
    Form(PathBuf),
}

impl PublicKey {
    #[must_use]
    pub fn of_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed).verifying_key().to_bytes())
    }

    /// Reads a file with one key.
    ///
    /// # Errors
    /// [`PublicKeyError`].
    pub fn load(path: &Path) -> Result<Self, PublicKeyError> {
        let text = files::read_public(path)?;
        Self::parse(&String::from_utf8_lossy(&text)).ok_or_else(|| PublicKeyError::Form(path.to_owned()))
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let encoded = lines.next()?.strip_prefix(ED25519)?.split_whitespace().next()?;
        unblob(&STANDARD.decode(encoded).ok()?).map(Self).filter(|_| lines.next().is_none())
    }

    /// Whether this key made a signature, judged as strictly as verifiers do.
    #[must_use]
    pub fn signed(&self, data: &[u8], signature: &[u8; 64]) -> bool {
        let key = VerifyingKey::from_bytes(&self.0);
        key.and_then(|key| key.verify_strict(data, &Signature::from_bytes(signature))).is_ok()
    }
}

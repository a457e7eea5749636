//! The two requests of the ssh-agent protocol that are used, and their answers, with Ed25519 keys (RFC 8709).
//!
//! ```text
//! string    = length u32, big-endian ‖ bytes; every message is sent as one
//! key       = string "ssh-ed25519" ‖ string (32 bytes)
//! signature = string "ssh-ed25519" ‖ string (64 bytes)
//!
//! list   11                                         →  12 ‖ count u32 ‖ (string key ‖ string comment)…
//! sign   13 ‖ string key ‖ string data ‖ flags u32  →  14 ‖ string signature
//! what fails                                        →  5
//! ```
//!
//! OpenSSH writes an Ed25519 public key as `ssh-ed25519 AAAA… comment`.

use std::io;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::{Signature, SigningKey, VerifyingKey};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::tls::files::{self, FileError};

const ED25519: &str = "ssh-ed25519";

/// The longest message, bytes.
const MAX_MESSAGE: u32 = 256 << 10;

const FAILURE: u8 = 5;
const REQUEST_IDENTITIES: u8 = 11;
const IDENTITIES_ANSWER: u8 = 12;
const SIGN_REQUEST: u8 = 13;
const SIGN_RESPONSE: u8 = 14;

/// What an agent is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request<'a> {
    List,
    Sign { key: [u8; 32], data: &'a [u8] },
}

/// What an agent answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Its public keys, without those of other kinds.
    Keys(Vec<[u8; 32]>),
    Signature([u8; 64]),
    Failure,
}

impl<'a> Request<'a> {
    pub(super) fn encode(&self) -> Vec<u8> {
        match self {
            Self::List => vec![REQUEST_IDENTITIES],
            Self::Sign { key, data } => {
                [vec![SIGN_REQUEST], string(&blob(key)), string(data), vec![0; 4]].concat()
            }
        }
    }

    /// `None` for every other request.
    #[must_use]
    pub fn decode(message: &'a [u8]) -> Option<Self> {
        match message.split_first()? {
            (&REQUEST_IDENTITIES, []) => Some(Self::List),
            (&SIGN_REQUEST, mut rest) => {
                let (key, data) = (unblob(take(&mut rest)?)?, take(&mut rest)?);
                // The flags are for RSA.
                (rest.len() == 4).then_some(Self::Sign { key, data })
            }
            _ => None,
        }
    }
}

impl Answer {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Keys(keys) => {
                let listed = keys.iter().flat_map(|key| [string(&blob(key)), string(b"quorate")].concat());
                [IDENTITIES_ANSWER].into_iter().chain(number(keys.len())).chain(listed).collect()
            }
            Self::Signature(signature) => [vec![SIGN_RESPONSE], string(&blob(signature))].concat(),
            Self::Failure => vec![FAILURE],
        }
    }

    pub(super) fn decode(message: &[u8]) -> Option<Self> {
        match message.split_first()? {
            (&IDENTITIES_ANSWER, rest) => {
                let (count, mut rest) = rest.split_first_chunk()?;
                let mut keys = Vec::new();
                for _ in 0..u32::from_be_bytes(*count) {
                    let (key, _comment) = (take(&mut rest)?, take(&mut rest)?);
                    keys.extend(unblob::<32>(key));
                }
                Some(Self::Keys(keys))
            }
            (&SIGN_RESPONSE, mut rest) => unblob(take(&mut rest)?).map(Self::Signature),
            (&FAILURE, _) => Some(Self::Failure),
            _ => None,
        }
    }
}

/// Reads one message.
///
/// # Errors
/// Those of the stream, and [`io::ErrorKind::InvalidData`] for a message that is too long.
pub async fn receive(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    if length > MAX_MESSAGE {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut message = vec![0; length as usize];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

/// Writes one message.
///
/// # Errors
/// Those of the stream.
pub async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &[u8]) -> io::Result<()> {
    stream.write_all(&string(message)).await
}

/// A key or a signature with the name of its kind.
fn blob(bytes: &[u8]) -> Vec<u8> {
    [string(ED25519.as_bytes()), string(bytes)].concat()
}

fn unblob<const N: usize>(mut blob: &[u8]) -> Option<[u8; N]> {
    let (kind, bytes) = (take(&mut blob)?, take(&mut blob)?);
    bytes.try_into().ok().filter(|_| kind == ED25519.as_bytes() && blob.is_empty())
}

fn number(number: usize) -> [u8; 4] {
    u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes()
}

fn string(bytes: &[u8]) -> Vec<u8> {
    [&number(bytes.len()), bytes].concat()
}

/// Takes a string from the front.
fn take<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (taken, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *bytes = rest;
    Some(taken)
}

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

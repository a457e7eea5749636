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

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

pub(super) const ED25519: &str = "ssh-ed25519";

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
pub(super) fn blob(bytes: &[u8]) -> Vec<u8> {
    [string(ED25519.as_bytes()), string(bytes)].concat()
}

pub(super) fn unblob<const N: usize>(mut blob: &[u8]) -> Option<[u8; N]> {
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

//! Public keys as notes and policies name them, and why others are refused.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use ed25519_dalek::VerifyingKey;

use super::ed25519;
use crate::hash::sha256;
use crate::text::{decode_base64, encode_base64};

/// What a key signs, as the byte of c2sp.org/signed-note.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SignatureType {
    /// 0x01: Ed25519 over the text of the note.
    Ed25519,
    /// 0x04: Ed25519 over time and text (c2sp.org/tlog-cosignature v1).
    Cosignature,
}

impl SignatureType {
    /// The byte in key ids and vkeys.
    #[must_use]
    pub const fn to_byte(self) -> u8 {
        match self {
            Self::Ed25519 => 0x01,
            Self::Cosignature => 0x04,
        }
    }

    /// The type with this byte, if it is one of the two.
    #[must_use]
    pub const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0x01 => Some(Self::Ed25519),
            0x04 => Some(Self::Cosignature),
            _ => None,
        }
    }
}

/// The short id of a key: `H(name ‖ "\n" ‖ type ‖ public key)[..4]`, printed as 8 lowercase hex digits.
/// Good for finding a key, not for identifying one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Debug, derive_more::Display)]
#[debug("{self}")]
#[display("{}", hex::encode(_0))]
pub struct KeyId([u8; 4]);

impl KeyId {
    /// These bytes, taken as they are.
    #[must_use]
    pub const fn new(bytes: [u8; 4]) -> Self {
        Self(bytes)
    }

    /// The 4 bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 4] {
        &self.0
    }

    /// The id of a key.
    #[must_use]
    pub fn of(name: &str, kind: SignatureType, public: &[u8; 32]) -> Self {
        Self::of_material(name, kind.to_byte(), public)
    }

    /// The same for a public key of any type.
    pub(super) fn of_material(name: &str, kind: u8, public: &[u8]) -> Self {
        let hash = sha256(&[name.as_bytes(), b"\n", &[kind], public]);
        let [a, b, c, d, ..] = *hash.as_bytes();
        Self([a, b, c, d])
    }
}

/// A public key with its name and type. Cheap to clone; prints as its vkey.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("{self}")]
pub struct VerifierKey(Arc<Parts>);

/// Shared by all clones: the decoded point alone is larger than most types that hold a key.
#[derive(PartialEq, Eq)]
struct Parts {
    name: Box<str>,
    id: KeyId,
    kind: SignatureType,
    public: VerifyingKey,
}

impl VerifierKey {
    /// A key from its parts.
    ///
    /// # Errors
    /// [`KeyError::Name`], and those of the public key.
    pub fn new(name: &str, kind: SignatureType, public: &[u8; 32]) -> Result<Self, KeyError> {
        let public = read_public_key(public)?;
        Self::of_key(name, kind, public)
    }

    /// The same for a public key that was checked before.
    pub(super) fn of_key(name: &str, kind: SignatureType, public: VerifyingKey) -> Result<Self, KeyError> {
        if !is_key_name(name) {
            return Err(KeyError::Name { name: name.to_owned() });
        }
        Ok(Self(Arc::new(Parts {
            name: name.into(),
            id: KeyId::of(name, kind, public.as_bytes()),
            kind,
            public,
        })))
    }

    /// Reads a vkey: `name+hex(id)+base64(type ‖ public key)`. One spelling per key.
    ///
    /// # Errors
    /// [`KeyError`]: a wrong form, an id that does not belong to the rest, an unsupported type, or a public key
    /// that is not safe to verify with.
    pub fn parse(text: &str) -> Result<Self, KeyError> {
        let Vkey { name, id: named, kind: byte, public } = Vkey::split(text)?;
        let owned = || name.to_owned();
        let kind = SignatureType::from_byte(byte).ok_or_else(|| KeyError::Type { name: owned(), byte })?;
        let public =
            <[u8; 32]>::try_from(public.as_slice()).map_err(|_| KeyError::Length { got: public.len() })?;
        let key = Self::new(name, kind, &public)?;
        if key.id() != named {
            return Err(KeyError::IdDiffers { name: owned(), named, computed: key.id() });
        }
        Ok(key)
    }

    /// The name in signature lines: a log's origin, or a cosigner's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The short id in signature lines.
    #[must_use]
    pub fn id(&self) -> KeyId {
        self.0.id
    }

    /// What it signs.
    #[must_use]
    pub fn kind(&self) -> SignatureType {
        self.0.kind
    }

    /// The 32 bytes of the public key (RFC 8032).
    #[must_use]
    pub fn public_key(&self) -> &[u8; 32] {
        self.0.public.as_bytes()
    }

    /// Whether both are the same cryptographic key, whatever their names and types. A quorum counts these.
    #[must_use]
    pub fn same_key(&self, other: &Self) -> bool {
        self.public_key() == other.public_key()
    }

    /// Checks a plain Ed25519 signature over `message`, strictly.
    ///
    /// # Errors
    /// [`KeyError::BadSignature`].
    pub(crate) fn verify_message(&self, message: &[u8], signature: &[u8; 64]) -> Result<(), KeyError> {
        ed25519::verify(&self.0.public, message, signature).then_some(()).ok_or_else(|| self.bad_signature())
    }

    /// The error for a signature that this key did not make.
    pub(crate) fn bad_signature(&self) -> KeyError {
        KeyError::BadSignature { name: self.name().to_owned(), id: self.id() }
    }
}

impl fmt::Display for VerifierKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut material = vec![self.kind().to_byte()];
        material.extend_from_slice(self.public_key());
        write!(f, "{}+{}+{}", self.name(), self.id(), encode_base64(&material))
    }
}

impl FromStr for VerifierKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        Self::parse(text)
    }
}

/// The parts of a vkey of any type: `name+hex(id)+base64(type ‖ public key)`.
pub(super) struct Vkey<'a> {
    pub(super) name: &'a str,
    pub(super) id: KeyId,
    pub(super) kind: u8,
    pub(super) public: Vec<u8>,
}

impl<'a> Vkey<'a> {
    /// Takes a vkey apart. Whether the id belongs to the rest is not checked.
    pub(super) fn split(text: &'a str) -> Result<Self, KeyError> {
        let form = || KeyError::Form { text: text.to_owned() };
        let (name, rest) = text.split_once('+').ok_or_else(form)?;
        // The base64 may hold '+'; name and id may not.
        let (id, material) = rest.split_once('+').ok_or_else(form)?;
        let owned = || name.to_owned();
        if !is_key_name(name) {
            return Err(KeyError::Name { name: owned() });
        }
        let id = parse_key_id(id).ok_or_else(|| KeyError::IdForm { name: owned(), text: id.to_owned() })?;
        let material = decode_base64(material).ok_or_else(|| KeyError::Base64 { name: owned() })?;
        let (kind, public) = material.split_first().ok_or_else(form)?;
        Ok(Self { name, id, kind: *kind, public: public.to_vec() })
    }
}

/// Reads a public key: a point in its one encoding, and not of small order.
pub(crate) fn read_public_key(bytes: &[u8; 32]) -> Result<VerifyingKey, KeyError> {
    let not_a_point = || KeyError::NotAPoint { hex: hex::encode(bytes) };
    let key = VerifyingKey::from_bytes(bytes).map_err(|_| not_a_point())?;
    if key.to_edwards().compress().to_bytes() != *bytes {
        return Err(not_a_point());
    }
    if key.is_weak() {
        return Err(KeyError::Weak { hex: hex::encode(bytes) });
    }
    Ok(key)
}

/// Whether a note can carry this key name (c2sp.org/signed-note): not empty, no Unicode space, no plus, no ASCII
/// control character.
pub(crate) fn is_key_name(name: &str) -> bool {
    !name.is_empty() && !name.chars().any(|c| c < ' ' || c.is_whitespace() || c == '+')
}

/// 8 lowercase hex digits.
fn parse_key_id(text: &str) -> Option<KeyId> {
    let mut bytes = [0; 4];
    hex::decode_to_slice(text, &mut bytes).ok()?;
    let id = KeyId(bytes);
    (id.to_string() == text).then_some(id)
}

/// An error of a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// A vkey without its three parts.
    #[error("verifier key {text:?}: expected <name>+<8 hex digits>+<base64>")]
    Form {
        /// The text.
        text: String,
    },
    /// A name that a note cannot carry.
    #[error("key name {name:?}: it must not be empty and must hold no space, '+' or control character")]
    Name {
        /// The name.
        name: String,
    },
    /// A key id that is not 8 lowercase hex digits.
    #[error("verifier key of {name}: the key id {text:?} is not 8 lowercase hex digits")]
    IdForm {
        /// Name of the key.
        name: String,
        /// The middle part.
        text: String,
    },
    /// A key id that does not belong to the rest.
    #[error(
        "verifier key of {name}: its key id is {named}, but name and key give {computed}; it was copied wrong"
    )]
    IdDiffers {
        /// Name of the key.
        name: String,
        /// The id in the text.
        named: KeyId,
        /// The id that name, type and public key give.
        computed: KeyId,
    },
    /// The last part is not canonical base64.
    #[error("verifier key of {name}: the last part is not canonical standard base64")]
    Base64 {
        /// Name of the key.
        name: String,
    },
    /// A signature type this version does not verify.
    #[error(
        "verifier key of {name}: signature type 0x{byte:02x} is not supported; expected 0x01 (Ed25519, logs) or \
         0x04 (Ed25519 cosignatures, replicas and witnesses)"
    )]
    Type {
        /// Name of the key.
        name: String,
        /// The type byte.
        byte: u8,
    },
    /// The public key does not have 32 bytes.
    #[error("public key: {got} bytes are not the length of a key of its type (Ed25519: 32; ML-DSA-44: 1312)")]
    Length {
        /// How many there were.
        got: usize,
    },
    /// Not a point, or not in its one encoding.
    #[error("public key {hex}: not an Ed25519 public key in its canonical encoding (RFC 8032 §5.1.3)")]
    NotAPoint {
        /// The bytes.
        hex: String,
    },
    /// A point of small order.
    #[error("public key {hex}: a point of small order, for which anybody can forge signatures")]
    Weak {
        /// The bytes.
        hex: String,
    },
    /// A signature that does not verify.
    #[error("signature by {name} ({id}): it does not verify, so it was altered or is of another text")]
    BadSignature {
        /// Name of the key.
        name: String,
        /// Id of the key.
        id: KeyId,
    },
    /// A cosignature time outside what the format allows.
    #[error("cosignature time {time}: at most 2^63-1 seconds are allowed")]
    Time {
        /// Seconds since the Unix epoch.
        time: u64,
    },
}

//! Public keys of other signature types than Ed25519: a policy may name them, and a note may carry their signatures.
//!
//! ML-DSA-44 cosignatures (type 0x06, c2sp.org/tlog-cosignature) are verified. What a key of any other type signs is
//! never counted, and does no harm.

use std::fmt;
use std::sync::Arc;

use ml_dsa::signature::Verifier as _;
use ml_dsa::{EncodedVerifyingKey, MlDsa44, Signature, VerifyingKey};

use super::verifier::Vkey;
use super::{KeyError, KeyId, SignatureType};
use crate::checkpoint::Checkpoint;
use crate::note::{Cosignature, NoteSignature};
use crate::text::encode_base64;

/// The type byte of ML-DSA-44 cosignatures.
const ML_DSA_44: u8 = 0x06;

/// What the message of an ML-DSA-44 cosignature starts with.
const LABEL: &[u8; 12] = b"subtree/v1\n\0";

/// A public key of another signature type than those of [`VerifierKey`](super::VerifierKey). Cheap to clone; prints as
/// its vkey.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("{self}")]
pub struct OtherKey(Arc<Parts>);

#[derive(PartialEq, Eq)]
struct Parts {
    name: Box<str>,
    id: KeyId,
    kind: u8,
    public: Box<[u8]>,
}

impl OtherKey {
    /// Reads a vkey: `name+hex(id)+base64(type ‖ public key)`.
    ///
    /// # Errors
    /// [`KeyError`]: a wrong form, a type that [`VerifierKey`](super::VerifierKey) has, or an ML-DSA-44 key of another
    /// length or id. Ids of unknown types are taken as they are.
    pub fn parse(text: &str) -> Result<Self, KeyError> {
        let Vkey { name, id, kind, public } = Vkey::split(text)?;
        if SignatureType::from_byte(kind).is_some() {
            return Err(KeyError::Type { name: name.to_owned(), byte: kind });
        }
        if kind == ML_DSA_44 {
            if EncodedVerifyingKey::<MlDsa44>::try_from(public.as_slice()).is_err() {
                return Err(KeyError::Length { got: public.len() });
            }
            let computed = KeyId::of_material(name, kind, &public);
            if computed != id {
                return Err(KeyError::IdDiffers { name: name.to_owned(), named: id, computed });
            }
        }
        Ok(Self(Arc::new(Parts { name: name.into(), id, kind, public: public.into() })))
    }

    /// The name in signature lines.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The short id in signature lines.
    #[must_use]
    pub fn id(&self) -> KeyId {
        self.0.id
    }

    /// The signature type, as the byte of c2sp.org/signed-note.
    #[must_use]
    pub fn type_byte(&self) -> u8 {
        self.0.kind
    }

    /// Whether signatures of this type can be verified. If not, they never count.
    #[must_use]
    pub fn is_supported(&self) -> bool {
        self.0.kind == ML_DSA_44
    }

    /// The public key, encoded as its type says.
    #[must_use]
    pub fn public_key(&self) -> &[u8] {
        &self.0.public
    }

    /// Whether a signature line claims to be by this key.
    pub(crate) fn is_named_by(&self, line: &NoteSignature) -> bool {
        line.id() == self.id() && line.name() == self.name()
    }

    /// Verifies a signature line that names this key. Gives the time of the cosignature, in seconds since the Unix
    /// epoch; `None` for a type that is not supported.
    ///
    /// # Errors
    /// [`KeyError::BadSignature`].
    pub(crate) fn verify(&self, line: &NoteSignature, tree: &Checkpoint) -> Result<Option<u64>, KeyError> {
        if !self.is_supported() {
            return Ok(None);
        }
        let bad = || KeyError::BadSignature { name: self.name().to_owned(), id: self.id() };
        let (time, signature) = line.signature().split_first_chunk::<8>().ok_or_else(bad)?;
        let time = Some(u64::from_be_bytes(*time)).filter(|time| *time <= Cosignature::MAX_TIME);
        let time = time.ok_or_else(bad)?;
        let message = subtree_message(self.name(), time, tree).ok_or_else(bad)?;
        let public = EncodedVerifyingKey::<MlDsa44>::try_from(self.public_key()).map_err(|_| bad())?;
        let signature = Signature::<MlDsa44>::try_from(signature).map_err(|_| bad())?;
        VerifyingKey::decode(&public).verify(&message, &signature).map_err(|_| bad())?;
        Ok(Some(time))
    }
}

/// What an ML-DSA-44 cosigner signs for a whole tree: label, its name, time, the log's origin, 0, size, root. Names
/// come after their length in one byte; `None` if one is too long for that. Integers are u64, big-endian.
fn subtree_message(cosigner: &str, time: u64, tree: &Checkpoint) -> Option<Vec<u8>> {
    let mut message = LABEL.to_vec();
    let mut name = |name: &str, number: u64| {
        message.push(u8::try_from(name.len()).ok()?);
        message.extend_from_slice(name.as_bytes());
        message.extend_from_slice(&number.to_be_bytes());
        Some(())
    };
    name(cosigner, time)?;
    name(&tree.origin, 0)?;
    message.extend_from_slice(&tree.size.to_be_bytes());
    message.extend_from_slice(tree.root.as_bytes());
    Some(message)
}

impl fmt::Display for OtherKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let material = [&[self.0.kind], self.public_key()].concat();
        write!(f, "{}+{}+{}", self.name(), self.id(), encode_base64(&material))
    }
}

//! Notes whose signatures were verified.

use getter_methods::Getters;

use super::signature::{Cosignature, NoteSignature, cosign_message};
use super::signed::{NoteError, SignedNote};
use crate::checkpoint::Checkpoint;
use crate::key::{KeyError, SignatureType, VerifierKey};

/// A known key that signed the note.
#[derive(Debug, Clone, PartialEq, Eq, Getters)]
pub struct Signer {
    /// The key.
    key: VerifierKey,
    /// When a cosigner signed (the latest, if more than once), in seconds since the Unix epoch by its own clock;
    /// `None` for a log key.
    #[getters(copy)]
    time: Option<u64>,
}

/// A note that at least one known key signed, and in which every signature by a known key is valid.
///
/// ```compile_fail,E0451
/// use quorate_core::note::{OpenedNote, SignedNote};
/// // Only `SignedNote::open` makes one.
/// fn forge(note: SignedNote) -> OpenedNote {
///     OpenedNote { note, signers: Vec::new() }
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Getters)]
pub struct OpenedNote {
    /// The whole note, with the signatures of unknown keys; prints as the text that was opened.
    note: SignedNote,
    /// The known keys that signed, each once, in the order of their first lines.
    signers: Vec<Signer>,
}

impl SignedNote {
    /// Verifies every signature of these keys.
    ///
    /// # Errors
    /// [`NoteError::Signature`] if one of them is bad, [`NoteError::NoKnownSigner`] if there is none.
    pub fn open(self, known: &[VerifierKey]) -> Result<OpenedNote, NoteError> {
        let body = self.checkpoint().body();
        let mut signers: Vec<Signer> = Vec::new();
        for line in self.signatures() {
            let Some(key) = known.iter().find(|key| line.names(key)) else {
                continue;
            };
            let time = verify_line(key, line, &body)?;
            match signers.iter_mut().find(|signer| signer.key == *key) {
                // The same key again. Times compare as Option: a log key has none.
                Some(signer) => signer.time = signer.time.max(time),
                None => signers.push(Signer { key: key.clone(), time }),
            }
        }
        if signers.is_empty() {
            let names: Vec<&str> = self.signatures().iter().map(NoteSignature::name).collect();
            return Err(NoteError::NoKnownSigner {
                origin: self.checkpoint().origin.clone(),
                signed_by: names.join(", "),
            });
        }
        Ok(OpenedNote { note: self, signers })
    }
}

impl OpenedNote {
    /// What they signed.
    #[must_use]
    pub const fn checkpoint(&self) -> &Checkpoint {
        self.note.checkpoint()
    }

    /// The known cosigners among them (type 0x04) and their times, in seconds since the Unix epoch.
    pub fn cosigners(&self) -> impl Iterator<Item = (&VerifierKey, u64)> {
        self.signers.iter().filter_map(|signer| Some((&signer.key, signer.time?)))
    }

    /// Whether this public key signed, under whatever name.
    #[must_use]
    pub fn is_signed_by(&self, key: &VerifierKey) -> bool {
        self.signers.iter().any(|signer| signer.key.same_key(key))
    }
}

/// Verifies a line that names `key`. Gives the time of a cosignature.
fn verify_line(key: &VerifierKey, line: &NoteSignature, body: &str) -> Result<Option<u64>, KeyError> {
    match key.kind() {
        SignatureType::Ed25519 => {
            let signature = line.signature().try_into().map_err(|_| key.bad_signature())?;
            key.verify_message(body.as_bytes(), signature)?;
            Ok(None)
        }
        SignatureType::Cosignature => {
            let cosignature = Cosignature::from_line(line).ok_or_else(|| key.bad_signature())?;
            let message = cosign_message(cosignature.time, body);
            key.verify_message(message.as_bytes(), &cosignature.signature)?;
            Ok(Some(cosignature.time))
        }
    }
}

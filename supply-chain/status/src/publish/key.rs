//! The publisher's key. It is not a credential of the cluster, so it outlives a restore and the rotation of API keys.

use std::io::ErrorKind;
use std::path::Path;

use quorate_base::files::{self, Readers};
use quorate_client::files::{FileError, create_directory, read_text};
use quorate_core::key::{SignatureType, VerifierKey};
use quorate_core::note::NoteSignature;
use quorate_signature::{SecretKey, SecretKeyError};

use crate::check::Signed;
use crate::error::Error;

const ADVICE: &str = "give the file that the first run created, or a new path for a new key";

/// The Ed25519 key that signs statuses.
#[derive(Debug)]
pub struct PublisherKey {
    secret: SecretKey,
    pub(super) verifier: VerifierKey,
    is_new: bool,
}

impl PublisherKey {
    /// Reads the key, or creates a private file with a new one. The file must not be within `public`, the directory that is served.
    pub fn open(path: &Path, public: &Path) -> Result<Self, Error> {
        if resolved(path)?.starts_with(resolved(public)?) {
            let problem =
                format!("the signing key {} would be published with {}", path.display(), public.display());
            return Err(Error::invalid(problem, "keep the key outside that directory"));
        }
        let is_new = !path.try_exists().map_err(FileError::io("read", path))? && create(path)?;
        let secret = SecretKey::from_pem(read_text(path)?.as_bytes()).map_err(|_| {
            Error::invalid(
                format!("{} is not an unencrypted Ed25519 private key in PEM", path.display()),
                ADVICE,
            )
        })?;
        let verifier = VerifierKey::new("publisher", SignatureType::Ed25519, &secret.public_key())
            .map_err(|error| Error::invalid(error, ADVICE))?;
        Ok(Self { secret, verifier, is_new })
    }

    /// Whether [`Self::open`] created it.
    pub const fn is_new(&self) -> bool {
        self.is_new
    }

    /// The signed note of a value.
    pub(super) fn sign(&self, value: &impl Signed) -> String {
        let text = value.text();
        format!("{text}\n{}\n", NoteSignature::by(&self.verifier, self.secret.sign(text.as_bytes())))
    }
}

/// Returns `false` if another process has just created it.
fn create(path: &Path) -> Result<bool, FileError> {
    let failed = |error: SecretKeyError| FileError::io("create", path)(std::io::Error::other(error));
    let pem = SecretKey::generate_pem().map_err(failed)?;
    path.parent().map(create_directory).transpose()?;
    match files::create(path, pem.as_bytes(), Readers::Owner) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        created => created.map(|()| true).map_err(FileError::io("create", path)),
    }
}

/// The absolute path, with the links resolved in the part of it that exists.
fn resolved(path: &Path) -> Result<std::path::PathBuf, FileError> {
    let absolute = std::path::absolute(path).map_err(FileError::io("find", path))?;
    let real =
        |existing: &Path| Some(existing.canonicalize().ok()?.join(absolute.strip_prefix(existing).ok()?));
    Ok(absolute.ancestors().find_map(real).unwrap_or_else(|| absolute.clone()))
}

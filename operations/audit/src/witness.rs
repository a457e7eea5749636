//! The auditor as an outside witness: it cosigns what it recomputed, with a key of its own.
//!
//! Contract: everything up to the signed size was recomputed, states included. What is about to be signed is on
//! disk before the signature is handed out, so there are never two roots for one size, never a smaller size and
//! never an earlier time.
//!
//! The key is in one file:
//!
//! ```text
//! <dir>/witness.key   0600   quorate-witness/v1 \n name \n seed, 64 hex digits \n
//! ```

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_base::time::clock;
use quorate_client::CertifiedCheckpoint;
use quorate_client::files::{FileError, create_directory, write_secret};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::key::{CosignerKey, KeyError};
use quorate_core::note::SignedNote;
use quorate_core::policy::Policy;

use crate::auditor::{AuditError, Auditor};
use crate::submission::{Answer, Refusal, Submission, signature_line};

/// The key of a witness.
#[derive(Debug)]
pub struct Witness {
    key: CosignerKey,
}

impl Witness {
    #[must_use]
    pub const fn new(key: CosignerKey) -> Self {
        Self { key }
    }

    /// Cosigns a checkpoint at the auditor's position, and gives its note with the new signature. `None` if the
    /// checkpoint is of another size, or a later one was signed before.
    ///
    /// # Errors
    /// [`AuditError`]; a finding if the root is not the recomputed one.
    pub fn cosign(
        &self,
        auditor: &mut Auditor,
        certified: &CertifiedCheckpoint,
    ) -> Result<Option<SignedNote>, AuditError> {
        let checkpoint = certified.checkpoint();
        if checkpoint.size != auditor.size() || checkpoint.origin != auditor.origin() {
            return Ok(None);
        }
        auditor.check_root(checkpoint, "the quorum")?;
        let Some(time) = auditor.promise(clock::now().as_secs())? else {
            return Ok(None);
        };
        let mut note = certified.note().clone();
        match self.key.cosign(checkpoint, time) {
            Ok(cosignature) => note.add(cosignature.to_line()),
            Err(error) => return Err(auditor.unusable(error).into()),
        }
        Ok(Some(note))
    }

    /// Answers a submission of the audited ledger. It must pass every check of c2sp.org/tlog-witness against
    /// the audit's own record of what was signed, and have the recomputed root. `submission` must not be of a
    /// larger size than the auditor's.
    ///
    /// # Errors
    /// [`AuditError`] if the auditor's files fail. Never a finding, because anybody with the log's key can
    /// submit what they like.
    pub(crate) fn answer(
        &self,
        auditor: &Auditor,
        submission: &Submission,
        logs: &Policy,
    ) -> Result<Answer, AuditError> {
        let checkpoint = match submission.judge(logs, auditor.promised()?) {
            Ok(checkpoint) => checkpoint,
            Err(refusal) => return Ok(Answer::Refused(refusal)),
        };
        let size = checkpoint.size;
        match auditor.root_at(size) {
            Some(root) if root == checkpoint.root => {}
            Some(_) => return Ok(Answer::Refused(Refusal::OtherRoot(size))),
            None => return Ok(Answer::Refused(Refusal::NotRecomputed(size))),
        }
        let Some(time) = auditor.promise_at((size, checkpoint.root), clock::now().as_secs())? else {
            return Ok(Answer::Refused(Refusal::NotRecomputed(size)));
        };
        let line = signature_line(&self.key, checkpoint.clone(), time);
        Ok(Answer::Cosigned(line.map_err(|error| auditor.unusable(error))?))
    }
}

const HEADER: &str = "quorate-witness/v1";

/// The key of a witness cannot be read or created.
#[derive(Debug, thiserror::Error)]
pub enum WitnessKeyError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{} is not the key of a witness", .0.display())]
    Malformed(PathBuf),
    #[error("there is a key already, with the name {0}")]
    OtherName(String),
    #[error("--name: {0}")]
    InvalidName(KeyError),
    #[error("the operating system gives no random bytes: {0}")]
    Random(getrandom::Error),
}

/// Returns the witness key in `directory`, and creates it if there is none.
///
/// # Errors
/// [`WitnessKeyError::OtherName`] if the existing key has another name. A key is never replaced.
pub fn ensure_witness_key(directory: &Path, name: &str) -> Result<CosignerKey, WitnessKeyError> {
    create_directory(directory)?;
    match load_key(directory)? {
        Some(key) if key.verifier().name() == name => Ok(key),
        Some(key) => Err(WitnessKeyError::OtherName(key.verifier().name().to_owned())),
        None => make(directory, name),
    }
}

fn make(directory: &Path, name: &str) -> Result<CosignerKey, WitnessKeyError> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(WitnessKeyError::Random)?;
    let key = CosignerKey::from_seed(name, &seed).map_err(WitnessKeyError::InvalidName)?;
    let text = format!("{HEADER}\n{name}\n{}\n", hex::encode(seed));
    write_secret(&directory.join("witness.key"), text.as_bytes())?;
    Ok(key)
}

/// The key, if there is one.
pub(crate) fn load_key(directory: &Path) -> Result<Option<CosignerKey>, WitnessKeyError> {
    let path = directory.join("witness.key");
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(FileError::io("read key", &path)(error).into()),
    };
    let damaged = || WitnessKeyError::Malformed(path.clone());
    let mut lines = text.lines();
    let (header, name, seed) = (lines.next(), lines.next(), lines.next());
    let seed = seed.and_then(|seed| <[u8; 32]>::try_from(hex::decode(seed).ok()?).ok());
    let (Some(HEADER), Some(name), Some(seed)) = (header, name, seed) else {
        return Err(damaged());
    };
    CosignerKey::from_seed(name, &seed).map(Some).map_err(|_| damaged())
}

impl Diagnose for WitnessKeyError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::File(error) => error.diagnose(),
            Self::OtherName(_) => Kind::Invalid
                .advise("a witness keeps its key permanently; use another --dir for another witness"),
            Self::InvalidName(_) => Kind::Invalid.advise("write a name such as auditor.example/one"),
            Self::Malformed(_) | Self::Random(_) => Kind::Failed.diagnosis(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_made_once_and_read_back() {
        let dir = tempfile::tempdir().unwrap();
        assert!(load_key(dir.path()).unwrap().is_none());
        let made = make(dir.path(), "auditor.example/one").unwrap();
        assert_eq!(load_key(dir.path()).unwrap().unwrap().verifier(), made.verifier());
        make(dir.path(), "auditor.example/one").unwrap_err();
        let path = dir.path().join("witness.key");
        let text = fs::read_to_string(&path).unwrap();
        for damaged in ["", "nonsense", &text[..30], &text.replace("v1", "v2")] {
            fs::write(&path, damaged).unwrap();
            load_key(dir.path()).unwrap_err();
        }
    }
}

//! The key of an auditor that is a witness.
//!
//! ```text
//! <dir>/witness.key   0600   quorate-witness/v1 \n name \n seed, 64 hex digits \n
//! ```

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_client::files::{FileError, create_directory, write_secret};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::key::{CosignerKey, KeyError};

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
    match load(directory)? {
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
pub(crate) fn load(directory: &Path) -> Result<Option<CosignerKey>, WitnessKeyError> {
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
        assert!(load(dir.path()).unwrap().is_none());
        let made = make(dir.path(), "auditor.example/one").unwrap();
        assert_eq!(load(dir.path()).unwrap().unwrap().verifier(), made.verifier());
        make(dir.path(), "auditor.example/one").unwrap_err();
        let path = dir.path().join("witness.key");
        let text = fs::read_to_string(&path).unwrap();
        for damaged in ["", "nonsense", &text[..30], &text.replace("v1", "v2")] {
            fs::write(&path, damaged).unwrap();
            load(dir.path()).unwrap_err();
        }
    }
}

//! The files of a recovery key.
//!
//! Only the recovery key can replace itself, so it must be durable before a cluster learns of it. The key is written atomically and
//! is never overwritten. After a crash, the next run uses the same key and writes the certificate if it is missing.

use std::path::{Path, PathBuf};

use quorate_client::ApiKey;
use quorate_client::files::{FileError, create_directory, publish, read_list, read_text, write_secret};
use rcgen::{CertificateParams, DnType, KeyPair, PublicKeyData as _};

use super::error::HardenError;
use crate::access::ClientKey;

/// A directory that holds a recovery key and its self-signed certificate, or will.
#[derive(Debug, Clone)]
pub struct RecoveryFiles {
    directory: PathBuf,
    /// The path of the certificate.
    pub certificate: PathBuf,
    /// The path of the private key.
    pub key: PathBuf,
}

impl RecoveryFiles {
    /// The files in this directory, named as `quorate init` names them.
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            certificate: directory.join("recovery.crt"),
            key: directory.join("recovery.key"),
        }
    }

    /// The public key in the certificate, or `None` if there is no certificate.
    pub fn public_key(&self) -> Result<Option<Vec<u8>>, HardenError> {
        if !self.certificate.exists() {
            return Ok(None);
        }
        let key = ClientKey::from_pem(&read_list(&self.certificate)?)
            .map_err(|error| unusable(&self.certificate, error))?;
        Ok(Some(key.public_key))
    }

    /// Creates the files that are missing, makes them durable, and returns the public key.
    pub(super) fn load_or_create(&self) -> Result<Vec<u8>, HardenError> {
        let certified = self.public_key()?;
        if certified.is_none() && !self.key.exists() {
            create_directory(&self.directory)?;
            let (_, secret) = ApiKey::generate()?.to_pem()?;
            write_secret(&self.key, secret.as_bytes())?;
        }
        let pair = KeyPair::from_pem(&read_text(&self.key)?).map_err(|error| unusable(&self.key, error))?;
        let public_key = pair.subject_public_key_info();
        match certified {
            Some(certified) if certified == public_key => {}
            Some(_) => return Err(unusable(&self.certificate, "it does not belong to the key beside it")),
            None => {
                let mut params = CertificateParams::default();
                params.distinguished_name.push(DnType::CommonName, "Quorate recovery key");
                let certificate = params.self_signed(&pair).map_err(|error| unusable(&self.key, error))?;
                publish(&self.certificate, certificate.pem().as_bytes())?;
            }
        }
        // An interrupted run may have created any of the directories without syncing it.
        let sync = || self.directory.canonicalize()?.ancestors().try_for_each(quorate_base::files::sync);
        sync().map_err(FileError::io("sync", &self.directory))?;
        Ok(public_key)
    }
}

fn unusable(path: &Path, problem: impl ToString) -> HardenError {
    HardenError::RecoveryFile { path: path.to_owned(), problem: problem.to_string() }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn an_interrupted_run_keeps_its_key_and_a_certificate_needs_its_secret() {
        let directory = tempfile::tempdir().unwrap();
        let files = RecoveryFiles::new(&directory.path().join("safe/recovery"));
        let public_key = files.load_or_create().unwrap();
        assert_eq!(fs::metadata(&files.key).unwrap().permissions().mode() & 0o777, 0o600);
        fs::remove_file(&files.certificate).unwrap();
        assert_eq!(files.load_or_create().unwrap(), public_key);
        assert_eq!(files.public_key().unwrap(), Some(public_key));

        let other = RecoveryFiles::new(directory.path());
        other.load_or_create().unwrap();
        fs::rename(&other.key, &files.key).unwrap();
        assert!(matches!(files.load_or_create(), Err(HardenError::RecoveryFile { .. })));
        assert!(matches!(other.load_or_create(), Err(HardenError::File(_))));
    }
}

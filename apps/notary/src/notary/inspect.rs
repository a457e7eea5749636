//! Looks up everything that is recorded about one artifact or key.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use quorate_client::{HistoryEntry, Read, Value};

use super::attachment::Attachment;
use super::handle::{Notary, record_in};
use crate::artifact::Artifact;
use crate::error::Error;
use crate::record::Record;
use crate::source::{Source, blocking, sha256_of_file};

/// The largest page of history that a node sends.
const HISTORY_PAGE: u32 = 1_000;

/// The result of [`Notary::inspect`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Inspection {
    /// The key to which the name resolved.
    pub key: Vec<u8>,
    /// The current value of the key.
    pub read: Read<Option<Value>>,
}

impl Inspection {
    /// The current value, if it is a record.
    pub fn record(&self) -> Option<Record> {
        record_in(&self.key, &self.read)
    }
}

impl Notary {
    /// Resolves a name to a key and reads it.
    ///
    /// An existing file, `git://PATH@REV`, `hash:HEX` and 64 hex digits name an artifact. So do the other forms of
    /// [`Source::parse`], unless the ledger has a key with that name. Any other name is a key.
    pub async fn inspect(&self, name: impl AsRef<OsStr>) -> Result<Inspection, Error> {
        let name = name.as_ref().to_owned();
        if !Path::new(&name).is_file() {
            if let Ok(Source::Commits { repository, .. }) = Source::parse(&name) {
                let commit = blocking("hashing", move || Artifact::identify(name)).await?;
                let own = self.inspect_key(commit.key().into_bytes()).await?;
                let other = self.wrapper_record(&commit, &own.read, Some(&repository)).await?;
                return Ok(
                    other.map_or(own, |(key, read)| Inspection { key: key.to_string().into_bytes(), read })
                );
            }
            let text = name.to_string_lossy();
            if text.starts_with("pkg:") || (text.contains("://") && !text.starts_with("git://")) {
                let literal = self.inspect_key(name.as_encoded_bytes().to_vec()).await?;
                if literal.read.written.is_some() {
                    return Ok(literal);
                }
            }
        }
        self.inspect_key(blocking("hashing", move || key_of(&name)).await?).await
    }

    /// Every write of the inspected key, newest first, each with its record if it wrote one.
    pub async fn history(
        &self,
        inspection: &Inspection,
    ) -> Result<Vec<(HistoryEntry, Option<Record>)>, Error> {
        let key = &inspection.key;
        let writes =
            self.ledger.history(key).options(self.read_options).page_size(HISTORY_PAGE).all().await?;
        let with_record = |write: HistoryEntry| {
            let record = write.value.as_ref().and_then(|value| Record::read(key, &value.value));
            (write, record)
        };
        Ok(writes.into_iter().map(with_record).collect())
    }

    /// The SBOM that is attached to the inspected record, if there is one. Its digest is verified.
    pub async fn attached_sbom(&self, inspection: &Inspection) -> Result<Option<Vec<u8>>, Error> {
        match inspection.record().as_ref().and_then(Attachment::of) {
            Some(attachment) => attachment.fetch(self).await.map(Some),
            None => Ok(None),
        }
    }

    async fn inspect_key(&self, key: Vec<u8>) -> Result<Inspection, Error> {
        let read = self.ledger.get(&key, self.read_options).await?;
        Ok(Inspection { key, read })
    }
}

/// The key that an argument names.
fn key_of(argument: &OsString) -> Result<Vec<u8>, Error> {
    let path = Path::new(argument);
    if path.is_file() {
        return Ok(sha256_of_file(path)?.0.to_string().into_bytes());
    }
    let text = argument.to_string_lossy();
    if text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(text.to_ascii_lowercase().into_bytes());
    }
    match Source::parse(argument)? {
        Source::Path(_) => Ok(argument.as_encoded_bytes().to_vec()),
        _ => Ok(Artifact::identify(argument)?.key().into_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_and_files_are_artifacts_and_everything_else_is_a_key() {
        let hex = "AB".repeat(32);
        assert_eq!(key_of(&hex.clone().into()).unwrap(), hex.to_ascii_lowercase().as_bytes());
        assert_eq!(key_of(&format!("hash:{hex}").into()).unwrap(), hex.to_ascii_lowercase().as_bytes());
        assert_eq!(key_of(&"greeting".into()).unwrap(), b"greeting");
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        std::fs::write(&path, "abc").unwrap();
        let sha256 = b"ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(key_of(&path.into()).unwrap(), sha256);
    }
}

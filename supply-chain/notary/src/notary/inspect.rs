//! Looks up everything that is recorded about one artifact or key.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::sync::Arc;

use quorate_client::{Hash, HistoryEntry, Read, Value};
use quorate_verdict::{Artifact, Record};

use super::authenticate::{Finding, Requirements};
use super::handle::{Notary, PAGE, record_in};
use crate::error::Error;
use crate::source::{Artifacts, Source, blocking, printed_digest};

/// The result of [`Notary::inspect`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Inspection {
    /// The key to which the name resolved.
    pub key: Vec<u8>,
    /// The current value of the key.
    pub read: Read<Option<Value>>,
    /// The verdict over all identities, if the name is that of an artifact.
    pub finding: Option<Finding>,
}

impl Inspection {
    /// The hex digests under which signatures and attestations of the artifact are stored. A key has none, unless it is a digest.
    pub fn digests(&self) -> Vec<String> {
        let Some(Finding { artifact, .. }) = &self.finding else {
            let digest = hex::decode(&self.key).ok().filter(|digest| matches!(digest.len(), 20 | 48 | 64));
            return digest.map(hex::encode).into_iter().collect();
        };
        artifact.subject_digests()
    }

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
        let text = name.to_string_lossy();
        let is_url = text.starts_with("pkg:") || (text.contains("://") && !text.starts_with("git://"));
        let is_printed_digest =
            Hash::from_hex(&text.to_ascii_lowercase()).is_err() && printed_digest(&text).is_some();
        if (is_url || is_printed_digest) && !Path::new(&name).is_file() {
            let literal = self.inspect_key(name.as_encoded_bytes().to_vec()).await?;
            if literal.read.written.is_some() {
                return Ok(literal);
            }
        }
        let argument = name.clone();
        let Some(artifacts) = blocking("hashing", move || artifact_named(&argument)).await? else {
            return self.inspect_key(name.into_encoded_bytes()).await;
        };
        let finding =
            self.authenticate(&artifacts, &Requirements::default()).await?.findings.into_iter().next();
        let key = finding.as_ref().map(|finding| finding.artifact.key()).unwrap_or_default();
        Ok(Inspection { finding, ..self.inspect_key(key.into_bytes()).await? })
    }

    /// Every write of the inspected key, newest first, each with its record if it wrote one.
    pub async fn history(
        &self,
        inspection: &Inspection,
    ) -> Result<Vec<(HistoryEntry, Option<Record>)>, Error> {
        let key = &inspection.key;
        // Builders choose how long the history of an artifact is.
        let allowance =
            if inspection.finding.is_some() { self.bounded(&[]).allowance } else { Arc::default() };
        let mut history = self.ledger.history(key).options(self.read_options).page_size(PAGE);
        let mut writes = Vec::new();
        while let Some(page) = history.next_page().await? {
            allowance
                .take(page.entries.iter().flat_map(|it| &it.value).map(|it| 2 * it.value.len()).sum())
                .await?;
            writes.extend(page.entries);
        }
        let with_record = |write: HistoryEntry| {
            let record = write.value.as_ref().and_then(|value| Record::read(key, &value.value));
            (write, record)
        };
        Ok(writes.into_iter().map(with_record).collect())
    }

    /// The SBOM that was last attached to the inspected artifact, if there is one. Its digest is verified.
    pub async fn attached_sbom(&self, inspection: &Inspection) -> Result<Option<Vec<u8>>, Error> {
        let artifacts = Vec::from_iter(inspection.finding.as_ref().map(|finding| finding.artifact.clone()));
        let Some(file) = self.review(&artifacts).await?.pop().and_then(|review| review.background.sbom)
        else {
            return Ok(None);
        };
        let bytes = super::files::fetch_file(&file, &self.ledger, self.read_options).await?;
        bytes.map(Some).ok_or(Error::SbomChanged(file.sha256))
    }

    async fn inspect_key(&self, key: Vec<u8>) -> Result<Inspection, Error> {
        let read = self.ledger.get(&key, self.read_options).await?;
        Ok(Inspection { key, read, finding: None })
    }
}

/// The single artifact that an argument names; `None` if the argument is a key.
fn artifact_named(argument: &OsString) -> Result<Option<Artifacts>, Error> {
    let path = Path::new(argument);
    if path.is_file() {
        return Ok(Some(vec![crate::source::identify(Path::new(".").join(path))?].into()));
    }
    if let Ok(digest) = Hash::from_hex(&argument.to_string_lossy().to_ascii_lowercase()) {
        return Ok(Some(vec![Artifact::from_hash(digest)].into()));
    }
    match Source::parse(argument)? {
        Source::Path(_) => Ok(None),
        _ => Ok(Some(vec![crate::source::identify(argument)?].into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_and_files_are_artifacts_and_everything_else_is_a_key() {
        let key_of = |name: OsString| artifact_named(&name).unwrap().map(|it| it.all()[0].key());
        let hex = "AB".repeat(32);
        assert_eq!(key_of(hex.clone().into()), Some(hex.to_ascii_lowercase()));
        assert_eq!(key_of(format!("hash:{hex}").into()), Some(hex.to_ascii_lowercase()));
        assert_eq!(key_of("greeting".into()), None);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        std::fs::write(&path, "abc").unwrap();
        let sha256 = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(key_of(path.into()).unwrap(), sha256);
    }
}

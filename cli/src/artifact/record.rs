//! What the ledger says about an artifact: the value under its key.
//!
//! ```json
//! {"Name":"src/main.rs","Kind":"file","Size":2013,"Hash":"9f86…","Signer":"build@example.org",
//!  "Metadata":{"arch":"x86_64"},"Status":"trusted"}
//! ```
//!
//! Contract: written in this order, without spaces. The signer is whatever the writer claims; nothing proves it, so it
//! is shown as claimed. The latest record of an artifact counts. `untrust` appends a record and changes neither older ones
//! nor the artifact.
//!
//! The records that `immudb_wrapper` and the Python package `quorate.notary` write have a size for people ("2.62 KB") and no
//! status: to be recorded means to be trusted. A status that is given to them later keeps their size as it is.

use std::collections::BTreeMap;
use std::fmt;

use quorate_client::{Hash, LogIndex, Read, Revision, Value};
use serde::{Deserialize, Serialize};

use super::{Artifact, Kind};
use crate::output::json;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    #[default]
    Trusted,
    /// Not to be used.
    Untrusted,
    /// No longer maintained.
    Unsupported,
}

impl Status {
    /// The word in records and documents.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Trusted => "trusted",
            Self::Untrusted => "untrusted",
            Self::Unsupported => "unsupported",
        }
    }
}

/// The size of an artifact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Size {
    Bytes(u64),
    Text(String),
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bytes(bytes) => write!(f, "{bytes} bytes"),
            Self::Text(text) => f.write_str(text),
        }
    }
}

/// The value under an artifact's key. Unknown fields are ignored: other writers may add some.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Record {
    pub(crate) name: String,
    pub(crate) kind: String,
    pub(crate) size: Size,
    pub(crate) hash: String,
    #[serde(default)]
    pub(crate) signer: String,
    #[serde(default)]
    pub(crate) metadata: BTreeMap<String, serde_json::Value>,
    #[serde(default)]
    pub(crate) status: Status,
}

impl Record {
    /// Media type of the value.
    pub(crate) const CONTENT_TYPE: &'static str = "application/json";
    /// Metadata: the name of the artifact that the status was given to, where that is not the record's name.
    const STATUS_NAME: &'static str = "status.name";

    /// A record about this artifact. Attributes that are given replace those that were found.
    pub(crate) fn new(
        artifact: &Artifact,
        status: Status,
        signer: &str,
        attributes: &[(String, String)],
    ) -> Self {
        let given = attributes.iter().map(|(name, value)| (name, value));
        let metadata = artifact.metadata.iter().chain(given);
        let metadata = metadata.map(|(name, value)| (name.clone(), value.as_str().into()));
        Self {
            name: artifact.name.clone(),
            kind: artifact.kind.word().to_owned(),
            size: Size::Bytes(artifact.size),
            hash: artifact.key(),
            signer: signer.to_owned(),
            metadata: metadata.collect(),
            status,
        }
    }

    /// The same record with another status and signer, and more attributes: what `untrust` appends.
    pub(crate) fn with_status(
        mut self,
        status: Status,
        signer: &str,
        attributes: &[(String, String)],
    ) -> Self {
        self.status = status;
        signer.clone_into(&mut self.signer);
        let given = attributes.iter().map(|(name, value)| (name.clone(), value.as_str().into()));
        self.metadata.extend(given);
        self
    }

    /// The same record, for a status that is given to this artifact: it may be another file with the same bytes.
    pub(crate) fn given_to(mut self, artifact: &Artifact) -> Self {
        self.metadata.remove(Self::STATUS_NAME);
        if artifact.kind != Kind::Hash && artifact.name != self.name {
            self.metadata.insert(Self::STATUS_NAME.to_owned(), artifact.name.as_str().into());
        }
        self
    }

    /// The name of the artifact that the status was given to.
    pub(crate) fn status_name(&self) -> &str {
        self.metadata.get(Self::STATUS_NAME).and_then(serde_json::Value::as_str).unwrap_or(&self.name)
    }

    pub(crate) fn to_bytes(&self) -> Result<Vec<u8>, serde_json::Error> {
        serde_json::to_vec(self)
    }

    /// How documents show it, with the place where it was written.
    pub(crate) fn document(&self, index: LogIndex, revision: Revision) -> json::Artifact {
        json::Artifact {
            name: self.name.clone(),
            artifact: Kind::ALL
                .map(Kind::word)
                .into_iter()
                .find(|kind| *kind == self.kind)
                .unwrap_or("other"),
            sha256: self.hash.clone(),
            status: self.status.word(),
            claimed_signer: Some(self.signer.clone()).filter(|signer| !signer.is_empty()),
            index: Some(index.to_string()),
            revision: Some(revision.to_string()),
            receipt: None,
        }
    }

    /// The record that was read under an artifact's digest, if it is one.
    pub(crate) fn of_read(sha256: Hash, read: &Read<Option<Value>>) -> Option<Self> {
        Self::read(sha256.to_string().as_bytes(), &read.value.as_ref()?.value)
    }

    /// Reads a value; `None` if it is not a record about the artifact with this key.
    pub(crate) fn read(key: &[u8], value: &[u8]) -> Option<Self> {
        let record: Self = serde_json::from_slice(value).ok()?;
        (record.hash.as_bytes() == key).then_some(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn artifact() -> Artifact {
        Artifact {
            name: "a \"quoted\" file".into(),
            kind: Kind::File,
            size: 3,
            sha256: Hash::new([0xab; 32]),
            metadata: [("found".to_owned(), "1".to_owned()), ("both".to_owned(), "found".to_owned())].into(),
        }
    }

    fn attributes() -> Vec<(String, String)> {
        vec![("both".into(), "given".into()), ("arch".into(), "x86_64".into())]
    }

    #[test]
    fn the_value_is_this_json_and_no_other() {
        let record = Record::new(&artifact(), Status::Trusted, "me", &attributes());
        let expected = format!(
            "{{\"Name\":\"a \\\"quoted\\\" file\",\"Kind\":\"file\",\"Size\":3,\"Hash\":\"{}\",\"Signer\":\"me\",\
             \"Metadata\":{{\"arch\":\"x86_64\",\"both\":\"given\",\"found\":\"1\"}},\"Status\":\"trusted\"}}",
            "ab".repeat(32)
        );
        assert_eq!(String::from_utf8(record.to_bytes().unwrap()).unwrap(), expected);
        assert_eq!(Record::read("ab".repeat(32).as_bytes(), expected.as_bytes()), Some(record));
    }

    #[test]
    fn a_record_about_something_else_is_none() {
        let value = Record::new(&artifact(), Status::Trusted, "", &[]).to_bytes().unwrap();
        assert_eq!(Record::read("cd".repeat(32).as_bytes(), &value), None);
        assert_eq!(Record::read(b"key", b"not json"), None);
        assert_eq!(Record::read(b"key", b"{\"Hash\":\"key\",\"Status\":\"fine\"}"), None);
    }

    #[test]
    fn a_status_names_the_artifact_that_it_was_given_to() {
        let record = Record::new(&artifact(), Status::Trusted, "me", &[]);
        let other = Artifact { name: "old/a".into(), ..artifact() };
        let untrusted = record.clone().given_to(&other);
        assert_eq!((untrusted.name.as_str(), untrusted.status_name()), ("a \"quoted\" file", "old/a"));
        assert_eq!(untrusted.given_to(&artifact()), record);
        assert_eq!(record.clone().given_to(&Artifact { kind: Kind::Hash, ..other }), record);
    }

    #[test]
    fn a_record_without_a_status_is_trusted_and_keeps_its_size_for_people() {
        let value = br#"{"Name": "a.deb", "Kind": "file", "Size": "2.62 KB", "Hash": "key", "Signer": "ci", "Metadata": {}}"#;
        let record = Record::read(b"key", value).unwrap();
        assert_eq!(record.status, Status::Trusted);
        let untrusted = record.with_status(Status::Untrusted, "me", &[]).to_bytes().unwrap();
        let untrusted = Record::read(b"key", &untrusted).unwrap();
        assert_eq!((untrusted.status, untrusted.size), (Status::Untrusted, Size::Text("2.62 KB".to_owned())));
    }

    #[test]
    fn other_writers_may_say_more_and_their_metadata_is_kept() {
        let value = br#"{"Name":"n","Kind":"docker","Size":1,"Hash":"key","Metadata":{"deep":{"a":[1]}},"Status":"trusted","Extra":1}"#;
        let record = Record::read(b"key", value).unwrap();
        let restated = record.clone().with_status(Status::Untrusted, "me", &attributes());
        assert_eq!(restated.metadata.get("deep"), record.metadata.get("deep"));
        assert_eq!((restated.status, restated.signer.as_str()), (Status::Untrusted, "me"));
        assert_eq!(restated.metadata.len(), 3);
    }
}

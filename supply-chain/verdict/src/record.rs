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

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_core::hash::Hash;
use quorate_core::mark::Authority;
use quorate_core::receipt::{self, NamedBy};
use quorate_keys::registry::SBOM;
use serde::{Deserialize, Serialize};

use crate::allowance::Scalar;
use crate::artifact::{Artifact, Kind, PURL};
use crate::identity::Identity;
use crate::package::Package;
use crate::python_json;
use crate::release::Release;
use crate::stored_file::StoredFile;

/// The status that a record assigns to its artifact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Approved for use.
    #[default]
    Trusted,
    /// Not to be used.
    Untrusted,
    /// No longer maintained.
    Unsupported,
}

impl Status {
    /// The word in records and documents.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Trusted => "trusted",
            Self::Untrusted => "untrusted",
            Self::Unsupported => "unsupported",
        }
    }
}

/// The size of an artifact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Size {
    /// A number of bytes.
    Bytes(u64),
    /// A formatted size, such as `2.62 KB`.
    Text(String),
}

/// The derived implementation would first copy a value of any shape.
impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let size = match Scalar::deserialize(deserializer)? {
            Scalar::Text(text) => Some(Self::Text(text)),
            Scalar::Number(number) => number.as_u64().map(Self::Bytes),
            Scalar::Other => None,
        };
        size.ok_or_else(|| serde::de::Error::custom("expected a number of bytes or a string"))
    }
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
pub struct Record {
    /// The name under which the artifact was notarized.
    pub name: String,
    /// A [`Kind::word`], or a kind that another tool defines.
    pub kind: String,
    /// The size of the artifact.
    pub size: Size,
    /// The key of the record.
    pub hash: String,
    /// The claimed signer; empty if there is none.
    #[serde(default)]
    pub signer: String,
    /// Attributes that were detected or supplied by the writer. Lists and objects that take more than 4 MiB of memory in total are
    /// read as `null`.
    #[serde(default, deserialize_with = "crate::metadata::read")]
    pub metadata: BTreeMap<String, serde_json::Value>,
    /// The status that this record assigns.
    #[serde(default)]
    pub status: Status,
    /// For a file, its SHA-1, SHA-384 and SHA-512 in hex, by which an attestation may name it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub digests: Vec<String>,
    /// The names of the attributes that were copied from the previous record. They remain the claims of its writer.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub inherited: BTreeSet<String>,
}

impl Record {
    /// Media type of the value.
    pub const CONTENT_TYPE: &'static str = "application/json";
    /// Metadata: the name of the artifact that the status was given to, where that is not the record's name.
    const STATUS_NAME: &'static str = "status.name";
    /// Metadata: why the status was given. Unlike other metadata, the next status does not inherit it.
    pub const REASON: &'static str = "status.reason";
    /// An attribute of a claim: the id of the advisory under which packages are withdrawn.
    pub const ADVISORY: &'static str = "status.advisory";
    /// Metadata: the [`Release`] that the writer adds the artifact to.
    pub const RELEASE: &'static str = "quorate.release";
    /// Metadata: the manifest of an image, whose layers the writer has verified.
    pub(crate) const MANIFEST: &'static str = "image.manifest";
    /// Metadata: see [`Record::wrapper_key`].
    pub(crate) const WRAPPER_KEY: &'static str = "git.record";

    /// A record about this artifact. Attributes that are given replace those that were found.
    pub fn new(artifact: &Artifact, status: Status, signer: &str, attributes: &[(String, String)]) -> Self {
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
            digests: Vec::new(),
            inherited: BTreeSet::new(),
        }
    }

    /// This approval, with everything that the previous record of the artifact says and that it does not.
    #[must_use]
    pub fn added_to(mut self, previous: Self) -> Self {
        if previous.kind != Kind::Hash.word() || self.name == self.hash {
            self.name = previous.name;
        }
        if previous.kind != Kind::Hash.word() {
            (self.kind, self.size) = (previous.kind, previous.size);
        }
        // The numbers of two lists of SBOMs would collide. The earlier ones count anyway.
        let has_sboms = !self.sboms().is_empty();
        for (name, value) in previous.metadata {
            // The manifest says which layers this approver has verified.
            let is_personal = name.starts_with("status.") || name == Self::MANIFEST;
            if !(is_personal || self.metadata.contains_key(&name) || has_sboms && name.starts_with("sbom.")) {
                self.inherited.insert(name.clone());
                self.metadata.insert(name, value);
            }
        }
        self
    }

    /// What the writer of this record states itself.
    #[must_use]
    pub(crate) fn without_inherited(&self) -> Self {
        let mut own = self.clone();
        own.metadata.retain(|name, _| !self.inherited.contains(name));
        own.inherited.clear();
        own
    }

    /// The well-formed [`Record::digests`]. They are the writer's claim, so they can only withdraw trust.
    pub fn other_digests(&self) -> impl Iterator<Item = &String> {
        let is_hex = |hex: &&String| hex.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
        self.digests.iter().take(3).filter(|hex| matches!(hex.len(), 40 | 96 | 128)).filter(is_hex)
    }

    /// The same record with another status and signer, and more attributes: what `untrust` appends.
    pub fn with_status(mut self, status: Status, signer: &str, attributes: &[(String, String)]) -> Self {
        self.status = status;
        self.metadata.remove(Self::REASON);
        self.metadata.remove(Self::ADVISORY);
        signer.clone_into(&mut self.signer);
        let given = attributes.iter().map(|(name, value)| (name.clone(), value.as_str().into()));
        self.metadata.extend(given);
        self.inherited.retain(|name| attributes.iter().all(|(given, _)| given != name));
        self
    }

    /// The same record, for a status that is given to this artifact: it may be another file with the same bytes.
    pub fn given_to(mut self, artifact: &Artifact) -> Self {
        self.metadata.remove(Self::STATUS_NAME);
        if artifact.kind != Kind::Hash && artifact.name != self.name {
            self.metadata.insert(Self::STATUS_NAME.to_owned(), artifact.name.as_str().into());
        }
        self
    }

    /// The name of the artifact that the status was given to.
    pub fn status_name(&self) -> &str {
        self.metadata.get(Self::STATUS_NAME).and_then(serde_json::Value::as_str).unwrap_or(&self.name)
    }

    /// Why the writer gave this status, if it said so.
    pub fn reason(&self) -> Option<&str> {
        self.metadata.get(Self::REASON)?.as_str()
    }

    /// The SBOMs that the record names: `sbom.sha256` and `sbom.size`, then `sbom.2.sha256` and so on.
    pub fn sboms(&self) -> Vec<StoredFile> {
        let named = |number: usize| {
            let text = |field| self.metadata.get(&Self::sbom_attribute(number, field))?.as_str();
            let sha256 = Hash::from_hex(text("sha256")?).ok()?.to_string();
            let size = text("size")?.parse().ok().filter(|size| *size <= StoredFile::MAX_SIZE)?;
            Some(StoredFile { prefix: SBOM.directory(), sha256, size })
        };
        (1..).map_while(named).collect()
    }

    /// The [listing](crate::rule::listing_of) that the writer claims for one of its SBOMs.
    pub(crate) fn sbom_listing(&self, number: usize) -> Option<Hash> {
        Hash::from_hex(self.metadata.get(&Self::sbom_attribute(number, "listing"))?.as_str()?).ok()
    }

    /// The name of the metadata that holds a field of an SBOM. Numbers start at 1.
    pub fn sbom_attribute(number: usize, field: &str) -> String {
        if number == 1 { format!("sbom.{field}") } else { format!("sbom.{number}.{field}") }
    }

    /// The signer that the writer claims, unless it is empty.
    pub fn claimed_signer(&self) -> Option<&str> {
        Some(self.signer.as_str()).filter(|signer| !signer.is_empty())
    }

    /// The commit id that the writer claims, in either record format. Returns `None` for other kinds of artifact.
    pub fn commit_id(&self) -> Option<&str> {
        let id = self.metadata.get("git.commit").or_else(|| self.metadata.get("git")?.get("Commit"))?;
        id.as_str().filter(|_| self.kind == Kind::Git.word())
    }

    /// The key of the second record that the Python package writes for a commit: see [`crate::wrapper`].
    pub fn wrapper_key(&self) -> Option<Hash> {
        let key = self.metadata.get(Self::WRAPPER_KEY).filter(|_| self.kind == Kind::Git.word())?;
        Hash::from_hex(key.as_str()?).ok()
    }

    /// The release that the record names.
    pub fn release(&self) -> Option<Release> {
        Release::parse(self.metadata.get(Self::RELEASE)?.as_str()?).ok()
    }

    /// The identities that the record states. They are the writer's claim, so they can only withdraw trust.
    pub fn identities(&self) -> Vec<Identity> {
        let text = |name| self.metadata.get(name)?.as_str();
        let mut names = [self.name.as_str(), self.status_name()].into_iter().filter_map(Package::parse);
        let own = names.find(|package| package.key().to_string() == self.hash);
        let manifest = text(Self::MANIFEST).and_then(|digest| digest.strip_prefix("sha256:"));
        let digests = [self.wrapper_key(), manifest.and_then(|hex| Hash::from_hex(hex).ok())];
        let release = self.release().map(|release| release.package());
        let packages =
            [own, text(PURL).and_then(Package::parse), release].into_iter().flatten().map(Identity::Package);
        let commit = self.commit_id().and_then(Identity::commit);
        packages.chain(digests.into_iter().flatten().map(Identity::Digest)).chain(commit).collect()
    }

    /// Encodes the record as it is stored in the ledger.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a record contains only JSON values under string keys")
    }

    /// The record that a verified receipt proves for an artifact. Returns `None` if the receipt only mentions the digest, for
    /// example as the hash of a value under another key.
    ///
    /// A record that withdraws trust counts from any author. One that confers trust is an error unless its author could approve.
    pub fn in_receipt(found: &receipt::Artifact<'_>) -> Result<Option<Self>, Unapproved> {
        let record =
            Self::read(found.write.key(), &found.contents.value).filter(|_| found.named_by == NamedBy::Key);
        match (record.as_ref().map(|record| record.status), found.authority) {
            (Some(Status::Trusted), Some(Authority::None)) => Err(Unapproved::NotEntitled),
            (Some(Status::Trusted), None) => Err(Unapproved::NotShown),
            _ => Ok(record),
        }
    }

    /// Reads a value; `None` if it is not a record about the artifact with this key.
    pub fn read(key: &[u8], value: &[u8]) -> Option<Self> {
        let repaired = || serde_json::from_str(&python_json::repair(value)?).ok();
        let record: Self = serde_json::from_slice(value).ok().or_else(repaired)?;
        (record.hash.as_bytes() == key).then_some(record)
    }
}

/// Why a trusted record in a receipt confers no trust.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unapproved {
    /// The record is an ordinary key.
    #[error("its author had no role that may approve artifacts")]
    NotEntitled,
    /// The record has no mark, and the receipt does not show its transaction.
    #[error(
        "the receipt does not show whether its author could approve artifacts, as a receipt of the transaction would"
    )]
    NotShown,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn artifact() -> Artifact {
        Artifact {
            manifests: Vec::new(),
            name: "a \"quoted\" file".into(),
            kind: Kind::File,
            size: 3,
            sha256: Hash::new([0xab; 32]),
            aliases: Vec::new(),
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
        assert_eq!(String::from_utf8(record.to_bytes()).unwrap(), expected);
        assert_eq!(Record::read("ab".repeat(32).as_bytes(), expected.as_bytes()), Some(record));
    }

    #[test]
    fn a_record_about_something_else_is_none() {
        let value = Record::new(&artifact(), Status::Trusted, "", &[]).to_bytes();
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
        let untrusted = record.with_status(Status::Untrusted, "me", &[]).to_bytes();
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

//! What a publisher signs. Each value is a signed note (c2sp.org/signed-note) whose text is a header and one line of JSON.

use std::collections::BTreeSet;

use ed25519_dalek::{Signature, VerifyingKey};
use quorate_core::key::VerifierKey;
use quorate_core::note::NoteSignature;
use quorate_keys::Key;
use quorate_keys::registry::RELEASE_STATUS;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::refusal::Refusal;

/// What a status says about a release or an artifact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The publisher vouches for it.
    Published,
    /// The publisher has deliberately withdrawn it.
    Withdrawn,
    /// The publisher says neither.
    Unknown,
}

impl State {
    /// The name that JSON uses too.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Published => "published",
            Self::Withdrawn => "withdrawn",
            Self::Unknown => "unknown",
        }
    }
}

/// One release in a status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    /// `PRODUCT@VERSION`.
    pub release: String,
    /// What the publisher says about it.
    pub status: State,
    /// Why it is withdrawn. Escape it before displaying it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The SHA-256 of each artifact, in lowercase hex.
    pub digests: BTreeSet<String>,
}

/// The status of all listed releases of one product. Times are microseconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document {
    /// The product.
    pub product: String,
    /// A time before the publisher began to read the ledger.
    pub issued: u64,
    /// When it ceases to count.
    pub expires: u64,
    /// The SHA-256 of the customers' trust file, by which the publisher notices that its own copy is lost or altered.
    pub trust: String,
    /// The releases, oldest version first.
    pub releases: Vec<Entry>,
}

/// Names the nodes that certify what follows it. Unlike the cluster's own record of the change, it has no addresses.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeChange {
    /// The product.
    pub product: String,
    /// The trust policy that verifies the next receipt.
    pub policy: String,
}

/// A value that the publisher signs.
pub trait Signed: Serialize + DeserializeOwned {
    /// The first line, which keeps a signature from counting for another kind of value.
    const HEADER: &str;

    /// Its key in the status ledger.
    fn key(product: &str) -> Key;

    /// The product that it is about.
    fn product(&self) -> &str;

    /// The text that is signed.
    fn text(&self) -> String {
        let json = serde_json::to_string(self).expect("it has only strings and numbers");
        format!("{}\n{json}\n", Self::HEADER)
    }

    /// Parses a note only after its signature is verified.
    fn open(note: &[u8], publisher: &VerifierKey, product: &str) -> Result<Self, Refusal> {
        let text = signed_text(note, publisher).ok_or(Refusal::NotSigned)?;
        let json = text.split_once('\n').filter(|(header, _)| *header == Self::HEADER);
        let (_, json) =
            json.ok_or_else(|| Refusal::Malformed(format!("it lacks the header {}", Self::HEADER)))?;
        let value: Self =
            serde_json::from_str(json).map_err(|error| Refusal::Malformed(error.to_string()))?;
        if value.product() == product { Ok(value) } else { Err(Refusal::OtherProduct(product.to_owned())) }
    }
}

impl Signed for Document {
    const HEADER: &str = "quorate-release-status/v1";

    fn key(product: &str) -> Key {
        RELEASE_STATUS.key(product)
    }

    fn product(&self) -> &str {
        &self.product
    }
}

impl Signed for NodeChange {
    const HEADER: &str = "quorate-release-status-nodes/v1";

    fn key(product: &str) -> Key {
        RELEASE_STATUS.key(product).join("/nodes")
    }

    fn product(&self) -> &str {
        &self.product
    }
}

fn signed_text<'a>(note: &'a [u8], publisher: &VerifierKey) -> Option<&'a str> {
    let (text, line) = str::from_utf8(note).ok()?.strip_suffix('\n')?.rsplit_once('\n')?;
    let line = NoteSignature::parse(line).filter(|line| line.names(publisher))?;
    let signature = Signature::from_slice(line.signature()).ok()?;
    VerifyingKey::from_bytes(publisher.public_key()).ok()?.verify_strict(text.as_bytes(), &signature).ok()?;
    Some(text)
}

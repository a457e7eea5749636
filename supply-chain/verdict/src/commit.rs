//! The identity of a git commit. An *object* is the output of `git cat-file commit`.

use quorate_core::hash::sha256;
use sha1::{Digest as _, Sha1};

use crate::artifact::{Artifact, Kind};
use crate::identity::Identity;

/// The id of a commit with these bytes, in a repository whose ids have so many digits. It only checks what git gave; the
/// ledger knows an artifact by its SHA-256.
pub fn object_id(object: &[u8], digits: usize) -> String {
    let header = format!("commit {}\0", object.len());
    match digits {
        64 => sha256(&[header.as_bytes(), object]).to_string(),
        _ => hex::encode(Sha1::new().chain_update(header).chain_update(object).finalize()),
    }
}

/// The artifact for a commit. The caller checks `id` against [`object_id`].
pub fn artifact(id: &str, object: &[u8]) -> Artifact {
    let text = String::from_utf8_lossy(object);
    let subject = text.split_once("\n\n").and_then(|(_, message)| message.lines().next()).unwrap_or_default();
    let metadata = [("git.commit", id), ("git.subject", subject)];
    Artifact {
        manifests: Vec::new(),
        name: format!("git:{id}"),
        kind: Kind::Git,
        size: u64::try_from(object.len()).unwrap_or(u64::MAX),
        sha256: sha256(&[object]),
        aliases: Identity::commit(id).into_iter().collect(),
        metadata: metadata.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
    }
}

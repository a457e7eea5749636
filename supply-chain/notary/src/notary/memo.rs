//! Remembers which SBOMs of an artifact list the same components, for those whose records do not say so.
//!
//! A memo holds only hashes that this machine has computed from verified files, so it keeps nothing that an erasure would have to
//! reach. It is a sequence of entries of three hashes: of the file's location, of the writes of its parts, and its listing.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::{Hash, Written};
use quorate_core::hash::sha256;
use quorate_verdict::StoredFile;
use quorate_verdict::rule::Statement;

use super::handle::Notary;

/// The SBOMs of one artifact that this machine has parsed.
#[derive(Debug, Default)]
pub(super) struct Memo {
    files: BTreeMap<Hash, Remembered>,
    has_changed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Remembered {
    /// See [`digest_of`].
    pub(super) parts: Hash,
    pub(super) listing: Hash,
}

impl Memo {
    pub(super) fn get(&self, file: &StoredFile) -> Option<Remembered> {
        self.files.get(&id_of(file)).copied()
    }

    pub(super) fn insert(&mut self, file: &StoredFile, remembered: Remembered) {
        self.has_changed |= self.files.insert(id_of(file), remembered) != Some(remembered);
    }
}

/// Identifies the very writes that hold a file. Each has a random salt, so no other write has the same digest.
pub(super) fn digest_of(parts: &[Written]) -> Hash {
    sha256(&Vec::from_iter(parts.iter().map(|part| &part.value_digest.as_bytes()[..])))
}

/// The memos of the artifacts that have several files without a claim, by the digest of the artifact.
pub(super) async fn load(
    notary: &Notary,
    statements: &BTreeMap<StoredFile, Statement>,
) -> BTreeMap<String, Memo> {
    let mut seen = BTreeSet::new();
    let mut memos = BTreeMap::new();
    for Statement { subject, listing, .. } in statements.values() {
        if listing.is_none() && !seen.insert(subject) && !memos.contains_key(subject) {
            let bytes = notary.ledger.client().load_memo(name_of(notary, subject)).await.unwrap_or_default();
            let entries =
                bytes.as_chunks::<32>().0.as_chunks::<3>().0.iter().map(|entry| entry.map(Hash::new));
            let files = entries.map(|[id, parts, listing]| (id, Remembered { parts, listing })).collect();
            memos.insert(subject.clone(), Memo { files, has_changed: false });
        }
    }
    memos
}

/// Stores the memos that would save a later check any work.
pub(super) async fn store(notary: &Notary, memos: BTreeMap<String, Memo>) {
    for (subject, Memo { files, has_changed }) in memos {
        let listings: BTreeSet<_> = files.values().map(|it| it.listing).collect();
        if has_changed && listings.len() < files.len() {
            let hashes =
                files.into_iter().flat_map(|(id, Remembered { parts, listing })| [id, parts, listing]);
            let bytes = hashes.flat_map(|hash| *hash.as_bytes()).collect();
            notary.ledger.client().store_memo(name_of(notary, &subject), bytes).await;
        }
    }
}

fn name_of(notary: &Notary, subject: &str) -> Hash {
    let ledger = &notary.ledger;
    sha256(&[format!("quorate memo of SBOMs v1\n{}/{}\n{subject}", ledger.client().cluster(), ledger.name())
        .as_bytes()])
}

fn id_of(StoredFile { prefix, sha256: digest, size }: &StoredFile) -> Hash {
    sha256(&[format!("{prefix}/{digest} {size}").as_bytes()])
}

//! Estimates the memory that facts take. Builders choose what a verdict has to read, so a reader must be able to stop in time.
//!
//! The estimates depend only on the data, so that every machine stops at the same point.

use super::history::Write;
use crate::artifact::Artifact;
use crate::identity::Identity;
use crate::predicate::Predicate;

/// The entry of a key in a map, even if the key was never written.
pub(super) const KEY: usize = 160;
/// A key that was written, a document in a profile, or a range that covers an artifact.
pub(super) const ITEM: usize = 512;
/// Looking at one alias or range takes time but no memory. Counting it as memory bounds both with one limit.
pub(super) const STEP: usize = 16;
/// A node of a `BTreeMap` has room for eleven entries.
const MAP: usize = 600;

pub(super) fn of_identities(identities: &[Identity]) -> usize {
    let text = |identity: &Identity| match identity {
        Identity::Package(package) => package.text_len(),
        Identity::Digest(_) | Identity::Commit(_) => 0,
    };
    identities.iter().map(|identity| 200 + text(identity)).sum()
}

pub(super) fn of_artifact(artifact: &Artifact) -> usize {
    let metadata: usize = artifact.metadata.values().map(|value| MAP + value.len()).sum();
    200 + artifact.name.len() + metadata + of_identities(&artifact.aliases)
}

pub(super) fn of_predicate(Predicate { kind, repository, git_ref, builder, .. }: &Predicate) -> usize {
    [repository, git_ref, builder].into_iter().flatten().chain([kind]).map(String::len).sum()
}

/// A value together with what parsing it as JSON produces. `|` separates the constraints of a version range.
pub(super) fn of_parsed(value: &[u8]) -> usize {
    let weight = |byte: &u8| match byte {
        b'{' => MAP,
        b'|' | b'[' => 128,
        b',' => 32,
        _ => 2,
    };
    value.iter().map(weight).sum()
}

/// Writes that are kept as they were read.
pub(super) fn of_history(history: &[Write]) -> usize {
    history.iter().map(Write::footprint).sum()
}

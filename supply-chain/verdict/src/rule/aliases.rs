//! An alias entry: what the ledger knows about how one identity relates to others.
//!
//! ```json
//! {"refers_to":["pkg:deb/debian/xz-utils@5.6.0-0.2"],"known_as":[]}
//! ```
//!
//! An entry holds no status. It only points to records, so there is no copy of an untrust that could become stale.

use std::collections::BTreeSet;

use quorate_core::mark::Authority;
use serde::{Deserialize, Serialize};

use super::footprint;
use super::history::{Content, Write, was_last_value};
use super::retraction::{Fact, Retractions};
use crate::identity::{Identity, deduplicate};

/// An entry that has listed more identities than this is unreadable.
const MAX_IDENTITIES: usize = 65_536;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Aliases {
    /// The records of the artifacts that this identity names, such as the images of an index or the spellings of a package.
    pub(super) refers_to: Vec<Identity>,
    /// Other identities of the artifact whose record has this key, oldest first, unless the record itself holds them.
    pub(super) known_as: Vec<Identity>,
    /// Those of `refers_to` that this write states although the previous value had them. A withdrawal must not depend on another
    /// principal's write, which could be retracted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) restated: Vec<Identity>,
}

/// What the history of an alias entry amounts to.
#[derive(Debug, Clone, Default)]
pub(super) struct AliasState {
    /// Everything that its values have listed.
    pub(super) aliases: Aliases,
    /// Whether a value was erased, or overwritten with something else.
    pub(super) is_damaged: bool,
}

impl Aliases {
    pub(super) fn read(value: &[u8]) -> Option<Self> {
        // Counting the strings first keeps a value of many short ones from taking twenty times its length.
        let quotes = value.iter().filter(|byte| **byte == b'"').take(2 * MAX_IDENTITIES + 1).count();
        (quotes <= 2 * MAX_IDENTITIES).then(|| serde_json::from_slice(value).ok())?
    }

    const fn len(&self) -> usize {
        self.refers_to.len() + self.known_as.len()
    }

    /// Returns the number of identities that remain.
    fn deduplicate(&mut self) -> usize {
        deduplicate(&mut self.refers_to);
        deduplicate(&mut self.known_as);
        self.len()
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("an alias entry contains only strings")
    }
}

impl AliasState {
    /// Writers copy the previous value, so an identity belongs to the write that added it, and is retracted with that write.
    pub(super) fn new(key: &str, history: &[Write], retractions: &Retractions) -> Self {
        let mut all = Aliases::default();
        let mut previous = Aliases::default();
        for write in history.iter().filter(|write| write.content != Content::Delete) {
            let entry = write.value().and_then(|value| Aliases::read(value)).unwrap_or_default();
            if !retractions.covers(write.index) {
                let is_kept = |alias: &&Identity| {
                    !retractions.covers_fact(key, || Fact::Alias((*alias).clone()), write.index)
                };
                all.refers_to
                    .extend(added(&previous.refers_to, &entry.refers_to).chain(&entry.restated).cloned());
                all.known_as.extend(added(&previous.known_as, &entry.known_as).filter(is_kept).cloned());
            }
            previous = entry;
            if all.len() > 2 * MAX_IDENTITIES && all.deduplicate() > MAX_IDENTITIES {
                break;
            }
        }
        if all.deduplicate() > MAX_IDENTITIES {
            return Self { aliases: Aliases::default(), is_damaged: true };
        }
        Self { aliases: all, is_damaged: is_damaged(&retractions.remaining(history)) }
    }

    pub(super) fn footprint(&self) -> usize {
        footprint::of_identities(&self.aliases.refers_to) + footprint::of_identities(&self.aliases.known_as)
    }
}

/// A value that is erased or unreadable may have pointed to an untrust. Only a deliberate replacement ends that.
fn is_damaged(writes: &[&Write]) -> bool {
    for (position, write) in writes.iter().enumerate().rev() {
        match &write.content {
            Content::Put { value, .. } if Aliases::read(value).is_none() => return true,
            Content::Put { .. } if write.replaces_with(Authority::Lift) => return false,
            Content::Erased { at } if was_last_value(*at, &writes[position + 1..]) => return true,
            Content::Put { .. } | Content::Erased { .. } | Content::Delete => {}
        }
    }
    false
}

fn added<'a>(before: &'a [Identity], after: &'a [Identity]) -> impl Iterator<Item = &'a Identity> {
    let before: BTreeSet<_> = before.iter().collect();
    after.iter().filter(move |identity| !before.contains(identity))
}

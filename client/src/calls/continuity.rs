//! Whether a restored or recovered cluster has kept the part of a ledger that a reader saw in an earlier cluster.
//!
//! Contract: every result follows from certified checkpoints of the present cluster, so one node can neither feign a restore nor
//! invent a loss. A role on the ledger suffices, unless the ledger was dropped or an earlier release made the restore.

use std::ops::Range;

use quorate_core::hash::leaf_hash;
use quorate_core::name::Origin;
use quorate_core::position::{LogIndex, Micros, TreeSize};
use quorate_core::tree::Frontier;
use quorate_verifier::edge_before;

use crate::client::Client;
use crate::error::Error;
use crate::ledger::Ledger;

/// A prefix of a ledger that a reader has verified.
#[derive(Debug, Clone)]
pub struct Seen {
    /// The origin of the ledger at that time.
    pub origin: Origin,
    /// The right edge of its log tree.
    pub tree: Frontier,
    /// The time of its last leaf.
    pub time: Micros,
}

/// Entries that a reader saw, and that a restored cluster does not have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "log indexes {} to {} of ledger {} were lost when {} was restored",
    indexes.start,
    indexes.end.previous().unwrap_or_default(),
    origin.ledger(),
    origin.cluster()
)]
pub struct Loss {
    /// The origin under which they were seen.
    pub origin: Origin,
    /// Their log indexes.
    pub indexes: Range<LogIndex>,
}

impl Loss {
    /// The advice to a reader that has seen entries which a restore lost.
    pub const RECONCILE: &'static str = "give this range to the cluster's administrators, who reapply lost untrusts and erasures with `quorate backup \
        reconcile` and finish with `quorate backup accept` (docs/operations/restore.md)";
}

/// How the present cluster relates to what was [`Seen`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Continuity {
    /// It continues that cluster, and has all of it.
    Kept,
    /// It continues that cluster from a smaller size.
    Lost(Loss),
    /// It claims to continue that cluster, but its first leaves, up to this size, are different.
    Forked(TreeSize),
    /// It does not prove that it continues that cluster.
    Unrelated,
}

impl Seen {
    /// Compares this prefix with the ledger of the same name in the client's cluster.
    ///
    /// # Errors
    /// If the cluster does not respond, or a response fails verification.
    pub async fn continuity(&self, client: &Client) -> Result<Continuity, Error> {
        let ledger = client.ledger(self.origin.ledger().as_str()).single_ledger();
        match self.by_leaves(client, &ledger).await {
            Err(error) if error.is_dropped() => {
                let last = ledger.dropped().await?.ok_or(error)?;
                let is_all = (last.size(), last.root()) == (self.tree.size(), self.tree.root());
                Ok(match self.inherited_size(client).await? {
                    None => Continuity::Unrelated,
                    Some(size) if last.size() == size && size == self.tree.size() && !is_all => {
                        Continuity::Forked(size)
                    }
                    // Its leaves are gone, so only the size can be compared.
                    Some(size) => self.kept_up_to(size),
                })
            }
            result => result,
        }
    }

    /// The size at which the present cluster's lineage took over this ledger, which is zero if the backup did not have it. `None`
    /// if the lineage does not name the cluster, or the client may not read it.
    ///
    /// # Errors
    /// As for [`Seen::continuity`].
    pub async fn inherited_size(&self, client: &Client) -> Result<Option<TreeSize>, Error> {
        let lineage = match client.lineage().await {
            Err(Error::Denied { .. } | Error::Config { .. }) => return Ok(None),
            lineage => lineage?,
        };
        let step = lineage.into_iter().find(|step| step.previous == self.origin.cluster().as_str());
        Ok(step.map(|step| {
            let ledger = step.ledgers.iter().find(|ledger| ledger.name == self.origin.ledger().as_str());
            TreeSize::new(ledger.map_or(0, |ledger| ledger.size))
        }))
    }

    /// The result if the present cluster has the same leaves up to this size, and no more of them.
    #[must_use]
    pub fn kept_up_to(&self, size: TreeSize) -> Continuity {
        if size >= self.tree.size() {
            return Continuity::Kept;
        }
        let indexes = size.next_index()..self.tree.size().next_index();
        Continuity::Lost(Loss { origin: self.origin.clone(), indexes })
    }

    async fn by_leaves(&self, client: &Client, ledger: &Ledger) -> Result<Continuity, Error> {
        let cluster = self.origin.cluster().as_str();
        let record = client.restore().await?.filter(|record| record.previous.iter().any(|it| it == cluster));
        let (size, is_exact) = match record {
            Some(record) => {
                // The record has only the last restore's cut-off. After several, the clusters between wrote later than what was
                // seen, unless they ran beside the first one.
                let time = self.time.min(Micros::new(record.cut_off_time));
                let own = ledger.first_index_since(time.next().unwrap_or(time)).await?;
                (TreeSize::new(own.get()), record.previous.last().is_some_and(|last| last == cluster))
            }
            None => match self.inherited_size(client).await? {
                Some(size) => (size, true),
                None => return Ok(Continuity::Unrelated),
            },
        };
        let size = size.min(self.tree.size());
        Ok(match first_difference(&self.tree, &edge_at(ledger, size).await?) {
            None => self.kept_up_to(size),
            Some(differing) if is_exact => Continuity::Forked(differing.end),
            Some(differing) => self.kept_up_to(differing.start),
        })
    }
}

/// The proven right edge of a ledger at a size. Unlike a consistency proof, this needs no signatures at that size, which a restored
/// cluster does not have.
async fn edge_at(ledger: &Ledger, size: TreeSize) -> Result<Frontier, Error> {
    let Some(last) = size.last_index() else { return Ok(Frontier::new()) };
    let proven = ledger.inclusion_proof(last, None).await?;
    let mut edge = edge_before(last, proven.checkpoint.checkpoint().size, &proven.proof.path)
        .expect("a verified path contains the edge");
    edge.push(leaf_hash(&proven.proof.leaf));
    Ok(edge)
}

/// The first complete subtree of `seen` that has another hash in `kept`, as the sizes before and after it. Subtrees that end after
/// `kept` cannot be compared.
fn first_difference(seen: &Frontier, kept: &Frontier) -> Option<Range<TreeSize>> {
    let mut start = 0;
    for (ours, theirs) in seen.peaks().iter().zip(kept.peaks()) {
        let end = start + (1 << (seen.size().get() - start).ilog2());
        if end > kept.size().get() {
            break;
        }
        if ours != theirs {
            return Some(TreeSize::new(start)..TreeSize::new(end));
        }
        start = end;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(size: u8, changed: Option<u8>) -> Frontier {
        let mut tree = Frontier::new();
        tree.extend((0..size).map(|index| leaf_hash(&[index, u8::from(Some(index) == changed)])));
        tree
    }

    #[test]
    fn a_changed_leaf_is_found_in_every_subtree_that_both_trees_have() {
        let difference = |size, changed| {
            first_difference(&tree(13, None), &tree(size, changed)).map(|it| it.start.get()..it.end.get())
        };
        assert!((0..=13).all(|size| difference(size, None).is_none()));
        assert_eq!(difference(13, Some(12)), Some(12..13));
        assert_eq!(difference(12, Some(9)), Some(8..12));
        assert_eq!(difference(11, Some(0)), Some(0..8));
    }
}

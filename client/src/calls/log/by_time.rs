//! Finds the position in the log that belongs to a commit time.
//!
//! The times of a ledger's leaves never decrease, so a binary search finds the position. Every leaf that the search
//! reads is proven under one certified checkpoint, including the two on either side of the result.

use quorate_base::time::clock::Deadline;
use quorate_core::answer::AnswerError;
use quorate_core::entry::Leaf;
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::position::{LogIndex, Micros, TreeSize};
use quorate_core::proof::inclusion;
use quorate_proto::convert::LeafAt;

use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::options::{CheckpointOptions, ReadOptions};
use crate::values::{KeyState, Read, Value};

const BEFORE_FIRST_COMMIT: &str = "before_first_commit";

impl Ledger {
    /// Returns the log index as of which to [read](ReadOptions::at) the ledger at a commit time: that of the last leaf
    /// committed at or before it. For a time after the last commit, this is the last leaf of the log.
    ///
    /// A read as of an index evaluates expiry at the time of that leaf. [`Read::at_time`] accounts for the rest.
    ///
    /// # Errors
    /// [`Error::NotFound`] with the reason `before_first_commit` if the ledger was created after that time.
    pub async fn index_at(&self, time: Micros) -> Result<LogIndex, Error> {
        let after = self.first_index_since(time.next().unwrap_or(time)).await?;
        after.previous().ok_or_else(|| {
            Error::not_found(
                BEFORE_FIRST_COMMIT,
                format!("the ledger {} was created after that time", self.name()),
            )
        })
    }

    /// Returns the log index of the last transaction committed at or before a time.
    ///
    /// # Errors
    /// [`Error::NotFound`] with the reason `before_first_commit` if there is none.
    pub async fn transaction_index_at(&self, time: Micros) -> Result<LogIndex, Error> {
        // A block's leaves share one time, so this leaf ends a block. Only a ledger's first block can be empty.
        self.index_at(time).await?.previous().ok_or_else(|| {
            Error::not_found(
                BEFORE_FIRST_COMMIT,
                format!("the ledger {} had no transaction at that time", self.name()),
            )
        })
    }

    /// Returns the log index of the first leaf committed at or after a time, from which to [subscribe](Self::subscribe).
    /// If there is no such leaf yet, this is the index that the next leaf will have.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn first_index_since(&self, time: Micros) -> Result<LogIndex, Error> {
        let (index, size) = self.search(time).await?;
        if size.contains(index) {
            return Ok(index);
        }
        // The replica may be behind. A read of any key has the client's consistency, and later checkpoints are at least as new.
        match self.get([0], ReadOptions::new()).await {
            Ok(read) if read.size > size => Ok(self.search(time).await?.0),
            Err(error) if error.denial() != Some("not_permitted") => Err(error),
            _ => Ok(index),
        }
    }

    /// Counts the leaves before a time under the latest checkpoint, and returns that checkpoint's size too.
    async fn search(&self, time: Micros) -> Result<(LogIndex, TreeSize), Error> {
        let (mut session, accepted) = self.newest_checkpoint(CheckpointOptions::latest()).await?;
        session.finish(&accepted).await?;
        let tree = accepted.checkpoint.certified.checkpoint();
        let (mut low, mut high) = (0, tree.size.get());
        // The last leaf comes first, because it alone decides for any time after the last commit.
        let mut probe = high.saturating_sub(1);
        while low < high {
            session.deadline = Deadline::after(session.state.shared.settings.timeout);
            let (replica, leaf) = session.leaf(LogIndex::new(probe), tree.size).await?;
            if session.or_reject(&replica, proven_time(&leaf, &tree.root))? < time {
                low = probe + 1;
            } else {
                high = probe;
            }
            probe = low.midpoint(high);
        }
        Ok((LogIndex::new(low), tree.size))
    }
}

fn proven_time(leaf: &LeafAt, root: &Hash) -> Result<Micros, Distrust> {
    inclusion::verify(&leaf_hash(&leaf.proof.leaf), leaf.index, leaf.size, &leaf.proof.path, root)?;
    match Leaf::decode(&leaf.proof.leaf).map_err(AnswerError::from)? {
        Leaf::Transaction(leaf) => Ok(leaf.time),
        Leaf::Commit(leaf) => Ok(leaf.time),
        Leaf::Opaque(_) => Err(AnswerError::WrongLeaf { index: leaf.index, wanted: "known" }.into()),
    }
}

impl Read<Option<Value>> {
    /// Completes a read as of [`Ledger::index_at`]: a value that expired between that leaf and `time` becomes absent.
    #[must_use]
    pub fn at_time(self, time: Micros) -> Self {
        match self.value.as_ref().and_then(|value| value.expires_at) {
            Some(expiry) if expiry <= time => Self { value: None, state: KeyState::Expired, ..self },
            _ => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leaf_with_another_time_is_refused() {
        let ledger = quorate_model::Ledger::with_story();
        let tree = ledger.head();
        let mut leaf = LeafAt { index: LogIndex::new(4), size: tree.size, proof: ledger.leaf_proof(4) };
        assert_eq!(proven_time(&leaf, &tree.root).unwrap().get(), ledger.times[4]);
        leaf.proof.leaf[9] ^= 1;
        assert!(proven_time(&leaf, &tree.root).is_err());
    }
}

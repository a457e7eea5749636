//! The state of a ledger in memory, for the checker.

use std::collections::BTreeMap;

use quorate_core::{
    checker::{Changes, CheckError, LedgerState, Newest, Predecessor, Transaction, check_block},
    entry::{CommitLeaf, Operation},
    hash::Hash,
    position::{LogIndex, Micros},
    state_tree::{CritTree, StateTip, StateTreeError},
};

#[derive(Default)]
pub(crate) struct Recomputed {
    previous: Predecessor,
    tree: CritTree<StateTip>,
    requests: BTreeMap<Hash, (LogIndex, Micros)>,
}

impl Recomputed {
    pub(crate) fn push(
        &mut self,
        transactions: &[Transaction],
        commit: &CommitLeaf,
    ) -> Result<(), CheckError<StateTreeError>> {
        let previous = self.previous;
        check_block(self, previous, &Vec::from_iter(transactions), commit)?;
        let size = commit.index().and_then(LogIndex::size_through).unwrap_or_default();
        self.previous = Predecessor { size, time: commit.time, epoch: commit.epoch };
        Ok(())
    }
}

impl LedgerState for Recomputed {
    type Error = StateTreeError;

    fn newest(&mut self, key: &[u8]) -> Result<Option<Newest>, StateTreeError> {
        Ok(self.tree.get(key).map(StateTip::leaf).and_then(Newest::in_leaf))
    }

    fn not_after(&mut self, request: &Hash) -> Result<Option<Micros>, StateTreeError> {
        Ok(self.requests.get(request).map(|(_, not_after)| *not_after))
    }

    fn may_have_written(&mut self, _: &Operation) -> Result<bool, StateTreeError> {
        Ok(true)
    }

    fn apply(&mut self, changes: &Changes<'_>) -> Result<Hash, StateTreeError> {
        self.requests.extend(&changes.requests);
        let mut edit = self.tree.edit();
        for write in changes.writes.values() {
            edit.insert(StateTip::new(write.state_leaf()))?;
        }
        Ok(edit.finish())
    }
}

//! A view of a ledger as the storage from which [`quorate_proto::reads`] builds responses.

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::{
    answer::{Direction, KeyRange, Meta},
    hash::Hash,
    position::{LogIndex, Revision, TreeSize, ValuePlace},
    state_tree::{Query, StateLeaf},
};
use quorate_proto::{
    convert::EntryParts,
    reads::{AsOf, Held, Newest, Prover, ReadProblem, Storage},
};

use crate::{
    api::{
        errors::{Problem, Reason},
        log::proofs::{self, misplaced},
    },
    store::state::{self, LedgerView, LogRecord, StoredContent},
};

pub(in crate::api) struct ViewStorage {
    ledger: Arc<LedgerView>,
    /// Values that were read in advance and have not been used yet.
    values: BTreeMap<ValuePlace, StoredContent>,
}

/// Proves at `size`, which is within the view; `None` makes the same responses without proofs.
pub(in crate::api) fn prover(ledger: &Arc<LedgerView>, size: Option<TreeSize>) -> Prover<ViewStorage> {
    Prover::new(ViewStorage { ledger: Arc::clone(ledger), values: BTreeMap::new() }, size)
}

impl Storage for ViewStorage {
    type Error = Problem;

    fn error(&self, problem: ReadProblem) -> Problem {
        match problem {
            ReadProblem::Missing { index, .. } => misplaced(index, problem).into(),
            ReadProblem::BeyondNewest { .. } => Reason::IndexBeyondEnd.of("page_token", problem).into(),
        }
    }

    fn newest(&self, key: &[u8]) -> Result<Option<Newest>, Problem> {
        Ok(self.ledger.newest_with_position(key)?.map(|(write, position)| Newest { write, position }))
    }

    fn newest_in(
        &self,
        range: &KeyRange,
        direction: Direction,
        _: usize,
    ) -> Result<impl Iterator<Item = Result<Newest, Problem>>, Problem> {
        let direction = match direction {
            Direction::Ascending => state::Direction::Ascending,
            Direction::Descending => state::Direction::Descending,
        };
        let mut leaves = self.ledger.state_leaves(range, direction, self.ledger.size())?;
        let leaves = std::iter::from_fn(move || leaves.next_with_position().transpose());
        Ok(leaves
            .map(|next| next.map(|(write, position)| Newest { write, position }).map_err(Problem::Fault)))
    }

    fn as_of(&mut self, key: &[u8], at: LogIndex) -> Result<AsOf, Problem> {
        let state::AsOf { write, next } = self.ledger.as_of(key, at)?;
        Ok(AsOf { write, next: next.as_ref().map(StateLeaf::index) })
    }

    fn revision_index(&mut self, key: &[u8], revision: Revision) -> Result<Option<LogIndex>, Problem> {
        Ok(self.ledger.revision_index(key, revision)?)
    }

    fn held(&mut self, index: LogIndex, key: &[u8], place: Option<ValuePlace>) -> Result<Held, Problem> {
        let stored = match place {
            Some(place) => match self.values.remove(&place) {
                Some(stored) => stored,
                None => self.ledger.value(index, place.position, place.len)?,
            },
            None => self.ledger.written(index, key)?,
        };
        match stored {
            StoredContent::Nothing => Ok(Held::Nothing),
            StoredContent::Present(content) => proofs::contents(content, index).map(Held::Value),
            StoredContent::Erased { by } => {
                proofs::check_erasure(&self.ledger, by).map(|()| Held::Erased(by))
            }
            StoredContent::ErasedInTrail => Ok(Held::ErasedInTrail),
        }
    }

    fn prefetch(&mut self, mut places: Vec<ValuePlace>) -> Result<(), Problem> {
        places.sort_unstable();
        let values = self.ledger.values(&places)?;
        self.values = places.into_iter().zip(values).collect();
        Ok(())
    }

    fn entry(&mut self, index: LogIndex) -> Result<EntryParts, Problem> {
        let LogRecord { leaf, operations, .. } = proofs::record(&self.ledger, index)?;
        Ok(EntryParts { index, leaf, operations, ..EntryParts::default() })
    }

    fn meta(&mut self, index: LogIndex) -> Result<Option<Meta>, Problem> {
        proofs::meta(&self.ledger, index)
    }

    fn path(&self, index: LogIndex, size: TreeSize) -> Result<Vec<Hash>, Problem> {
        proofs::path(&self.ledger, index, size)
    }

    fn state_proof(&self, query: &Query) -> Result<Vec<u8>, Problem> {
        Ok(self.ledger.state_proof(query)?)
    }
}

//! The model of a ledger as the storage from which a node's code builds responses.

use quorate_core::answer::{Direction, KeyRange, Meta};
use quorate_core::entry::Operation;
use quorate_core::hash::Hash;
use quorate_core::position::{LogIndex, Revision, TreeSize, ValuePlace};
use quorate_core::state_tree::{Query, StateLeaf};
use quorate_model::Record;
use quorate_proto::convert::EntryParts;
use quorate_proto::reads::{AsOf, Held, Newest, ReadProblem, Storage};
use tonic::{Code, Status};

use crate::errors::refusal;

pub(crate) struct ModelStorage<'a>(pub(crate) &'a quorate_model::Ledger);

fn state_leaf(record: &Record) -> StateLeaf {
    StateLeaf::new(LogIndex::new(record.index), record.operation.encode()).unwrap()
}

fn newest_of(records: &[Record]) -> Option<Newest> {
    records.last().map(|record| Newest { write: state_leaf(record), position: None })
}

impl Storage for ModelStorage<'_> {
    type Error = Status;

    fn error(&self, problem: ReadProblem) -> Status {
        match problem {
            ReadProblem::Missing { index, .. } => panic!("the model at log index {index}: {problem}"),
            ReadProblem::BeyondNewest { .. } => {
                refusal(Code::OutOfRange, "index_beyond_end", "page_token", problem)
            }
        }
    }

    fn newest(&self, key: &[u8]) -> Result<Option<Newest>, Status> {
        Ok(newest_of(self.0.records(key)))
    }

    fn newest_in(
        &self,
        range: &KeyRange,
        direction: Direction,
        limit: usize,
    ) -> Result<impl Iterator<Item = Result<Newest, Status>>, Status> {
        let mut keys: Vec<_> = self.0.records.iter().filter(|(key, _)| range.contains(key)).collect();
        if direction == Direction::Descending {
            keys.reverse();
        }
        Ok(keys.into_iter().take(limit).filter_map(|(_, records)| newest_of(records)).map(Ok))
    }

    fn as_of(&mut self, key: &[u8], at: LogIndex) -> Result<AsOf, Status> {
        let next = self.0.records(key).iter().find(|record| record.index > at.get());
        Ok(AsOf {
            write: self.0.as_of(key, at.get()).map(state_leaf),
            next: next.map(|next| LogIndex::new(next.index)),
        })
    }

    fn revision_index(&mut self, key: &[u8], revision: Revision) -> Result<Option<LogIndex>, Status> {
        let record = self.0.records(key).iter().find(|record| record.operation.revision == revision);
        Ok(record.map(|record| LogIndex::new(record.index)))
    }

    fn held(&mut self, index: LogIndex, key: &[u8], _: Option<ValuePlace>) -> Result<Held, Status> {
        let record = self.0.as_of(key, index.get()).unwrap();
        Ok(match (record.erased_at, &record.contents) {
            (Some(by), _) => Held::Erased(LogIndex::new(by)),
            (None, Some(contents)) => Held::Value(contents.clone()),
            (None, None) => Held::Nothing,
        })
    }

    fn entry(&mut self, index: LogIndex) -> Result<EntryParts, Status> {
        let leaf = self.0.leaves[usize::try_from(index.get()).unwrap()].clone();
        let operations = self.0.transactions[&index.get()].operations.iter().map(Operation::encode).collect();
        Ok(EntryParts { index, leaf, operations, ..EntryParts::default() })
    }

    fn meta(&mut self, index: LogIndex) -> Result<Option<Meta>, Status> {
        Ok(Some(self.0.transactions[&index.get()].meta.clone()))
    }

    fn path(&self, index: LogIndex, size: TreeSize) -> Result<Vec<Hash>, Status> {
        Ok(self.0.leaf_proof_at(index.get(), size.get()).path)
    }

    fn state_proof(&self, query: &Query) -> Result<Vec<u8>, Status> {
        Ok(self.0.state.prove(query))
    }
}

//! An archive as the storage from which [`quorate_proto::reads`] builds responses.
//!
//! A read without proofs relies on what is returned here, so each claim of the index is checked against a proven entry.

use std::collections::BTreeMap;
use std::rc::Rc;

use quorate_core::answer::{Direction, KeyRange, Meta};
use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::Hash;
use quorate_core::position::{LogIndex, Revision, TreeSize, ValuePlace};
use quorate_core::state_tree::{Query, StateLeaf};
use quorate_proto::convert::EntryParts;
use quorate_proto::reads::{AsOf, Held, Newest, ReadProblem, Storage};

use super::index::{Index, key_of};
use super::layout;
use crate::error::Error;

/// How many bytes of entries stay loaded, because a page often shows many operations of few transactions.
const LOADED_BYTES: usize = 16 << 20;

const WRONG_REVISION: &str = "the revision that its index names";

pub(super) struct ArchiveStorage<'a> {
    index: &'a Index,
    loaded: BTreeMap<LogIndex, Rc<EntryParts>>,
    loaded_bytes: usize,
}

impl Storage for ArchiveStorage<'_> {
    type Error = Error;

    fn error(&self, problem: ReadProblem) -> Error {
        match problem {
            ReadProblem::Missing { part, .. } => self.index.lacks(part),
            ReadProblem::BeyondNewest { .. } => Error::invalid("page_token", problem.to_string()),
        }
    }

    fn newest(&self, key: &[u8]) -> Result<Option<Newest>, Error> {
        let newest = self.index.read(|tables| tables.newest(key))?;
        Ok(newest.map(|newest| Newest { write: newest.tip.leaf().clone(), position: None }))
    }

    /// That no key is left out is not proven; see [`Index::check_complete`].
    fn newest_in(
        &self,
        range: &KeyRange,
        direction: Direction,
        limit: usize,
    ) -> Result<impl Iterator<Item = Result<Newest, Error>>, Error> {
        let keys = self
            .index
            .read(|tables| tables.keys(&range.query(), direction == Direction::Descending, limit))?;
        Ok(keys
            .into_iter()
            .map(move |key| self.newest(&key)?.ok_or_else(|| self.index.lacks("a key that its index lists"))))
    }

    fn as_of(&mut self, key: &[u8], at: LogIndex) -> Result<AsOf, Error> {
        let newest = match self.index.read(|tables| tables.newest(key))? {
            Some(newest) if newest.tip.leaf().index() > at => newest,
            newest => return Ok(AsOf { write: newest.map(|newest| newest.tip.leaf().clone()), next: None }),
        };
        // Revision `visible` (0: none) is at or before `at`, and revision `hidden` is after it.
        let mut visible = 0;
        let mut hidden = self.revisions(&newest)?;
        while visible + 1 < hidden {
            let middle = u64::midpoint(visible, hidden);
            match self.index.read(|tables| tables.earlier(&newest, middle))? <= at {
                true => visible = middle,
                false => hidden = middle,
            }
        }
        let write = self.write(&newest, visible)?;
        let next = self.write(&newest, hidden)?.as_ref().map(StateLeaf::index);
        match write.as_ref().is_none_or(|write| write.index() <= at) && next.is_some_and(|next| next > at) {
            true => Ok(AsOf { write, next }),
            false => Err(self.index.lacks(WRONG_REVISION)),
        }
    }

    fn revision_index(&mut self, key: &[u8], revision: Revision) -> Result<Option<LogIndex>, Error> {
        let Some(newest) = self.index.read(|tables| tables.newest(key))? else { return Ok(None) };
        Ok(self.write(&newest, revision.get())?.as_ref().map(StateLeaf::index))
    }

    fn held(&mut self, index: LogIndex, key: &[u8], _: Option<ValuePlace>) -> Result<Held, Error> {
        let entry = self.load(index)?;
        let (position, operation) = self.operation(&entry, key)?;
        if operation.kind != OpKind::Put {
            return Ok(Held::Nothing);
        }
        if let Some(by) = self.index.read(|tables| tables.erased_by(index, key))? {
            let erasure = self.load(by)?;
            return self.index.check_erasure(&erasure, index, key).map(|()| Held::Erased(by));
        }
        match entry.contents.get(position).and_then(Option::as_ref) {
            Some(contents) if contents.opens(&operation) => Ok(Held::Value(contents.clone())),
            Some(_) => Err(self.index.lacks("a value that matches its digest")),
            // The call looks for the erasure in the trail, and fails without one.
            None => Ok(Held::ErasedInTrail),
        }
    }

    fn entry(&mut self, index: LogIndex) -> Result<EntryParts, Error> {
        let entry = self.load(index)?;
        Ok(EntryParts {
            index,
            leaf: entry.leaf.clone(),
            operations: entry.operations.clone(),
            ..EntryParts::default()
        })
    }

    fn meta(&mut self, index: LogIndex) -> Result<Option<Meta>, Error> {
        Ok(self.load(index)?.meta.clone())
    }

    fn path(&self, index: LogIndex, size: TreeSize) -> Result<Vec<Hash>, Error> {
        self.index.path(index, size)
    }

    fn state_proof(&self, query: &Query) -> Result<Vec<u8>, Error> {
        self.index.state_proof(query)
    }
}

impl<'a> ArchiveStorage<'a> {
    pub(super) fn new(index: &'a Index) -> Self {
        Self { index, loaded: BTreeMap::new(), loaded_bytes: 0 }
    }

    fn revisions(&self, newest: &layout::Newest) -> Result<u64, Error> {
        let operation = Operation::decode(newest.tip.leaf().op());
        Ok(operation.map_err(|_| self.index.lacks("a well-formed operation"))?.revision.get())
    }

    /// The proven write of a revision, if the key has it.
    fn write(&mut self, newest: &layout::Newest, revision: u64) -> Result<Option<StateLeaf>, Error> {
        let revisions = self.revisions(newest)?;
        if !(1..revisions).contains(&revision) {
            return Ok((revision == revisions).then(|| newest.tip.leaf().clone()));
        }
        let index = self.index.read(|tables| tables.earlier(newest, revision))?;
        let entry = self.load(index)?;
        let (_, operation) = self.operation(&entry, newest.tip.leaf().key())?;
        match StateLeaf::new(index, operation.encode()) {
            Ok(write) if operation.kind.is_write() && operation.revision.get() == revision => Ok(Some(write)),
            _ => Err(self.index.lacks(WRONG_REVISION)),
        }
    }

    fn operation(&self, entry: &EntryParts, key: &[u8]) -> Result<(usize, Operation), Error> {
        let found = entry.operations.iter().enumerate().find(|(_, operation)| key_of(operation) == key);
        let found = found.and_then(|(position, bytes)| Some((position, Operation::decode(bytes).ok()?)));
        found.ok_or_else(|| self.index.lacks("an operation on the key"))
    }

    fn load(&mut self, index: LogIndex) -> Result<Rc<EntryParts>, Error> {
        if let Some(entry) = self.loaded.get(&index) {
            return Ok(Rc::clone(entry));
        }
        if self.loaded_bytes >= LOADED_BYTES {
            self.loaded.clear();
            self.loaded_bytes = 0;
        }
        let entry = Rc::new(self.index.entry(index)?);
        self.loaded_bytes += entry.operations.iter().map(Vec::len).sum::<usize>();
        self.loaded_bytes +=
            entry.contents.iter().flatten().map(|contents| contents.value.len()).sum::<usize>();
        self.loaded.insert(index, Rc::clone(&entry));
        Ok(entry)
    }
}

//! What an answer says about one key, now or as of a log index.

use quorate_core::{
    entry::{OpKind, Operation},
    position::{LogIndex, Micros},
    state_tree::{Query, StateLeaf},
};
use quorate_proto::{convert::ItemParts, v1::KeyState};

use crate::{
    api::{
        errors::Problem,
        log::proofs::{Held, Prover, misplaced},
    },
    store::state::{AsOf, ValuePlace},
};

/// Reads keys through one prover.
pub(crate) struct Reader {
    pub(crate) prover: Prover,
    /// The log index to read as of; `None` for the current state.
    pub(crate) at: Option<LogIndex>,
    /// Values that have expired by this time are omitted. With proofs, this is the earliest time by which a
    /// client may judge expiry: an extra value does no harm, because the client rejects it; a missing one
    /// would.
    pub(crate) expired_by: Micros,
    /// Whether the written contents are included.
    pub(crate) contents: bool,
}

/// The answer for a key.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    /// `None` if the key was never written.
    pub(crate) item: Option<ItemParts>,
    /// Whether the item itself shows what came after it.
    pub(crate) is_superseded: bool,
}

impl Reader {
    pub(crate) fn read(&mut self, key: &[u8]) -> Result<Answer, Problem> {
        let Some(at) = self.at else {
            let newest = self.prover.ledger().newest_with_position(key)?;
            let item = newest.map(|(write, position)| self.present_at(&write, position)).transpose()?;
            return Ok(Answer { item, is_superseded: false });
        };
        let then = self.prover.ledger().as_of(key, at)?;
        let item = self.as_of(key, &then)?;
        let item = match (&then.write, &then.next) {
            (Some(write), None) if self.prover.proves() => {
                Some(ItemParts { written: Some(self.prover.showing(write.index(), key)?), ..item })
            }
            (None, None) => None,
            _ => Some(item),
        };
        Ok(Answer { item, is_superseded: then.next.is_some() })
    }

    /// The current item of a key whose newest write is `write`.
    pub(crate) fn present(&mut self, write: &StateLeaf) -> Result<ItemParts, Problem> {
        self.present_at(write, None)
    }

    /// The same; the write's `position` in its transaction saves a read.
    pub(crate) fn present_at(
        &mut self,
        write: &StateLeaf,
        position: Option<u16>,
    ) -> Result<ItemParts, Problem> {
        let mut item = ItemParts {
            key: write.key().to_vec(),
            index: Some(write.index()),
            operation: write.op().to_vec(),
            ..ItemParts::default()
        };
        let operation = Operation::decode(write.op()).map_err(|error| misplaced(write.index(), error))?;
        item.state = self.state_of(&operation);
        if !self.contents || item.state != KeyState::Present {
            return Ok(item);
        }
        match self.prover.held(write.index(), write.key(), position.map(|at| (at, operation.value_len)))? {
            Held::Nothing => {}
            Held::Value(contents) => item.contents = Some(contents),
            Held::ErasedInTrail => item.state = KeyState::Erased,
            Held::Erased(by) => {
                item.state = KeyState::Erased;
                item.erased_by = Some(self.prover.erasure(by, write.key())?);
            }
        }
        Ok(item)
    }

    /// Where the value is that [`Reader::present_at`] would read for a write; `None` if it would read none.
    pub(crate) fn value_place(&self, write: &StateLeaf, position: u16) -> Option<ValuePlace> {
        let operation = Operation::decode(write.op()).ok().filter(|_| self.contents)?;
        let place = ValuePlace { index: write.index(), position, len: operation.value_len };
        (self.state_of(&operation) == KeyState::Present).then_some(place)
    }

    fn state_of(&self, operation: &Operation) -> KeyState {
        match operation.kind {
            OpKind::Delete => KeyState::Deleted,
            _ if operation.is_expired_at(self.expired_by) => KeyState::Expired,
            _ => KeyState::Present,
        }
    }

    /// The item of a key as of a log index, shown by the write in force then and the next one, if there is
    /// one.
    pub(crate) fn as_of(&mut self, key: &[u8], then: &AsOf) -> Result<ItemParts, Problem> {
        let mut item = match &then.write {
            Some(write) => self.present(write)?,
            None => ItemParts { key: key.to_vec(), state: KeyState::NeverWritten, ..ItemParts::default() },
        };
        if let Some(next) = then.next.as_ref().filter(|_| self.prover.proves()) {
            item.superseded_by = Some(self.prover.showing(next.index(), key)?);
            if let Some(write) = &then.write {
                item.written = Some(self.prover.showing(write.index(), key)?);
            }
        }
        Ok(item)
    }

    /// The state proof of a query at the view's size.
    pub(crate) fn state_proof(&self, query: &Query) -> Result<Vec<u8>, Problem> {
        Ok(self.prover.ledger().state_proof(query)?)
    }
}

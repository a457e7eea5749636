//! The keys that a log has had. Each successor continues the same tree under a new key, which closes the key before it.
//!
//! One privileged ledger key lists all successors, and each write adds one. A closed key counts only for the tree up to the size at
//! which it was closed. A key that was in force when the cluster was restored may have signed entries that the restore lost, so it
//! must never sign again.

use quorate_client::{Ledger, LogIndex, Micros, Read, ReadOptions, TreeSize, Value};
use quorate_core::tree::Frontier;
use quorate_keys::Key;
use serde::{Deserialize, Serialize};

use super::authority;
use super::descriptor::{Descriptor, Stored};
use super::layout::{self, written_once};
use crate::error::Error;
use crate::format::json;

/// A key of a log that has a successor.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClosedLog {
    /// Its URL and public key.
    pub descriptor: Descriptor,
    /// The size of the tree when it was closed.
    pub size: TreeSize,
    /// The root at that size, in base64.
    root: String,
    /// If it was in force at a restore, the time of the last transaction that the restore kept.
    pub(super) cut_off: Option<Micros>,
}

/// All keys of a log, oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Succession {
    pub(super) closed: Vec<ClosedLog>,
    pub(super) current: Descriptor,
    /// The transaction that recorded the current key.
    pub(super) since: LogIndex,
}

#[derive(Serialize, Deserialize)]
struct Successor {
    log: Stored,
    size: u64,
    root: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cut_off_time: Option<u64>,
}

impl Succession {
    /// A log that has no successor, and was created by the transaction `since`.
    pub(super) const fn new(first: Descriptor, since: LogIndex) -> Self {
        Self { closed: Vec::new(), current: first, since }
    }

    /// The keys of the log in a ledger, or `None` if it has no log.
    pub(super) async fn read(ledger: &Ledger, options: ReadOptions) -> Result<Option<Self>, Error> {
        let reads = ledger.get_many(&[layout::DESCRIPTOR, layout::SUCCESSORS], options).await?;
        if reads[0].written.is_none() {
            return Ok(None);
        }
        let first = written_once(layout::DESCRIPTOR, reads[0].value.clone())?;
        authority::require_approver(&layout::DESCRIPTOR, authority::read(ledger, &first).await?)?;
        Self::new(Descriptor::decode(&first.value)?, first.index).updated(&reads[1]).map(Some)
    }

    /// The keys as of a later read of the successors.
    pub(super) fn updated(&self, read: &Read<Option<Value>>) -> Result<Self, Error> {
        let updated = match &read.value {
            _ if read.written.is_none() => self.clone(),
            Some(value) if !value.is_amendment() => self.decode(&value.value, value.index)?,
            _ => return Err(damaged()),
        };
        // Putting an earlier list back would reopen a closed key.
        let is_complete = updated.revision() == read.written.map_or(0, |written| written.revision.get());
        is_complete.then_some(updated).ok_or_else(damaged)
    }

    /// Checks that the transaction `index` adds one successor, and closes the current key at `tree`.
    pub(super) fn followed_by(&self, value: &[u8], index: LogIndex, tree: &Frontier) -> Result<Self, Error> {
        let next = self.decode(value, index)?;
        let cut_off = next.closed.last().and_then(|closed| closed.cut_off);
        if next.closed != self.closed_at(tree, cut_off) {
            return Err(Error::Damaged(format!("{} does not close the log at its head", layout::SUCCESSORS)));
        }
        Ok(next)
    }

    /// The closed keys once the current one is among them.
    fn closed_at(&self, tree: &Frontier, cut_off: Option<Micros>) -> Vec<ClosedLog> {
        let (descriptor, size, root) = (self.current.clone(), tree.size(), tree.root().to_base64());
        self.closed.iter().cloned().chain([ClosedLog { descriptor, size, root, cut_off }]).collect()
    }

    /// The value that closes the current key at `tree`, and starts `next`.
    pub(super) fn encode_next(&self, next: &Descriptor, tree: &Frontier, cut_off: Option<Micros>) -> Vec<u8> {
        let successors = self.descriptors().skip(1).chain([next]).zip(self.closed_at(tree, cut_off));
        let successors = successors.map(|(log, closed)| Successor {
            log: log.into(),
            size: closed.size.get(),
            root: closed.root,
            cut_off_time: closed.cut_off.map(Micros::get),
        });
        json::encode(&successors.collect::<Vec<_>>())
    }

    fn decode(&self, value: &[u8], since: LogIndex) -> Result<Self, Error> {
        let first = self.closed.first().map_or(&self.current, |closed| &closed.descriptor);
        let mut decoded = Self::new(first.clone(), since);
        let successors: Vec<Successor> = serde_json::from_slice(value).map_err(|_| damaged())?;
        for Successor { log, size, root, cut_off_time } in successors {
            let next = log.parse(layout::SUCCESSORS)?;
            if decoded.has_key(next.key.public_key()) {
                return Err(damaged());
            }
            let descriptor = std::mem::replace(&mut decoded.current, next);
            let (size, cut_off) = (TreeSize::new(size), cut_off_time.map(Micros::new));
            decoded.closed.push(ClosedLog { descriptor, size, root, cut_off });
        }
        Ok(decoded)
    }

    /// The revision of the ledger key that lists the successors.
    pub(super) const fn revision(&self) -> u64 {
        self.closed.len() as u64
    }

    pub(super) fn descriptors(&self) -> impl Iterator<Item = &Descriptor> {
        self.closed.iter().map(|closed| &closed.descriptor).chain([&self.current])
    }

    pub(super) fn has_key(&self, public_key: &[u8; 32]) -> bool {
        self.descriptors().any(|descriptor| descriptor.key.public_key() == public_key)
    }

    pub(super) const fn record(&self) -> Key {
        if self.closed.is_empty() { layout::DESCRIPTOR } else { layout::SUCCESSORS }
    }
}

fn damaged() -> Error {
    Error::damaged_key(layout::SUCCESSORS)
}

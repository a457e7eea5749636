//! The state machine: committed entries in, the next state of this node out.
//!
//! Blocks are decoded, checked against the chain of applied blocks and handed to the pure transition
//! ([`quorate_ledger::apply`]). What that changes goes to the state store as one batch with the entry's id. Other
//! entries only move the position. Every checkpoint that a block made goes to the [`CheckpointSink`], in order, once
//! the state that it stands for can be read (*signed ≤ applied*).
//!
//! A committed block is the same on every replica. If it cannot be applied here, either this node's disk or memory is
//! wrong, or the block should never have passed the guard: both are faults, and stop the node.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;
use quorate_core::{
    hash::Hash,
    name::{ClusterId, LedgerName},
    position::BlockHeight,
};
use quorate_ledger::{
    apply::apply,
    block::Block,
    effects::Effects,
    error::ApplyError,
    outcome::{NewCheckpoint, RequestOutcome},
    state_tree::StateTrees,
    view::LedgerHead,
};
use quorate_proto::peer::v1 as pb;
use tower::BoxError;

use crate::{
    blocks::{CarriedBlock, DecodedBlock, DecodedBlocks},
    consensus::{
        CommittedEntry, InstallError, NewSnapshot, Outcome, Position, ReplicatedState, SnapshotHandle,
    },
    store::{
        faults::StoreFault,
        log::{LogId, Payload},
        state::{Applied, LedgerView, ReadView, SnapshotError, StateStore},
    },
};

#[cfg(test)]
mod tests;

/// Signs what is applied here, and says which snapshots are signed. The signer; nobody, where a state is only replayed.
pub trait CheckpointSink: Send + Sync + 'static {
    /// Takes a checkpoint that a block made, or that an installed snapshot brought. Called in the order of applying, on
    /// the apply thread: it must not wait. After a restart the last ones come again.
    fn checkpoint(&self, checkpoint: NewCheckpoint);

    /// Whether somebody waits for certificates, or is about to.
    fn is_awaited(&self) -> bool {
        false
    }

    /// Checks that a received snapshot, every hash of which was recomputed, continues what this node signed, and that
    /// `notes` certify its heads.
    ///
    /// # Errors
    /// Why the snapshot is refused.
    fn accepts(&self, snapshot: &ReadView, notes: &[String]) -> Result<(), BoxError>;

    /// Waits for the notes that certify these heads, which were applied here; after a while, says who has not signed
    /// which.
    fn certificates(&self, heads: Vec<Arc<LedgerHead>>) -> BoxFuture<'static, Result<Vec<String>, BoxError>>;
}

/// The state machine of this node.
pub struct StateMachine {
    store: Arc<StateStore>,
    cluster: ClusterId,
    sink: Arc<dyn CheckpointSink>,
    decoded: Arc<DecodedBlocks>,
}

impl StateMachine {
    /// Over the state in `store`. `sink` takes the checkpoints.
    pub fn new(store: Arc<StateStore>, cluster: ClusterId, sink: Arc<dyn CheckpointSink>) -> Self {
        Self { store, cluster, sink, decoded: Arc::default() }
    }

    /// Takes blocks that are decoded already from here.
    #[must_use]
    pub fn with_decoded(self, decoded: Arc<DecodedBlocks>) -> Self {
        Self { decoded, ..self }
    }

    fn apply_entry(&self, entry: CommittedEntry) -> Result<Option<Outcome>, StoreFault> {
        match entry.payload {
            Payload::Blank => self.store.note(entry.id, None).map(|()| None),
            Payload::Membership(bytes) => self.store.note(entry.id, Some(bytes)).map(|()| None),
            Payload::Block(bytes) => self.apply_block(entry.id, bytes).map(Some),
        }
    }

    fn decode(&self, id: LogId, payload: Bytes) -> Result<DecodedBlock, StoreFault> {
        let carried = CarriedBlock::parse(self.cluster, payload).map_err(|error| undecodable(id, error))?;
        let block = Block::decode(carried.body.clone()).map_err(|error| undecodable(id, error))?;
        Ok(DecodedBlock { carried, block })
    }

    fn apply_block(&self, id: LogId, payload: Bytes) -> Result<Outcome, StoreFault> {
        let DecodedBlock { carried, block } = match self.decoded.take(&payload) {
            Some(decoded) => decoded,
            None => self.decode(id, payload)?,
        };
        let header = *carried.header();
        if header.term.get() != id.term {
            return Err(StoreFault::diverged(entry(id), format!("a block of term {}", id.term), header.term));
        }
        let effects = self.store.apply(id, |view, state_trees| {
            check_chain(id, view, header.height, header.previous)?;
            let effects = transition(id, view, state_trees, &block, header.height, header.hash())?;
            list_repeated(id, view, &block, &effects)?;
            Ok(effects)
        })?;
        for checkpoint in &effects.outcome.checkpoints {
            self.sink.checkpoint(checkpoint.clone());
        }
        Ok(Arc::new(effects.outcome))
    }
}

/// The heads of all ledgers as checkpoints, with the cosigner sets in force at them.
///
/// # Errors
/// A fault of the store.
pub(crate) fn head_checkpoints(view: &ReadView) -> Result<Vec<NewCheckpoint>, StoreFault> {
    let checkpoint = |ledger: &Arc<LedgerView>| {
        let head = ledger.head();
        Ok(NewCheckpoint {
            ledger: head.name.clone(),
            size: ledger.size(),
            root: head.frontier.root(),
            state_root: head.state_root,
            time: head.time,
            sets: view.certifiers(ledger, ledger.size())?,
        })
    };
    view.ledgers().iter().map(checkpoint).collect()
}

/// The pure transition, with its errors as faults.
fn transition(
    id: LogId,
    view: &ReadView,
    state_trees: &mut StateTrees,
    block: &Block,
    height: BlockHeight,
    hash: Hash,
) -> Result<Effects, StoreFault> {
    apply(view, state_trees, block, height, hash).map_err(|error| match error {
        ApplyError::Store(fault) => fault,
        ApplyError::StateTree(error) => StoreFault::damaged(entry(id), error),
        error @ ApplyError::Newer(_) => StoreFault::newer(entry(id), error),
        error => StoreFault::diverged(entry(id), "a block that can be applied", error),
    })
}

/// Notes which erased values the log holds again, because requests that wrote them were sent once more.
fn list_repeated(id: LogId, view: &ReadView, block: &Block, effects: &Effects) -> Result<(), StoreFault> {
    for (request, outcome) in block.requests.iter().zip(&effects.outcome.requests) {
        if let RequestOutcome::Known { index } = outcome
            && let Ok(ledger) = LedgerName::new(&request.ledger)
        {
            view.list_repeated(id.index, &ledger, *index)?;
        }
    }
    Ok(())
}

/// Checks that a block is the next one, by its height and the hash of the one before.
fn check_chain(id: LogId, view: &ReadView, height: BlockHeight, previous: Hash) -> Result<(), StoreFault> {
    let (expected, hash) = match view.cluster().last_block {
        None => (Some(BlockHeight::new(0)), Hash::ZERO),
        Some((last, hash)) => (last.next(), hash),
    };
    if Some(height) == expected && previous == hash {
        return Ok(());
    }
    let expected = expected.map_or_else(|| "none".to_owned(), |height| height.to_string());
    Err(StoreFault::diverged(
        entry(id),
        format!("block {expected} behind block hash {hash}"),
        format!("block {height} behind {previous}"),
    ))
}

fn entry(id: LogId) -> String {
    format!("Raft entry {id}")
}

fn undecodable(id: LogId, error: impl std::fmt::Display) -> StoreFault {
    StoreFault::diverged(entry(id), "a block", format!("bytes that do not decode ({error})"))
}

fn install_error(error: SnapshotError) -> InstallError {
    match error {
        SnapshotError::Refused(problem) => InstallError::Refused(problem),
        SnapshotError::Fault(fault) => InstallError::Fault(fault),
    }
}

fn position(applied: Applied) -> Position {
    Position { last: applied.last, membership: applied.membership }
}

fn applied(position: &Position) -> Applied {
    Applied { last: position.last, membership: position.membership.clone() }
}

impl ReplicatedState for StateMachine {
    fn applied(&self) -> Result<Position, StoreFault> {
        self.store.durable().map(position)
    }

    fn apply(&self, entries: Vec<CommittedEntry>) -> Result<Vec<Outcome>, StoreFault> {
        let mut outcomes = Vec::with_capacity(entries.len());
        for entry in entries {
            outcomes.extend(self.apply_entry(entry)?);
        }
        Ok(outcomes)
    }

    fn is_awaited(&self) -> bool {
        self.sink.is_awaited()
    }

    fn snapshot(&self) -> Result<NewSnapshot, StoreFault> {
        let copy = self.store.flushed_copy()?;
        let notes = self.sink.certificates(copy.heads);
        // From here on the handle removes the files.
        Ok(NewSnapshot { files: SnapshotHandle::new(position(copy.applied), Vec::new(), copy.path), notes })
    }

    fn keep(&self, snapshot: &SnapshotHandle) -> Result<(), StoreFault> {
        self.store.set_current_snapshot(snapshot.dir(), &snapshot.label())
    }

    fn kept(&self) -> Option<SnapshotHandle> {
        let (path, label) = self.store.current_snapshot()?;
        let handle = SnapshotHandle::from_label(path, &label);
        handle.inspect_err(|error| tracing::warn!(%error, "a snapshot that was kept is not used")).ok()
    }

    fn begin_install(&self, files: &[pb::SnapshotFile]) -> Result<PathBuf, StoreFault> {
        self.store.begin_install(files)
    }

    fn discard_install(&self) -> Result<(), StoreFault> {
        self.store.discard_install()
    }

    fn check_install(&self, position: &Position, notes: &[String], dir: &Path) -> Result<(), InstallError> {
        let accept = |view: &ReadView| self.sink.accepts(view, notes);
        self.store.check_snapshot(&applied(position), dir, accept).map_err(install_error)
    }

    fn install(&self, position: &Position, dir: &Path) -> Result<(), StoreFault> {
        let view = self.store.install(&applied(position), dir)?;
        for head in head_checkpoints(&view)? {
            self.sink.checkpoint(head);
        }
        Ok(())
    }
}

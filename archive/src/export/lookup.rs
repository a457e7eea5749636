//! Looks up a key or a receipt in an archived ledger, in the same pass that verifies the archive.

use bytes::Bytes;
use quorate_core::{
    checkpoint::Checkpoint,
    entry::{OpKind, Operation},
    hash::{Hash, leaf_hash},
    policy::Policy,
    position::LogIndex,
    receipt::{Receipt, ReceiptError},
    tree::Frontier,
};

use super::{frozen_ledger::FrozenLedger, verify::Export};
use crate::{block::Block, error::ArchiveError};

/// What to look for in an archived ledger.
#[derive(Debug, Clone, Copy, Default)]
pub struct Lookup<'a> {
    /// A key whose latest write is wanted.
    pub key: Option<&'a [u8]>,
    /// A receipt that should be part of the archived history.
    pub receipt: Option<&'a ReceiptLeaf>,
}

/// A verified archive, and the results of a [`Lookup`] in it.
#[derive(Debug)]
pub struct LookupResult {
    pub ledger: FrozenLedger,
    /// The latest write of the key, or `None` if it was never written.
    pub write: Option<LatestWrite>,
    /// Whether both the leaf and the checkpoint of the receipt are part of the archived history.
    pub has_receipt: bool,
}

/// The latest put or delete of a key.
#[derive(Debug, Clone)]
pub struct LatestWrite {
    pub index: LogIndex,
    pub operation: Operation,
    /// The value, even if it has expired. `None` if it was deleted or erased.
    pub value: Option<Bytes>,
}

impl LatestWrite {
    #[must_use]
    pub fn is_delete(&self) -> bool {
        self.operation.kind == OpKind::Delete
    }
}

/// The leaf and the checkpoint of a verified receipt.
#[derive(Debug, Clone)]
pub struct ReceiptLeaf {
    index: LogIndex,
    hash: Hash,
    checkpoint: Checkpoint,
}

impl ReceiptLeaf {
    /// # Errors
    /// If the receipt is not valid under this policy.
    pub fn verify(receipt: &Receipt, policy: &Policy) -> Result<Self, ReceiptError> {
        let checkpoint = receipt.verify(policy)?.checkpoint().checkpoint().clone();
        Ok(Self { index: receipt.index(), hash: leaf_hash(&receipt.extra().leaf), checkpoint })
    }
}

impl Export {
    /// Verifies an archived ledger and its statement, and performs the lookup.
    ///
    /// # Errors
    /// As [`Export::frozen`] and [`Export::check_statement`].
    pub fn look_up(&self, policy: &Policy, lookup: Lookup<'_>) -> Result<LookupResult, ArchiveError> {
        let mut search = Search::default();
        let ledger = self.frozen(policy, |name, block| {
            if name.is_system() {
                return;
            }
            if let Some(key) = lookup.key {
                search.find_key(block, key);
            }
            if let Some(receipt) = lookup.receipt {
                search.find_receipt(block, receipt);
            }
        })?;
        self.check_statement(&ledger)?;
        let has_receipt = lookup.receipt.is_some_and(|ReceiptLeaf { hash, checkpoint, .. }| {
            (search.leaf, search.root) == (Some(*hash), Some(checkpoint.root))
                && checkpoint.origin == ledger.ledger().certified().checkpoint().origin
        });
        Ok(LookupResult { ledger, write: search.write, has_receipt })
    }
}

#[derive(Default)]
struct Search {
    write: Option<LatestWrite>,
    log: Frontier,
    /// The archived leaf at the index of the receipt.
    leaf: Option<Hash>,
    /// The archived root at the size of the receipt's checkpoint.
    root: Option<Hash>,
}

impl Search {
    fn find_key(&mut self, block: &Block, key: &[u8]) {
        for transaction in block.transactions() {
            for (operation, content) in transaction.operations().iter().zip(transaction.contents()) {
                if operation.key == key && operation.kind.is_write() {
                    self.write = Some(LatestWrite {
                        index: transaction.index(),
                        operation: operation.clone(),
                        value: content.map(|content| content.value.clone()),
                    });
                }
            }
        }
    }

    fn find_receipt(&mut self, block: &Block, receipt: &ReceiptLeaf) {
        for hash in block.leaf_hashes() {
            if self.log.size().next_index() == receipt.index {
                self.leaf = Some(*hash);
            }
            self.log.push(*hash);
            if self.log.size() == receipt.checkpoint.size {
                self.root = Some(self.log.root());
            }
        }
    }
}

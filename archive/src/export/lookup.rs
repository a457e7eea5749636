//! Looks up a key or a receipt in an archived ledger, in the same pass that verifies the archive.
//!
//! To read an archived ledger without going through all of it takes the offsets of its lines, an index of its keys, and
//! the head of its log. The index is opaque here; the client library writes and reads it.

use std::{
    fs::File,
    io::{BufWriter, Write as _},
    sync::Arc,
};

use bytes::Bytes;
use quorate_core::{
    answer::LeafProof,
    checkpoint::Checkpoint,
    entry::{OpKind, Operation},
    hash::{Hash, leaf_hash},
    name::LedgerName,
    policy::Policy,
    position::{LogIndex, TreeSize},
    receipt::{Receipt, ReceiptError},
    system::dropped::{DropRecord, DroppedLedger},
    tree::{
        Frontier,
        tile::{Tile, TileKind, TilePath, TileReader, TileSource},
    },
};

use super::{
    format::{CHECKPOINT, KEY_INDEX, OFFSETS, must_read},
    frozen_ledger::FrozenLedger,
    leaves_file::{self, Entries, read_line, unreadable},
    verify::Export,
};
use crate::{
    block::Block,
    durable,
    encryption::Identities,
    error::ArchiveError,
    storage::{Seekable, Storage},
};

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

/// Opens the index of an archived ledger; `None` if it has none. Do not trust its contents.
///
/// # Errors
/// The storage failed, or the index cannot be decrypted.
pub fn open_index(
    export: &dyn Storage,
    ledger: &LedgerName,
    identities: &Identities,
) -> Result<Option<Box<dyn Seekable>>, ArchiveError> {
    Ok(leaves_file::open_seekable(export, ledger, KEY_INDEX, identities)?.map(|(_, file)| file))
}

impl Export {
    /// Writes the offsets of a ledger's lines, and creates the empty file for its index. The export must be in a directory.
    /// The files are neither encrypted nor synced.
    ///
    /// # Errors
    /// The disk failed.
    pub fn begin_index(&self, ledger: &LedgerName) -> Result<File, ArchiveError> {
        let (leaves, mut lines) = leaves_file::open(&*self.storage, ledger, &self.identities)?;
        let [offsets, index] = [OFFSETS, KEY_INDEX].map(|file| self.path(&format!("{ledger}/{file}")));
        let mut out = BufWriter::new(durable::create(&offsets)?);
        let mut line = Vec::new();
        let mut offset = 0_u64;
        while read_line(&mut lines, &mut line).map_err(|error| unreadable(&leaves, error))? > 0 {
            out.write_all(&offset.to_be_bytes())
                .map_err(|error| ArchiveError::io("write", &offsets)(error))?;
            offset += line.len() as u64;
        }
        out.flush().map_err(ArchiveError::io("write", &offsets))?;
        durable::create(&index)
    }

    /// Opens the index of a ledger, like [`open_index`].
    ///
    /// # Errors
    /// As [`open_index`].
    pub fn index(&self, ledger: &LedgerName) -> Result<Option<Box<dyn Seekable>>, ArchiveError> {
        open_index(&*self.storage, ledger, &self.identities)
    }

    /// Opens the entries of a ledger for reading in any order.
    ///
    /// # Errors
    /// As [`Entries::open`].
    pub fn entries(&self, ledger: &LedgerName) -> Result<Entries, ArchiveError> {
        Entries::open(Arc::clone(&self.storage), ledger, &self.identities)
    }

    /// The size, root and last leaf of a ledger, as the record of its drop would state them. They match the export's
    /// [checkpoint](Export::note), whose signatures the caller must check.
    ///
    /// # Errors
    /// [`ArchiveError`] if the last leaf and the tiles do not lead to the checkpoint.
    pub fn head(&self, ledger: &LedgerName) -> Result<DroppedLedger, ArchiveError> {
        let note = self.note(ledger)?;
        let size = note.checkpoint().size;
        let wrong =
            |problem: String| ArchiveError::file(self.path(&format!("{ledger}/{CHECKPOINT}")), problem);
        let last = size.last_index().ok_or_else(|| wrong("the log is empty".to_owned()))?;
        let leaf = self.entries(ledger)?.get(last)?.leaf.to_vec();
        let tiles = TileReader::new(StoredTiles { storage: &*self.storage, ledger, size });
        let mut log = Frontier::read(&tiles, TreeSize::new(last.get()))
            .map_err(|error| wrong(format!("the tiles of this checkpoint are incomplete: {error}")))?;
        let path = log.peaks().iter().rev().copied().collect();
        log.push(leaf_hash(&leaf));
        if log.root() != note.checkpoint().root {
            return Err(wrong("the last leaf and the tiles do not lead to its root".to_owned()));
        }
        let record =
            DropRecord::new(ledger, &log, LeafProof { leaf, path }, &self.path("").to_string_lossy());
        record.validate().map_err(|error| wrong(error.to_string()))
    }
}

struct StoredTiles<'a> {
    storage: &'a dyn Storage,
    ledger: &'a LedgerName,
    size: TreeSize,
}

impl TileSource for StoredTiles<'_> {
    type Error = ArchiveError;

    fn tile(&self, level: u8, index: u64) -> Result<Arc<Tile>, ArchiveError> {
        let wrong = || ArchiveError::file(self.storage.path(self.ledger.as_str()), "a tile is malformed");
        let path = TilePath::at_size(TileKind::Hashes { level }, index, self.size).ok_or_else(wrong)?;
        let bytes = must_read(self.storage, &format!("{}/{path}", self.ledger))?;
        let hashes: Vec<Hash> = bytes.as_chunks::<32>().0.iter().map(|hash| Hash::from(*hash)).collect();
        Tile::from_hashes(&hashes).map(Arc::new).map_err(|_| wrong())
    }
}

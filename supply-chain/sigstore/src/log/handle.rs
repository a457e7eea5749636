//! Opens a log, and reads the keys of its tree.
//!
//! A gateway never marks a write as an amendment, whereas a builder can rewrite the head in no other way. Such a value is damage,
//! and so is every entry of the transaction that wrote it. The same holds if its author [may not approve](super::authority).

use std::sync::{Arc, OnceLock};

use quorate_client::{Ledger, LogIndex, Micros, Query, ReadOptions, TreeSize, Value};
use quorate_core::hash::leaf_hash;
use quorate_core::tree::Frontier;
use quorate_core::tree::tile::{TileKind, TilePath, WIDTH};
use quorate_keys::Key;

use super::authority;
use super::descriptor::Descriptor;
use super::layout::{self, written_once};
use super::succession::{ClosedLog, Succession};
use crate::error::Error;

/// A transparency log in a ledger. Reading it needs the role `reader`, and changing it the role `notary`, or both
/// `builder` and `writer`.
#[derive(Debug, Clone)]
pub struct Log {
    pub(super) ledger: Ledger,
    /// The keys when the log was opened.
    pub(super) opened: Succession,
    /// Until a restore is accepted, the client would ask every node for this each time. An acceptance does not change it.
    pub(super) cut_off_time: Arc<OnceLock<Micros>>,
}

impl Log {
    /// The ledger that holds the log unless another is named.
    pub const DEFAULT_LEDGER: &str = "sigstore";

    /// Opens the log in a ledger, or fails with [`Error::NoLog`].
    pub async fn open(ledger: Ledger) -> Result<Self, Error> {
        match Succession::read(&ledger, ReadOptions::new()).await {
            Ok(Some(opened)) => Ok(Self { ledger, opened, cut_off_time: Arc::default() }),
            Ok(None) | Err(Error::Client(quorate_client::Error::NotFound { .. })) => {
                Err(Error::NoLog(ledger.name().to_owned()))
            }
            Err(error) => Err(error),
        }
    }

    /// The log's URL and public key when it was opened.
    pub const fn descriptor(&self) -> &Descriptor {
        &self.opened.current
    }

    /// The keys before that one, oldest first.
    pub fn closed(&self) -> &[ClosedLog] {
        &self.opened.closed
    }

    /// The number of entries.
    pub async fn size(&self) -> Result<TreeSize, Error> {
        Ok(self.tree().await?.size())
    }

    /// Whether the cluster was restored or recovered while the log's current key was in force. If so, the log needs a successor.
    pub async fn is_inherited(&self) -> Result<bool, Error> {
        Ok(self.cut_off(&self.succession().await?).await?.is_some())
    }

    /// The keys as they are now. A handle can outlive any number of successors.
    pub(super) async fn succession(&self) -> Result<Succession, Error> {
        self.opened.updated(&self.ledger.get(layout::SUCCESSORS, ReadOptions::new()).await?)
    }

    /// If a restore has inherited the current key, the time of the last transaction that it kept. Acceptance does not change this.
    pub(super) async fn cut_off(&self, keys: &Succession) -> Result<Option<Micros>, Error> {
        let cut_off = match self.cut_off_time.get() {
            Some(known) => *known,
            None => match self.ledger.client().restore().await? {
                Some(restore) => *self.cut_off_time.get_or_init(|| Micros::new(restore.cut_off_time)),
                None => return Ok(None),
            },
        };
        let (_, recorded) = write_at(&self.ledger, &keys.record(), keys.since).await?;
        Ok((recorded <= cut_off).then_some(cut_off))
    }

    pub(super) async fn tree(&self) -> Result<Frontier, Error> {
        tree_in(&self.ledger, self.ledger.get(layout::HEAD, ReadOptions::new()).await?.value.as_ref()).await
    }

    /// The tree that a transaction produced, and the ledger's time of that transaction.
    pub(super) async fn batch_at(&self, transaction: LogIndex) -> Result<(Frontier, Micros), Error> {
        let (head, time) = write_at(&self.ledger, &layout::HEAD, transaction).await?;
        Ok((tree_in(&self.ledger, Some(&head)).await?, time))
    }

    /// The contents of a tile or an entry bundle (c2sp.org/tlog-tiles), or `None` if the log has not grown that far.
    ///
    /// Tiles are not stored: a ledger keeps every revision, so each batch would add a copy of the partial tiles for good. The
    /// elements of a tile are adjacent keys instead, which one scan reads.
    pub async fn tile(&self, path: TilePath) -> Result<Option<Vec<u8>>, Error> {
        if !path.is_in(self.tree().await?.size()) {
            return Ok(None);
        }
        let key = |offset: u16| {
            let index = path.index() * u64::from(WIDTH) + u64::from(offset);
            if path.level() == 0 { layout::entry(index) } else { layout::subtree(path.level(), index) }
        };
        let range = Query::Range { first: key(0).into(), end: Some(key(path.width()).into()) };
        let mut found =
            self.ledger.scan(range, ReadOptions::new()).page_size(WIDTH.into()).all().await?.into_iter();
        let mut tile = Vec::new();
        for key in (0..path.width()).map(key) {
            let value =
                written_once(&key, found.next().filter(|it| it.key == key.as_ref()).and_then(|it| it.value))?
                    .value;
            match path.kind() {
                TileKind::Entries => {
                    tile.extend(
                        u16::try_from(value.len()).map_err(|_| Error::damaged_key(&key))?.to_be_bytes(),
                    );
                    tile.extend_from_slice(&value);
                }
                TileKind::Hashes { level: 0 } => tile.extend(leaf_hash(&value).as_bytes()),
                TileKind::Hashes { .. } => tile.extend_from_slice(&value),
            }
        }
        Ok(Some(tile))
    }
}

/// The value that a transaction wrote to a key, with its time.
pub(crate) async fn write_at(
    ledger: &Ledger,
    key: &Key,
    transaction: LogIndex,
) -> Result<(Value, Micros), Error> {
    let page =
        ledger.history(key).options(ReadOptions::new().at(transaction)).page_size(1).next_page().await?;
    let write = page.into_iter().flat_map(|page| page.entries).find(|write| write.index == transaction);
    write
        .and_then(|write| write.value.zip(write.time))
        .ok_or_else(|| Error::Damaged(format!("transaction {transaction} did not write {key}")))
}

/// Decodes a value of the head, which must exist.
pub(super) async fn tree_in(ledger: &Ledger, head: Option<&Value>) -> Result<Frontier, Error> {
    let head = head.filter(|head| !head.is_amendment()).ok_or_else(|| Error::damaged_key(layout::HEAD))?;
    authority::require_approver(&layout::HEAD, authority::read(ledger, head).await?)?;
    layout::decode_head(&head.value)
}

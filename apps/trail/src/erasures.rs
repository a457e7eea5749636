//! Erasures in rotated ledgers, which take no more transactions.
//!
//! Such a value is erased by writing an empty *stand-in* key to the control ledger, and erasing that. Only the erase operation counts,
//! so nodes require the same role and signature as for any erasure, and a writer or a leader cannot hide an event.

use std::collections::BTreeMap;

use futures::StreamExt as _;
use quorate_client::{Delivery, Error, Hash, Ledger, LogIndex, OpKind, OperationRecord, ReadOptions};
use quorate_keys::Key;
use quorate_keys::registry::TRAIL_ERASED;

use crate::trail::Trail;

/// The part of a key that fits into its stand-in beside the other fields.
const KEY_BYTES: usize = 768;

/// A put in one of a trail's ledgers. Its digest distinguishes it from a put that takes the same place after a restore, and its key
/// lets a grant confine an eraser to a prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventRef {
    pub ledger: String,
    pub index: LogIndex,
    /// The position of the operation in its transaction.
    pub position: u32,
    digest: [u8; 32],
    key: Vec<u8>,
}

impl EventRef {
    #[must_use]
    pub fn new(ledger: &str, index: LogIndex, position: u32, key: &[u8], value_digest: &Hash) -> Self {
        let key = key[..key.len().min(KEY_BYTES)].to_vec();
        Self { ledger: ledger.to_owned(), index, position, digest: *value_digest.as_bytes(), key }
    }

    /// An operation of the transaction at `index`.
    #[must_use]
    pub fn of(ledger: &str, index: LogIndex, put: &OperationRecord) -> Self {
        Self::new(ledger, index, put.position, &put.key, &put.value_digest)
    }

    /// Whether the put that was found at this place is the one that is meant.
    #[must_use]
    pub fn matches(&self, key: &[u8], value_digest: &Hash) -> bool {
        *self == Self::new(&self.ledger, self.index, self.position, key, value_digest)
    }

    /// The key that is erased in the place of this put.
    #[must_use]
    pub fn stand_in(&self) -> Key {
        let Self { ledger, index, position, digest, key } = self;
        TRAIL_ERASED.key(key).join(format!("/{ledger}/{}/{position}/{}", index.get(), hex::encode(digest)))
    }

    /// The inverse of [`EventRef::stand_in`]. It accepts no other spelling.
    #[must_use]
    pub fn of_stand_in(stand_in: &[u8]) -> Option<Self> {
        let mut parts =
            stand_in.strip_prefix(TRAIL_ERASED.prefix().as_bytes())?.rsplitn(5, |byte| *byte == b'/');
        let mut text = || str::from_utf8(parts.next()?).ok();
        let digest = Hash::from_hex(text()?).ok()?;
        let position = text()?.parse().ok()?;
        let index = LogIndex::new(text()?.parse().ok()?);
        let ledger = text()?;
        let event = Self::new(ledger, index, position, parts.next()?, &digest);
        (event.stand_in().as_ref() == stand_in).then_some(event)
    }
}

/// The erasures that a trail's control ledger records. They are read from its log, so no later write can undo one.
#[derive(Debug, Clone, Default)]
pub struct Erasures {
    by_ledger: BTreeMap<String, BTreeMap<EventRef, LogIndex>>,
    next: LogIndex,
}

impl Erasures {
    /// Reads every erasure that was acknowledged before this call.
    ///
    /// # Errors
    /// As [`Erasures::update`].
    pub async fn read(trail: &Trail) -> Result<Self, Error> {
        let mut erasures = Self::default();
        erasures.update(trail).await?;
        Ok(erasures)
    }

    /// Adds the erasures that were recorded since the last call, and returns whether there are any. A trail that was never rotated has none.
    ///
    /// # Errors
    /// [`Error`]. The caller needs the role `reader` on the control ledger.
    pub async fn update(&mut self, trail: &Trail) -> Result<bool, Error> {
        if !trail.has_control().await? {
            return Ok(false);
        }
        Box::pin(self.read_log(&trail.control())).await
    }

    async fn read_log(&mut self, control: &Ledger) -> Result<bool, Error> {
        let end = control
            .current_checkpoint(ReadOptions::new().linearizable())
            .await?
            .checkpoint()
            .size
            .next_index();
        let mut deliveries =
            control.subscribe(self.next).prefix(TRAIL_ERASED.root()).without_contents().stream();
        let mut has_changed = false;
        while self.next < end {
            match deliveries.next().await.transpose()? {
                Some(Delivery::Transaction(transaction)) => {
                    let erased =
                        transaction.operations.iter().filter(|operation| operation.kind == OpKind::Erase);
                    for event in erased.filter_map(|operation| EventRef::of_stand_in(&operation.key)) {
                        let in_ledger = self.by_ledger.entry(event.ledger.clone()).or_default();
                        in_ledger.entry(event).or_insert(transaction.index);
                        has_changed = true;
                    }
                }
                Some(Delivery::UpTo { next, .. }) => self.next = next,
                None => unreachable!("a subscription ends only with an error"),
            }
        }
        Ok(has_changed)
    }

    /// The log index, in the control ledger, of the first erasure of this put.
    #[must_use]
    pub fn erased_at(&self, event: &EventRef) -> Option<LogIndex> {
        self.by_ledger.get(&event.ledger)?.get(event).copied()
    }

    /// The erasures in one ledger in the order of its log, each with the result of [`Erasures::erased_at`]. An erasure applies only to a
    /// put that it [matches](EventRef::matches).
    pub fn in_ledger<'a>(&'a self, ledger: &str) -> impl Iterator<Item = (&'a EventRef, LogIndex)> + use<'a> {
        self.by_ledger.get(ledger).into_iter().flatten().map(|(event, erased_at)| (event, *erased_at))
    }
}

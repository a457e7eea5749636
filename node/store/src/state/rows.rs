//! Keys of rows, and the parts of an operation that rows are made of.
//!
//! All integers are big-endian, so that rows are in the order of the numbers in their keys.

use quorate_core::{
    entry::{OpKind, Operation},
    position::{Epoch, LogIndex, Revision, TreeSize},
};
use quorate_ledger::view::LedgerId;

/// The one row that says what was applied.
pub(crate) const APPLIED: &[u8] = b"applied";
pub(crate) const HEADS: &[u8] = b"head/";
pub(crate) const EPOCHS: &[u8] = b"epoch/";
pub(crate) const ERASED: &[u8] = b"erased/";
pub(crate) const RECLAIM: &[u8] = b"reclaim/";
/// What all authors have written.
pub(crate) const USAGE: &[u8] = b"usage";

/// What one author has written: `usage/` ‖ author.
pub(crate) fn usage(author: &[u8]) -> Vec<u8> {
    [USAGE, b"/", author].concat()
}

/// The proof of the beginning of an epoch: `epoch/` ‖ epoch u64.
pub(crate) fn epoch(epoch: Epoch) -> Vec<u8> {
    [EPOCHS, &epoch.get().to_be_bytes()].concat()
}

/// An erased value: `erased/` ‖ ledger u32 ‖ log index of its write u64 ‖ key.
pub(crate) fn erased(ledger: LedgerId, written: LogIndex, key: &[u8]) -> Vec<u8> {
    [ERASED, &contents(ledger, written), key].concat()
}

/// A dropped ledger that may still take space: `reclaim/` ‖ ledger u32.
pub(crate) fn reclaim(ledger: LedgerId) -> Vec<u8> {
    [RECLAIM, &ledger.0.to_be_bytes()].concat()
}

/// The head of a ledger: `head/` ‖ ledger u32.
pub(crate) fn head(ledger: LedgerId) -> Vec<u8> {
    [HEADS, &ledger.0.to_be_bytes()].concat()
}

/// What all rows of a ledger start with: ledger u32.
pub(crate) fn ledger(ledger: LedgerId) -> [u8; 4] {
    ledger.0.to_be_bytes()
}

/// A chunk of leaves: ledger ‖ log index of its first leaf u64.
pub(crate) fn chunk(ledger: LedgerId, first: LogIndex) -> [u8; 12] {
    numbered(ledger, first.get())
}

/// The cosignatures of a checkpoint: ledger ‖ size u64.
pub(crate) fn cosignatures(ledger: LedgerId, size: TreeSize) -> [u8; 12] {
    numbered(ledger, size.get())
}

/// All contents of a transaction: ledger ‖ log index u64.
pub(crate) fn contents(ledger: LedgerId, index: LogIndex) -> [u8; 12] {
    numbered(ledger, index.get())
}

/// A part of the contents of a transaction: ledger ‖ log index u64 ‖ position u16 of the first operation in it.
pub(crate) fn contents_part(ledger: LedgerId, index: LogIndex, position: u16) -> [u8; 14] {
    let mut key = [0; 14];
    key[..12].copy_from_slice(&contents(ledger, index));
    key[12..].copy_from_slice(&position.to_be_bytes());
    key
}

/// The newest write of a key, or the bucket that begins with it: ledger ‖ key.
pub(crate) fn keyed(ledger: LedgerId, key: &[u8]) -> Vec<u8> {
    [&ledger.0.to_be_bytes(), key].concat()
}

/// The log index of an overwritten revision: ledger ‖ key ‖ revision u64. Unambiguous, because the revision is the last
/// 8 bytes.
pub(crate) fn revision(ledger: LedgerId, key: &[u8], revision: Revision) -> Vec<u8> {
    [&ledger.0.to_be_bytes(), key, &revision.get().to_be_bytes()].concat()
}

/// A full tile: ledger ‖ level u8 ‖ number u64.
pub(crate) fn tile(ledger: LedgerId, level: u8, number: u64) -> [u8; 13] {
    let mut key = [0; 13];
    key[..4].copy_from_slice(&ledger.0.to_be_bytes());
    key[4] = level;
    key[5..].copy_from_slice(&number.to_be_bytes());
    key
}

pub(crate) const REQUEST_LEN: usize = 36;

/// The transactions of a request: ledger ‖ request id.
pub(crate) fn request(ledger: LedgerId, request_id: &quorate_core::hash::Hash) -> [u8; REQUEST_LEN] {
    let mut key = [0; REQUEST_LEN];
    key[..4].copy_from_slice(&ledger.0.to_be_bytes());
    key[4..].copy_from_slice(request_id.as_bytes());
    key
}

fn numbered(ledger: LedgerId, number: u64) -> [u8; 12] {
    let mut key = [0; 12];
    key[..4].copy_from_slice(&ledger.0.to_be_bytes());
    key[4..].copy_from_slice(&number.to_be_bytes());
    key
}

/// The parts of an encoded operation that rows are made of.
pub(crate) struct OperationParts<'o> {
    pub(crate) kind: OpKind,
    pub(crate) revision: Revision,
    /// `u64::MAX`: none.
    pub(crate) prev_index: LogIndex,
    pub(crate) value_len: u32,
    pub(crate) key: &'o [u8],
}

/// Reads these parts; `None` if it is not an operation. The other parts are not checked.
pub(crate) fn operation_parts(operation: &[u8]) -> Option<OperationParts<'_>> {
    let (fixed, key) = operation.split_at_checked(Operation::FIXED_LEN)?;
    let kind = OpKind::from_byte(*fixed.first()?).ok()?;
    let revision = Revision::from_be_bytes(*fixed.get(1..9)?.first_chunk::<8>()?);
    let prev_index = LogIndex::from_be_bytes(*fixed.get(9..17)?.first_chunk::<8>()?);
    let value_len = u32::from_be_bytes(*fixed.get(25..29)?.first_chunk::<4>()?);
    Some(OperationParts { kind, revision, prev_index, value_len, key })
}

//! Scan: one complete page of the keys of a range.
//!
//! The state tree can only be proven as it is now, so a page covers a part of the range *completely as it is
//! now*: every key ever written there is on the page. On a page as of an earlier index (every page but the
//! first, if anything was written in the meantime), keys written since then carry the proof of what they held
//! at that index. Keys are never removed from the state tree, so none that existed then is missing.

use prost::Message as _;
use quorate_core::answer::{Direction, KeyRange};

use super::{
    reader::Reader,
    storage::{Newest, Storage},
};
use crate::{convert::ItemParts, v1};

/// A page of a scan or a history ends after this many bytes.
pub(super) const PAGE_BYTES: usize = 2 << 20;

/// Maximum keys or writes per page.
pub const MAX_PAGE: u32 = 1_000;

/// Keys or writes per page if the request does not say.
const DEFAULT_PAGE: usize = 100;

/// The keys or writes per page for a request's `limit`; `None` if it exceeds [`MAX_PAGE`].
pub fn page_limit(limit: u32) -> Option<usize> {
    match limit {
        0 => Some(DEFAULT_PAGE),
        1..=MAX_PAGE => usize::try_from(limit).ok(),
        _ => None,
    }
}

/// The rest of a range after a page whose [`ScanPage::next`] is `next`; `None` if that is outside the range.
pub fn rest_of(range: &KeyRange, direction: Direction, next: &[u8]) -> Option<KeyRange> {
    let within = next >= range.first() && range.end().is_none_or(|end| next <= end);
    let rest = match direction {
        Direction::Ascending => KeyRange::new(next.to_vec(), range.end().map(<[u8]>::to_vec)),
        Direction::Descending => KeyRange::new(range.first().to_vec(), Some(next.to_vec())),
    };
    rest.ok().filter(|_| within)
}

/// A page of a scan before it becomes a response.
#[derive(Debug)]
pub struct ScanPage {
    /// Without proofs, a key that was not written yet as of the scan's log index has no item.
    pub items: Vec<v1::Item>,
    /// The part of the range that the page covers.
    pub covered: KeyRange,
    /// How many keys that part has.
    pub keys: usize,
    /// The key at which the next page begins; in descending order, the first key beyond that page.
    pub next: Option<Vec<u8>>,
    /// The proof of `covered`; empty without proofs.
    pub state_proof: Vec<u8>,
}

/// The keys that a page may hold. Proofs of earlier values can fill it sooner.
#[derive(Default)]
struct Candidates {
    writes: Vec<Newest>,
    /// The key after them, if the range has one.
    beyond: Option<Vec<u8>>,
}

impl<S: Storage> Reader<S> {
    /// The first page of a range, with at most `limit` keys.
    pub fn scan(
        mut self,
        range: &KeyRange,
        direction: Direction,
        limit: usize,
    ) -> Result<ScanPage, S::Error> {
        let Candidates { writes, mut beyond } = self.candidates(range, direction, limit)?;
        let mut items: Vec<v1::Item> = Vec::with_capacity(writes.len());
        let mut bytes = 0_usize;
        let mut seen = 0_usize;
        for newest in &writes {
            if bytes >= PAGE_BYTES {
                beyond = Some(newest.write.key().to_vec());
                break;
            }
            seen = seen.saturating_add(1);
            if let Some(item) = self.scanned(newest)? {
                let item = v1::Item::from(item);
                bytes = bytes.saturating_add(item.encoded_len());
                items.push(item);
            }
        }
        let last = writes[..seen].last().map(|newest| newest.write.key().to_vec());
        let (covered, next) = cover(range, direction, last, beyond);
        let state_proof = self.prover.state_proof(|| covered.query())?;
        Ok(ScanPage { items, covered, keys: seen, next, state_proof })
    }

    /// Selects the keys of a page, and has the storage read their values.
    fn candidates(
        &mut self,
        range: &KeyRange,
        direction: Direction,
        limit: usize,
    ) -> Result<Candidates, S::Error> {
        let mut found = Candidates::default();
        let mut places = Vec::new();
        let mut bytes = 0_usize;
        for newest in self.prover.storage.newest_in(range, direction, limit.saturating_add(1))? {
            let newest = newest?;
            if found.writes.len() >= limit || bytes >= PAGE_BYTES {
                found.beyond = Some(newest.write.key().to_vec());
                break;
            }
            let current = newest.position.filter(|_| self.at.is_none_or(|at| newest.write.index() <= at));
            if let Some(place) = current.and_then(|position| self.value_place(&newest.write, position)) {
                bytes = bytes.saturating_add(place.len as usize);
                places.push(place);
            }
            found.writes.push(newest);
        }
        self.prover.storage.prefetch(places)?;
        Ok(found)
    }

    /// The item of a key with this newest write. Without proofs, `None` for a key that was not written yet.
    fn scanned(&mut self, Newest { write, position }: &Newest) -> Result<Option<ItemParts>, S::Error> {
        let Some(at) = self.at.filter(|at| write.index() > *at) else {
            return self.item_of(write, *position).map(Some);
        };
        let then = self.prover.storage.as_of(write.key(), at)?;
        if then.write.is_none() && !self.prover.proves() {
            return Ok(None);
        }
        self.item_as_of(write.key(), &then).map(Some)
    }
}

/// The range covered by a page whose last key is `last`, and where the next page begins; `beyond` is the
/// first key that is not on the page.
fn cover(
    range: &KeyRange,
    direction: Direction,
    last: Option<Vec<u8>>,
    beyond: Option<Vec<u8>>,
) -> (KeyRange, Option<Vec<u8>>) {
    let covered = match (direction, last, beyond) {
        (Direction::Ascending, _, Some(beyond)) => {
            KeyRange::new(range.first().to_vec(), Some(beyond.clone())).map(|covered| (covered, Some(beyond)))
        }
        (Direction::Descending, Some(last), Some(_)) => {
            KeyRange::new(last.clone(), range.end().map(<[u8]>::to_vec)).map(|covered| (covered, Some(last)))
        }
        _ => return (range.clone(), None),
    };
    // A key of the range lies within it, so what is covered is never empty.
    covered.unwrap_or_else(|_| (range.clone(), None))
}

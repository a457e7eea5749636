//! Complete listings of a range or prefix, page by page: ranges of keys, and what a page leaves of one.

use getter_methods::Getters;

use super::bundle::{Proven, state_write};
use super::error::AnswerError;
use super::reading::Reading;
use super::transaction::ProvenWrite;
use crate::hash::Hash;
use crate::position::TreeSize;
use crate::state_tree::Query;

/// One page of a scan: all keys of the range it covers.
#[derive(Debug, Clone, Getters)]
pub struct Page {
    /// Every key of the covered range that was ever written, in the scan's direction: values, and keys that
    /// read as absent, with the proof why.
    readings: Vec<Reading>,
    /// The part of the range that is still to be asked for. `None`: the listing is complete.
    rest: Option<KeyRange>,
}

impl Page {
    pub(super) const fn new(readings: Vec<Reading>, rest: Option<KeyRange>) -> Self {
        Self { readings, rest }
    }

    /// Takes the readings out.
    #[must_use]
    pub fn into_readings(self) -> Vec<Reading> {
        self.readings
    }
}

impl Proven {
    /// A page of a scan at the checkpoint. `asked` is the range, or what the previous page left of it.
    /// `covered` is the part of it that this page covers according to the server: all of it, or less because of
    /// a limit. It is proven that nothing in the covered part is missing, so a limited page is a complete
    /// answer to a narrower question, never an incomplete one.
    ///
    /// Needs the commit leaf; one state proof, for `covered` as a range; the contents of the revealed puts that
    /// have not expired; and for erased ones, the transaction with the erase operation.
    ///
    /// # Errors
    /// [`AnswerError`] if `covered` is not where the scan continues, or anything is missing or not proven.
    pub fn scan(
        &self,
        asked: &KeyRange,
        direction: Direction,
        covered: &KeyRange,
    ) -> Result<Page, AnswerError> {
        let rest = asked.after(covered, direction)?;
        let time = self.state()?.time();
        let writes = self.writes_in(covered, direction)?;
        let readings = writes.into_iter().map(|write| self.read(write, time)).collect::<Result<_, _>>()?;
        Ok(Page::new(readings, rest))
    }

    /// The newest write of every key in the range.
    pub(super) fn writes_in(
        &self,
        covered: &KeyRange,
        direction: Direction,
    ) -> Result<Vec<ProvenWrite>, AnswerError> {
        self.expect_state_proofs(1)?;
        let answer = self.query(0, &covered.query())?;
        let writes = answer.leaves().iter().map(|leaf| state_write(leaf.index(), leaf.op()));
        let mut writes = writes.collect::<Result<Vec<_>, _>>()?;
        if direction == Direction::Descending {
            writes.reverse();
        }
        Ok(writes)
    }
}

/// A scan in progress. It remembers what is left to ask for, and makes sure that all pages are of one
/// checkpoint.
#[derive(Debug, Clone)]
pub struct Scan {
    rest: Option<KeyRange>,
    direction: Direction,
    pinned: Option<(TreeSize, Hash)>,
}

impl Scan {
    /// A scan of this range, before the first page.
    #[must_use]
    pub const fn new(range: KeyRange, direction: Direction) -> Self {
        Self { rest: Some(range), direction, pinned: None }
    }

    /// What to ask for next. `None`: the listing is complete.
    #[must_use]
    pub const fn rest(&self) -> Option<&KeyRange> {
        self.rest.as_ref()
    }

    /// Verifies the next page ([`Proven::scan`]). An error changes nothing.
    ///
    /// # Errors
    /// As [`Proven::scan`]; [`AnswerError::CheckpointMoved`] if the page is of another size than the first;
    /// [`AnswerError::EmptyPage`] if the listing was already complete.
    pub fn page(&mut self, proven: &Proven, covered: &KeyRange) -> Result<Vec<Reading>, AnswerError> {
        let asked = self.rest.as_ref().ok_or(AnswerError::EmptyPage)?;
        let tree = proven.checkpoint().checkpoint();
        let got = (tree.size, tree.root);
        if let Some((pinned, _)) = self.pinned.filter(|pinned| *pinned != got) {
            return Err(AnswerError::CheckpointMoved { pinned, got: tree.size });
        }
        let page = proven.scan(asked, self.direction, covered)?;
        self.pinned = Some(got);
        self.rest = page.rest;
        Ok(page.readings)
    }
}

/// In which order results come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Keys from the lowest; a history from the first write.
    Ascending,
    /// Keys from the highest; a history from the newest write.
    Descending,
}

/// The keys from `first` (included) to `end` (not included); without `end`, all keys from `first` on. Never
/// empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    first: Vec<u8>,
    end: Option<Vec<u8>>,
}

impl KeyRange {
    /// The keys from `first` (included) to `end` (not included).
    ///
    /// # Errors
    /// [`AnswerError::EmptyRange`] unless `end` is greater than `first`.
    pub fn new(first: Vec<u8>, end: Option<Vec<u8>>) -> Result<Self, AnswerError> {
        if end.as_ref().is_some_and(|end| *end <= first) {
            return Err(AnswerError::EmptyRange);
        }
        Ok(Self { first, end })
    }

    /// All keys.
    #[must_use]
    pub const fn all() -> Self {
        Self { first: Vec::new(), end: None }
    }

    /// The keys that start with these bytes.
    #[must_use]
    pub fn prefix(prefix: &[u8]) -> Self {
        // The end is the prefix without its trailing 0xFF bytes, and with the last remaining byte one higher.
        // Every key with the prefix is below it, every other key above the prefix is not. If all bytes are
        // 0xFF, nothing is above.
        let end = prefix.iter().rposition(|byte| *byte != u8::MAX).and_then(|last| {
            let (head, tail) = prefix.split_at_checked(last)?;
            let raised = tail.first()?.checked_add(1)?;
            Some([head, &[raised]].concat())
        });
        Self { first: prefix.to_vec(), end }
    }

    /// The lowest key that may be in the range.
    #[must_use]
    pub fn first(&self) -> &[u8] {
        &self.first
    }

    /// The lowest key above the range; `None` if it has no upper end.
    #[must_use]
    pub fn end(&self) -> Option<&[u8]> {
        self.end.as_deref()
    }

    /// Whether the key is in the range.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= self.first.as_slice() && self.end.as_deref().is_none_or(|end| key < end)
    }

    /// The range as a query of the state tree. Scans are always asked and proven as ranges, even those of a
    /// prefix.
    #[must_use]
    pub fn query(&self) -> Query {
        Query::Range { first: self.first.clone(), end: self.end.clone() }
    }

    /// What is left of this range after a page that covers `covered`; `None` if nothing is.
    ///
    /// # Errors
    /// [`AnswerError::WrongRange`] unless `covered` begins where this range begins in that direction, and does
    /// not reach beyond it.
    pub fn after(&self, covered: &Self, direction: Direction) -> Result<Option<Self>, AnswerError> {
        let rest = match direction {
            Direction::Ascending if covered.first == self.first => match (&covered.end, &self.end) {
                (covered_end, end) if covered_end == end => None,
                (None, _) => return Err(AnswerError::WrongRange),
                (Some(next), end) => {
                    Self::new(next.clone(), end.clone()).map(Some).or(Err(AnswerError::WrongRange))?
                }
            },
            Direction::Descending if covered.end == self.end => match covered.first.cmp(&self.first) {
                std::cmp::Ordering::Equal => None,
                std::cmp::Ordering::Less => return Err(AnswerError::WrongRange),
                std::cmp::Ordering::Greater => {
                    Some(Self { first: self.first.clone(), end: Some(covered.first.clone()) })
                }
            },
            _ => return Err(AnswerError::WrongRange),
        };
        Ok(rest)
    }
}

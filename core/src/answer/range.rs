//! Key ranges in scans: their direction, and what a page leaves of one.

use super::error::AnswerError;
use crate::state_tree::{KeyRange, Query};

/// In which order results come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Keys from the lowest; a history from the first write.
    Ascending,
    /// Keys from the highest; a history from the newest write.
    Descending,
}

impl KeyRange {
    /// The keys from `first` (included) to `end` (not included).
    ///
    /// # Errors
    /// [`AnswerError::EmptyRange`] unless `end` is greater than `first`.
    pub fn new(first: Vec<u8>, end: Option<Vec<u8>>) -> Result<Self, AnswerError> {
        Self::between(first, end).ok_or(AnswerError::EmptyRange)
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

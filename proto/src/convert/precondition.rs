//! Preconditions. [`quorate_core::precondition`] lists all places that a new one touches.

use quorate_core::position::{LogIndex, Revision};
use quorate_core::precondition::Precondition;

use crate::v1::{self, precondition::Condition};

impl From<Precondition> for v1::Precondition {
    fn from(precondition: Precondition) -> Self {
        let (key, condition) = match precondition {
            Precondition::Exists(key) => (key, Condition::MustExist(true)),
            Precondition::Absent(key) => (key, Condition::MustNotExist(true)),
            Precondition::RevisionEquals(key, revision) => {
                (key, Condition::RevisionEquals(revision.map_or(0, Revision::get)))
            }
            Precondition::NotModifiedAfter(key, index) => (key, Condition::NotModifiedAfter(index.get())),
        };
        Self { key, condition: Some(condition) }
    }
}

/// Why a precondition on the wire asks nothing of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InvalidCondition {
    /// It has no condition, or one that this release does not know.
    Missing,
    /// It [chooses the author](v1::Precondition::act_as).
    ActAs,
    /// The field with this name is `false`.
    False(&'static str),
}

impl TryFrom<v1::Precondition> for Precondition {
    type Error = InvalidCondition;

    fn try_from(v1::Precondition { key, condition }: v1::Precondition) -> Result<Self, InvalidCondition> {
        match condition.ok_or(InvalidCondition::Missing)? {
            Condition::MustExist(true) => Ok(Self::Exists(key)),
            Condition::MustNotExist(true) => Ok(Self::Absent(key)),
            Condition::RevisionEquals(revision) => Ok(Self::at_revision(key, revision)),
            Condition::NotModifiedAfter(index) => Ok(Self::NotModifiedAfter(key, LogIndex::new(index))),
            Condition::MustExist(false) => Err(InvalidCondition::False("must_exist")),
            Condition::MustNotExist(false) => Err(InvalidCondition::False("must_not_exist")),
            Condition::ActAs(_) => Err(InvalidCondition::ActAs),
        }
    }
}

impl v1::Precondition {
    /// The precondition by which a request chooses its author. Earlier releases reject it, whereas they would ignore a new field.
    #[must_use]
    pub fn acting_as(principal: String) -> Self {
        Self { key: principal.into(), condition: Some(Condition::ActAs(true)) }
    }

    /// The principal, if this is such a precondition.
    #[must_use]
    pub fn act_as(&self) -> Option<&str> {
        match &self.condition {
            Some(Condition::ActAs(true)) => str::from_utf8(&self.key).ok(),
            _ => None,
        }
    }
}

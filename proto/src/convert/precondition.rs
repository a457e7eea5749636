//! Preconditions. Only a node reads them from the wire, and it does so in its validation, which has a reason for each error.

use quorate_core::position::Revision;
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

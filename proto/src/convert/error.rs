//! Why a message is malformed, and where.

use std::fmt;

use getter_methods::Getters;

/// A field of a message is malformed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Getters)]
#[error("{field}: {problem}")]
pub struct WireError {
    /// Path of the field, such as `operations[2].content.salt`.
    field: String,
    /// What is wrong with it.
    problem: WireProblem,
}

/// What is wrong with a field.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WireProblem {
    /// A required field is missing.
    #[error("missing")]
    Missing,
    /// A field is set without the field that it belongs to.
    #[error("present without {without}")]
    Alone {
        /// The field that is missing.
        without: &'static str,
    },
    /// Not 32 bytes.
    #[error("a hash has 32 bytes, not {got}")]
    HashLength {
        /// How many bytes there were.
        got: usize,
    },
    /// Not 16 bytes.
    #[error("a salt has 16 bytes, not {got}")]
    SaltLength {
        /// How many bytes there were.
        got: usize,
    },
    /// A path is longer than that of any tree.
    #[error("a path has at most 64 hashes, not {got}")]
    PathLength {
        /// How many hashes there were.
        got: usize,
    },
    /// A range is empty.
    #[error("the end of a range must be greater than its first key")]
    EmptyRange,
    /// A list does not have one element for each element of another.
    #[error("{got} elements, expected {wanted}")]
    Count {
        /// How many were expected.
        wanted: usize,
        /// How many there were.
        got: usize,
    },
}

impl WireError {
    /// An error of this field.
    #[must_use]
    pub fn new(field: impl Into<String>, problem: WireProblem) -> Self {
        Self { field: field.into(), problem }
    }

    /// The same error with its path seen from the message that holds the malformed one in `field`.
    #[must_use]
    pub fn within(mut self, field: impl fmt::Display) -> Self {
        self.field = format!("{field}.{}", self.field);
        self
    }
}

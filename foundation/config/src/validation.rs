//! The error for a setting that has the right type but an unusable value.

use std::fmt::Display;

/// A setting breaks a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValidationError {
    /// The value of one key or table is wrong.
    #[error("{key}: {problem}")]
    Value { key: String, problem: String },
    /// An address does not have the form `host:port`.
    #[error("{0:?} is not host:port")]
    Address(String),
    /// Any other rule, such as one between several settings. The message names them.
    #[error("{0}")]
    Rule(String),
}

impl ValidationError {
    pub(crate) fn value(key: impl Display, problem: impl Display) -> Self {
        Self::Value { key: key.to_string(), problem: problem.to_string() }
    }

    pub(crate) fn rule(problem: impl Display) -> Self {
        Self::Rule(problem.to_string())
    }
}

//! The error for a setting that has the right type but an unusable value, and suggestions for misspelt keys and names.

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

/// The most similar known name, if it differs from `name` by at most two edits, ignoring case.
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = name.to_lowercase();
    let distances =
        known.iter().map(|known| (strsim::damerau_levenshtein(&name, &known.to_lowercase()), *known));
    distances.min().filter(|(distance, _)| *distance <= 2).map(|(_, known)| known)
}

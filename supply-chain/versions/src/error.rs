//! Why a text is not a range. Each message says what to write instead.

/// Why a range of versions was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RangeError {
    /// A version or a comparator is missing.
    #[error(
        "the range is incomplete; write it as '>=2.0,<2.15', as a list such as '1.0.0,1.0.1', or as '*' for all versions"
    )]
    Incomplete,
    /// The comparator is not known.
    #[error("`{0}` is not a comparator; use <, <=, >, >=, =, !=, ^, ~ or ~=")]
    UnknownComparator(String),
    /// A bound is not a version of the ecosystem.
    #[error("`{version}` is not a valid {scheme} version; write a version such as {example}")]
    InvalidVersion {
        /// The beginning of the version.
        version: String,
        /// The name of the order.
        scheme: &'static str,
        /// A valid version.
        example: &'static str,
    },
    /// The order of the ecosystem's versions is not known.
    #[error(
        "the order of {0} versions is not known; list the versions, as in '1.0.0,1.0.1', or write '*' for all versions"
    )]
    Unordered(String),
    /// No version satisfies all comparators.
    #[error(
        "no version satisfies all the bounds; write the lower version first, and separate alternatives with ||, as in '<1.0 || >=2.0'"
    )]
    Empty,
    /// The text has more than one reading. The value says what to write.
    #[error("the range is ambiguous; {0}")]
    Ambiguous(&'static str),
    /// The text breaks a rule of `vers`. The value is the rule.
    #[error("the vers string is malformed: {0}, as in 'vers:npm/1.4.0|>=2.1.0|<2.3.5'")]
    Malformed(&'static str),
    /// The type of a `vers` string is not that of the package.
    #[error("the vers string is for another ecosystem; begin it with vers:{0}/")]
    OtherEcosystem(String),
    /// A URL has both a version and a `vers` qualifier, or two such qualifiers.
    #[error("the URL has a vers qualifier and another version or range; remove one of them")]
    VersionAndRange,
    /// The range exceeds a limit.
    #[error("the range has more than {limit} {unit}; split it into several ranges")]
    TooLarge {
        /// The limit.
        limit: usize,
        /// What is counted.
        unit: &'static str,
    },
}

/// The beginning of `text`, for a message. It may come from a feed, so control characters are escaped.
pub(crate) fn excerpt(text: &str) -> String {
    text.chars().take(64).flat_map(char::escape_debug).collect()
}

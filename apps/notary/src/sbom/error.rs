//! Errors of the SBOM parsers.

use quorate_core::text::NotUtf8;

/// Why a document cannot be parsed as an SBOM. Line numbers start at 1.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SbomError {
    /// The document is not text.
    #[error(transparent)]
    Encoding(#[from] NotUtf8),
    /// The document contains only whitespace.
    #[error("it is empty")]
    Empty,
    /// The syntax is not supported.
    #[error("it is no JSON object, no XML, and has no line SPDXVersion")]
    UnknownFormat,
    /// The JSON is malformed, or a field has the wrong type.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// The JSON is neither CycloneDX nor SPDX.
    #[error("it is JSON without bomFormat, spdxVersion or @graph")]
    UnknownJson,
    /// The XML is malformed or is not CycloneDX.
    #[error("line {line}: {problem}")]
    Xml {
        /// The line at which parsing stopped.
        line: usize,
        /// What the parser found.
        problem: String,
    },
    /// This line of a tag-value document has no colon.
    #[error("line {0} is not `Tag: value`")]
    MissingTag(usize),
    /// The text that starts on this line is not closed.
    #[error("the <text> of line {0} has no end")]
    UnclosedText(usize),
    /// The checksum on this line has no algorithm.
    #[error("line {0} names no algorithm")]
    MissingAlgorithm(usize),
    /// The digest of a component is malformed.
    #[error("the SHA-256 of {name} is not 64 hex digits: {hex:?}")]
    InvalidDigest {
        /// The name of the component.
        name: String,
        /// The digest in the document.
        hex: String,
    },
    /// No key can be derived for a component.
    #[error("a component has no name, no package URL and no SHA-256")]
    UnidentifiedComponent,
}

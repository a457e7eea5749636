//! Errors of the SBOM parsers.

use quorate_core::text::NotUtf8;

use crate::allowance::Limit;

const HOW_TO_WRITE: &str = "write an SBOM with `syft -o cyclonedx-json` or `trivy --format cyclonedx`";

/// Why a document cannot be parsed as an SBOM. Line numbers start at 1.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SbomError {
    /// The document is not text.
    #[error(transparent)]
    Encoding(#[from] NotUtf8),
    /// The document exceeds a limit. This error is never wrapped in [`SbomError::Attested`].
    #[error(transparent)]
    Limit(#[from] Limit),
    /// The document contains only whitespace.
    #[error("it is empty")]
    Empty,
    /// The syntax is not supported.
    #[error(
        "it is not JSON, XML with <bom>, SPDX as tag-value or YAML, or a list of package URLs; {HOW_TO_WRITE}"
    )]
    UnknownFormat,
    /// The JSON is malformed, or a field has the wrong type.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// The JSON is not an SBOM and does not wrap one.
    #[error("it is JSON without bomFormat, spdxVersion or @graph; {HOW_TO_WRITE}")]
    UnknownJson,
    /// The document is a SARIF report.
    #[error("it is a SARIF report, which lists findings instead of components; {HOW_TO_WRITE}")]
    Sarif,
    /// A report of Trivy does not list every package.
    #[error(
        "it is a Trivy report without a package list; run Trivy with `--list-all-pkgs` or `--format cyclonedx`"
    )]
    NoPackageList,
    /// The document contains only signatures or attestations of other types.
    #[error("none of its attestations is an SBOM; download one whose predicate type is CycloneDX or SPDX")]
    NoAttestedSbom,
    /// The payload of an envelope cannot be decoded.
    #[error("the payload of a DSSE envelope is not base64: {0}")]
    Payload(String),
    /// An attestation contains an SBOM that cannot be parsed. Line numbers refer to the attested document.
    #[error("in an attestation: {0}")]
    Attested(Box<SbomError>),
    /// The SBOM is wrapped more often than any tool wraps it.
    #[error("it has more than {0} levels of envelopes and wrappers")]
    TooDeep(usize),
    /// The YAML is malformed or uses a feature that is not supported.
    #[error("line {line} of the YAML: {problem}")]
    Yaml {
        /// The line at which parsing stopped.
        line: usize,
        /// What the parser found.
        problem: String,
    },
    /// This line of a list of package URLs is something else.
    #[error("line {0} is not a package URL")]
    InvalidUrl(usize),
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
    /// The JSON-LD of an SPDX 3 document does not identify its components unambiguously.
    #[error("{0}")]
    Graph(String),
}

//! The limits of one SBOM or attestation. `docs/reference/artifacts.md` states them.

/// A limit that a document exceeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Limit {
    /// See [`Limit::COMPONENTS`].
    #[error("it exceeds the limit of 100,000 components")]
    Components,
    /// See [`Limit::FIELD`].
    #[error("it exceeds the limit of 16 KiB for a name, a version, an identifier or a checksum")]
    Field,
    /// See [`Limit::IDENTITIES`].
    #[error("it exceeds the limit of 1,000 identifiers, checksums and locations for one component")]
    Identities,
    /// See [`Limit::SYSTEM`].
    #[error("it exceeds the limit of 256 bytes for the name and version of an operating system")]
    System,
    /// See [`Limit::SUBJECTS`].
    #[error("it exceeds the limit of 200,000 digests of subjects")]
    Subjects,
    /// See [`Limit::XML`].
    #[error("it exceeds the limit of 1 MiB for an XML tag or a field of a component")]
    Xml,
    /// See [`Limit::MEMORY`].
    #[error("it exceeds the limit of 192 MiB of memory for parsing one document")]
    Memory,
    /// See [`Limit::PARSED`].
    #[error("it exceeds the limit of 128 MiB of memory for one parsed document")]
    Parsed,
    /// See [`Limit::PASSES`].
    #[error(
        "it exceeds the limit of 24 passes over one document, because it is nested or repeats values too often"
    )]
    Passes,
}

impl Limit {
    /// The most components in one file, without those that it describes.
    pub const COMPONENTS: usize = 100_000;
    /// The most bytes in a field that identifies a component. Each identity of the component can contain a copy of it.
    pub const FIELD: usize = 16 << 10;
    /// The most identifiers, checksums and locations of one component, and the most identities that they may give.
    pub const IDENTITIES: usize = 1_000;
    /// The most bytes in the name and version of the operating system, which are read again for each of its packages.
    pub const SYSTEM: usize = 256;
    /// The most digests in the subjects of an in-toto statement.
    pub const SUBJECTS: usize = 200_000;
    /// The most bytes in an XML tag, and in the text of an element that is read.
    pub const XML: usize = 1 << 20;
    /// The most bytes that a parser holds at one time, in addition to the document.
    pub const MEMORY: usize = 192 << 20;
    /// The most bytes that the result of a parser holds.
    pub const PARSED: usize = 128 << 20;
    /// How often a parser may read or copy as many bytes as the document has. Each level of wrapping takes one pass.
    pub const PASSES: usize = 24;
}

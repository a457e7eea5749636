//! Errors of the operations that perform I/O. An artifact that is not trusted is a verdict, not an error.

use std::path::{Path, PathBuf};

use quorate_client::files::FileError;
use quorate_client::{LogIndex, ReceiptError};
use quorate_core::display::{count, thousands};
use quorate_core::hash::ParseHashError;
use quorate_verdict::authorship::AuthorshipError;
use quorate_verdict::hash_list::HashListError;
use quorate_verdict::{ApprovedRelease, Release};

use crate::observer::Skipped;

/// Why artifacts could not be identified, recorded or authenticated.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call to the cluster failed.
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    /// A file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// A source is malformed or contains no usable artifact.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// Commits could not be read.
    #[error(transparent)]
    Git(#[from] GitError),
    /// A container image could not be read.
    #[error(transparent)]
    Image(#[from] ImageError),
    /// The metadata of a package repository cannot be read.
    #[error("{file}: {problem}")]
    Repository {
        /// The path, or the URL without its credentials.
        file: String,
        /// What is wrong with it.
        problem: String,
    },
    /// The metadata of a package repository cannot be trusted without the keys of its publisher.
    #[error("the metadata of {repository} needs a keyring, because {why}")]
    KeyringNeeded {
        /// The path, or the URL without its credentials.
        repository: String,
        /// The reason.
        why: &'static str,
    },
    /// The metadata of a package repository has no valid signature by a key of the keyring, or has expired.
    #[error("{file} cannot be verified: {problem}")]
    RepositorySignature {
        /// The path, or the URL without its credentials.
        file: String,
        /// What is wrong with it.
        problem: String,
    },
    /// The signature of a transaction could not be verified.
    #[error(transparent)]
    Authorship(#[from] AuthorshipError),
    /// A receipt does not satisfy the trust policy.
    #[error("the receipt of transaction {index}: {source}")]
    Receipt {
        /// The log index of the transaction.
        index: LogIndex,
        /// Why verification failed.
        source: Box<ReceiptError>,
    },
    /// An SBOM was supplied, but all artifacts are components.
    #[error("the SBOM has no artifact to be attached to")]
    SbomWithoutSubject,
    /// The change would lift a refusal, and the caller has not asked for that.
    #[error(
        "{name}{} untrusted or unsupported, and that is lifted only on explicit request",
        if *others == 0 { " is".to_owned() } else { format!(" and {others} more are") }
    )]
    RetrustRequired {
        /// The name of the first untrusted artifact.
        name: String,
        /// The number of further ones.
        others: usize,
    },
    /// The nodes do not let the caller lift a refusal.
    #[error(
        "{name}{} untrusted or unsupported, and the caller's role cannot lift that",
        if *others == 0 { " is".to_owned() } else { format!(" and {others} more are") }
    )]
    LiftDenied {
        /// The name of the first such artifact.
        name: String,
        /// The number of further ones.
        others: usize,
    },
    /// A retraction names a document that the artifact does not have.
    #[error("{name} has no SBOM or attestation {sha256}, or it is retracted already")]
    NoSuchDocument {
        /// The name of the artifact.
        name: String,
        /// The digest that was given.
        sha256: String,
    },
    /// What the ledger holds about an artifact does not fit into the memory of a check.
    #[error("its records, aliases and documents need more than the {} MiB that a check may use", limit >> 20)]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// A version range, an advisory or an exception cannot be written.
    #[error(transparent)]
    Advisory(#[from] AdvisoryError),
    /// A release cannot be changed.
    #[error(transparent)]
    Release(#[from] ReleaseError),
    /// The stored SBOM no longer has this digest.
    #[error("the SBOM under sbom/{0}/ is not the one that was attached: a part was changed or deleted")]
    SbomChanged(String),
    /// The log contains a type of leaf that this release does not support.
    #[error("the leaf at index {0} needs a newer release of quorate")]
    UnknownLeaf(LogIndex),
    /// The input needs a Cargo feature that is disabled.
    #[error("quorate-notary was built without the `{0}` feature")]
    FeatureDisabled(&'static str),
    /// Writing records failed. Repeating the operation is safe.
    #[error("{source}; {} of {} are certainly recorded", thousands(*recorded), count(*total, "artifact"))]
    Incomplete {
        /// The number of records known to be committed. Others may be committed too.
        recorded: usize,
        /// The number of records to write.
        total: usize,
        /// The first failure.
        source: Box<Error>,
    },
    /// A background task failed, or an internal consistency check did.
    #[error("{0}")]
    Internal(String),
}

/// Why a version range, an advisory or an exception cannot be written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdvisoryError {
    /// The range is malformed.
    #[error(transparent)]
    Range(#[from] crate::RangeError),
    /// The id is malformed.
    #[error("{0:?} cannot be the id of an advisory: use up to 128 letters, digits and the characters -_.:/")]
    InvalidId(String),
    /// It exceeds [`AdvisoryError::MAX_RANGES`] or [`AdvisoryError::MAX_BYTES`].
    #[error("an advisory can have at most {} ranges and {} MiB: split it", Self::MAX_RANGES, Self::MAX_BYTES >> 20)]
    TooLarge,
    /// A package would be read back as another.
    #[error("one of its packages has a name that cannot be stored")]
    NotStorable,
    /// Its date is in the future.
    #[error("it was modified more than an hour in the future: check the feed and this host's clock")]
    InFuture,
    /// A package URL that is to be withdrawn has neither a version nor a range.
    #[error(
        "{0} has no version, so withdrawing it would stop no release: add a version or a range, or write '{0}@*' for all versions"
    )]
    NoVersion(String),
    /// A range was to be notarized.
    #[error(
        "{0} is a version range, which cannot be trusted: name one version, or lift it with `quorate advisory withdraw ID`"
    )]
    RangeNotTrustable(String),
    /// The nodes do not let the caller lift this advisory.
    #[error(
        "the caller's role cannot lift the advisory {0}, or change its exceptions: ask a notary or an administrator"
    )]
    LiftDenied(String),
    /// An exception would have no effect.
    #[error(
        "the advisory {id} covers neither {name} nor a component of it: `quorate explain ARTIFACT` lists those that do"
    )]
    NotCovered {
        /// The name of the artifact.
        name: String,
        /// The id of the advisory.
        id: String,
    },
    /// An exception under an alias would also exempt from another vulnerability.
    #[error("the advisory {id} also blocks {selected}: to exempt the artifact from both, name {id} itself")]
    Shared {
        /// The id of the advisory.
        id: String,
        /// The other vulnerability.
        selected: String,
    },
    /// The exception of a product would apply to nothing.
    #[error(
        "the exception of a product needs an author and a component, which is a package URL with one version or none"
    )]
    ProductScope,
    /// An exception has no reason.
    #[error("an exception needs a reason")]
    NoReason,
    /// An exception would end in the past.
    #[error("an exception must end in the future")]
    Expired,
}

/// Why a release cannot be changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReleaseError {
    /// A package or a component was to be added to a release.
    #[error("{0} cannot be part of a release, because it is only the name of a package or a component")]
    NotAnArtifact(String),
    /// The release is untrusted or unsupported.
    #[error("the release {0} is withdrawn")]
    Withdrawn(Release),
    /// An artifact that is to be approved has no trusted record with that release.
    #[error("{name} is not notarized as a part of the release {release}, so nothing was approved")]
    NotAMember {
        /// The name of the artifact.
        name: String,
        /// The release.
        release: Release,
    },
    /// An earlier approval has other digests.
    #[error("the release {0} is already approved with other artifacts")]
    ApprovedOtherwise(Release),
    /// An approval is empty, or exceeds [`ApprovedRelease::MAX_DIGESTS`].
    #[error("an approval must have between 1 and {} artifacts", thousands(ApprovedRelease::MAX_DIGESTS))]
    Size,
    /// It exceeds [`ApprovedRelease::MAX_PUBLIC_REASON`].
    #[error("a public reason can have at most {} characters", ApprovedRelease::MAX_PUBLIC_REASON)]
    ReasonTooLong,
    /// The nodes do not let the caller write the approval.
    #[error("the caller's role cannot approve the release {0}")]
    Denied(Release),
    /// The untrust is in force, but the nodes do not let the caller mark it as deliberate.
    #[error(
        "gates now refuse the release {0}, but the caller's role cannot announce its withdrawal to customers"
    )]
    NotAnnounced(Release),
}

impl AdvisoryError {
    /// The most ranges in one version of an advisory, which is written in one transaction.
    pub const MAX_RANGES: usize = 4_000;
    /// The largest stored form of one version of an advisory.
    pub const MAX_BYTES: usize = 3 << 20;
}

/// Why a source does not yield artifacts.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// `hash:` is not followed by a SHA-256.
    #[error("{text}: {source}")]
    InvalidHash {
        /// The source as it was given.
        text: String,
        /// What is wrong with the digest.
        source: ParseHashError,
    },
    /// A `git://` source has an empty path or revision.
    #[error("{0}: a path and a revision are expected")]
    InvalidCommit(String),
    /// Git would interpret the revision as an option.
    #[error("{0}: a revision cannot begin with a hyphen")]
    InvalidRevision(String),
    /// A `pkg:` source is malformed.
    #[error("{0} is not a package URL")]
    InvalidPackage(String),
    /// A `pkg:` source has a malformed version range.
    #[error("{text}: {problem}")]
    InvalidRange {
        /// The source as it was given.
        text: String,
        /// What is wrong with the range.
        problem: crate::RangeError,
    },
    /// Nothing follows this scheme.
    #[error("{0}://: a path is expected")]
    MissingPath(String),
    /// The sources contain no artifact.
    #[error("nothing to hash was found{}", .0.map(|skipped| format!(": {skipped}")).unwrap_or_default())]
    NothingFound(Option<Skipped>),
    /// The operation takes exactly one artifact.
    #[error("{0} names more than one artifact")]
    NotSingle(String),
    /// The path names a special file.
    #[error("{} is neither a file nor a directory", .0.display())]
    NotFileOrDirectory(PathBuf),
    /// A directory that is hashed as a whole contains a special file.
    #[error("{} is a socket, a pipe or a device, which has no bytes to hash", .0.display())]
    SpecialFileInDirectory(PathBuf),
    /// A directory that is hashed as a whole contains no file.
    #[error("there is no file below {}", .0.display())]
    EmptyDirectory(PathBuf),
    /// A file is a package, but its metadata is damaged or exceeds a limit, so no advisory could be matched with it.
    #[error("{} is a package whose name and version cannot be read: {source}", path.display())]
    UnreadablePackage {
        /// The path of the file.
        path: PathBuf,
        /// Its digest, by which it can still be named.
        sha256: quorate_core::hash::Hash,
        /// What is wrong with it.
        source: std::io::Error,
    },
    /// An SBOM that is used as a source has no components.
    #[error("the SBOM {} lists no component", .0.display())]
    EmptySbom(PathBuf),
    /// An SBOM is malformed.
    #[error("{name} cannot be read as an SBOM: {source}")]
    Sbom {
        /// Where the document came from.
        name: String,
        /// The parse error.
        source: quorate_verdict::SbomError,
    },
    /// A keyring is malformed, or `gpgv` cannot be run.
    #[error("{0}")]
    Keyring(String),
    /// A list of hashes is malformed.
    #[error("{}: {source}", path.display())]
    HashList {
        /// The path of the list.
        path: PathBuf,
        /// The parse error.
        source: HashListError,
    },
}

/// Why commits could not be read from a repository.
#[derive(Debug, thiserror::Error)]
pub enum GitError {
    /// Git could not be run, or reported an error.
    #[error("git in {}: {message}", repository.display())]
    Failed {
        /// The path of the repository.
        repository: PathBuf,
        /// What git reported.
        message: String,
    },
    /// Several references have the requested name.
    #[error("git in {}: several references are named {name}", repository.display())]
    Ambiguous {
        /// The path of the repository.
        repository: PathBuf,
        /// The name.
        name: String,
    },
    /// Git would have used the enclosing repository.
    #[error("{} is a submodule that is not checked out", .0.display())]
    MissingSubmodule(PathBuf),
    /// The clone is shallow or partial.
    #[error("{revision} reaches commits that are not in this clone: {source}")]
    MissingHistory {
        /// The requested revision or range.
        revision: String,
        /// What git reported.
        source: Box<GitError>,
    },
    /// A commit object does not hash to its id.
    #[error("git in {}: what it gives as commit {id} is another object", repository.display())]
    WrongObject {
        /// The path of the repository.
        repository: PathBuf,
        /// The requested commit.
        id: String,
    },
}

impl GitError {
    pub(crate) fn failed(repository: &Path, message: &str) -> Self {
        Self::Failed { repository: repository.to_owned(), message: message.to_owned() }
    }
}

/// Why a container image could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The image reference is malformed.
    #[error("{image:?} is not the name of an image")]
    InvalidName {
        /// `docker` or `podman`.
        program: &'static str,
        /// The requested image.
        image: String,
    },
    /// The daemon is configured with another transport.
    #[error("{variable} names no Unix socket")]
    UnsupportedHost {
        /// `docker` or `podman`.
        program: &'static str,
        /// The environment variable that selects the socket.
        variable: &'static str,
        /// The requested image.
        image: String,
    },
    /// The daemon did not export the image.
    #[error("cannot get {image} from {program} at {}: {cause}", socket.display())]
    Export {
        /// `docker` or `podman`.
        program: &'static str,
        /// The environment variable that selects the socket.
        variable: &'static str,
        /// The requested image.
        image: String,
        /// The socket that was used.
        socket: PathBuf,
        /// The root cause.
        cause: String,
    },
    /// A `registry://` source is malformed.
    #[error("invalid image reference: {0}")]
    InvalidReference(String),
    /// The registry has no such repository, tag or digest.
    #[error("the registry has no image {0}")]
    NotInRegistry(String),
    /// The registry refused access. Many registries also do so if the repository does not exist.
    #[error(
        "access to {image} was denied {}, or the repository does not exist",
        if *has_credential { "with the stored credentials" } else { "without credentials" }
    )]
    Denied {
        /// The resolved reference.
        image: String,
        /// The host and the optional port.
        registry: String,
        /// Whether credentials for the registry were found.
        has_credential: bool,
    },
    /// The registry is unreachable, or its response is unusable.
    #[error("cannot read {image} from its registry: {cause}")]
    Registry {
        /// The resolved reference.
        image: String,
        /// The root cause.
        cause: String,
    },
    /// A credential file, a credential helper or a certificate is unusable.
    #[error("{}: {problem}", path.display())]
    RegistrySettings {
        /// The file that is unusable, or that names the helper.
        path: PathBuf,
        /// What is wrong. It never quotes a secret.
        problem: String,
    },
    /// The archive is malformed or truncated.
    #[error("{place}: it cannot be read as an archive of images: {source}")]
    Archive {
        /// The source as it was given.
        place: String,
        /// Why reading failed.
        source: std::io::Error,
    },
    /// No image has the requested tag or digest.
    #[error("{place}: no image there has this tag or digest; there are: {}", available.join(", "))]
    NotFound {
        /// The source as it was given.
        place: String,
        /// Some of the tags and digests that exist.
        available: Vec<String>,
    },
    /// The contents do not describe a container image.
    #[error("{place}: {problem}")]
    Malformed {
        /// The source as it was given.
        place: String,
        /// What is missing or malformed.
        problem: String,
    },
    /// A blob or layer does not match its digest.
    #[error("{place}: the image is damaged or was changed: {problem}")]
    Corrupt {
        /// The source as it was given.
        place: String,
        /// What does not match.
        problem: String,
    },
}

//! Artifacts and their keys in a ledger.

use std::collections::BTreeMap;

use quorate_core::hash::{Hash, sha256};

use crate::identity::Identity;
use crate::package::Package;

/// The metadata that holds the package URL of a component that is identified by its SHA-256.
pub const PURL: &str = "purl";
const SUBJECT: &[u8] = b"quorate subject v1\n";

/// The type of an artifact, which determines what is hashed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A regular file.
    File,
    /// A commit of a git repository.
    Git,
    /// Only the hash is known.
    Hash,
    /// A folder as a whole.
    Folder,
    /// A container image for one platform.
    Image,
    /// A package that was named by its URL.
    Package,
    /// A package or a file that an SBOM or a package repository lists.
    Component,
}

impl Kind {
    const ALL: [Self; 7] =
        [Self::File, Self::Git, Self::Hash, Self::Folder, Self::Image, Self::Package, Self::Component];

    /// The inverse of [`Kind::word`]. Returns `None` for kinds that only other tools write.
    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.word() == word)
    }

    /// The word in records and documents.
    pub const fn word(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Git => "git",
            Self::Hash => "hash",
            Self::Folder => "folder",
            Self::Image => "image",
            Self::Package => "package",
            Self::Component => "component",
        }
    }
}

/// An artifact that was hashed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Artifact {
    /// A path as it was found, `git:` and the commit's id, or the hash.
    pub name: String,
    /// What was hashed.
    pub kind: Kind,
    /// Bytes; 0 for a bare hash.
    pub size: u64,
    /// The key of the artifact's record. Only this identity can confer trust.
    pub sha256: Hash,
    /// The other identities of the artifact. It fails if any of them is untrusted.
    pub aliases: Vec<Identity>,
    /// For an image, the manifests and indexes that were hashed and found to list it. Unlike an alias, a signature can rely on these.
    pub manifests: Vec<Hash>,
    /// What is recorded about it without being asked for: the id and the subject of a commit.
    pub metadata: BTreeMap<String, String>,
}

impl Artifact {
    /// Creates an artifact without a size, aliases or metadata.
    pub fn new(name: String, kind: Kind, sha256: Hash) -> Self {
        Self {
            name,
            kind,
            size: 0,
            sha256,
            aliases: Vec::new(),
            manifests: Vec::new(),
            metadata: BTreeMap::new(),
        }
    }

    /// Creates an artifact of which only the digest is known.
    pub fn from_hash(sha256: Hash) -> Self {
        Self::new(sha256.to_string(), Kind::Hash, sha256)
    }

    /// Creates the artifact for a package. `kind` is [`Kind::Package`] or [`Kind::Component`], and does not affect the key.
    pub fn from_package(package: Package, kind: Kind) -> Self {
        let artifact = Self::new(package.to_string(), kind, package.key());
        Self { aliases: vec![Identity::Package(package)], ..artifact }
    }

    /// Creates the artifact for a package URL, with the source package that its qualifiers name as an alias. Returns `None` if
    /// `url` is not a package URL. An invalid range is kept as the version, so that whatever needs the range reports it.
    pub fn from_url(url: &str) -> Option<Self> {
        let package = Package::parse_with_range(url).unwrap_or_else(|_| Package::parse(url))?;
        let source = package.source_in_argument(url);
        Some(Self::from_package(package, Kind::Package).built_from(source))
    }

    /// Adds the source package from which the artifact was built as an alias.
    #[must_use]
    pub fn built_from(mut self, source: Option<Package>) -> Self {
        self.aliases.extend(source.map(Identity::Package));
        self
    }

    /// Whether an alias names the source package from which the artifact was built. Other binary packages share that name, so
    /// withdrawing the artifact must not withdraw it.
    pub fn is_built_from(&self, alias: &Identity) -> bool {
        let Identity::Package(source) = alias else { return false };
        let recorded = self.metadata.get(PURL).and_then(|url| Identity::parse(url));
        let mut own = recorded.into_iter().chain([self.identity()]).chain(self.aliases.iter().cloned());
        let binary = own.find_map(|identity| match identity {
            Identity::Package(package) if package.distribution().is_some() => Some(package),
            _ => None,
        });
        binary.is_some_and(|binary| source.can_be_source_of(&binary))
    }

    /// Whether the artifact itself states this package with more qualifiers, which then decide whether a range covers it.
    ///
    /// Any writer can store an alias, so a stored one never takes an artifact out of a range.
    pub fn knows_better(&self, package: &Package) -> bool {
        let own = || {
            self.aliases
                .iter()
                .filter_map(|alias| if let Identity::Package(it) = alias { Some(it) } else { None })
        };
        match own().any(|own| own == package) {
            true => own().any(|own| own.adds_epoch_to(package)),
            false => own().any(|own| own.is_stored_as(package)),
        }
    }

    /// Stands for what an SBOM describes. Its key never has a record, so only its aliases count.
    pub fn sbom_subject(sbom: &str) -> Self {
        Self::new(format!("the subject of {sbom}"), Kind::Component, sha256(&[SUBJECT]))
    }

    /// Whether [`Artifact::sbom_subject`] created it.
    pub fn is_sbom_subject(&self) -> bool {
        self.sha256 == sha256(&[SUBJECT])
    }

    /// The identity that [`Artifact::sha256`] is the key of.
    pub fn identity(&self) -> Identity {
        let package = self.aliases.iter().find(|alias| alias.key() == Some(self.sha256));
        package.cloned().unwrap_or(Identity::Digest(self.sha256))
    }

    /// The digests by which a signature can cover the whole artifact: its own and, for an image, those of its manifests and indexes.
    pub fn content_digests(&self) -> impl Iterator<Item = Hash> {
        std::iter::once(self.sha256).chain(self.manifests.iter().copied())
    }

    /// The hex digests under which attestations of the artifact are stored: its content digests, and the id of a commit.
    pub fn subject_digests(&self) -> Vec<String> {
        let commits = self.aliases.iter().filter_map(|alias| match alias {
            Identity::Commit(id) => Some(id.clone()),
            _ => None,
        });
        self.content_digests().map(|digest| digest.to_string()).chain(commits).collect()
    }

    /// The aliases that name the artifact itself, and that the ledger may therefore remember. The other hashes of a component can
    /// belong to other files of its package, and those of a directory belong to its files. A directory keeps the
    /// packages among its files, so that an advisory finds it without them.
    pub fn storable_aliases(&self) -> impl Iterator<Item = &Identity> {
        let has_parts = matches!(self.kind, Kind::Component | Kind::Folder);
        self.aliases.iter().filter(move |alias| !has_parts || matches!(alias, Identity::Package(_)))
    }

    /// Its key in a ledger: 64 lowercase hex digits.
    pub fn key(&self) -> String {
        self.sha256.to_string()
    }
}

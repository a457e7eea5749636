//! The artifacts, documents, keys, principals and facts of the test. There are few of them, so that random operations interact.

/// One identity. The image has two platforms, and each is named by the digest of its configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name {
    File,
    /// Only an attestation can use it.
    FileSha512,
    Amd64,
    Amd64Manifest,
    /// The manifest that a copy of `Amd64` gets in another registry.
    CopiedManifest,
    Arm64,
    Arm64Manifest,
    Index,
    /// An artifact that is known only by its digest.
    Bundle,
    /// A package that SBOMs list.
    Left,
    /// Another such package.
    Right,
}

/// An artifact as a user presents it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum View {
    File,
    Amd64InIndex,
    Amd64Platform,
    Amd64Copy,
    Arm64InIndex,
    /// A digest or a package URL, without any bytes.
    Bare(Name),
}

/// An SBOM, and the only package or artifact that it lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sbom(pub(super) Option<Name>);

/// A key of the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Record(Name),
    Aliases(Name),
    /// The entry in the index of attestations.
    Attestation(Name, Sbom),
    AttestationFile(Name, Sbom),
    SbomFile(Sbom),
}

/// The status of a record, or how firmly an artifact is refused. Break-glass overrides `Unsupported`, but not `Untrusted`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    Trusted,
    Unsupported,
    Untrusted,
}

/// A principal. Each has the role of the same name, unless its comment says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Actor {
    Administrator,
    Notary,
    /// A second principal with the role `notary`.
    Security,
    Writer,
    /// Has the roles `builder` and `writer`, like the certificate that `init` makes for clients.
    Client,
    Builder,
    /// A second principal with the role `builder`.
    Thief,
    Eraser,
    Reader,
    Auditor,
    Verifier,
    Operator,
    /// Has every right but never signs, like a dishonest leader.
    Leader,
}

/// Something that the ledger can state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fact {
    Withdrawn(Name, Level),
    /// An image has this manifest or index as a stored alias.
    Alias(Name, Name),
    /// A manifest or index refers to this image.
    RefersTo(Name, Name),
    Document(Name, Key),
    /// A record of the file states its digests under other algorithms.
    OtherDigests,
    /// The key's value is gone, or is junk although the key is not that of a record.
    Damaged(Key),
    /// A principal that may approve has written something else than a record under its key.
    Junk(Name),
    /// The same, as a principal sees it that may not lift: it can remove this only where the junk hides no withdrawal.
    HarmlessJunk(Name),
    /// Its key has had a value that counts.
    Recorded(Name),
    /// An earlier value of its record or its alias entry is gone.
    Erased(Name),
    Approved(Name, Actor),
    Signed(Name, Actor),
    /// Earlier approvals no longer count, under any identity.
    Reset(Name),
    Deleted(Name),
    Sealed(Name),
    /// No write has yet added the alias entries that earlier releases left out.
    Unindexed,
    AwaitsAcceptance,
}

pub(super) const VIEWS: [View; 12] = [
    View::File,
    View::Amd64InIndex,
    View::Amd64Platform,
    View::Amd64Copy,
    View::Arm64InIndex,
    View::Bare(Name::Bundle),
    View::Bare(Name::Amd64),
    View::Bare(Name::Amd64Manifest),
    View::Bare(Name::CopiedManifest),
    View::Bare(Name::Index),
    View::Bare(Name::Left),
    View::Bare(Name::Right),
];

/// The parties whose approvals count, for their records and for their Sigstore signatures alike.
pub(super) const PARTIES: [Actor; 5] =
    [Actor::Notary, Actor::Writer, Actor::Client, Actor::Builder, Actor::Thief];
/// The parties that have Sigstore keys.
pub(super) const SIGNERS: [Actor; 2] = [Actor::Notary, Actor::Writer];

impl Name {
    pub(super) const IMAGES: [Self; 2] = [Self::Amd64, Self::Arm64];
    /// The digests that list images.
    pub(super) const LISTING: [Self; 4] =
        [Self::Amd64Manifest, Self::CopiedManifest, Self::Arm64Manifest, Self::Index];
}

impl View {
    /// The identity whose record can make it trusted.
    pub(super) const fn own(self) -> Name {
        match self {
            Self::File => Name::File,
            Self::Amd64InIndex | Self::Amd64Platform | Self::Amd64Copy => Name::Amd64,
            Self::Arm64InIndex => Name::Arm64,
            Self::Bare(name) => name,
        }
    }

    /// The manifest of an image, followed by its index.
    pub(super) const fn manifests(self) -> &'static [Name] {
        match self {
            Self::Amd64InIndex => &[Name::Amd64Manifest, Name::Index],
            Self::Amd64Platform => &[Name::Amd64Manifest],
            Self::Amd64Copy => &[Name::CopiedManifest],
            Self::Arm64InIndex => &[Name::Arm64Manifest, Name::Index],
            Self::File | Self::Bare(_) => &[],
        }
    }

    /// What a record of it states about its identities.
    pub(super) fn links(self) -> Vec<Fact> {
        let links = |digest: &Name| [Fact::Alias(self.own(), *digest), Fact::RefersTo(*digest, self.own())];
        self.manifests().iter().flat_map(links).collect()
    }

    /// All identities that can be computed from what is presented.
    pub(super) fn names(self) -> Vec<Name> {
        let others = if self == Self::File { &[Name::FileSha512] } else { self.manifests() };
        [&[self.own()], others].concat()
    }
}

impl Key {
    pub(super) const fn is_file(self) -> bool {
        matches!(self, Self::SbomFile(_) | Self::AttestationFile(..))
    }

    /// The SBOM that the key refers to or holds, and the key that holds it.
    pub(super) const fn document(self) -> Option<(Sbom, Self)> {
        match self {
            Self::SbomFile(sbom) | Self::AttestationFile(_, sbom) => Some((sbom, self)),
            Self::Attestation(name, sbom) => Some((sbom, Self::AttestationFile(name, sbom))),
            Self::Record(_) | Self::Aliases(_) => None,
        }
    }
}

impl Fact {
    pub(super) const fn is_link(self) -> bool {
        matches!(self, Self::Alias(..) | Self::RefersTo(..))
    }

    /// Whether only a record or an alias entry holds it, so that it can be erased with that value.
    pub(super) const fn is_stated_by_notarizing(self) -> bool {
        self.is_link() || matches!(self, Self::Document(_, Key::SbomFile(_)) | Self::OtherDigests)
    }

    /// Whether stating it again writes nothing. It may then be retracted with its first author, although others stated it too.
    pub(super) const fn is_written_once(self) -> bool {
        match self {
            Self::Document(_, Key::Attestation(..)) | Self::OtherDigests | Self::Unindexed => true,
            Self::Damaged(key) => key.document().is_some(),
            _ => self.is_link(),
        }
    }
}

impl Actor {
    pub(super) const ALL: [Self; 13] = [
        Self::Administrator,
        Self::Notary,
        Self::Security,
        Self::Writer,
        Self::Client,
        Self::Builder,
        Self::Thief,
        Self::Eraser,
        Self::Reader,
        Self::Auditor,
        Self::Verifier,
        Self::Operator,
        Self::Leader,
    ];

    pub(super) const fn is_builder(self) -> bool {
        matches!(self, Self::Builder | Self::Thief)
    }

    /// Whether its roles let it confer trust.
    pub(super) const fn may_approve(self) -> bool {
        self.may_lift() || self.is_builder() || matches!(self, Self::Client)
    }

    /// Whether its roles let it lift. A hardened cluster may also require a signature.
    pub(super) const fn may_lift(self) -> bool {
        matches!(self, Self::Administrator | Self::Notary | Self::Security | Self::Leader)
    }

    /// Whether its roles let it replace and delete values. A hardened cluster may also require a signature.
    pub(super) const fn may_replace(self) -> bool {
        self.may_lift() || matches!(self, Self::Writer | Self::Client)
    }

    /// Whether it may lift any refusal.
    pub(super) const fn is_entitled(self, is_hardened: bool) -> bool {
        self.may_lift() && !(is_hardened && matches!(self, Self::Leader))
    }
}

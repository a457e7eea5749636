//! The artifacts, ranges, advisories, keys and operations of the test.

use crate::refusals::operation::Age;
use crate::refusals::universe::Level;

/// An artifact that is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// `left@1.0.0`, which the shared SBOM lists.
    Old,
    /// `left@1.5.0`
    Middle,
    /// `left@2.0.0`
    New,
    /// A version of `left` that cannot be compared.
    Incomparable,
    /// Another package whose ranges would have the same key as those of `left`.
    Namesake,
    /// `right@1.0.0`. It is never notarized, and only it gets an exact untrust.
    Right,
    /// The digest of `Archive`, which has `Middle` as a stored alias once that is notarized.
    Tarball,
    /// The npm archive of `Middle`, as a file.
    Archive,
    /// Its SBOMs list `Old` and `Bundle`.
    File,
    /// Its SBOMs list `Image` and `File`.
    Bundle,
    /// An image, together with its index.
    Image,
    /// The same image without the index, which is then only a stored alias.
    Copy,
    /// The other image of the index. It also has an SBOM that lists `Right`.
    Sibling,
    /// The digest of the index.
    Index,
}

/// The id of an advisory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Id {
    First,
    Second,
    /// The id that `Span::Wide` gets when it is untrusted without one.
    Generated,
}

/// A package, and some of its versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Span {
    /// `left` before 1.5.0
    Early,
    /// `left` from 1.0.0 and before 2.0.0
    Wide,
    /// `left@2.0.0` alone
    Listed,
    AllOfRight,
}

/// The packages whose ranges share a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Family {
    Left,
    Right,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Ranges(Family),
    Advisory(Id),
    Exception(Subject, Id),
    Record(Subject),
    /// The alias entry of `Subject::Tarball`.
    StoredPackage,
}

/// A range as the ledger states it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Range {
    pub(super) id: Id,
    pub(super) span: Span,
    pub(super) level: Level,
    /// `None` if it was typed.
    pub(super) modified: Option<u64>,
}

/// One version of an advisory in a feed.
#[derive(Debug, Clone)]
pub(crate) struct Report {
    pub(super) id: Id,
    pub(super) modified: u64,
    /// Empty if it is withdrawn.
    pub(super) spans: Vec<Span>,
    pub(super) is_named: bool,
    /// A record that was understood only in part lifts nothing.
    pub(super) is_complete: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Operation {
    /// Notarizes an artifact with all its SBOMs and aliases.
    Notarize(Subject),
    UntrustExactly,
    /// `untrust` or `unsupport` of a range.
    Type(Id, Span, Level),
    Import {
        reports: Vec<Report>,
        retrust: bool,
    },
    Withdraw(Id),
    Exempt(Subject, Id, Lifetime),
    EndException(Subject, Id),
    /// Lets everything with a short lifetime expire.
    Wait,
    Put(Key, Value),
    Amend(Key, Value),
    /// Writes a value with a short lifetime.
    PutExpiring(Key, Value),
    Delete(Key),
    Erase(Key, Age),
    Retention,
    /// Accepts the loss of the unreadable values among these ranges.
    RetractErased(Family),
    /// Retracts what the author of the step with this number has written since that step.
    RetractAuthor(usize),
    RetractTransactions(usize),
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Lifetime {
    Short,
    Long,
}

/// The value of a raw write.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Value {
    /// What a thief would write: no ranges, a withdrawal or an exception.
    Permissive,
    /// Valid JSON with a range that has no valid versions.
    InvalidVersions,
    Junk,
}

impl Subject {
    pub(super) const ALL: [Self; 14] = [
        Self::Old,
        Self::Middle,
        Self::New,
        Self::Incomparable,
        Self::Namesake,
        Self::Right,
        Self::Tarball,
        Self::Archive,
        Self::File,
        Self::Bundle,
        Self::Image,
        Self::Copy,
        Self::Sibling,
        Self::Index,
    ];

    /// The subject that stands for its own key.
    pub(super) const fn own(self) -> Self {
        match self {
            Self::Copy => Self::Image,
            Self::Archive => Self::Tarball,
            _ => self,
        }
    }

    /// The digests that are computed from what is presented.
    pub(super) fn digests(self) -> Vec<Self> {
        match self {
            Self::Image | Self::Sibling => vec![self, Self::Index],
            _ => vec![self.own()],
        }
    }

    /// The packages and artifacts that its SBOMs list.
    pub(super) const fn components(self) -> &'static [Self] {
        match self {
            Self::Image => &[Self::Old],
            Self::File => &[Self::Old, Self::Bundle],
            Self::Bundle => &[Self::Image, Self::File],
            Self::Sibling => &[Self::Old, Self::Right],
            _ => &[],
        }
    }

    /// `None` if it is not a package.
    pub(super) const fn family(self) -> Option<Family> {
        match self {
            Self::Old | Self::Middle | Self::New | Self::Incomparable | Self::Namesake => Some(Family::Left),
            Self::Right => Some(Family::Right),
            _ => None,
        }
    }
}

impl Family {
    /// One of its packages.
    pub(super) const fn package(self) -> Subject {
        if matches!(self, Self::Left) { Subject::Old } else { Subject::Right }
    }
}

impl Id {
    pub(super) const ALL: [Self; 3] = [Self::First, Self::Second, Self::Generated];
}

impl Span {
    pub(super) const ALL: [Self; 4] = [Self::Early, Self::Wide, Self::Listed, Self::AllOfRight];

    pub(super) const fn covered(self) -> &'static [Subject] {
        match self {
            Self::Early => &[Subject::Old, Subject::Incomparable],
            Self::Wide => &[Subject::Old, Subject::Middle, Subject::Incomparable],
            Self::Listed => &[Subject::New, Subject::Incomparable],
            Self::AllOfRight => &[Subject::Right],
        }
    }

    pub(super) const fn family(self) -> Family {
        if matches!(self, Self::AllOfRight) { Family::Right } else { Family::Left }
    }
}

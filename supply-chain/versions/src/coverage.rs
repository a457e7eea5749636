//! Whether a range covers a package, and what is unknown if that cannot be decided.

use std::fmt;

/// Whether a range covers a package.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    /// It is not in the range.
    Outside,
    /// It is in the range.
    Inside,
    /// Too little is known about it, so it may be in the range.
    Doubtful(Doubt),
}

/// What would have to be known about a package to decide whether a range covers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Doubt {
    /// Its version is missing, invalid or incomplete.
    Version,
    /// The epoch of its version.
    Epoch,
    /// Its Maven group, its distribution or another namespace.
    Namespace,
    /// Where the path of its Go module ends.
    Module,
    /// The release of its distribution.
    Release,
    /// Its module stream.
    Stream,
}

impl Coverage {
    /// [`Coverage::Inside`] or [`Coverage::Outside`].
    pub const fn of(is_inside: bool) -> Self {
        if is_inside { Self::Inside } else { Self::Outside }
    }

    /// Whether the package must be treated as part of the range.
    pub fn is_covered(self) -> bool {
        self != Self::Outside
    }

    /// Why it is covered without certainty.
    pub const fn doubt(self) -> Option<Doubt> {
        if let Self::Doubtful(doubt) = self { Some(doubt) } else { None }
    }

    /// The result if another condition must hold too. It keeps the first doubt.
    #[must_use]
    pub fn and(self, other: impl FnOnce() -> Self) -> Self {
        match self {
            Self::Outside => self,
            Self::Inside => other(),
            Self::Doubtful(_) if other().is_covered() => self,
            Self::Doubtful(_) => Self::Outside,
        }
    }
}

/// A clause about the package, for an explanation.
impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Version => "its version cannot be compared",
            Self::Epoch => "its epoch is not stated",
            Self::Namespace => "its group or distribution is not stated",
            Self::Module => "its subpath may be a package of that module",
            Self::Release => "the release of its distribution is not stated",
            Self::Stream => "its module stream is not stated",
        })
    }
}

//! Progress reports and notices. The library prints nothing; the application decides what to show.

use std::fmt;
use std::path::PathBuf;

use quorate_core::display::{count, line};
use quorate_verdict::rule::{Slot, Withdrawal};
use quorate_verdict::{Artifact, Status, Verdict};

/// Receives reports while an operation runs. The stages of one operation do not overlap. `()` ignores all reports.
pub trait Observer: Send + Sync {
    /// A stage starts, and will process `total` artifacts.
    fn start(&self, _stage: Stage, _total: usize) {}

    /// The current stage has processed `count` more artifacts.
    fn advance(&self, _count: usize) {}

    /// The current stage has completed, failed or been cancelled.
    fn finish(&self) {}

    /// Reports a notice immediately, so that it is not lost if the operation fails later.
    fn notice(&self, _notice: &Notice) {}
}

impl Observer for () {}

/// A part of an operation whose progress is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Hashing files.
    Hashing,
    /// Reading records.
    Reading,
    /// Writing records with this status.
    Writing(Status),
}

/// A condition that does not stop the operation, but that the user may not expect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// This package URL has no version. It does not match all versions.
    UnversionedPackage(String),
    /// This exclusion pattern matched nothing.
    UnusedExclude(String),
    /// This path matches an exclusion pattern, but is included because it is a source itself.
    NotExcluded(PathBuf),
    /// Some directory entries were not hashed.
    Skipped(Skipped),
    /// The SBOM that is being attached has no components.
    EmptySbom(PathBuf),
    /// The `Release` file of an apt repository lists an index in this directory, but the repository does not have it.
    MissingIndex(String),
    /// This many components were not notarized because they have a record already, or are untrusted.
    ComponentsKept(usize),
    /// One of the components that were kept is not trusted.
    ComponentNotTrusted {
        /// The component.
        component: Artifact,
        /// The verdict for its own key.
        verdict: Verdict,
    },
    /// An SBOM has a component without a name, a package URL or a SHA-256.
    UnnamedComponent {
        /// Where the document came from.
        sbom: String,
        /// How to find the component in it.
        component: String,
    },
    /// An artifact does not pass after it was notarized, because another of its identities is withdrawn.
    StillWithdrawn {
        /// The name of the artifact.
        name: String,
        /// The other identity.
        withdrawal: Withdrawal,
    },
    /// An artifact passes again, because a stored alias that is withdrawn was dropped on request.
    AliasDropped {
        /// The name of the artifact.
        name: String,
        /// The former alias.
        withdrawal: Withdrawal,
    },
    /// The artifact with this name was untrusted without reading its history, which is too large.
    AliasesUnread(String),
    /// The history of this key is too large to be read, so a retraction has not restored its earlier value.
    NotRepaired(String),
    /// An advisory was not withdrawn under its alias, because it also blocks another vulnerability.
    AdvisoryKept {
        /// The id of the advisory.
        id: String,
        /// The other vulnerability.
        selected: String,
    },
}

impl Notice {
    /// Whether it belongs in the `warnings` of a report. The others only inform.
    pub const fn is_warning(&self) -> bool {
        !matches!(self, Self::Skipped(_) | Self::ComponentsKept(_))
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::UnversionedPackage(url) => {
                format!("{url} has no version, and does not stand for all versions")
            }
            Self::UnusedExclude(pattern) => {
                format!("--exclude '{pattern}' left nothing out: no file or directory has this name or path")
            }
            Self::NotExcluded(path) => format!(
                "{} is not left out: it was given as an argument, perhaps by shell expansion of a *; --exclude applies only \
             inside directories",
                path.display()
            ),
            Self::Skipped(skipped) => skipped.to_string(),
            Self::EmptySbom(path) => format!("the SBOM {} lists no component", path.display()),
            Self::MissingIndex(directory) => {
                format!("the repository has no index in {}, so its packages are left out", line(directory))
            }
            Self::ComponentsKept(kept) => {
                format!("already recorded, and left unchanged: {}", count(*kept, "component"))
            }
            Self::ComponentNotTrusted { component, verdict } => format!(
                "{} stays {}; `quorate notarize hash:{} --retrust` trusts it again",
                line(&component.name),
                if matches!(verdict, Verdict::Unknown | Verdict::Invalid) {
                    "without a valid record"
                } else {
                    verdict.word()
                },
                component.key()
            ),
            Self::UnnamedComponent { sbom, component } => format!(
                "{}: a component has no name, package URL or SHA-256, so no untrust can match it: {}",
                line(sbom),
                line(component)
            ),
            Self::StillWithdrawn { name, withdrawal } => still_withdrawn(&line(name), withdrawal),
            Self::AliasDropped { name, withdrawal } => format!(
                "{} is no longer linked to {}, which stays {}",
                line(name),
                line(&withdrawal.identity.to_string()),
                withdrawal.verdict.word()
            ),
            Self::AdvisoryKept { id, selected } => format!(
                "{} stays in force, because it is also an advisory of {}; withdraw that too, or the advisory by its own ID",
                line(id),
                line(selected)
            ),
            Self::AliasesUnread(name) => format!(
                "{} is untrusted, but its history is too large to be read, so a check under another of its names may miss that; \
             remove the excess with `quorate retract`, and repeat this command",
                line(name)
            ),
            Self::NotRepaired(key) => {
                format!(
                    "the history of {} is too large to be read, so its earlier value was not restored",
                    line(key)
                )
            }
        };
        f.write_str(&text)
    }
}

fn still_withdrawn(name: &str, withdrawal: &Withdrawal) -> String {
    let Withdrawal { identity, slot, verdict } = withdrawal;
    let (verdict, identity) = (verdict.word(), line(&identity.to_string()));
    match slot {
        Slot::Record(key) => {
            format!(
                "{name} stays {verdict} as {identity}; `quorate notarize hash:{key} --retrust` lifts that"
            )
        }
        _ if withdrawal.is_by_range() => {
            format!(
                "{name} stays {verdict}: a version range covers {identity}; `quorate explain ARTIFACT` names its advisory"
            )
        }
        Slot::Digest(_) | Slot::Name(_) => format!(
            "{name} stays {verdict}: the alias entry {slot} was erased or overwritten; notarizing it with --retrust resets the entry"
        ),
    }
}

/// Counts the directory entries that were not hashed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Skipped {
    /// Symbolic links, which could lead out of the directory.
    pub links: usize,
    /// Sockets, pipes and devices.
    pub special: usize,
}

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.links, self.special) {
            (links, 0) => write!(f, "{links} symbolic links not followed"),
            (0, special) => write!(f, "{special} sockets, pipes and devices not read"),
            (links, special) => write!(
                f,
                "{links} symbolic links not followed, {special} sockets, pipes and devices not read"
            ),
        }
    }
}

/// Finishes a stage when dropped, which covers errors and cancellation.
pub(crate) struct Progress<'a>(&'a dyn Observer);

impl<'a> Progress<'a> {
    pub(crate) fn start(observer: &'a dyn Observer, stage: Stage, total: usize) -> Self {
        observer.start(stage, total);
        Self(observer)
    }

    pub(crate) fn advance(&self, count: usize) {
        self.0.advance(count);
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.0.finish();
    }
}

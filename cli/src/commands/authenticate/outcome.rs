//! From the statuses of many artifacts to one answer that a build can stop on.

use serde::Serialize;

use crate::error::Exit;

/// From the best to the worst; the worst of all artifacts counts. `--allow` takes the two in the middle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Outcome {
    #[value(skip)]
    Passed,
    Unsupported,
    Unknown,
    #[value(skip)]
    Untrusted,
}

impl Outcome {
    pub(super) fn of(status: &str) -> Self {
        match status {
            "trusted" => Self::Passed,
            "unsupported" => Self::Unsupported,
            // A value that is no record may stand in the place of one that said "untrusted".
            "untrusted" | "invalid" => Self::Untrusted,
            _ => Self::Unknown,
        }
    }

    pub(super) const fn exit(self, detailed: bool) -> Exit {
        match (self, detailed) {
            (Self::Passed, _) => Exit::Done,
            (_, false) => Exit::NotFound,
            (Self::Untrusted, true) => Exit::Untrusted,
            (Self::Unknown, true) => Exit::Unknown,
            (Self::Unsupported, true) => Exit::Unsupported,
        }
    }
}

//! Files that say how far a ledger was checked. Without one the check begins again, which costs only time.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_client::LogIndex;
use quorate_client::files::{FileError, write_atomically};
use quorate_core::name::LedgerName;

/// The checks that keep a bookmark.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Check {
    Values,
    Signatures,
    Sigstore,
}

pub(crate) struct Bookmark(PathBuf);

impl Bookmark {
    pub(crate) fn of(directory: &Path, ledger: &LedgerName, check: Check) -> Self {
        let extension = match check {
            Check::Values => "values",
            Check::Signatures => "signatures",
            Check::Sigstore => "sigstore",
        };
        Self(directory.join(format!("{ledger}.{extension}")))
    }

    pub(crate) fn read(&self) -> LogIndex {
        LogIndex::new(fs::read_to_string(&self.0).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0))
    }

    pub(crate) fn write(&self, next: LogIndex) -> Result<(), FileError> {
        write_atomically(&self.0, format!("{next}\n").as_bytes())
    }
}

/// Moves every bookmark of a ledger back to `next` if it is further.
pub(crate) fn rewind(directory: &Path, ledger: &LedgerName, next: LogIndex) -> Result<(), FileError> {
    let all = [Check::Values, Check::Signatures, Check::Sigstore]
        .map(|check| Bookmark::of(directory, ledger, check));
    all.iter().filter(|bookmark| bookmark.read() > next).try_for_each(|bookmark| bookmark.write(next))
}

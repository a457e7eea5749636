//! Selects the keys whose history can hold a withdrawal, for a reader of a ledger that is not
//! [indexed](super::Facts::is_indexed). The caller scans each range, including the keys that are deleted or have expired.

use quorate_core::hash::Hash;

use super::slot::Slot;
use crate::verdict::Verdict;

/// The ranges that hold the keys of records. They leave out `attestation/` and `events/`, which can be large.
pub const RECORD_RANGES: [(&str, &str); 7] =
    [("0", ":"), ("a0", "ag"), ("b0", "bg"), ("c0", "cg"), ("d0", "dg"), ("e0", "eg"), ("f0", "fg")];

/// The scan of one of the [`RECORD_RANGES`].
#[derive(Debug)]
pub struct RecordScan {
    /// The lowest key of the range, and the lowest key above it.
    pub range: (&'static str, &'static str),
    /// How many more keys may be read; `None` once there were too many.
    left: Option<usize>,
    found: Vec<Hash>,
}

impl RecordScan {
    /// A verdict reads at most this many records, and is otherwise a refusal that names the migration.
    pub const LIMIT_FOR_VERDICTS: usize = 20_000;

    /// The scans that cover all records. They share a limit on the number of keys.
    pub fn all(limit: usize) -> [Self; RECORD_RANGES.len()] {
        RECORD_RANGES.map(|range| {
            // The first range has ten of the sixteen digits. Digests are spread evenly, and the slack covers their variation.
            let share = (limit / 16).saturating_mul(if range.0 == "0" { 11 } else { 2 });
            Self { range, left: Some(share), found: Vec::new() }
        })
    }

    /// Adds a key with its current value. `is_only_write` says that the key was written exactly once.
    pub fn add(&mut self, key: &[u8], value: Option<&[u8]>, is_only_write: bool) {
        self.left = self.left.and_then(|left| left.checked_sub(1));
        let Some(Slot::Record(digest)) = str::from_utf8(key).ok().and_then(Slot::parse) else { return };
        if !(is_only_write && matches!(Verdict::of(key, value), Verdict::Trusted | Verdict::Invalid)) {
            self.found.push(digest);
        }
    }

    /// Whether the range has more than its share of the limit, so that reading on is useless.
    pub const fn is_abandoned(&self) -> bool {
        self.left.is_none()
    }

    /// The keys for [`Facts::withdrawn`](super::Facts::withdrawn); `None` if the scan was abandoned.
    pub fn finish(self) -> Option<Vec<Hash>> {
        self.left.map(|_| self.found)
    }
}

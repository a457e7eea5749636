//! Chooses the small segments at the end of a ledger that are merged into one.
//!
//! A segment is merged with all later ones once they are together three times its size. The bytes from one small segment to the end
//! therefore grow by a third with each file, and so does the segment around a byte with each rewrite. Both the number of small files
//! and the number of rewrites are logarithmic.

use std::ops::Range;

use quorate_core::position::LogIndex;

use crate::{manifest::Segment, segment::SEGMENT_BYTES};

const RATIO: u64 = 3;

/// The last segments of a ledger, which are to be stored as one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Merge {
    /// The position of the first of them among the ledger's segments.
    pub(crate) position: usize,
    /// Their leaves.
    pub leaves: Range<LogIndex>,
    /// Their total size.
    pub bytes: u64,
}

impl Merge {
    /// The merge that is due, if any.
    pub(crate) fn due(segments: &[Segment]) -> Option<Self> {
        let limit = u64::try_from(SEGMENT_BYTES).unwrap_or(u64::MAX);
        let mut first = None;
        let mut later = 0_u64;
        for (position, segment) in segments.iter().enumerate().rev() {
            let total = later.saturating_add(segment.bytes);
            if total > limit {
                break;
            }
            if segment.bytes.saturating_mul(RATIO) <= later {
                first = Some(position);
            }
            later = total;
        }
        Self::starting_at(segments, first?)
    }

    pub(crate) fn starting_at(segments: &[Segment], position: usize) -> Option<Self> {
        let parts = segments.get(position..)?;
        let leaves = parts.first()?.first..parts.last()?.leaves().end;
        Some(Self { position, leaves, bytes: parts.iter().map(|part| part.bytes).sum() })
    }
}

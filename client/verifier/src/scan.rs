//! Verifies the pages of a scan, all as of one log index.

use getter_methods::Getters;
use quorate_core::answer::{Direction, KeyRange, Reading};
use quorate_core::position::LogIndex;
use quorate_proto::v1;

use crate::answer::{AnswerCheckpoint, AnswerParts, AsOfIndex};
use crate::error::Distrust;

/// Where a scan is: the range that is left, and the log index that all its pages are as of.
#[derive(Debug, Clone, Getters)]
pub struct ScanPosition {
    #[getters(skip)]
    rest: Option<KeyRange>,
    /// The order of the keys.
    #[getters(copy)]
    direction: Direction,
    /// The log index that the pages are as of. Known after the first page at the latest.
    #[getters(copy)]
    at: Option<LogIndex>,
}

impl ScanPosition {
    /// Starts before the first page. Without `at`, the first page determines the log index.
    pub const fn new(range: KeyRange, direction: Direction, at: Option<LogIndex>) -> Self {
        Self { rest: Some(range), direction, at }
    }

    /// Whether everything was read.
    pub const fn is_done(&self) -> bool {
        self.rest.is_none()
    }
}

/// Verifies the next page, and moves on. An error leaves the position as it was.
pub fn scan(
    checkpoint: &AnswerCheckpoint,
    as_of: Option<&AsOfIndex>,
    position: &mut ScanPosition,
    response: v1::ScanResponse,
) -> Result<Vec<Reading>, Distrust> {
    let asked = position.rest.as_ref().ok_or(Distrust::NotAsked { what: "a page after the last one" })?;
    let at = LogIndex::new(response.at);
    let last = checkpoint.certified.checkpoint().size.last_index();
    // For a scan of the present, that is the last log index under the checkpoint of the first page.
    if at != position.at.or(last).unwrap_or_default() {
        return Err(Distrust::NotAsked { what: "a page as of another log index" });
    }
    let covered = response.covered.ok_or(Distrust::Missing { part: "the range that the page covers" })?;
    let covered = KeyRange::try_from(covered).map_err(|error| error.within("covered"))?;
    let mut parts = AnswerParts::default();
    parts.add_state_proof(response.state_proof.into());
    for (number, item) in response.items.into_iter().enumerate() {
        parts.add_wire_item(format_args!("items[{number}]"), item)?;
    }
    let proven = checkpoint.verify(parts, as_of)?;
    let page = match as_of {
        None => proven.scan(asked, position.direction, &covered)?,
        Some(as_of) => proven.as_of(as_of.index)?.scan(asked, position.direction, &covered)?,
    };
    if page.rest().is_some() && response.next_page_token.is_empty() {
        return Err(Distrust::Missing { part: "the token of the next page, though keys are left" });
    }
    position.rest = page.rest().cloned();
    position.at = Some(at);
    Ok(page.into_readings())
}

//! Verifies the pages of a key's history: every write, none left out.

use quorate_core::answer::{
    Direction, HistoryCursor, HistoryPage, IncludedOperation, Proven, TransactionProof,
};
use quorate_core::position::{LogIndex, Revision};
use quorate_proto::v1;

use crate::answer::{AnswerCheckpoint, AnswerParts, AsOfIndex};
use crate::error::Distrust;
use crate::values::HistoryEntry;

/// Where the next page of a history begins.
#[derive(Debug, Clone)]
pub struct HistoryPosition {
    key: Vec<u8>,
    direction: Direction,
    /// `None` if everything was read.
    cursor: Option<HistoryCursor>,
    has_begun: bool,
}

impl HistoryPosition {
    /// Starts before the first page.
    pub fn new(key: &[u8], direction: Direction) -> Self {
        let cursor = Some(HistoryCursor::new(key, direction));
        Self { key: key.to_vec(), direction, cursor, has_begun: false }
    }

    /// Whether everything was read.
    pub const fn is_done(&self) -> bool {
        self.cursor.is_none()
    }
}

/// Verifies the next page, and moves on. As of an index, only writes up to it count. An error leaves the position as it
/// was.
pub fn history(
    checkpoint: &AnswerCheckpoint,
    as_of: Option<&AsOfIndex>,
    position: &mut HistoryPosition,
    response: v1::HistoryResponse,
) -> Result<Vec<HistoryEntry>, Distrust> {
    let cursor = position.cursor.clone().ok_or(Distrust::NotAsked { what: "a page after the last one" })?;
    let has_token = !response.next_page_token.is_empty();
    let mut parts = AnswerParts::default();
    parts.add_state_proof(response.state_proof.into());
    let is_empty = response.writes.is_empty();
    parts.add_wire_transactions("writes", response.writes)?;
    parts.add_wire_transactions("erasures", response.erasures)?;
    let after = response.superseded_by.map(TransactionProof::try_from).transpose();
    let after = after.map_err(|error| error.within("superseded_by"))?;
    let (entries, next) = match (as_of, position.direction) {
        (Some(as_of), Direction::Descending) if !position.has_begun => {
            after.into_iter().for_each(|next| parts.add_transaction(next));
            begin_down(&checkpoint.verify(parts, Some(as_of))?, as_of, &position.key)?
        }
        (Some(as_of), Direction::Ascending) => {
            let after = after.map(|next| write_after(checkpoint, as_of, &position.key, next)).transpose()?;
            let page = up_to(&checkpoint.verify(parts, None)?, &cursor, after, is_empty)?;
            if page.0.iter().any(|entry| entry.index > as_of.index) {
                return Err(Distrust::NotAsked { what: "writes after the log index asked about" });
            }
            page
        }
        _ => {
            let proven = checkpoint.verify(parts, None)?;
            shown(&proven, &proven.history(&cursor)?)
        }
    };
    if next.is_some() && !has_token {
        return Err(Distrust::Missing { part: "the token of the next page, though writes are left" });
    }
    position.cursor = next;
    position.has_begun = true;
    Ok(entries)
}

type Page = (Vec<HistoryEntry>, Option<HistoryCursor>);

/// The first page from the newest write down, as of an index: it begins with what the key held then.
fn begin_down(proven: &Proven, as_of: &AsOfIndex, key: &[u8]) -> Result<Page, Distrust> {
    let reading = proven.as_of(as_of.index)?.get(key)?;
    match reading.write() {
        None => Ok((Vec::new(), None)),
        Some(write) => Ok(shown(proven, &proven.history(&HistoryCursor::down_from(write))?)),
    }
}

/// Verifies the key's first write after the index, and returns the previous write that it names, and its own revision.
fn write_after(
    checkpoint: &AnswerCheckpoint,
    as_of: &AsOfIndex,
    key: &[u8],
    next: TransactionProof,
) -> Result<(Option<LogIndex>, Revision), Distrust> {
    let index = next.index;
    if index <= as_of.index {
        return Err(Distrust::NotAsked { what: "a next write that is not after the log index asked about" });
    }
    // Separately from the page, which has to include the values that were written. This one need not.
    let mut parts = AnswerParts::default();
    parts.add_transaction(next);
    let proven = checkpoint.verify(parts, None)?;
    let shown = proven.transaction(index)?.operation_on(key).map(IncludedOperation::operation);
    let write = shown.filter(|operation| operation.kind.is_write());
    let write = write.ok_or(Distrust::Missing { part: "the key's next write" })?;
    Ok((write.prev_index, write.revision))
}

/// A page from the oldest write up, as of an index. It is the last one if it ends with the newest write, or with the
/// write that the next one names as its previous one.
fn up_to(
    proven: &Proven,
    cursor: &HistoryCursor,
    after: Option<(Option<LogIndex>, Revision)>,
    is_empty: bool,
) -> Result<Page, Distrust> {
    // The key had not been written by then: the next write is the first one.
    if is_empty && cursor.index().is_none() && after == Some((None, Revision::FIRST)) {
        return Ok((Vec::new(), None));
    }
    let (entries, next) = shown(proven, &proven.history(cursor)?);
    let last = entries.last().and_then(|last| Some((Some(last.index), last.revision.next()?)));
    let is_complete = after.is_some() && last == after;
    Ok((entries, next.filter(|_| !is_complete)))
}

fn shown(proven: &Proven, page: &HistoryPage<'_>) -> Page {
    let time_of = |index| proven.transaction(index).ok().map(|transaction| transaction.leaf().time);
    let entries = page.entries().iter().map(|entry| HistoryEntry::of(entry, time_of));
    (entries.collect(), page.next().cloned())
}

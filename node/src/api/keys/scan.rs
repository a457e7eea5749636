//! Scan: one complete page of the keys of a range.
//!
//! The state tree can only be proven as it is now, so a page covers a part of the range *completely as it is
//! now*: every key ever written there is on the page. On a page as of an earlier index (every page but the
//! first, if anything was written in the meantime), keys written since then carry the proof of what they held
//! at that index. Keys are never removed from the state tree, so none that existed then is missing.

use std::sync::Arc;

use prost::Message;
use quorate_core::{
    answer::{Direction, KeyRange},
    position::LogIndex,
    state_tree::StateLeaf,
};
use quorate_proto::{convert::ItemParts, v1};

use super::{
    item::Reader,
    page_token::{ScanToken, unreadable},
    prepared_pages::{Page, PageId},
};
use crate::{
    api::{
        errors::Problem,
        interface::{Api, Deadline, blocking, check_index},
        log::proofs::{Prover, misplaced, time_of},
        validation::{self, Options, ScanQuestion},
    },
    store::state::{self, LedgerView},
};

/// A page ends after this many bytes of items.
pub(crate) const PAGE_BYTES: usize = 2 << 20;

impl Api {
    pub(in crate::api) async fn answer_scan(
        &self,
        request: v1::ScanRequest,
        deadline: Deadline,
    ) -> Result<v1::ScanResponse, Problem> {
        let mut question = validation::scan(&request)?;
        let token = ScanToken::read(&request)?;
        if let Some(token) = &token {
            question.range = rest(&question, &token.next)?;
        }
        let dated = self.dated_until(&deadline);
        let continued_at = token.map(|token| token.at);
        let respond = |ledger| self.scan_from(ledger, &request, &question, continued_at, &deadline, &dated);
        self.read(&question.ledger, &question.options, &deadline, respond).await
    }

    /// `continued_at` is the log index as of which the earlier pages were read.
    async fn scan_from(
        &self,
        ledger: Arc<LedgerView>,
        request: &v1::ScanRequest,
        question: &ScanQuestion,
        continued_at: Option<LogIndex>,
        deadline: &Deadline,
        dated: &Deadline,
    ) -> Result<v1::ScanResponse, Problem> {
        let options = &question.options;
        check_index(&ledger, continued_at, "page_token")?;
        let last = ledger.size().last_index();
        let at = continued_at.or(options.at).or(last);
        let at = at.ok_or_else(|| misplaced(LogIndex::default(), "a ledger has leaves"))?;
        let page = match self.0.prepared_pages.take(PageId::of(&self.view(), &ledger, question, at)).await {
            Some(page) => page,
            None => blocking(self.page_reader(&ledger, question.clone(), at)?).await?,
        };
        // A page of an earlier state shows what had expired then.
        if last == Some(at) {
            let expiring = page.items.iter().filter(|item| item.expires_at != 0);
            self.prove_expiry(&ledger, options, expiring, dated).await?;
        }
        // Many callers want only the first page.
        if let Some(next) = page.next.as_ref().filter(|_| continued_at.is_some()) {
            let following = ScanQuestion { range: rest(question, next)?, ..question.clone() };
            if let Some(id) = PageId::of(&self.view(), &ledger, &following, at) {
                let read = self.page_reader(&ledger, following, at)?;
                self.0.prepared_pages.prepare(id, || read().ok());
            }
        }
        let next = page.next.map(|next| ScanToken { at, next }.write(request));
        Ok(v1::ScanResponse {
            checkpoint: self.checkpoint_of(&ledger, options, deadline).await?,
            state_proof: page.state_proof.into(),
            covered: Some(page.covered.into()),
            items: page.items,
            next_page_token: next.unwrap_or_default(),
            size: ledger.size().get(),
            at: at.get(),
        })
    }

    /// Returns the blocking work that reads a page.
    fn page_reader(
        &self,
        ledger: &Arc<LedgerView>,
        question: ScanQuestion,
        at: LogIndex,
    ) -> Result<impl FnOnce() -> Result<Page, Problem> + use<>, Problem> {
        let Options { prove, at: asked, .. } = question.options;
        let expired_by = match asked {
            None if !prove => self.expired_by(ledger, &question.options)?,
            _ => time_of(ledger, at)?,
        };
        let reader = Reader {
            prover: Prover::new(Arc::clone(ledger), prove.then(|| ledger.size())),
            at: Some(at),
            expired_by,
            contents: !question.keys_only,
        };
        let ledger = Arc::clone(ledger);
        Ok(move || page(reader, &ledger, &question, at))
    }
}

/// The rest of the range for a page that begins at `next`.
fn rest(question: &ScanQuestion, next: &[u8]) -> Result<KeyRange, Problem> {
    let range = &question.range;
    let outside = || Problem::from(unreadable("it begins outside the requested range"));
    let within = next >= range.first() && range.end().is_none_or(|end| next <= end);
    let rest = match question.direction {
        Direction::Ascending => KeyRange::new(next.to_vec(), range.end().map(<[u8]>::to_vec)),
        Direction::Descending => KeyRange::new(range.first().to_vec(), Some(next.to_vec())),
    };
    rest.ok().filter(|_| within).ok_or_else(outside)
}

fn page(
    mut reader: Reader,
    ledger: &LedgerView,
    question: &ScanQuestion,
    at: LogIndex,
) -> Result<Page, Problem> {
    let Candidates { writes, mut beyond } = candidates(&mut reader, ledger, question, at)?;
    let mut items: Vec<v1::Item> = Vec::with_capacity(writes.len());
    let (mut bytes, mut seen) = (0_usize, 0_usize);
    for (leaf, position) in &writes {
        if bytes >= PAGE_BYTES {
            beyond = Some(leaf.key().to_vec());
            break;
        }
        seen = seen.saturating_add(1);
        if let Some(item) = item(&mut reader, leaf, *position, at)? {
            let item = v1::Item::from(item);
            bytes = bytes.saturating_add(item.encoded_len());
            items.push(item);
        }
    }
    let last = writes[..seen].last().map(|(leaf, _)| leaf.key().to_vec());
    let (covered, next) = cover(&question.range, question.direction, last, beyond);
    let state_proof = if reader.prover.proves() { reader.state_proof(&covered.query())? } else { Vec::new() };
    Ok(Page { items, covered, next, state_proof })
}

/// The keys that a page may hold. Proofs of earlier values can fill it sooner.
struct Candidates {
    /// Their newest writes, with the positions in their transactions.
    writes: Vec<(StateLeaf, Option<u16>)>,
    /// The key after them, if the range has one.
    beyond: Option<Vec<u8>>,
}

/// Selects the keys of a page, and has `reader` read their values.
fn candidates(
    reader: &mut Reader,
    ledger: &LedgerView,
    question: &ScanQuestion,
    at: LogIndex,
) -> Result<Candidates, Problem> {
    let direction = match question.direction {
        Direction::Ascending => state::Direction::Ascending,
        Direction::Descending => state::Direction::Descending,
    };
    let mut leaves = ledger.state_leaves(&question.range, direction, ledger.size())?;
    let (mut writes, mut places, mut bytes, mut beyond) = (Vec::new(), Vec::new(), 0_usize, None);
    while let Some((leaf, position)) = leaves.next_with_position()? {
        if writes.len() >= question.limit || bytes >= PAGE_BYTES {
            beyond = Some(leaf.key().to_vec());
            break;
        }
        let current = position.filter(|_| leaf.index() <= at);
        if let Some(place) = current.and_then(|position| reader.value_place(&leaf, position)) {
            bytes = bytes.saturating_add(place.len as usize);
            places.push(place);
        }
        writes.push((leaf, position));
    }
    reader.prover.read_values(places)?;
    Ok(Candidates { writes, beyond })
}

/// The item of a key whose newest write is `newest`. Without proofs, `None` for a key that was not written
/// yet at `at`.
fn item(
    reader: &mut Reader,
    newest: &StateLeaf,
    position: Option<u16>,
    at: LogIndex,
) -> Result<Option<ItemParts>, Problem> {
    if newest.index() <= at {
        return reader.present_at(newest, position).map(Some);
    }
    let then = reader.prover.ledger().as_of(newest.key(), at)?;
    if then.write.is_none() && !reader.prover.proves() {
        return Ok(None);
    }
    reader.as_of(newest.key(), &then).map(Some)
}

/// The range covered by a page whose last key is `last`, and where the next page begins; `beyond` is the
/// first key that is not on the page.
fn cover(
    range: &KeyRange,
    direction: Direction,
    last: Option<Vec<u8>>,
    beyond: Option<Vec<u8>>,
) -> (KeyRange, Option<Vec<u8>>) {
    let covered = match (direction, last, beyond) {
        (Direction::Ascending, _, Some(beyond)) => {
            KeyRange::new(range.first().to_vec(), Some(beyond.clone())).map(|covered| (covered, Some(beyond)))
        }
        (Direction::Descending, Some(last), Some(_)) => {
            KeyRange::new(last.clone(), range.end().map(<[u8]>::to_vec)).map(|covered| (covered, Some(last)))
        }
        _ => return (range.clone(), None),
    };
    // A key of the range lies within it, so what is covered is never empty.
    covered.unwrap_or_else(|_| (range.clone(), None))
}

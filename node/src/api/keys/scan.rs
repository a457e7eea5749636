//! Scan: one complete page of the keys of a range.

use std::sync::Arc;

use quorate_core::{answer::KeyRange, position::LogIndex};
use quorate_proto::{
    reads::{Reader, ScanPage, rest_of},
    v1,
};

use super::{
    page_token::{ScanToken, unreadable},
    prepared_pages::PageId,
    storage::prover,
};
use crate::{
    api::{
        errors::Problem,
        interface::{Api, Deadline, blocking, check_index},
        log::proofs::{misplaced, time_of},
        validation::{self, Options, ScanQuestion},
    },
    store::state::LedgerView,
};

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
    ) -> Result<impl FnOnce() -> Result<ScanPage, Problem> + use<>, Problem> {
        let Options { prove, at: asked, .. } = question.options;
        let expired_by = match asked {
            None if !prove => self.expired_by(ledger, &question.options)?,
            _ => time_of(ledger, at)?,
        };
        let reader = Reader {
            prover: prover(ledger, prove.then(|| ledger.size())),
            at: Some(at),
            expired_by,
            contents: !question.keys_only,
        };
        Ok(move || reader.scan(&question.range, question.direction, question.limit))
    }
}

/// The rest of the range for a page that begins at `next`.
fn rest(question: &ScanQuestion, next: &[u8]) -> Result<KeyRange, Problem> {
    let rest = rest_of(&question.range, question.direction, next);
    rest.ok_or_else(|| unreadable("it begins outside the requested range").into())
}

//! History: one page of the writes of a key.

use std::sync::Arc;

use quorate_proto::{reads::HistoryQuery, v1};

use super::{page_token::HistoryToken, storage::prover};
use crate::{
    api::{
        errors::Problem,
        interface::{Api, Deadline, blocking},
        validation::{self, Options},
    },
    store::state::LedgerView,
};

impl Api {
    pub(in crate::api) async fn answer_history(
        &self,
        request: v1::HistoryRequest,
        deadline: Deadline,
    ) -> Result<v1::HistoryResponse, Problem> {
        let (name, limit, options) = validation::history(&request)?;
        let query = HistoryQuery::new(&request, limit, HistoryToken::read(&request)?.map(|token| token.next));
        let respond = |ledger| self.history_from(ledger, &request, query.clone(), options, &deadline);
        self.read(&name, &options, &deadline, respond).await
    }

    async fn history_from(
        &self,
        ledger: Arc<LedgerView>,
        request: &v1::HistoryRequest,
        query: HistoryQuery,
        options: Options,
        deadline: &Deadline,
    ) -> Result<v1::HistoryResponse, Problem> {
        let prover = prover(&ledger, options.prove.then(|| ledger.size()));
        let page = blocking(move || prover.history(&query)).await?;
        Ok(v1::HistoryResponse {
            checkpoint: self.checkpoint_of(&ledger, &options, deadline).await?,
            next_page_token: page.next.map(|next| HistoryToken { next }.write(request)).unwrap_or_default(),
            size: ledger.size().get(),
            ..page.response
        })
    }
}

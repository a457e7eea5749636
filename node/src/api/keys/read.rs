//! Get and GetMany: what keys hold, or the proof that they hold nothing. History: one page of the writes of a key.
//!
//! Clients judge by certified times whether a value has expired: that of the commit leaf, or of the cosignatures if it
//! is later. Where nobody writes, these stand still. So before a node shows a value that has expired by the agreed time, it
//! has the checkpoint cosigned again ([`Api::prove_expiry`]). It never just leaves the value out: nothing would prove that.
//!
//! Callers may ask when keys were written.
//! An item says at which log index; the time is in the leaf there, which costs one more read per key.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    entry::Operation,
    position::{LogIndex, Micros},
};
use quorate_proto::{
    reads::{HistoryQuery, Reader},
    v1,
};

use super::{
    page_token::HistoryToken,
    storage::{ViewStorage, prover},
};
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::{Api, Deadline, blocking, find},
        log::proofs::time_of,
        validation::{self, CheckpointOptions, Options},
    },
    store::state::LedgerView,
};

/// How long a read waits for cosignatures from after the expiry of a value. They carry whole seconds, so up to one has
/// to pass first. Without them, the value is shown as of the older ones.
const DATED_WITHIN: Duration = Duration::from_secs(2);

impl Api {
    pub(in crate::api) async fn answer_get(
        &self,
        request: v1::GetRequest,
        deadline: Deadline,
    ) -> Result<v1::GetResponse, Problem> {
        let (name, options) = validation::get(&request)?;
        let dated = self.dated_until(&deadline);
        let respond = |ledger| self.get_from(ledger, &request.key, &options, &deadline, &dated);
        self.read(&name, &options, &deadline, respond).await
    }

    async fn get_from(
        &self,
        ledger: Arc<LedgerView>,
        key: &[u8],
        options: &Options,
        deadline: &Deadline,
        dated: &Deadline,
    ) -> Result<v1::GetResponse, Problem> {
        let v1::KeyAnswer { item, state_proof } = self.reader(&ledger, options)?.get(key)?;
        self.prove_expiry(&ledger, options, item.iter(), dated).await?;
        Ok(v1::GetResponse {
            checkpoint: self.checkpoint_of(&ledger, options, deadline).await?,
            state_proof,
            item,
            size: ledger.size().get(),
        })
    }

    /// The values of several keys under one checkpoint.
    pub(in crate::api) async fn answer_get_many(
        &self,
        request: v1::GetManyRequest,
        deadline: Deadline,
    ) -> Result<v1::GetManyResponse, Problem> {
        let (name, options) = validation::get_many(&request)?;
        let dated = self.dated_until(&deadline);
        let respond = |ledger| self.get_many_from(ledger, request.keys.clone(), &options, &deadline, &dated);
        self.read(&name, &options, &deadline, respond).await
    }

    async fn get_many_from(
        &self,
        ledger: Arc<LedgerView>,
        keys: Vec<Bytes>,
        options: &Options,
        deadline: &Deadline,
        dated: &Deadline,
    ) -> Result<v1::GetManyResponse, Problem> {
        let most = self.parts().node.limits.message_bytes.min(options.max_bytes);
        let reader = self.reader(&ledger, options)?;
        let omit_values = options.omit_values;
        let answers = blocking(move || answers(reader, keys, omit_values, most)).await?;
        let items = answers.iter().filter_map(|answer| answer.item.as_ref());
        self.prove_expiry(&ledger, options, items, dated).await?;
        Ok(v1::GetManyResponse {
            checkpoint: self.checkpoint_of(&ledger, options, deadline).await?,
            answers,
            size: ledger.size().get(),
        })
    }

    /// Until when [`Api::prove_expiry`] may wait.
    pub(in crate::api) fn dated_until(&self, deadline: &Deadline) -> Deadline {
        Deadline::after(&self.parts().node.clock, deadline.patience().min(DATED_WITHIN))
    }

    /// Has a view's head cosigned again if one of these items, read from it, has expired by the agreed time and not
    /// yet by the certified time. Fails with [`Problem::Outdated`] if the ledger has grown since the view.
    pub(in crate::api) async fn prove_expiry(
        &self,
        ledger: &LedgerView,
        options: &Options,
        items: impl Iterator<Item = &v1::Item>,
        until: &Deadline,
    ) -> Result<(), Problem> {
        if !options.prove || options.at.is_some() {
            return Ok(());
        }
        let Some(expired) = newest_expiry(items, ledger.head().time, self.parts().node.clock.agreed()) else {
            return Ok(());
        };
        let patience = until.remaining();
        if patience.is_zero() {
            return Ok(());
        }
        let (name, size) = (&ledger.head().name, ledger.size());
        let since = expired.get().div_ceil(Micros::PER_SECOND);
        let is_head = self.backend().cosigned_since(name, size, options.need, since, patience).await;
        if is_head { Ok(()) } else { Err(Problem::Outdated) }
    }

    /// A reader for keys of a view, with these options.
    pub(in crate::api) fn reader(
        &self,
        ledger: &Arc<LedgerView>,
        options: &Options,
    ) -> Result<Reader<ViewStorage>, Problem> {
        Ok(Reader {
            prover: prover(ledger, options.prove.then(|| ledger.size())),
            at: options.at,
            expired_by: self.expired_by(ledger, options)?,
            contents: true,
        })
    }

    /// Values that have expired by this time are omitted.
    pub(in crate::api) fn expired_by(
        &self,
        ledger: &LedgerView,
        options: &Options,
    ) -> Result<Micros, Problem> {
        match options.at {
            Some(at) => time_of(ledger, at),
            None if options.prove => Ok(ledger.head().time),
            None => Ok(ledger.head().time.max(self.parts().node.clock.agreed())),
        }
    }

    /// The checkpoint of a view's head, if the answer carries proofs.
    pub(in crate::api) async fn checkpoint_of(
        &self,
        ledger: &LedgerView,
        options: &Options,
        deadline: &Deadline,
    ) -> Result<Option<v1::CheckpointProof>, Problem> {
        if !options.prove {
            return Ok(None);
        }
        let wanted = CheckpointOptions { trusted: options.trusted, need: options.need };
        let checkpoint = self.checkpoint_proof(ledger, ledger.size(), wanted, deadline).await?;
        Ok(Some(checkpoint.into()))
    }
}

/// The newest expiry of these items that is after `certified` and not after `now`.
fn newest_expiry<'a>(
    items: impl Iterator<Item = &'a v1::Item>,
    certified: Micros,
    now: Micros,
) -> Option<Micros> {
    let expiries = items.filter_map(|item| Operation::decode(&item.operation).ok()?.expires_at);
    expiries.filter(|expiry| certified < *expiry && *expiry <= now).max()
}

fn answers(
    mut reader: Reader<ViewStorage>,
    keys: Vec<Bytes>,
    omit_values: bool,
    most: usize,
) -> Result<Vec<v1::KeyAnswer>, Problem> {
    let mut bytes = 0_usize;
    let mut answers = Vec::with_capacity(keys.len());
    for key in keys {
        let answer = reader.get_one_of_many(&key, omit_values)?;
        bytes = bytes.saturating_add(answer.encoded_len());
        if bytes > most {
            let problem = format!("the response is larger than {most} bytes: request fewer keys at once");
            return Err(Reason::AnswerTooLarge.of("keys", problem).into());
        }
        answers.push(answer);
    }
    Ok(answers)
}

/// Whether the items of an answer are to have a time.
fn are_asked(options: Option<&v1::ReadOptions>) -> bool {
    options.is_some_and(|options| options.times)
}

impl Api {
    pub(in crate::api) async fn get_with_time(
        &self,
        request: v1::GetRequest,
        deadline: Deadline,
    ) -> Result<v1::GetResponse, Problem> {
        let ledger = are_asked(request.options.as_ref()).then(|| request.ledger.clone());
        let mut answer = self.answer_get(request, deadline).await?;
        self.add_times(ledger, answer.item.iter_mut()).await?;
        Ok(answer)
    }

    pub(in crate::api) async fn get_many_with_times(
        &self,
        request: v1::GetManyRequest,
        deadline: Deadline,
    ) -> Result<v1::GetManyResponse, Problem> {
        let ledger = are_asked(request.options.as_ref()).then(|| request.ledger.clone());
        let mut answer = self.answer_get_many(request, deadline).await?;
        self.add_times(ledger, answer.answers.iter_mut().filter_map(|answer| answer.item.as_mut())).await?;
        Ok(answer)
    }

    pub(in crate::api) async fn scan_with_times(
        &self,
        request: v1::ScanRequest,
        deadline: Deadline,
    ) -> Result<v1::ScanResponse, Problem> {
        let ledger = are_asked(request.options.as_ref()).then(|| request.ledger.clone());
        let mut answer = self.answer_scan(request, deadline).await?;
        self.add_times(ledger, answer.items.iter_mut()).await?;
        Ok(answer)
    }

    /// Adds the time of each item that was written. `ledger` is `None` if nobody asked.
    async fn add_times<'i>(
        &self,
        ledger: Option<String>,
        items: impl Iterator<Item = &'i mut v1::Item> + Send,
    ) -> Result<(), Problem> {
        let Some(name) = ledger else { return Ok(()) };
        let name = validation::ledger(&name)?;
        // What an answer names is in every later view too, unless the ledger was dropped.
        let view = find(&self.view(), &name)?;
        let (written, indexes): (Vec<_>, Vec<_>) =
            items.filter_map(|item| item.index.map(|index| (item, LogIndex::new(index)))).unzip();
        let times =
            move || indexes.into_iter().map(|index| time_of(&view, index)).collect::<Result<Vec<_>, _>>();
        for (item, time) in written.into_iter().zip(blocking(times).await?) {
            item.time = time.get();
        }
        Ok(())
    }
}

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

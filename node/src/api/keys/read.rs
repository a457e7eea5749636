//! Get and GetMany: what keys hold, or the proof that they hold nothing.
//!
//! Clients judge by certified times whether a value has expired: that of the commit leaf, or of the cosignatures if it
//! is later. Where nobody writes, these stand still. So before a node shows a value that has expired by the agreed time, it
//! has the checkpoint cosigned again ([`Api::prove_expiry`]). It never just leaves the value out: nothing would prove that.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use prost::Message;
use quorate_core::{entry::Operation, position::Micros};
use quorate_proto::{reads::Reader, v1};

use super::storage::{ViewStorage, prover};
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::{Api, Deadline, blocking},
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

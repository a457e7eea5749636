//! Reading keys.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::answer::Reading;
use quorate_core::state_tree::Query;
use quorate_proto::v1;
use quorate_verifier::{self as verify, AsOfIndex, MissingValue};

use crate::error::Error;
use crate::ledger::Ledger;
use crate::options::{ReadLimits, ReadOptions};
use crate::session::{Accepted, Session};
use crate::shared_gets::Group;
use crate::transaction::check_key;
use crate::transcript::no_shortcut;
use crate::transport::Replica;
use crate::values::{Read, Value, Written};

/// A verified read with everything that a receipt needs.
pub(super) struct ProvenGet {
    pub(super) accepted: Accepted,
    pub(super) reading: Reading,
    pub(super) state_proof: Vec<u8>,
}

impl Ledger {
    /// Reads a key.
    ///
    /// Gets with the same options that begin at the same moment share a call, unless
    /// [`ClientBuilder::single_gets`](crate::ClientBuilder::single_gets) is set. Each is as fresh as it would be alone, and
    /// dropping the future of one does not affect the others.
    ///
    /// # Errors
    /// [`Error`]. A key without a value is not an error: [`Read::state`] says why there is none.
    pub async fn get(
        &self,
        key: impl AsRef<[u8]>,
        options: ReadOptions,
    ) -> Result<Read<Option<Value>>, Error> {
        self.record_read(|| Query::Key(key.as_ref().to_vec()));
        if let Some(pinned) = self.pinned()? {
            let keys = vec![Bytes::copy_from_slice(key.as_ref())];
            // Boxed to keep the future of every read small.
            return Ok(Box::pin(pinned.get_many(keys, options)).await?.remove(0));
        }
        let session = self.begin_read(options).await?;
        let request = get_request(&session, key.as_ref(), options)?;
        let state = Arc::clone(&session.state);
        let in_flight = state.gets.begin();
        let start = |group| self.answer_in_background(group, options);
        // A shared call is checked only against the limits of the handle that starts it.
        let shared = match state.shared.settings.share_gets && self.limits == ReadLimits::default() {
            true => in_flight.share(&request.key, options, session.deadline, start).await,
            false => None,
        };
        let got = match shared {
            Some(got) => session.confirm_unrotated().await.and(got),
            None => self.get_alone(session, request, options).await,
        };
        in_flight.end(&got);
        got
    }

    fn answer_in_background(&self, group: Group, options: ReadOptions) {
        // Each get of the group waits for the check of its own handle.
        let ledger = self.single_ledger();
        tokio::spawn(group.answer(move |keys| async move { ledger.get_many(&keys, options).await }));
    }

    async fn get_alone(
        &self,
        session: Session,
        request: v1::GetRequest,
        options: ReadOptions,
    ) -> Result<Read<Option<Value>>, Error> {
        if options.unverified {
            let answered = session.call(&request).await?;
            let erased = session
                .trail_erasures(&answered.replica, MissingValue::in_items(&answered.response.item))
                .await?;
            session.confirm_unrotated().await?;
            let claimed = Read::claimed(answered.response.item, answered.response.size, &erased);
            return session.or_reject(&answered.replica, claimed);
        }
        let proven = self.proven_answer(session, request, options).await?;
        Ok(Read::proven(proven.reading, &proven.accepted.checkpoint.certified))
    }

    /// Reads a key, and returns the proofs too.
    pub(super) async fn proven_get(&self, key: &[u8], options: ReadOptions) -> Result<ProvenGet, Error> {
        self.record_read(|| Query::Key(key.to_vec()));
        let session = self.begin_read(options).await?;
        let request = get_request(&session, key, options)?;
        self.proven_answer(session, request, options).await
    }

    async fn proven_answer(
        &self,
        mut session: Session,
        request: v1::GetRequest,
        options: ReadOptions,
    ) -> Result<ProvenGet, Error> {
        let answered = session.call(&request).await?;
        let (replica, response) = (answered.replica, answered.response);
        let (mut accepted, as_of) =
            self.accept_read(&mut session, &replica, response.checkpoint, options).await?;
        accepted.checkpoint.erased_in_trail =
            session.trail_erasures(&replica, MissingValue::in_items(&response.item)).await?;
        let state_proof = Vec::from(response.state_proof);
        let reading = verify::get(
            &accepted.checkpoint,
            as_of.as_ref(),
            &request.key,
            state_proof.clone(),
            response.item,
        );
        let reading = session.or_reject(&replica, reading)?;
        session.finish(&accepted).await?;
        Ok(ProvenGet { accepted, reading, state_proof })
    }

    /// Accepts the checkpoint of a read if it is fresh enough, and asks for the leaf that the read is as of.
    pub(super) async fn accept_read(
        &self,
        session: &mut Session,
        replica: &Replica,
        checkpoint: Option<v1::CheckpointProof>,
        options: ReadOptions,
    ) -> Result<(Accepted, Option<AsOfIndex>), Error> {
        let accepted = self.accept(session, replica, checkpoint, options.min_cosigners).await?;
        let accepted = session.require_fresh(replica, accepted, options).await?;
        let as_of = session.as_of(&accepted.checkpoint, options.at).await?;
        Ok((accepted, as_of))
    }

    /// Reads several keys, all under one checkpoint. The results are in the order of the keys.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn get_many<K: AsRef<[u8]>>(
        &self,
        keys: &[K],
        options: ReadOptions,
    ) -> Result<Vec<Read<Option<Value>>>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        if let Some(pinned) = self.pinned()? {
            let keys = keys.iter().map(|key| Bytes::copy_from_slice(key.as_ref())).collect();
            return Box::pin(pinned.get_many(keys, options)).await;
        }
        let mut session = self.begin_read(options).await?;
        let request = self.get_many_request(&session, keys, session.read_options(options))?;
        let answered = session.call(&request).await?;
        let (replica, response) = (answered.replica, answered.response);
        let missing = MissingValue::in_items(response.answers.iter().flat_map(|answer| &answer.item));
        let erased = session.trail_erasures(&replica, missing).await?;
        if options.unverified {
            session.confirm_unrotated().await?;
            let size = response.size;
            let each = response.answers.into_iter().map(|answer| Read::claimed(answer.item, size, &erased));
            return session.or_reject(&replica, each.collect::<Result<_, _>>());
        }
        let (mut accepted, as_of) =
            self.accept_read(&mut session, &replica, response.checkpoint, options).await?;
        accepted.checkpoint.erased_in_trail = erased;
        let readings = verify::get_many(&accepted.checkpoint, as_of.as_ref(), keys, response.answers);
        let readings = session.or_reject(&replica, readings)?;
        session.finish(&accepted).await?;
        let certified = &accepted.checkpoint.certified;
        Ok(readings.into_iter().map(|reading| Read::proven(reading, certified)).collect())
    }

    /// Returns the newest write of each key that has a value, without transferring the values.
    ///
    /// The writes are proven. That a value has not been erased or has not expired is the replica's claim, as is the absence of one.
    /// A [`Transcript`](crate::Transcript) holds no claims, so it refuses this call as [too large](Error::is_too_large).
    ///
    /// # Errors
    /// [`Error`].
    pub async fn present_writes<K: AsRef<[u8]>>(
        &self,
        keys: &[K],
        options: ReadOptions,
    ) -> Result<Vec<Option<Written>>, Error> {
        if self.pinned()?.is_some() {
            return Err(no_shortcut());
        }
        if keys.is_empty() || options.unverified || options.at.is_some() {
            let reads = self.get_many(keys, options).await?.into_iter();
            return Ok(reads.map(|read| read.value.and(read.written)).collect());
        }
        let mut session = self.begin_read(options).await?;
        let without_values = v1::ReadOptions { omit_values: true, ..session.read_options(options) };
        let answered = session.call(&self.get_many_request(&session, keys, without_values)?).await?;
        let (replica, response) = (answered.replica, answered.response);
        let (accepted, _) = self.accept_read(&mut session, &replica, response.checkpoint, options).await?;
        let writes = verify::present_writes(&accepted.checkpoint, keys, &response.answers);
        let writes = session.or_reject(&replica, writes)?;
        session.finish(&accepted).await?;
        Ok(writes)
    }

    fn get_many_request<K: AsRef<[u8]>>(
        &self,
        session: &Session,
        keys: &[K],
        options: v1::ReadOptions,
    ) -> Result<v1::GetManyRequest, Error> {
        for (index, key) in keys.iter().enumerate() {
            check_key(|| format!("keys[{index}]"), key.as_ref())?;
            self.record_read(|| Query::Key(key.as_ref().to_vec()));
        }
        Ok(v1::GetManyRequest {
            ledger: session.state.name(),
            keys: keys.iter().map(|key| Bytes::copy_from_slice(key.as_ref())).collect(),
            options: Some(options),
        })
    }
}

fn get_request(session: &Session, key: &[u8], options: ReadOptions) -> Result<v1::GetRequest, Error> {
    check_key(|| "key", key)?;
    Ok(v1::GetRequest {
        ledger: session.state.name(),
        key: Bytes::copy_from_slice(key),
        options: Some(session.read_options(options)),
    })
}

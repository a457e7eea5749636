//! The unverified responses about one ledger. While a transcript is being recorded, those that it lacks are fetched from the cluster.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prost::Message;
use quorate_core::name::LedgerName;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_proto::convert::CheckpointParts;
use quorate_proto::v1;

use super::format::{Kind, Parts, Question, Response, encode, unproven};
use crate::archive::FromArchive;
use crate::error::{Distrust, Error, OrUntrusted as _};
use crate::options::ReadOptions;
use crate::routing::Answered;
use crate::session::{LedgerState, Session};

#[derive(Debug)]
pub(crate) struct Responses {
    pub(crate) ledger: LedgerName,
    parts: Mutex<Parts>,
    source: Option<Source>,
}

#[derive(Debug)]
struct Source {
    state: Arc<LedgerState>,
    /// The size of the point.
    size: TreeSize,
}

impl Source {
    /// Begins a read whose response comes with the proof that its checkpoint extends the point.
    async fn begin(&self, at: LogIndex, options: ReadOptions) -> Result<(Session, v1::ReadOptions), Error> {
        let session = self.state.begin(options.timeout).await?;
        let options = ReadOptions { unverified: false, ..options.linearizable().at(at) };
        let options = v1::ReadOptions { trusted_size: self.size.get(), ..session.read_options(options) };
        Ok((session, options))
    }
}

impl Responses {
    pub(crate) const fn saved(ledger: LedgerName, parts: Parts) -> Self {
        Self { ledger, parts: Mutex::new(parts), source: None }
    }

    /// Starts to record a ledger as of this checkpoint.
    pub(crate) async fn recording(
        state: Arc<LedgerState>,
        point: &CertifiedCheckpoint,
    ) -> Result<Self, Error> {
        let size = point.checkpoint().size;
        let (replica, leaf) =
            state.begin(None).await?.leaf(size.last_index().unwrap_or_default(), size).await?;
        let proof =
            CheckpointParts { note: point.note().to_string(), commit: leaf.proof, consistency: Vec::new() };
        let point = Response::new(size, &v1::CheckpointProof::from(proof), replica.endpoint());
        let parts = Mutex::new(Parts::from([(Question::POINT, point)]));
        Ok(Self { ledger: state.origin.ledger().clone(), parts, source: Some(Source { state, size }) })
    }

    pub(super) fn encode(&self, to: &mut Vec<u8>) {
        let mut parts = self.parts().clone();
        // Of two simultaneous responses to one question, the second leaves only its checkpoint.
        let reads = parts.iter().filter(|(question, _)| question.kind != Kind::Checkpoint);
        let used: BTreeSet<_> = reads.map(|(_, response)| response.size).collect();
        parts.retain(|_, response| used.contains(&response.size));
        encode(self.ledger.as_str(), &parts, to);
    }

    pub(super) fn get(&self, question: &Question) -> Result<Response, Error> {
        let missing = || unproven(format!("it has no proof of {question} in the ledger {}", self.ledger));
        self.parts().get(question).cloned().ok_or_else(missing)
    }

    /// Each key is kept by itself, so a reader need not ask for the keys in the same batches.
    pub(super) async fn fetch_keys(
        &self,
        keys: &[Bytes],
        at: LogIndex,
        options: ReadOptions,
    ) -> Result<(), Error> {
        let Some(source) = &self.source else { return Ok(()) };
        let question = |key: &Bytes| Question::new(Kind::Key, at, key.clone());
        let missing: BTreeSet<Bytes> = keys.iter().filter(|key| !self.has(&question(key))).cloned().collect();
        if missing.is_empty() {
            return Ok(());
        }
        let (session, options) = source.begin(at, options).await?;
        let request = v1::GetManyRequest {
            ledger: self.ledger.to_string(),
            keys: missing.into_iter().collect(),
            options: Some(options),
        };
        let Answered { response, replica } = session.call(&request).await?;
        let size = self.keep_checkpoint(source, &session, response.checkpoint, replica.endpoint()).await?;
        for (key, mut answer) in request.keys.iter().zip(response.answers) {
            // The state proof shows a write that is still the newest, so its transaction would only add a kilobyte.
            if let Some(item) = answer.item.as_mut().filter(|item| item.superseded_by.is_none()) {
                item.written = None;
            }
            self.keep(question(key), Response::new(size, &answer, replica.endpoint()));
        }
        Ok(())
    }

    /// Returns the response to a question. `request` completes it with the ledger and the options, if it has to be sent.
    pub(super) async fn fetch<R: FromArchive<Response: Message>>(
        &self,
        question: Question,
        options: ReadOptions,
        request: impl FnOnce(String, Option<v1::ReadOptions>) -> R,
        take_checkpoint: fn(&mut R::Response) -> Option<v1::CheckpointProof>,
    ) -> Result<Response, Error> {
        if let Some(source) = self.source.as_ref().filter(|_| !self.has(&question)) {
            let (session, options) = source.begin(LogIndex::new(question.at), options).await?;
            let request = request(self.ledger.to_string(), Some(options));
            let Answered { mut response, replica } = session.call(&request).await?;
            let checkpoint = take_checkpoint(&mut response);
            let size = self.keep_checkpoint(source, &session, checkpoint, replica.endpoint()).await?;
            self.keep(question.clone(), Response::new(size, &response, replica.endpoint()));
        }
        self.get(&question)
    }

    pub(super) async fn fetch_leaf(&self, index: LogIndex, size: TreeSize) -> Result<Response, Error> {
        let question = Question::leaf(index, size);
        if let Some(source) = self.source.as_ref().filter(|_| !self.has(&question)) {
            let (replica, leaf) = source.state.begin(None).await?.leaf(index, size).await?;
            let leaf = v1::InclusionProofResponse::from(leaf);
            self.keep(question.clone(), Response::new(size, &leaf, replica.endpoint()));
        }
        self.get(&question)
    }

    /// Returns the size of a response's checkpoint. The signatures of convicted nodes are left out, because a later reader does not
    /// know them.
    async fn keep_checkpoint(
        &self,
        source: &Source,
        session: &Session,
        mut proof: Option<v1::CheckpointProof>,
        from: &Arc<str>,
    ) -> Result<TreeSize, Error> {
        session.replace_convicted(proof.as_mut()).await;
        let proof = proof.ok_or(Distrust::Missing { part: "the checkpoint" }).or_untrusted(from)?;
        let certified = source.state.certify(&proof.note).or_untrusted(from)?;
        let size = certified.checkpoint().size;
        if size != source.size {
            let proof = v1::CheckpointProof { note: certified.note().to_string(), ..proof };
            self.keep(Question::checkpoint(size), Response::new(size, &proof, from));
        }
        Ok(size)
    }

    fn has(&self, question: &Question) -> bool {
        self.parts().contains_key(question)
    }

    /// The first response counts, because another read may have used it already.
    fn keep(&self, question: Question, response: Response) {
        self.parts().entry(question).or_insert(response);
    }

    fn parts(&self) -> MutexGuard<'_, Parts> {
        self.parts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

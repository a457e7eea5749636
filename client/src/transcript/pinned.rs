//! Verifies reads as of one point of a ledger.
//!
//! The point is a checkpoint, and only its own cosignatures date it. A response may be proven under a later checkpoint, so a busy ledger
//! can be recorded too. That checkpoint must extend the point, and nothing that happened after the point shows in a result.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_base::time::clock;
use quorate_core::answer::{Absent, CertifiedState, Proven, Reading};
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::note::SignedNote;
use quorate_core::policy::{CertifiedCheckpoint, PolicyError, Stale};
use quorate_core::position::{LogIndex, Micros, TreeSize};
use quorate_core::proof::consistency;
use quorate_proto::convert::{CheckpointParts, LeafAt};
use quorate_proto::v1;
use quorate_verifier::{self as verify, AnswerCheckpoint, AsOfIndex, HistoryPosition, ScanPosition, Signers};

use super::format::{Kind, Question, Response, unproven};
use super::responses::Responses;
use crate::error::{Distrust, Error, OrUntrusted as _};
use crate::options::ReadOptions;
use crate::values::{HistoryEntry, Read, TransactionId, Value};

/// Each ledger has its own checkpoints, and nodes sign an idle one again only after 10 seconds. Within this limit, a state of one ledger
/// can be combined with a later state of another.
const MAX_SPREAD_S: u64 = 60;

const LATER_ERASURE: Distrust = Distrust::NotAsked { what: "an erasure after the point that is read" };

/// The ledgers of a transcript, whose points are close in time.
#[derive(Debug)]
pub(crate) struct PinnedLedgers(Vec<PinnedLedger>);

#[derive(Debug)]
pub(crate) struct PinnedLedger {
    responses: Responses,
    signers: Signers,
    point: Arc<AnswerCheckpoint>,
    /// The log index of the point's commit leaf.
    last: LogIndex,
    /// When a quorum signed the point, in seconds since the Unix epoch.
    pub(crate) signed_at: u64,
    /// A read as of an index judges expiry by the time of that leaf, which in an idle ledger is long before its cosignatures.
    expired_by: Micros,
    /// The later checkpoints that are proven to extend the point.
    later: Mutex<BTreeMap<TreeSize, Arc<AnswerCheckpoint>>>,
}

/// Makes a caller fall back to the reads that a shortcut would have replaced.
pub(crate) fn no_shortcut() -> Error {
    Error::too_large("a transcript has only the proofs of what is needed")
}

impl PinnedLedgers {
    pub(crate) fn new(mut ledgers: Vec<PinnedLedger>) -> Result<Self, Error> {
        let times = ledgers.iter().map(|it| it.signed_at);
        let spread = times.clone().max().unwrap_or(0) - times.min().unwrap_or(0);
        if spread > MAX_SPREAD_S {
            let message =
                format!("its ledgers were cosigned {spread} s apart, and the limit is {MAX_SPREAD_S} s");
            return Err(unproven(message));
        }
        let newest = ledgers.iter().map(|it| it.expired_by).max().unwrap_or_default();
        ledgers.iter_mut().for_each(|it| it.expired_by = newest);
        Ok(Self(ledgers))
    }

    pub(crate) fn all(&self) -> &[PinnedLedger] {
        &self.0
    }

    pub(crate) fn get(&self, name: &str) -> Result<&PinnedLedger, Error> {
        // It would disclose the logins of everybody. A gate without it counts doubtful approvals as one.
        if name == LedgerName::AUDIT {
            return Err(Error::denied("not_permitted", "a transcript never includes the audit trail"));
        }
        let found = self.0.iter().find(|it| it.name().as_str() == name);
        found.ok_or_else(|| unproven(format!("it has no proofs about the ledger {name}")))
    }
}

impl PinnedLedger {
    pub(crate) fn new(
        cluster: &ClusterOrigin,
        signers: Signers,
        responses: Responses,
    ) -> Result<Self, Error> {
        let response = responses.get(&Question::POINT)?;
        let origin = cluster.ledger(&responses.ledger);
        let (point, _, signed_at) = certify(&signers, origin.as_str(), &response)?;
        let state = CertifiedState::verify((*point.certified).clone(), &point.commit);
        let expired_by = state.or_untrusted(&response.from)?.time();
        let last = point.certified.checkpoint().size.last_index().unwrap_or_default();
        Ok(Self {
            responses,
            signers,
            point: Arc::new(point),
            last,
            signed_at,
            expired_by,
            later: Mutex::default(),
        })
    }

    pub(crate) const fn name(&self) -> &LedgerName {
        &self.responses.ledger
    }

    pub(crate) fn checkpoint(&self) -> &Arc<CertifiedCheckpoint> {
        &self.point.certified
    }

    pub(crate) fn check_age(&self, limit: Duration) -> Result<(), Stale> {
        self.signers.check_age(self.checkpoint(), clock::now().as_secs(), limit.as_secs())
    }

    pub(crate) fn encode(&self, to: &mut Vec<u8>) {
        self.responses.encode(to);
    }

    /// The log index that a read with these options is as of.
    pub(crate) fn index(&self, options: ReadOptions) -> Result<LogIndex, Error> {
        match options.at.unwrap_or(self.last) {
            at if at <= self.last => Ok(at),
            at => Err(unproven(format!("log index {at} is after its point in the ledger {}", self.name()))),
        }
    }

    pub(crate) async fn get_many(
        &self,
        keys: Vec<Bytes>,
        options: ReadOptions,
    ) -> Result<Vec<Read<Option<Value>>>, Error> {
        let at = self.index(options)?;
        self.responses.fetch_keys(&keys, at, options).await?;
        let mut reads = Vec::with_capacity(keys.len());
        for key in keys {
            let response = self.responses.get(&Question::new(Kind::Key, at, key.clone()))?;
            let v1::KeyAnswer { state_proof, item } = response.decode()?;
            let (checkpoint, as_of) = self.as_of(at, response.size).await?;
            let reading = verify::get(&checkpoint, Some(&as_of), &key, state_proof.into(), item);
            let reading = reading.and_then(|it| self.settle(it, at)).or_untrusted(&response.from)?;
            reads.push(Read::proven(reading, self.checkpoint()));
        }
        Ok(reads)
    }

    /// Returns a page and the token of the next. `request` has neither the ledger nor the options.
    pub(crate) async fn scan(
        &self,
        request: v1::ScanRequest,
        position: &mut ScanPosition,
        options: ReadOptions,
    ) -> Result<(Vec<Reading>, Bytes), Error> {
        let at = self.index(options)?;
        let question =
            Question::new(Kind::Scan, at, v1::ScanRequest { limit: 0, ..request.clone() }.encode_to_vec());
        let complete = |ledger, options| v1::ScanRequest { ledger, options, ..request };
        let response = self.responses.fetch(question, options, complete, |it| it.checkpoint.take()).await?;
        let page: v1::ScanResponse = response.decode()?;
        let token = page.next_page_token.clone();
        let (checkpoint, as_of) = self.as_of(at, response.size).await?;
        let readings =
            verify::scan(&checkpoint, Some(&as_of), position, page).or_untrusted(&response.from)?;
        let readings: Result<Vec<_>, _> = readings.into_iter().map(|it| self.settle(it, at)).collect();
        Ok((readings.or_untrusted(&response.from)?, token))
    }

    /// Like [`Self::scan`], for the history of a key.
    pub(crate) async fn history(
        &self,
        request: v1::HistoryRequest,
        position: &mut HistoryPosition,
        options: ReadOptions,
    ) -> Result<(Vec<HistoryEntry>, Bytes), Error> {
        let at = self.index(options)?;
        let subject = v1::HistoryRequest { limit: 0, ..request.clone() }.encode_to_vec();
        let question = Question::new(Kind::History, at, subject);
        let complete = |ledger, options| v1::HistoryRequest { ledger, options, ..request };
        let response = self.responses.fetch(question, options, complete, |it| it.checkpoint.take()).await?;
        let page: v1::HistoryResponse = response.decode()?;
        let token = page.next_page_token.clone();
        let (checkpoint, as_of) = self.as_of(at, response.size).await?;
        let entries =
            verify::history(&checkpoint, Some(&as_of), position, page).or_untrusted(&response.from)?;
        if entries.iter().any(|it| it.erased_at.is_some_and(|erased| erased > self.last)) {
            return Err(Error::untrusted(&response.from, LATER_ERASURE));
        }
        Ok((entries, token))
    }

    pub(crate) async fn transaction(
        &self,
        index: LogIndex,
        contents: bool,
        options: ReadOptions,
    ) -> Result<Proven, Error> {
        let question =
            Question::new(Kind::Transaction, self.index(options.at(index))?, vec![u8::from(contents)]);
        let which = Some(v1::get_transaction_request::Which::Index(index.get()));
        let request = |ledger, options| v1::GetTransactionRequest { ledger, which, options, contents };
        let response = self.responses.fetch(question, options, request, |it| it.checkpoint.take()).await?;
        let v1::GetTransactionResponse { transaction, .. } = response.decode()?;
        let checkpoint = self.checkpoint_of(response.size)?;
        let transaction = transaction.ok_or(Distrust::Missing { part: "the transaction" });
        let id = TransactionId::Index(index);
        let proven = transaction.and_then(|it| verify::get_transaction(&checkpoint, &id, None, it));
        Ok(proven.or_untrusted(&response.from)?.0)
    }

    /// Makes a reading show neither a value that had expired when the point was signed, nor an erasure after the point.
    fn settle(&self, reading: Reading, at: LogIndex) -> Result<Reading, Distrust> {
        match (&reading, reading.write()) {
            (Reading::Erased(erased), _) if erased.at() > self.last => Err(LATER_ERASURE),
            (_, Some(write)) if at == self.last && write.operation().is_expired_at(self.expired_by) => {
                Ok(Reading::Absent(Absent::Expired(write.clone())))
            }
            _ => Ok(reading),
        }
    }

    /// The checkpoint of a response, and the leaf that its read is as of. That leaf is verified with the response.
    async fn as_of(
        &self,
        index: LogIndex,
        size: TreeSize,
    ) -> Result<(Arc<AnswerCheckpoint>, AsOfIndex), Error> {
        let checkpoint = self.checkpoint_of(size)?;
        if size.last_index() == Some(index) {
            return Ok((checkpoint, AsOfIndex { index, leaf: None }));
        }
        let response = self.responses.fetch_leaf(index, size).await?;
        let leaf = LeafAt::try_from(response.decode::<v1::InclusionProofResponse>()?);
        Ok((checkpoint, AsOfIndex { index, leaf: Some(leaf.or_untrusted(&response.from)?.proof) }))
    }

    fn checkpoint_of(&self, size: TreeSize) -> Result<Arc<AnswerCheckpoint>, Error> {
        let point = self.checkpoint().checkpoint();
        if size == point.size {
            return Ok(Arc::clone(&self.point));
        }
        let mut later = self.later.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = later.get(&size) {
            return Ok(Arc::clone(known));
        }
        let response = self.responses.get(&Question::checkpoint(size))?;
        let (checkpoint, parts, _) = certify(&self.signers, &point.origin, &response)?;
        let new = checkpoint.certified.checkpoint();
        if new.size != size || size < point.size {
            let what = Distrust::NotAsked { what: "a checkpoint before the point, or of another size" };
            return Err(Error::untrusted(&response.from, what));
        }
        consistency::verify(point.size, &point.root, size, &new.root, &parts.consistency)
            .or_untrusted(&response.from)?;
        Ok(Arc::clone(later.entry(size).or_insert(Arc::new(checkpoint))))
    }
}

/// Verifies the signatures of a checkpoint, and returns it with its time. One that only an anchor vouches for has none.
fn certify(
    signers: &Signers,
    origin: &str,
    response: &Response,
) -> Result<(AnswerCheckpoint, CheckpointParts, u64), Error> {
    let from = &response.from;
    let parts = CheckpointParts::try_from(response.decode::<v1::CheckpointProof>()?).or_untrusted(from)?;
    let note = SignedNote::parse(&parts.note).map_err(PolicyError::from).or_untrusted(from)?;
    if note.checkpoint().origin != origin {
        let (wanted, got) = (origin.to_owned(), note.checkpoint().origin.clone());
        return Err(Error::untrusted(from, Distrust::OtherLedger { wanted, got }));
    }
    let certified = signers.certify(note).or_untrusted(from)?;
    let undated = Distrust::Missing { part: "a quorum of cosignatures that dates its checkpoint" };
    let time = certified.kth_newest_time().ok_or(undated).or_untrusted(from)?;
    Ok((AnswerCheckpoint::new(Arc::new(certified), parts.commit.clone()), parts, time))
}

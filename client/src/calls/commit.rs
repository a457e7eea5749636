//! Committing transactions.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::time::clock;
use quorate_core::answer::{AnswerError, SentRequest, TransactionProof};
use quorate_core::authorship::{AuthorKey, Statement, hash_preconditions, request_digest, writes_subject};
use quorate_core::batch::{self, Nonce};
use quorate_core::entry::{Salt, request_id};
use quorate_core::hash::Hash;
use quorate_core::name::LedgerName;
use quorate_core::position::{LogIndex, Micros, TreeSize};
use quorate_proto::v1;
use quorate_verifier::{self as verify, RebuiltCommit};

use crate::credentials::unusable;
use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::options::CheckpointOptions;
use crate::routing::Answered;
use crate::session::{Accepted, Session};
use crate::transaction::{Transaction, Wait, Write, encoded_attributes, sent_operations};
use crate::transport::{Signed, StreamableCommit};
use crate::values::{Committed, TransactionId};

/// The cluster recognises a repeated request for at least this long, unless the caller sets another time: enough for a
/// person to repeat it by hand.
const MIN_KNOWN: Duration = Duration::from_secs(60);
/// The longest time: what a cluster allows by default, less a minute in case the clocks differ.
const MAX_KNOWN: Duration = Duration::from_secs(14 * 60);

/// What was sent, in the form that the answer is compared with.
struct Sent<'a> {
    transaction: &'a Transaction,
    attributes: Vec<Vec<u8>>,
    idempotency_key: Vec<u8>,
    act_as: Option<&'a str>,
    not_after: Micros,
}

impl Ledger {
    /// Commits a transaction. It is executed exactly once, however often the client has to send it.
    ///
    /// The client verifies the answer: it rebuilds the leaf from what was sent, and proves that it is in the log under
    /// a checkpoint that satisfies the policy. With [`Wait::Committed`], nothing is proven.
    ///
    /// A client with a key signs the transaction, so that no node can forge a write in its name.
    ///
    /// Small commits that are in flight at the same time share a stream, unless
    /// [`ClientBuilder::single_commits`](crate::ClientBuilder::single_commits) is set. They remain separate
    /// transactions, each with its own outcome and receipt. None waits for another, and dropping the future of one does
    /// not affect the others.
    ///
    /// If the trust store fails after the transaction is proven, the call succeeds with a
    /// [warning](crate::ClientBuilder::on_warning). Later calls on this ledger, and [`Client::flush`](crate::Client::flush), then
    /// fail until the checkpoint can be stored.
    ///
    /// # Errors
    /// [`Error::Unavailable`] says whether the transaction may have been executed. It is safe to repeat if you have set
    /// its [idempotency key](Transaction::idempotency_key), as long as the client's identity belongs to the same principal.
    /// After [`Error::Rejected`], [`Error::Frozen`], [`Error::TrustStore`] and
    /// [`Error::IdempotencyKeyReused`], nothing was written. [`Error::Untrusted`] if the answer failed verification.
    pub async fn commit(&self, transaction: Transaction) -> Result<Committed, Error> {
        // The nodes refuse writes to a rotated ledger. One that they have accepted must not fail because a rotation follows it.
        self.single_ledger().commit_here(transaction).await
    }

    async fn commit_here(&self, mut transaction: Transaction) -> Result<Committed, Error> {
        let (idempotency_key, nonce) = transaction.prepare()?;
        let mut session = self.begin_write(&transaction).await?;
        let timeout = transaction.timeout.unwrap_or(session.state.shared.settings.timeout);
        let window = session.state.shared.settings.idempotency_window;
        let known_for = timeout.saturating_mul(2).max(window).clamp(MIN_KNOWN, MAX_KNOWN);
        let sent = Sent {
            attributes: encoded_attributes(&transaction.writes),
            not_after: transaction.not_after.unwrap_or_else(|| clock::from_now(known_for)),
            transaction: &transaction,
            idempotency_key,
            act_as: self.act_as(),
        };
        let request = sent.signed(&session, &nonce).await?;
        let streamed = session.state.shared.settings.stream_commits && !transaction.erases();
        let answered = match streamed {
            true => session.call(&StreamableCommit(Arc::new(request))).await,
            false => session.call(&request).await,
        };
        let answered = match answered {
            // Boxed, so that the future of an ordinary write stays small.
            Err(refusal) if refusal.needs_signature() => {
                Box::pin(sent.repeat_signed(&session, refusal)).await?
            }
            answered => answered?,
        };
        session.limits.follows_change = true;
        let committed =
            self.verify_commit(&mut session, &sent, answered).await.map_err(Error::after_change)?;
        self.record_commit(committed.index);
        Ok(committed)
    }

    /// The principal that the client has chosen. A login announces its key in `_system` before it has any.
    pub(super) fn act_as(&self) -> Option<&str> {
        self.client().shared.settings.act_as.as_deref().filter(|_| self.name() != LedgerName::SYSTEM)
    }

    /// Begins a write. If no checkpoint is trusted yet, it asks for one first. So a policy that does not fit this
    /// cluster is noticed before anything is written.
    async fn begin_write(&self, transaction: &Transaction) -> Result<Session, Error> {
        let session = self.begin(transaction.timeout).await?;
        // Otherwise a client could write for ever without protection against a rollback.
        if session.state.has_unstored() {
            Box::pin(session.state.flush()).await?;
        }
        if transaction.wait == Wait::Committed || session.trusted_size().is_some() {
            return Ok(session);
        }
        let deadline = session.deadline;
        let (first, accepted) =
            Box::pin(self.accepted_checkpoint_for(session, CheckpointOptions::latest())).await?;
        first.finish(&accepted).await?;
        let mut session = self.begin(transaction.timeout).await?;
        session.deadline = deadline;
        Ok(session)
    }

    async fn verify_commit(
        &self,
        session: &mut Session,
        sent: &Sent<'_>,
        answered: Answered<v1::CommitResponse>,
    ) -> Result<Committed, Error> {
        let Answered { response, replica } = answered;
        let accepted = match sent.transaction.wait {
            Wait::Certified => Some(
                self.accept(session, &replica, response.checkpoint, sent.transaction.min_cosigners).await?,
            ),
            Wait::Committed => None,
        };
        let proof = session.or_reject(&replica, transaction_proof(response.transaction))?;
        let settings = &session.state.shared.settings;
        // A request that is known may first have been sent without a key, but never by another principal.
        let was_sent_without_key = response.known && verify::claims_no_author(&proof);
        let signed_as =
            session.identity.author.as_ref().filter(|_| !was_sent_without_key).map(|(name, _)| name);
        let author = sent.act_as.or(settings.author.as_ref().or(signed_as).map(String::as_str));
        let rebuilt = match verify::rebuild(&sent.request(author, response.known, &[]), &proof) {
            Err(Distrust::Answer(AnswerError::KeyReused { index })) => {
                if let Some(accepted) = &accepted {
                    let in_log = verify::prove_leaf(&proof, &accepted.checkpoint.certified);
                    session.or_reject(&replica, in_log)?;
                }
                let salts = Box::pin(self.salts_of_same_request(sent, index)).await?;
                verify::rebuild(&sent.request(author, response.known, &salts), &proof)
            }
            rebuilt => rebuilt,
        };
        let rebuilt = session.or_reject(&replica, rebuilt)?;
        let committed = committed(rebuilt, accepted.as_ref(), response.known);
        let committed = session.or_reject(&replica, committed.map_err(Distrust::from))?;
        if let Some(accepted) = &accepted {
            session.finish(accepted).await?;
        }
        Ok(committed)
    }

    /// The idempotency key was used before, with other salts. Returns the salts of that time if the request was the
    /// same, made by a caller who did not keep them.
    async fn salts_of_same_request(
        &self,
        sent: &Sent<'_>,
        index: LogIndex,
    ) -> Result<Vec<Option<Salt>>, Error> {
        let (_, proven, _) =
            self.after_change().proven_transaction(&TransactionId::Index(index), true, None).await?;
        let reused = Error::IdempotencyKeyReused { index };
        let Ok(included) = proven.transaction(index) else {
            return Err(reused);
        };
        let contents =
            verify::same_request_as(&sent.request(None, true, &[]).operations, included).ok_or(reused)?;
        Ok(contents.into_iter().map(|contents| contents.map(|contents| contents.salt)).collect())
    }
}

impl Sent<'_> {
    /// The request, with a signature if the client has a key. The cluster ignores one that it does not need.
    async fn signed(&self, session: &Session, nonce: &Nonce) -> Result<v1::CommitRequest, Error> {
        let mut request = self.to_wire(session);
        if let Some((author, key)) = &session.identity.author {
            request.signature = self.signature_of_signing_key(session, author, key)?;
        } else if let Some(batches) = &session.identity.batches {
            let leaf = batch::leaf(nonce, &session.state.origin, &self.subject());
            let signature = batches.sign(leaf, nonce).await;
            request.author_signature = Some(signature.map_err(|error| unusable("client key", error))?);
        }
        Ok(request)
    }

    fn subject(&self) -> Hash {
        let request =
            request_digest(&hash_preconditions(&self.transaction.preconditions), &self.idempotency_key);
        let writes: Vec<_> = self.transaction.writes.iter().map(Write::signed).collect();
        writes_subject(&request, self.not_after, &writes)
    }

    fn signature_of_signing_key(
        &self,
        session: &Session,
        author: &str,
        key: &AuthorKey,
    ) -> Result<Bytes, Error> {
        let request_id = request_id(author, &self.idempotency_key);
        let statement = Statement {
            origin: session.state.origin.clone(),
            author,
            request_id: request_id.map_err(|error| Error::invalid("idempotency_key", error.to_string()))?,
            not_after: self.not_after,
            preconditions: hash_preconditions(&self.transaction.preconditions),
            writes: self.transaction.writes.iter().map(Write::signed).collect(),
        };
        Ok(Bytes::copy_from_slice(&key.sign(&statement)))
    }

    /// Repeats a request whose signature the leader has ignored but needs: an erasure or a change of a sealed key in a cluster without
    /// signed writes or access control, or a write that raced the upgrade step. The idempotency key stays the same.
    async fn repeat_signed(
        &self,
        session: &Session,
        refusal: Error,
    ) -> Result<Answered<v1::CommitResponse>, Error> {
        let signature = session
            .identity
            .sign(&session.state.origin, clock::now(), &self.subject())
            .map_err(|_| refusal)?;
        session.call(&Signed { request: self.to_wire(session), signature }).await
    }

    fn to_wire(&self, session: &Session) -> v1::CommitRequest {
        let transaction = self.transaction;
        let wait = match transaction.wait {
            Wait::Certified => v1::Wait::Certified,
            Wait::Committed => v1::Wait::Committed,
        };
        let (witnesses, min_witnesses) = session.state.outside_witnesses();
        let mut preconditions = transaction.preconditions_to_wire();
        preconditions.extend(self.act_as.map(|principal| v1::Precondition::acting_as(principal.to_owned())));
        v1::CommitRequest {
            ledger: session.state.name(),
            idempotency_key: self.idempotency_key.clone().into(),
            not_after: self.not_after.get(),
            writes: transaction.writes_to_wire(),
            preconditions,
            wait: wait.into(),
            trusted_size: session.trusted_size().map_or(0, TreeSize::get),
            min_cosigners: session.state.min_cosigners(transaction.min_cosigners),
            witnesses,
            min_witnesses,
            ..v1::CommitRequest::default()
        }
    }

    /// The request that the leaf is rebuilt from. `salts` take the place of those that were sent. If the request was
    /// known already, its leaf has the `not_after` that was sent the first time.
    fn request<'a>(
        &'a self,
        author: Option<&'a str>,
        known: bool,
        salts: &[Option<Salt>],
    ) -> SentRequest<'a> {
        SentRequest {
            author,
            idempotency_key: &self.idempotency_key,
            not_after: (!known).then_some(self.not_after),
            operations: sent_operations(&self.transaction.writes, &self.attributes, salts),
        }
    }
}

fn transaction_proof(transaction: Option<v1::Transaction>) -> Result<TransactionProof, Distrust> {
    let transaction = transaction.ok_or(Distrust::Missing { part: "the transaction" })?;
    Ok(TransactionProof::try_from(transaction).map_err(|error| error.within("transaction"))?)
}

/// The result for the caller. It is proven if there is a checkpoint.
fn committed(
    rebuilt: RebuiltCommit,
    accepted: Option<&Accepted>,
    known: bool,
) -> Result<Committed, AnswerError> {
    let transaction = rebuilt.transaction();
    let index = transaction.index();
    let least = index.size_through().unwrap_or_default();
    let mut committed = Committed {
        index,
        size: least,
        time: transaction.leaf().time,
        revisions: transaction.operations().iter().map(|operation| operation.revision).collect(),
        checkpoint: None,
        known,
        proof: None,
    };
    if let Some(accepted) = accepted {
        let certified = &accepted.checkpoint.certified;
        rebuilt.prove(certified)?;
        committed.size = certified.checkpoint().size;
        committed.checkpoint = Some(Arc::clone(certified));
        committed.proof = Some(Arc::new(rebuilt));
    }
    Ok(committed)
}

//! Commit: one transaction, exactly once.
//!
//! The request is validated, completed (author, meta, stamp, and salts where the client sent none) and sequenced.
//! Its outcome is what the block says, on every replica; the response is made from the state after that
//! block. If the response is lost, or certification takes longer than the caller waits, a retry with the same
//! idempotency key returns it again.
//!
//! A request whose idempotency key is known must ask for what was committed under that key.
//!
//! Contract: keys, values, attributes and expiry are compared, in the order of the writes. Salts are not: a program that was
//! started again draws new ones, and without the salt the digests in the log compare nothing. So values are compared where
//! they are stored, expired ones too. Of an erased value only the length is left. Preconditions are not in the log.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::{
    answer::{Contents, Meta, RevealedOperation, TransactionProof},
    entry::{OpKind, Operation, Salt},
    name::LedgerName,
    position::{LogIndex, Micros, TreeSize},
};
use quorate_ledger::{
    block::{self, Write},
    hardening,
    outcome::{Committed, RequestOutcome},
};
use quorate_proto::v1;

use super::salts::draw;
use crate::{
    api::{
        admin::actions::Action,
        auth::caller::Caller,
        errors::{Problem, Reason, key_reused},
        interface::{Api, Deadline, blocking, check_size},
        log::proofs::{self, misplaced},
        validation::{CheckedCommit, CheckpointOptions, WriteLimits},
    },
    signer::Requirement,
    store::state::{LedgerView, StoredContent},
};

/// What the response needs from a submitted request.
struct Sent {
    meta: Meta,
    /// The salts drawn here, by operation; `None` where the client sent one or the operation has none.
    drawn: Vec<Option<Salt>>,
    /// To compare with what a known request did; `None` if the caller does that.
    writes: Option<Vec<block::Write>>,
}

impl Api {
    /// `caller_compares`: whether the caller notices by itself that its idempotency key belongs to another request.
    pub(in crate::api) async fn answer_commit(
        &self,
        request: v1::CommitRequest,
        deadline: Deadline,
        caller: Caller,
        caller_compares: bool,
    ) -> Result<v1::CommitResponse, Problem> {
        let has_signature = request.author_signature.is_some() || caller.admin_signature.is_some();
        // The rare paths are boxed, so that the future of an ordinary write stays small.
        let caller = match has_signature && caller.chain.is_some() {
            true => Box::pin(self.log_in_certificate(caller)).await?,
            false => caller,
        };
        match Action::erase(&request) {
            None => self.write(request, deadline, &caller, caller_compares).await,
            // The client repeats the request with a signature, and only that attempt belongs in the audit trail.
            Some(_) if self.lacks_signature_to_erase(&request, &caller) => {
                Err(hardening::unsigned_erasure().into())
            }
            Some(erase) => {
                Box::pin(self.recorded(
                    erase,
                    &caller,
                    self.write(request, deadline, &caller, caller_compares),
                ))
                .await
            }
        }
    }

    fn lacks_signature_to_erase(&self, request: &v1::CommitRequest, caller: &Caller) -> bool {
        let is_signed_by_author = request.author_signature.is_some()
            && caller.is_proven()
            && self.view().cluster().access.has_signed_writes();
        self.is_hardened()
            && request.signature.is_empty()
            && caller.admin_signature.is_none()
            && !is_signed_by_author
    }

    async fn write(
        &self,
        request: v1::CommitRequest,
        deadline: Deadline,
        caller: &Caller,
        caller_compares: bool,
    ) -> Result<v1::CommitResponse, Problem> {
        let limits = WriteLimits { value_len: self.view().cluster().settings.max_value_len };
        let mut checked = CheckedCommit::new(request, limits)?;
        if checked.ledger.is_registry() {
            self.admit_announcement(caller)?;
        }
        self.check_not_dropped(&checked.ledger)?;
        self.check_duty_to_sign(&checked.ledger, caller)?;
        self.check_cosigners(&checked.need, "min_cosigners")?;
        if checked.trusted > TreeSize::ZERO || self.is_bootstrapping() {
            self.find(&checked.ledger, |ledger| check_size(ledger, checked.trusted, "trusted_size")).await?;
        }
        self.check_space()?;
        let drawn = draw_missing(&mut checked.writes)?;
        let writes = (!caller_compares).then(|| checked.writes.clone());
        let wanted = CheckpointOptions { trusted: checked.trusted, need: checked.need };
        let once = (checked.idempotency_key, checked.not_after);
        let mut request =
            self.completed(&checked.ledger, once, checked.writes, checked.preconditions, caller)?;
        let is_signed = self.add_signature(&mut request, &checked.ledger, checked.signature, caller)?;
        let mut sent = Sent { meta: meta_of(&request), drawn, writes };
        if checked.certified {
            self.backend().pause_batching();
        }
        let reserved = self.charge_write(&request, &checked.ledger, &caller.name).await?;
        let outcome = match self.admit_marks(&mut request, &mut sent.meta, &checked.ledger, is_signed).await?
        {
            Some(outcome) => outcome,
            None => self.backend().submit(request, deadline.remaining()).await?,
        };
        drop(reserved);
        let ledger = || self.written_to(&checked.ledger);
        let (ledger, transaction, size, known) = match outcome {
            RequestOutcome::Rejected(rejection) => return Err(rejection.into()),
            RequestOutcome::Committed(committed) => {
                let size = committed.size;
                (ledger()?, fresh(committed, sent)?, size, false)
            }
            RequestOutcome::Known { index } => {
                let ledger = ledger()?;
                if let Some(writes) = sent.writes.take() {
                    check_same_request(&ledger, index, writes).await?;
                }
                let transaction = known(&ledger, index, &sent)?;
                let size = self.size_for_known(&ledger, index, wanted.need)?;
                (ledger, transaction, size, true)
            }
        };
        if !checked.certified {
            let transaction = Some(transaction.into());
            return Ok(v1::CommitResponse { transaction, checkpoint: None, known });
        }
        self.certify(&ledger, transaction, size, wanted, &deadline, known).await
    }

    /// The ledger in which a request was committed.
    fn written_to(&self, name: &LedgerName) -> Result<Arc<LedgerView>, Problem> {
        let ledger = self.view().ledger(name).cloned();
        let ledger = ledger
            .ok_or_else(|| misplaced(LogIndex::default(), "a ledger that was written to is missing"))?;
        match ledger.dropped() {
            None => Ok(ledger),
            Some(dropped) => Err(Reason::NotCertified.refuse(format!("committed, but {dropped}")).into()),
        }
    }

    /// The size under which to prove a transaction that was committed before: the newest with the required cosignatures if
    /// it covers the transaction and is of this epoch, or else the head.
    ///
    /// The checkpoint of its own block would not do. Its signatures may be lost in a crash, or be those of members that were
    /// replaced since, which the client no longer believes.
    fn size_for_known(
        &self,
        ledger: &LedgerView,
        index: LogIndex,
        need: Requirement,
    ) -> Result<TreeSize, Problem> {
        let signed = self.backend().newest_meeting(&ledger.head().name, need);
        let epoch = self.view().cluster().epoch;
        let fits =
            signed.contains(index) && ledger.commit_leaf(signed)?.is_some_and(|leaf| leaf.epoch == epoch);
        Ok(if fits { signed } else { ledger.size() })
    }

    /// Waits until the checkpoint at `covering`, or a newer one, is certified.
    async fn certify(
        &self,
        ledger: &Arc<LedgerView>,
        mut transaction: TransactionProof,
        covering: TreeSize,
        wanted: CheckpointOptions,
        deadline: &Deadline,
        known: bool,
    ) -> Result<v1::CommitResponse, Problem> {
        let index = transaction.index;
        let checkpoint = async {
            let (ledger, size) = self.covering(ledger, covering, wanted.need, deadline).await?;
            transaction.path = proofs::path(&ledger, index, size)?;
            self.checkpoint_proof(&ledger, size, wanted, deadline).await
        };
        let checkpoint = checkpoint.await.map_err(|problem| match problem {
            Problem::Refused(status) => {
                let text = status.message();
                let advice = "ask again with the same idempotency key";
                Reason::NotCertified
                    .refuse(format!("committed at log index {index}, but {text}; {advice}"))
                    .into()
            }
            other @ (Problem::Outdated | Problem::Fault(_)) => other,
        })?;
        Ok(v1::CommitResponse {
            transaction: Some(transaction.into()),
            checkpoint: Some(checkpoint.into()),
            known,
        })
    }

    /// The size under which to prove a transaction covered by the checkpoint at `covering`, and a view
    /// that contains it.
    async fn covering(
        &self,
        ledger: &Arc<LedgerView>,
        covering: TreeSize,
        need: Requirement,
        deadline: &Deadline,
    ) -> Result<(Arc<LedgerView>, TreeSize), Problem> {
        if need.names_witnesses() {
            let reached =
                self.backend().reach(Arc::clone(ledger), covering, need, deadline.patience()).await?;
            return Ok((reached.view, reached.size));
        }
        let certified = self.backend().certified_size(&ledger.head().name);
        let size = if certified > covering && certified <= ledger.size() { certified } else { covering };
        Ok((Arc::clone(ledger), size))
    }
}

fn meta_of(request: &block::Request) -> Meta {
    Meta { salt: Salt::try_from(&*request.meta_salt).unwrap_or_default(), bytes: request.meta.to_vec() }
}

/// Draws a salt for each put that came without one.
fn draw_missing(writes: &mut [block::Write]) -> Result<Vec<Option<Salt>>, Problem> {
    let draw_one = |write: &mut block::Write| {
        let Some(put) = write.put.as_mut().filter(|put| put.salt.is_empty()) else {
            return Ok(None);
        };
        let salt = draw()?;
        put.salt = Bytes::copy_from_slice(&salt);
        Ok(Some(salt))
    };
    writes.iter_mut().map(draw_one).collect()
}

/// The transaction of a request that was just committed.
fn fresh(committed: Committed, sent: Sent) -> Result<TransactionProof, Problem> {
    let Committed { index, leaf, operations, .. } = committed;
    let revealed = operations.into_iter().zip(sent.drawn).zip(0_u32..);
    let operations = revealed.map(|((operation, salt), position)| RevealedOperation {
        operation: operation.to_vec(),
        position,
        path: Vec::new(),
        contents: salt.map(only_salt),
    });
    let operations = operations.collect();
    Ok(TransactionProof { index, leaf, path: Vec::new(), operations, meta: Some(sent.meta) })
}

/// The transaction that this request committed the first time.
fn known(ledger: &Arc<LedgerView>, index: LogIndex, sent: &Sent) -> Result<TransactionProof, Problem> {
    let gone = || misplaced(index, "the transaction of a known request has to be here");
    let mut transaction = proofs::transaction(ledger, index)?.ok_or_else(gone)?;
    for (shown, drawn) in transaction.operations.iter_mut().zip(&sent.drawn) {
        let position = u16::try_from(shown.position).map_err(|error| misplaced(index, error))?;
        if drawn.is_some()
            && let StoredContent::Present(content) = ledger.content(index, position)?
        {
            shown.contents = Some(only_salt(proofs::contents(content, index)?.salt));
        }
    }
    Ok(transaction)
}

/// The only part of the contents that the client does not have yet: a salt drawn here.
fn only_salt(salt: Salt) -> Contents {
    Contents { salt, ..Contents::default() }
}

/// Refuses writes that are not those of the transaction at `index`.
async fn check_same_request(
    ledger: &Arc<LedgerView>,
    index: LogIndex,
    writes: Vec<Write>,
) -> Result<(), Problem> {
    let view = Arc::clone(ledger);
    match blocking(move || is_same(&view, index, &writes)).await? {
        true => Ok(()),
        false => Err(key_reused(index).into()),
    }
}

fn is_same(ledger: &LedgerView, index: LogIndex, writes: &[Write]) -> Result<bool, Problem> {
    let gone = || misplaced(index, "the transaction of a known request has to be here");
    let operations = ledger.record(index)?.ok_or_else(gone)?.operations;
    if operations.len() != writes.len() {
        return Ok(false);
    }
    let contents = ledger.contents(index)?.ok_or_else(gone)?.operations;
    for ((write, operation), content) in writes.iter().zip(&operations).zip(&contents) {
        let operation = Operation::decode(operation).map_err(|error| misplaced(index, error))?;
        if !did(&operation, content, write) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether an operation did what a write asks for.
fn did(operation: &Operation, content: &StoredContent, write: &Write) -> bool {
    let Some(put) = &write.put else {
        let kind = if write.erase.is_some() { OpKind::Erase } else { OpKind::Delete };
        let names_it = write.erase.is_none_or(|revision| operation.revision.get() == revision);
        return operation.kind == kind && operation.key == write.key && names_it;
    };
    operation.kind == OpKind::Put
        && operation.key == write.key
        && operation.expires_at.map_or(0, Micros::get) == put.expires_at
        && match content {
            StoredContent::Present(content) => {
                content.value == put.value && content.attributes == put.attributes
            }
            StoredContent::Erased { .. } | StoredContent::ErasedInTrail => {
                u32::try_from(put.value.len()) == Ok(operation.value_len)
            }
            StoredContent::Nothing => false,
        }
}

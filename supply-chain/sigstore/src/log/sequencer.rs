//! Appends entries to a log. Any number of sequencers may run, and none keeps state that it cannot read back.
//!
//! A batch is one transaction, conditional on the revisions of the head, the signers and the successors, and on the absence of each
//! entry. Its checkpoint is signed only once that transaction is certified. A crash at any point therefore loses at most a response,
//! and every signed checkpoint is in the ledger's history. Nothing is signed with a key that is closed, or that a restore inherited.
//!
//! The sequencer that wrote last already knows the head, so under load it would win every race. One that keeps losing writes the
//! key `sigstore/turn`, which fails the others' next batches and makes them wait for its own. Safety does not depend on this.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use quorate_base::time::clock::now;
use quorate_client::{Hash, Micros, Precondition, PutOptions, ReadOptions, SignedNote, Transaction};
use quorate_core::entry::MAX_OPS;
use quorate_core::note::NoteSignature;
use quorate_core::tree::Frontier;
use quorate_signature::SecretKey;
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use super::authority::approval;
use super::batch::Batch;
use super::descriptor::Descriptor;
use super::handle::{Log, tree_in};
use super::layout;
use super::succession::Succession;
use super::view::View;
use crate::error::Error;
use crate::format::entry::{Entry, Submission, VERSION};
use crate::format::envelope::MAX_SIGNATURES;
use crate::format::json::Base64;

/// The number of entries that always fits into a transaction: each writes two keys, and two more for each signature.
const MAX_BATCH: usize = (MAX_OPS - 16) / (2 + 2 * MAX_SIGNATURES);
const QUEUE: usize = 4_096;
const LOSSES_BEFORE_CLAIM: u32 = 2;

/// Appends to a log and signs its checkpoints. Its background task ends when it is dropped.
#[derive(Debug)]
pub struct Sequencer {
    log: Arc<KeyedLog>,
    queue: mpsc::Sender<Pending>,
}

/// The proof that an entry was appended.
#[derive(Debug)]
pub struct Inclusion {
    index: u64,
    log_id: Hash,
    submission: Submission,
    path: Vec<Hash>,
    note: Arc<SignedNote>,
}

type FindKey = dyn Fn(&[u8; 32]) -> Option<Arc<SecretKey>> + Send + Sync;

struct KeyedLog {
    log: Log,
    find_key: Box<FindKey>,
}

/// A private key that was in force when the log was last read.
struct SigningKey {
    descriptor: Descriptor,
    secret: Arc<SecretKey>,
}

struct Pending {
    submission: Submission,
    /// The revision of the signers that admitted it, so that a retry does not verify its certificate chain again.
    admitted_by: Option<u64>,
    reply: oneshot::Sender<Result<Inclusion, Arc<Error>>>,
}

struct Worker {
    log: Arc<KeyedLog>,
    queue: mpsc::Receiver<Pending>,
    pending: Vec<Pending>,
    view: View,
}

impl Sequencer {
    /// Starts a sequencer that works until `key` is closed.
    ///
    /// This must run within a Tokio runtime.
    pub fn start(log: Log, key: SecretKey) -> Result<Self, Error> {
        let (public, key) = (key.public_key(), Arc::new(key));
        if public != *log.descriptor().key.public_key() {
            return Err(Error::invalid(
                "log key",
                format!("it is not the key of the log at {}", log.descriptor().url),
            ));
        }
        Ok(Self::with_keys(log, move |wanted| (*wanted == public).then(|| Arc::clone(&key))))
    }

    /// Starts a sequencer that follows the log's successors. `find_key` returns the private key of a public key, if it has that.
    pub fn with_keys(
        log: Log,
        find_key: impl Fn(&[u8; 32]) -> Option<Arc<SecretKey>> + Send + Sync + 'static,
    ) -> Self {
        let (view, (sender, queue)) = (View::new(&log), mpsc::channel(QUEUE));
        let log = Arc::new(KeyedLog { log, find_key: Box::new(find_key) });
        tokio::spawn(Worker { log: Arc::clone(&log), queue, pending: Vec::new(), view }.run());
        Self { log, queue: sender }
    }

    /// The log to which it appends.
    pub fn log(&self) -> &Log {
        &self.log.log
    }

    /// Appends an entry if its signers are registered. All entries of a failed batch share one error.
    pub async fn submit(&self, submission: Submission) -> Result<Inclusion, Arc<Error>> {
        let (reply, result) = oneshot::channel();
        self.queue
            .try_send(Pending { submission, admitted_by: None, reply })
            .map_err(|_| Error::Overloaded)?;
        result.await.map_err(|_| Error::Overloaded)?
    }

    /// The latest checkpoint, including the entries of other sequencers.
    pub async fn checkpoint(&self) -> Result<SignedNote, Error> {
        let log = self.log();
        // One read, so that the tree is not one that a successor has extended.
        let reads = log.ledger.get_many(&[layout::HEAD, layout::SUCCESSORS], ReadOptions::new()).await?;
        let tree = tree_in(&log.ledger, reads[0].value.as_ref()).await?;
        let keys = log.opened.updated(&reads[1])?;
        Ok(self.log.signing_key(&keys, log.cut_off(&keys).await?)?.sign(&tree))
    }
}

impl KeyedLog {
    fn signing_key(&self, keys: &Succession, cut_off: Option<Micros>) -> Result<SigningKey, Error> {
        if cut_off.is_some() {
            return Err(Error::Inherited(self.log.ledger.name().to_owned()));
        }
        let descriptor = keys.current.clone();
        match (self.find_key)(descriptor.key.public_key()) {
            Some(secret) => Ok(SigningKey { descriptor, secret }),
            None => Err(Error::KeyMissing(descriptor.key.to_string())),
        }
    }
}

impl fmt::Debug for KeyedLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.log.fmt(f)
    }
}

impl SigningKey {
    fn sign(&self, certified: &Frontier) -> SignedNote {
        let mut note = SignedNote::new(self.descriptor.checkpoint(certified));
        note.add(NoteSignature::by(
            &self.descriptor.key,
            self.secret.sign(note.checkpoint().body().as_bytes()),
        ));
        note
    }
}

impl Pending {
    const fn entry(&self) -> &Entry {
        self.submission.entry()
    }

    fn admit(&mut self, view: &View) -> Result<(), Error> {
        if self.admitted_by != Some(view.signers_revision) {
            self.entry()
                .credentials()
                .iter()
                .try_for_each(|credential| view.signers.admit(credential, now()))?;
            self.admitted_by = Some(view.signers_revision);
        }
        Ok(())
    }

    fn fail(self, error: impl Into<Arc<Error>>) {
        self.reply.send(Err(error.into())).ok();
    }
}

impl Worker {
    async fn run(mut self) {
        while self.queue.recv_many(&mut self.pending, MAX_BATCH).await > 0 {
            if let Err(error) = self.append_pending().await.map_err(Arc::new) {
                self.pending.drain(..).for_each(|pending| pending.fail(Arc::clone(&error)));
            }
        }
    }

    async fn append_pending(&mut self) -> Result<(), Error> {
        let mut losses = 0;
        loop {
            self.pending.retain(|pending| !pending.reply.is_closed());
            self.refuse_unauthorised().await?;
            if self.pending.is_empty() {
                return Ok(());
            }
            let Ok(key) = self.signing_key() else {
                // The log may have got a successor since it was last read.
                self.view.refresh(&self.log.log).await?;
                self.signing_key()?;
                continue;
            };
            match self.commit(&key).await {
                Ok(()) => {}
                Err(Error::Client(quorate_client::Error::Rejected(why)))
                    if let Some(failed) = why.precondition =>
                {
                    match failed.number {
                        0..View::NEXT_ENTRY => {
                            losses += 1;
                            if losses % LOSSES_BEFORE_CLAIM == 0 {
                                self.view.claim_turn(&self.log.log).await?;
                            }
                            self.view.refresh(&self.log.log).await?;
                            let room = MAX_BATCH - self.pending.len();
                            self.pending.extend(std::iter::from_fn(|| self.queue.try_recv().ok()).take(room));
                        }
                        View::NEXT_ENTRY => return Err(View::head_is_behind()),
                        _ => self.refuse_duplicates().await?,
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn signing_key(&self) -> Result<SigningKey, Error> {
        self.log.signing_key(&self.view.keys, self.view.cut_off)
    }

    async fn refuse_unauthorised(&mut self) -> Result<(), Error> {
        if self.pending.iter_mut().all(|pending| pending.admit(&self.view).is_ok()) {
            return Ok(());
        }
        // The signer may have been registered a moment ago.
        self.view.refresh(&self.log.log).await?;
        for mut pending in std::mem::take(&mut self.pending) {
            match pending.admit(&self.view) {
                Ok(()) => self.pending.push(pending),
                Err(refusal) => pending.fail(refusal),
            }
        }
        Ok(())
    }

    async fn refuse_duplicates(&mut self) -> Result<(), Error> {
        let keys: BTreeSet<_> =
            self.pending.iter().map(|pending| layout::by_digest(pending.entry())).collect();
        let reads = self.log.log.ledger.get_many(&Vec::from_iter(&keys), ReadOptions::new()).await?;
        let reads: BTreeMap<_, _> = keys.into_iter().zip(reads).collect();
        for pending in std::mem::take(&mut self.pending) {
            let key = layout::by_digest(pending.entry());
            let read = &reads[&key];
            match read.value.as_ref().and_then(|value| layout::decode_index(&value.value)) {
                Some(index) => pending.fail(Error::Duplicate(index)),
                None if read.written.is_some() => pending.fail(Error::damaged_key(&key)),
                None => self.pending.push(pending),
            }
        }
        Ok(())
    }

    /// Commits one copy of each pending entry. Further copies stay pending, and are then found to be duplicates.
    async fn commit(&mut self, key: &SigningKey) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        let copies: Vec<_> =
            self.pending.extract_if(.., |pending| !seen.insert(layout::by_digest(pending.entry()))).collect();
        let mut batch = Batch::new(&self.view.tree, self.pending.iter().map(Pending::entry));
        self.pending.extend(copies);

        let (first, count) = (self.view.tree.size().get(), seen.len());
        let absent = seen.into_iter().map(|key| Precondition::at_revision(key, 0));
        let mut transaction = self
            .view
            .preconditions()
            .into_iter()
            .chain(absent)
            .fold(Transaction::new(), Transaction::precondition);
        let head_position = batch.writes.keys().take_while(|key| **key != layout::HEAD).count();
        for (key, value) in std::mem::take(&mut batch.writes) {
            let options = if key == layout::HEAD { approval() } else { PutOptions::new() };
            transaction = transaction.put_reserved(key, value, options);
        }
        let committed = self.log.log.ledger.commit(transaction).await?;
        // The revision is proven, whereas the evaluation of preconditions is not.
        if committed.revisions[head_position].get() != self.view.head_revision + 1 {
            return Err(Error::Damaged("the cluster committed a batch on top of another head".to_owned()));
        }

        let (note, log_id) = (Arc::new(key.sign(&batch.tree)), key.descriptor.id());
        for (index, Pending { submission, reply, .. }) in (first..).zip(self.pending.drain(..count)) {
            reply
                .send(Ok(Inclusion {
                    index,
                    log_id,
                    submission,
                    path: batch.prove(index),
                    note: Arc::clone(&note),
                }))
                .ok();
        }
        self.view.tree = batch.tree;
        self.view.head_revision += 1;
        Ok(())
    }
}

impl Inclusion {
    /// The response to a submission: Sigstore's `TransparencyLogEntry`.
    pub fn to_json(&self) -> serde_json::Value {
        let (entry, checkpoint) = (self.submission.entry(), self.note.checkpoint());
        json!({
            "logIndex": self.index.to_string(),
            "logId": {"keyId": self.log_id.to_base64()},
            "kindVersion": {"kind": entry.kind(), "version": VERSION},
            "integratedTime": "0",
            "inclusionProof": {
                "logIndex": self.index.to_string(),
                "rootHash": checkpoint.root.to_base64(),
                "treeSize": checkpoint.size.to_string(),
                "hashes": self.path.iter().map(Hash::to_base64).collect::<Vec<_>>(),
                "checkpoint": {"envelope": self.note.to_string()},
            },
            "canonicalizedBody": Base64(entry.body().into()),
        })
    }
}

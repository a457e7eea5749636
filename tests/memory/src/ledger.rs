//! One ledger: a model that follows the effects of the transition function, and provides proofs and signed checkpoints.

use std::collections::BTreeMap;

use quorate_core::answer::{Contents, Meta, TransactionProof};
use quorate_core::entry::Operation;
use quorate_core::hash::Hash;
use quorate_core::name::LedgerName;
use quorate_fixtures::ledger::nodes::cosigner_key;
use quorate_fixtures::ledger::replica::{log_key, origin};
use quorate_ledger::effects::{Content, LedgerEffects, TransactionRecord};
use quorate_model::{Shown, Stored};
use quorate_proto::convert::CheckpointParts;
use quorate_proto::v1;
use tonic::{Code, Status};

use crate::clock::Clock;
use crate::errors::refusal;

/// The ids of the nodes. All of them serve the same state, and cosign every checkpoint.
pub(crate) const NODES: [u8; 3] = [1, 2, 3];

#[derive(Debug)]
pub(crate) struct Ledger {
    pub(crate) model: quorate_model::Ledger,
    /// The log index of the newest transaction with each request id.
    pub(crate) requests: BTreeMap<Hash, u64>,
    /// When the checkpoint of each size was first cosigned, in seconds.
    cosigned_at: BTreeMap<u64, u64>,
}

impl Ledger {
    pub(crate) fn new(name: &LedgerName) -> Self {
        let origin = origin();
        let cosigners = NODES.map(|node| cosigner_key(&origin, node.into(), node));
        let model = quorate_model::Ledger::empty(log_key(&origin, name), cosigners);
        Self { model, requests: BTreeMap::new(), cosigned_at: BTreeMap::new() }
    }

    /// Appends the leaves of a block, and checks that the model has the roots that the transition function computed.
    pub(crate) fn follow(&mut self, effects: &LedgerEffects, clock: &mut Clock) {
        let time = effects.head.time.get();
        for transaction in &effects.transactions {
            let stored = stored(transaction);
            for expiry in stored.operations.iter().filter_map(|operation| operation.expires_at) {
                clock.add_expiry(expiry);
            }
            self.model.import_transaction(time, transaction.leaf.clone(), stored);
        }
        self.model.import_commit(time, effects.commit_leaf.clone());
        assert_eq!(self.model.head().root, effects.head.frontier.root(), "the log roots differ");
        assert_eq!(self.model.state.root(), effects.head.state_root, "the state roots differ");
        self.requests.extend(effects.requests.iter().map(|new| (new.id, new.known.index.get())));
        self.cosigned_at.insert(self.size(), clock.cosignature_seconds());
    }

    /// A fork with one more put, which the transition function has not validated.
    pub(crate) fn fork_with(&self, key: &[u8], value: Vec<u8>, clock: &Clock) -> Self {
        let mut model = self.model.clone();
        model.block(0, &[vec![quorate_model::put(key, value)]]);
        let cosigned_at = [(model.size(), clock.cosignature_seconds())].into();
        Self { model, requests: BTreeMap::new(), cosigned_at }
    }

    pub(crate) fn size(&self) -> u64 {
        self.model.size()
    }

    /// The size that a request names, where 0 means the latest.
    pub(crate) fn resolve_size(&self, size: u64, field: &str) -> Result<u64, Status> {
        if size > self.size() {
            let problem = format!("{size} is beyond the end: the ledger has size {}", self.size());
            return Err(refusal(Code::OutOfRange, "size_beyond_end", field, problem));
        }
        Ok(if size == 0 { self.size() } else { size })
    }

    pub(crate) fn check_index(&self, index: u64, field: &str) -> Result<(), Status> {
        if index >= self.size() {
            let problem = format!("log index {index} is beyond the end: the ledger has size {}", self.size());
            return Err(refusal(Code::OutOfRange, "index_beyond_end", field, problem));
        }
        Ok(())
    }

    /// The checkpoint of a size, with the consistency proof between it and the size that the client trusts.
    pub(crate) fn checkpoint(
        &self,
        size: u64,
        trusted: u64,
        clock: &Clock,
    ) -> Result<v1::CheckpointProof, Status> {
        let Some(&first_cosigned) = self.cosigned_at.get(&size) else {
            let problem = format!("there is no checkpoint of size {size}: sizes end with a commit leaf");
            return Err(refusal(Code::NotFound, "no_checkpoint", "size", problem));
        };
        self.resolve_size(trusted, "trusted_size")?;
        let consistency = match trusted {
            0 => Vec::new(),
            _ => self.model.consistency(trusted.min(size), trusted.max(size)),
        };
        // A new cosignature on an earlier checkpoint would be evidence of a rollback.
        let time = if size == self.size() { clock.cosignature_seconds() } else { first_cosigned };
        let note = self.model.sign(&self.model.checkpoint(size), &[0, 1, 2], time).to_string();
        let commit = self.model.leaf_proof_at(size - 1, size);
        Ok(CheckpointParts { note, commit, consistency }.into())
    }

    /// The latest checkpoint, if a read asks for proofs.
    pub(crate) fn checkpoint_for(
        &self,
        options: &v1::ReadOptions,
        clock: &Clock,
    ) -> Result<Option<v1::CheckpointProof>, Status> {
        options.prove.then(|| self.checkpoint(self.size(), options.trusted_size, clock)).transpose()
    }

    /// A transaction without the values that it wrote.
    pub(crate) fn without_values(&self, index: u64, shown: Shown<'_>) -> TransactionProof {
        let mut proof = self.model.transaction_proof(index, shown);
        for operation in &mut proof.operations {
            operation.contents = None;
        }
        proof
    }
}

fn stored(transaction: &TransactionRecord) -> Stored {
    let operations = transaction.operations.iter().map(|bytes| Operation::decode(bytes).unwrap());
    Stored {
        operations: operations.collect(),
        contents: transaction.contents.iter().map(|content| content.as_ref().map(contents)).collect(),
        meta: Meta { salt: transaction.meta_salt[..].try_into().unwrap(), bytes: transaction.meta.to_vec() },
    }
}

fn contents(content: &Content) -> Contents {
    Contents {
        salt: content.salt[..].try_into().unwrap(),
        attributes: content.attributes.to_vec(),
        value: content.value.to_vec(),
    }
}

//! What the replicas of these tests hold: ledgers of `quorate-model`, the requests they know, and the registry.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use prost::Message as _;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::entry::request_id;
use quorate_core::hash::Hash;
use quorate_core::key::{CosignerKey, VerifierKey};
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::note::SignedNote;
use quorate_core::policy::Policy;
use quorate_core::state_tree::Query;
use quorate_core::system::frozen::{FreezeRecord, FreezeState, frozen_key};
use quorate_model::{ClusterKeys, Ledger, Op, put};

const SEED: u8 = 9;
pub(crate) const KEYS: ClusterKeys = ClusterKeys::new(SEED);
const AUTHOR: &str = "anonymous";

/// A ledger, and at which log index it did each request.
#[derive(Clone)]
pub(crate) struct LedgerModel {
    pub(crate) name: String,
    pub(crate) requests: BTreeMap<Hash, u64>,
    /// Its latest freeze record.
    pub(crate) freeze: Option<FreezeRecord>,
    ledger: Ledger,
}

/// A cluster. Cloning it makes a fork: the same keys, another future.
#[derive(Clone)]
pub(crate) struct Model {
    pub(crate) ledgers: BTreeMap<String, LedgerModel>,
}

pub(crate) fn cluster() -> ClusterOrigin {
    KEYS.origin()
}

pub(crate) fn node_key(node: u8) -> CosignerKey {
    KEYS.node_key(node)
}

/// Three nodes, `k` of which must sign, and the log of `_system` alone: all other log keys come from the registry.
pub(crate) fn policy(k: usize) -> Policy {
    let nodes: Vec<VerifierKey> = (1..=3).map(|node| node_key(node).verifier().clone()).collect();
    Policy::k_of_n(KEYS.log_key("_system").verifier(), &nodes, k).unwrap()
}

/// A checkpoint signed by the log of this ledger and these nodes.
pub(crate) fn sign(ledger: &str, checkpoint: &Checkpoint, nodes: &[u8], time: u64) -> SignedNote {
    let mut note = SignedNote::new(checkpoint.clone());
    note.add(KEYS.log_key(ledger).sign(checkpoint));
    for node in nodes {
        note.add(node_key(*node).cosign(checkpoint, time).unwrap().to_line());
    }
    note
}

impl Model {
    /// A cluster with the ledger `default`.
    pub(crate) fn new() -> Self {
        let system = ("_system".to_owned(), LedgerModel::new("_system"));
        let mut model = Self { ledgers: BTreeMap::from([system]) };
        model.create("default");
        model
    }

    /// Records a freeze or thaw of `default`. The model still takes writes.
    pub(crate) fn freeze(&mut self, state: FreezeState, reason: &str) {
        let name = LedgerName::new("default").unwrap();
        let record = FreezeRecord::new(&name, state, reason);
        self.ledgers
            .get_mut("_system")
            .unwrap()
            .next_block(&[vec![put(frozen_key(&name), record.encode_to_vec())]]);
        self.ledgers.get_mut("default").unwrap().freeze = Some(record);
    }

    pub(crate) fn create(&mut self, name: &str) {
        let log_key = KEYS.log_key(name);
        let fields = [name, log_key.verifier().name(), &log_key.verifier().to_string()];
        // The fields 1, 2 and 3 of a message, all of them text.
        let mut document = Vec::new();
        for (tag, field) in (1_u8..).zip(fields) {
            document.extend([tag << 3 | 2, u8::try_from(field.len()).unwrap()]);
            document.extend(field.bytes());
        }
        let system = self.ledgers.get_mut("_system").unwrap();
        system.next_block(&[vec![put(format!("ledgers/{name}"), document)]]);
        self.ledgers.insert(name.to_owned(), LedgerModel::new(name));
    }
}

impl LedgerModel {
    fn new(name: &str) -> Self {
        let mut ledger = Ledger::named(SEED, name);
        ledger.author = AUTHOR;
        Self { name: name.to_owned(), requests: BTreeMap::new(), freeze: None, ledger }
    }

    /// Commits one request in a block of its own. Gives its index, and whether it was known.
    pub(crate) fn commit(
        &mut self,
        idempotency_key: &[u8],
        not_after: u64,
        operations: &[Op],
    ) -> (u64, bool) {
        let request = request_id(AUTHOR, idempotency_key).unwrap();
        if let Some(index) = self.requests.get(&request) {
            return (*index, true);
        }
        let index = self.ledger.commit(idempotency_key, not_after, operations);
        self.requests.insert(request, index);
        (index, false)
    }

    /// The checkpoint of a size, signed by the log and these nodes at this time (seconds).
    pub(crate) fn note(&self, size: u64, nodes: &[u8], time: u64) -> SignedNote {
        sign(&self.name, &self.checkpoint(size), nodes, time)
    }

    pub(crate) fn prove(&self, query: &Query) -> Vec<u8> {
        self.state.prove(query)
    }
}

impl Deref for LedgerModel {
    type Target = Ledger;

    fn deref(&self) -> &Ledger {
        &self.ledger
    }
}

impl DerefMut for LedgerModel {
    fn deref_mut(&mut self) -> &mut Ledger {
        &mut self.ledger
    }
}

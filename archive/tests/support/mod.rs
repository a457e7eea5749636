//! A cluster in memory, and the archives of it.
#![allow(dead_code, reason = "each user takes what it needs")]

use std::{path::Path, sync::Arc};

use prost::Message as _;
use quorate_archive::{ArchiveError, Folder, Published, Storage, Writer};
use quorate_core::{
    entry::Operation,
    epochs::{COSIGNERS_KEY, Cosigner, CosignerSet},
    frozen::{FreezeRecord, FreezeState, frozen_key},
    name::{ClusterOrigin, LedgerName},
    policy::Policy,
    position::LogIndex,
};
use quorate_model::{ClusterKeys, Ledger, put};
use quorate_proto::{
    convert::{CheckpointParts, EntryParts, ItemParts},
    v1::{EpochProof, LogEntry},
};

/// The documents of `_system` that a node reads back, as far as it does: epoch 1; 15 minutes and 4 MiB; and that there is
/// a ledger `default`.
const DOCUMENTS: [(&str, &[u8]); 3] = [
    ("cosigners", &[0x08, 1]),
    ("settings", &[0x08, 0x80, 0xd2, 0x93, 0xad, 0x03, 0x10, 0x80, 0x80, 0x80, 0x02]),
    ("ledgers/default", b"\x0a\x07default"),
];

/// A cluster with its ledgers `_system` and `default`.
pub(crate) struct Cluster {
    pub(crate) origin: ClusterOrigin,
    pub(crate) ledgers: Vec<Ledger>,
}

impl Cluster {
    pub(crate) fn new(seed: u8) -> Self {
        let mut system = Ledger::named(seed, LedgerName::SYSTEM);
        system.next_block(&[DOCUMENTS.map(|(key, value)| put(key, value)).to_vec()]);
        let origin = ClusterKeys::new(seed).origin();
        Self { origin, ledgers: vec![system, Ledger::named(seed, "default")] }
    }

    /// Freezes the ledger `default`, or thaws it.
    pub(crate) fn freeze(&mut self, state: FreezeState) {
        let default = name(&self.ledgers[1]);
        let record = FreezeRecord::new(&default, state, "the year is over");
        self.ledgers[0].next_block(&[vec![put(frozen_key(&default), record.encode_to_vec())]]);
    }

    /// The ledger `default`.
    pub(crate) fn default(&mut self) -> &mut Ledger {
        &mut self.ledgers[1]
    }

    /// The log lines of all ledgers, and two of three cosigners.
    pub(crate) fn policy(&self) -> Policy {
        let logs = self.ledgers[1..].iter().map(|ledger| format!("log {}\n", ledger.log_key.verifier()));
        Policy::parse(logs.collect::<String>() + &self.ledgers[0].policy().to_string()).unwrap()
    }

    /// A backup: what is new since the archive was last written.
    pub(crate) fn backup(&self, dir: &Path) -> Result<Published, ArchiveError> {
        self.backup_in(Arc::new(Folder::new(dir)))
    }

    /// The same, anywhere.
    pub(crate) fn backup_in(&self, storage: Arc<dyn Storage>) -> Result<Published, ArchiveError> {
        let mut writer = Writer::open_in(storage, &self.origin)?;
        for ledger in &self.ledgers {
            write(&mut writer, ledger, &[0, 1])?;
        }
        writer.publish(&self.policy())
    }
}

/// Puts these nodes in place of those before, in a block that the nodes at some places sign.
pub(crate) fn change(system: &mut Ledger, epoch: u64, nodes: [u64; 3], signers: &[usize]) -> EpochProof {
    let cosigner = |node: u64| Cosigner {
        node_id: node,
        vkey: system.nodes[usize::try_from(node).unwrap() - 1].verifier().to_string(),
        block_public_key: vec![u8::try_from(node).unwrap() + 100; 32].into(),
        ..Cosigner::default()
    };
    let set = CosignerSet { epoch, cosigners: nodes.map(cosigner).to_vec() };
    system.next_block(&[vec![put(COSIGNERS_KEY, set.encode_to_vec())]]);
    let mut proven = system.answer_get(&[COSIGNERS_KEY]);
    let note = system.note_by(signers).to_string();
    let (commit, consistency) = (proven.commit.unwrap(), Vec::new());
    let item = ItemParts { contents: proven.contents.pop(), ..ItemParts::default() };
    EpochProof {
        epoch,
        checkpoint: Some(CheckpointParts { note, commit, consistency }.into()),
        state_proof: proven.state_proofs.remove(0).into(),
        item: Some(item.into()),
    }
}

/// Writes what is new in a ledger, up to a checkpoint signed by these nodes.
pub(crate) fn write(writer: &mut Writer, ledger: &Ledger, nodes: &[usize]) -> Result<(), ArchiveError> {
    let mut target = writer.ledger(&name(ledger));
    for entry in entries(ledger, target.next()) {
        target.push(&entry)?;
    }
    target.finish(ledger.note_by(nodes))
}

pub(crate) fn name(ledger: &Ledger) -> LedgerName {
    LedgerName::new(ledger.origin.rsplit_once('/').unwrap().1).unwrap()
}

/// The leaves of a ledger from a log index on, with what they stand for.
pub(crate) fn entries(ledger: &Ledger, from: LogIndex) -> impl Iterator<Item = LogEntry> {
    (from.get()..ledger.size()).map(|index| {
        let leaf = ledger.leaves[usize::try_from(index).unwrap()].clone();
        let mut entry = EntryParts { index: LogIndex::new(index), leaf, ..EntryParts::default() };
        if let Some(stored) = ledger.transactions.get(&index) {
            entry.operations = stored.operations.iter().map(Operation::encode).collect();
            entry.contents.clone_from(&stored.contents);
            entry.meta = Some(stored.meta.clone());
        }
        entry.into()
    })
}

//! Verifying an archive: recomputes every root, without the code of a node.
//!
//! For each ledger it checks the log root over the leaves at the checkpoint's size, the revisions and previous
//! indexes of each key, the state root in each commit leaf, and that times and epochs never fall. A value may
//! be missing only if an operation in the log erased it. The archive must have exactly the ledgers that its
//! `_system` has registered and not dropped, so none can be left out.
//!
//! Memory: the newest operation of every key, for one ledger at a time, and one segment.

use std::collections::BTreeSet;

use quorate_core::{
    dropped::dropped_key,
    entry::{OpKind, Operation},
    hash::Hash,
    name::{ClusterOrigin, LedgerName, NameError},
    policy::{CertifiedCheckpoint, Policy},
    position::{Epoch, LogIndex, Micros, Revision, TreeSize},
    state_tree::{CritTree, StateLeaf, StateLeafError, StateTip, StateTreeError},
    tree::Frontier,
};

use crate::{
    block::{Block, Transaction},
    error::ArchiveError,
    manifest::{ArchivedLedger, MANIFEST},
    reader::Archive,
};

/// The prefix of the registry's keys; a ledger's name follows.
const REGISTRY: &[u8] = b"ledgers/";

/// An archive or export that was verified with a policy. Only [`Archive::verify`] and
/// [`Export::verify`](crate::Export::verify) make one.
#[derive(Debug)]
pub struct Verified {
    pub(crate) cluster: ClusterOrigin,
    pub(crate) ledgers: Vec<VerifiedLedger>,
}

/// A ledger of a verified archive or export.
#[derive(Debug)]
pub struct VerifiedLedger {
    name: LedgerName,
    certified: CertifiedCheckpoint,
    state_root: Hash,
    time: Micros,
    transactions: u64,
    keys: u64,
    erased: u64,
    bytes: u64,
}

impl Verified {
    #[must_use]
    pub const fn cluster(&self) -> &ClusterOrigin {
        &self.cluster
    }

    /// Its ledgers, `_system` first.
    #[must_use]
    pub fn ledgers(&self) -> &[VerifiedLedger] {
        &self.ledgers
    }
}

impl VerifiedLedger {
    #[must_use]
    pub const fn name(&self) -> &LedgerName {
        &self.name
    }

    /// The checkpoint that covers the ledger, with its signers.
    #[must_use]
    pub const fn certified(&self) -> &CertifiedCheckpoint {
        &self.certified
    }

    #[must_use]
    pub const fn state_root(&self) -> Hash {
        self.state_root
    }

    /// The time of its last block.
    #[must_use]
    pub const fn time(&self) -> Micros {
        self.time
    }

    #[must_use]
    pub const fn transactions(&self) -> u64 {
        self.transactions
    }

    /// Number of keys that were ever written.
    #[must_use]
    pub const fn keys(&self) -> u64 {
        self.keys
    }

    /// Number of values that were erased and are not in the archive.
    #[must_use]
    pub const fn erased(&self) -> u64 {
        self.erased
    }

    /// Bytes that the ledger takes in storage.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Archive {
    /// Recomputes everything and compares it with the checkpoints, which `policy` must accept. `progress` is
    /// called with the number of leaves in each block.
    ///
    /// # Errors
    /// [`ArchiveError`]: the first thing that is wrong, with its file.
    pub fn verify(&self, policy: &Policy, mut progress: impl FnMut(u64)) -> Result<Verified, ArchiveError> {
        let certified = self.certify(policy)?;
        let mut ledgers = Vec::with_capacity(certified.len());
        let mut registered = BTreeSet::new();
        for (ledger, certified) in self.manifest().ledgers.iter().zip(certified) {
            let mut state = LedgerReplay::default();
            let wrong = |index, problem| self.wrong(ledger, index, problem);
            self.walk(ledger, |block| {
                let leaves = u64::try_from(block.len()).unwrap_or(u64::MAX);
                state.push(&block).map_err(|(index, problem)| wrong(index, problem))?;
                progress(leaves);
                Ok(())
            })?;
            if ledger.name.is_registry() {
                registered = state.registered().map_err(|problem| self.whole(ledger, problem))?;
            }
            let verified = state.finish(&ledger.name, certified, ledger.bytes());
            ledgers.push(verified.map_err(|problem| self.whole(ledger, problem))?);
        }
        self.check_registry(&registered)?;
        Ok(Verified { cluster: self.manifest().cluster.clone(), ledgers })
    }

    fn check_registry(&self, registered: &BTreeSet<LedgerName>) -> Result<(), ArchiveError> {
        let ledgers = self.manifest().ledgers.iter();
        let archived: BTreeSet<LedgerName> =
            ledgers.map(|ledger| ledger.name.clone()).filter(|name| !name.is_registry()).collect();
        let Some(ledger) = archived.symmetric_difference(registered).next() else {
            return Ok(());
        };
        let problem = match registered.contains(ledger) {
            true => "it is registered in _system, and is not in the archive",
            false => "it is not registered in _system, or was dropped",
        };
        let (path, ledger) = (self.path(MANIFEST), ledger.clone());
        Err(ArchiveError::Ledger { path, ledger, problem: problem.to_owned() })
    }

    /// The error for a leaf, with the file that holds it.
    fn wrong(&self, ledger: &ArchivedLedger, index: LogIndex, problem: ReplayError) -> ArchiveError {
        let segment = ledger.segments.iter().rfind(|segment| segment.first <= index);
        let path = segment.map_or_else(|| self.path(MANIFEST), |one| self.path(&ledger.file(one)));
        ArchiveError::Entry { path, ledger: ledger.name.clone(), index, problem: problem.to_string() }
    }

    fn whole(&self, ledger: &ArchivedLedger, problem: ReplayError) -> ArchiveError {
        ArchiveError::Ledger {
            path: self.path(MANIFEST),
            ledger: ledger.name.clone(),
            problem: problem.to_string(),
        }
    }
}

/// A ledger recomputed from its blocks so far.
#[derive(Default)]
pub(crate) struct LedgerReplay {
    log: Frontier,
    tree: CritTree<StateTip>,
    time: Micros,
    epoch: Epoch,
    transactions: u64,
    erased: u64,
    /// Puts whose contents are missing and not erased yet: log index and key.
    absent: BTreeSet<(LogIndex, Vec<u8>)>,
}

/// A block or a checkpoint does not follow from the blocks before it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error(transparent)]
    Leaf(#[from] StateLeafError),
    #[error(transparent)]
    Tree(#[from] StateTreeError),
    #[error("its time or epoch is earlier than that of the block before")]
    OutOfOrder,
    #[error("it deletes a key that does not exist")]
    DeleteOfAbsent,
    #[error("it erases revision {0} of a key that has none")]
    EraseOfUnknown(Revision),
    #[error(
        "revision {revision} of a key with the previous index {prev_index:?}, and the write before is {previous:?}"
    )]
    Revision { revision: Revision, prev_index: Option<u64>, previous: Option<(u64, u64)> },
    #[error("the operations lead to the state root {computed}, and the commit leaf says {claimed}")]
    StateRoot { computed: Hash, claimed: Hash },
    #[error(
        "its {size} leaves lead to the root {root}, and the checkpoint of size {certified_size} says {certified_root}"
    )]
    LogRoot { size: TreeSize, root: Hash, certified_size: TreeSize, certified_root: Hash },
    #[error("a value written at {0} is missing, and no operation erased it")]
    MissingValue(LogIndex),
    #[error("it registers {0:?}: {1}")]
    Registry(String, NameError),
}

/// A leaf, and what is wrong there.
pub(crate) type LeafProblem = (LogIndex, ReplayError);

impl LedgerReplay {
    pub(crate) fn push(&mut self, block: &Block) -> Result<(), LeafProblem> {
        let commit = block.commit();
        let at = commit.index().unwrap_or(commit.first_index);
        if commit.time < self.time || commit.epoch < self.epoch {
            return Err((at, ReplayError::OutOfOrder));
        }
        (self.time, self.epoch) = (commit.time, commit.epoch);
        for transaction in block.transactions() {
            self.transactions = self.transactions.saturating_add(1);
            self.note_contents(transaction);
        }
        self.write(block)?;
        let root = self.tree.root_hash();
        if root != commit.state_root {
            return Err((at, ReplayError::StateRoot { computed: root, claimed: commit.state_root }));
        }
        self.log.extend(block.leaf_hashes().iter().copied());
        Ok(())
    }

    /// Collects missing values, and drops those that are erased now.
    fn note_contents(&mut self, transaction: &Transaction) {
        for (operation, content) in transaction.operations().iter().zip(transaction.contents()) {
            match (operation.kind, operation.prev_index) {
                (OpKind::Put, _) if content.is_none() => {
                    self.erased = self.erased.saturating_add(1);
                    self.absent.insert((transaction.index(), operation.key.clone()));
                }
                (OpKind::Erase, Some(erased)) if !self.absent.is_empty() => {
                    self.absent.remove(&(erased, operation.key.clone()));
                }
                _ => {}
            }
        }
    }

    /// Applies the writes of a block, each after the key's previous write. Branches that they share are hashed
    /// once.
    fn write(&mut self, block: &Block) -> Result<(), LeafProblem> {
        let mut edit = self.tree.edit();
        for transaction in block.transactions() {
            let index = transaction.index();
            for (operation, bytes) in transaction.operations().iter().zip(transaction.operation_bytes()) {
                if operation.kind == OpKind::Erase {
                    drop(edit);
                    let newest = self.tree.get(&operation.key).and_then(|tip| brief(tip.leaf()));
                    erases(operation, newest).map_err(|problem| (index, problem))?;
                    edit = self.tree.edit();
                    continue;
                }
                let leaf = StateLeaf::new(index, bytes.to_vec())
                    .map_err(|error| (index, ReplayError::from(error)))?;
                let before =
                    edit.insert(StateTip::new(leaf)).map_err(|error| (index, ReplayError::from(error)))?;
                let newest = before.as_ref().and_then(|tip| brief(tip.leaf()));
                follows(operation, newest).map_err(|problem| (index, problem))?;
            }
        }
        Ok(())
    }

    /// The ledgers that `_system` has registered and not dropped.
    fn registered(&self) -> Result<BTreeSet<LedgerName>, ReplayError> {
        let names = self.tree.iter().filter_map(|tip| tip.leaf().key().strip_prefix(REGISTRY));
        names
            .map(|name| {
                let name = String::from_utf8_lossy(name);
                LedgerName::new(&name).map_err(|error| ReplayError::Registry(name.to_string(), error))
            })
            .filter(|name| !name.as_ref().is_ok_and(|name| self.tree.get(&dropped_key(name)).is_some()))
            .collect()
    }

    /// Ends the ledger, if its leaves lead to the checkpoint. `bytes`: what it takes in storage.
    pub(crate) fn finish(
        self,
        name: &LedgerName,
        certified: CertifiedCheckpoint,
        bytes: u64,
    ) -> Result<VerifiedLedger, ReplayError> {
        let (checkpoint, size, root) = (certified.checkpoint(), self.log.size(), self.log.root());
        if (size, root) != (checkpoint.size, checkpoint.root) || size == TreeSize::ZERO {
            return Err(ReplayError::LogRoot {
                size,
                root,
                certified_size: checkpoint.size,
                certified_root: checkpoint.root,
            });
        }
        if let Some((index, _)) = self.absent.first() {
            return Err(ReplayError::MissingValue(*index));
        }
        Ok(VerifiedLedger {
            name: name.clone(),
            state_root: self.tree.root_hash(),
            time: self.time,
            transactions: self.transactions,
            keys: u64::try_from(self.tree.len()).unwrap_or(u64::MAX),
            erased: self.erased,
            bytes,
            certified,
        })
    }
}

/// A key's newest write: log index, revision and kind.
type Newest = (LogIndex, Revision, OpKind);

/// The newest write in a leaf of the tree. Its operation was decoded before.
fn brief(leaf: &StateLeaf) -> Option<Newest> {
    let (kind, rest) = leaf.op().split_first()?;
    let revision = Revision::from_be_bytes(*rest.first_chunk::<8>()?);
    Some((leaf.index(), revision, OpKind::from_byte(*kind).ok()?))
}

/// Checks that an erase names a write that the key has.
fn erases(operation: &Operation, newest: Option<Newest>) -> Result<(), ReplayError> {
    let erased = operation.prev_index.filter(|_| operation.revision >= Revision::FIRST);
    let known = newest.zip(erased).is_some_and(|((index, revision, _), erased)| {
        operation.revision < revision && erased < index || (operation.revision, erased) == (revision, index)
    });
    if known { Ok(()) } else { Err(ReplayError::EraseOfUnknown(operation.revision)) }
}

/// Checks that a write has the revision after the key's newest write, and names its log index.
fn follows(operation: &Operation, newest: Option<Newest>) -> Result<(), ReplayError> {
    let expected = match newest {
        None => Some(Revision::FIRST),
        Some((_, revision, _)) => revision.next(),
    };
    if Some(operation.revision) != expected || operation.prev_index != newest.map(|(index, _, _)| index) {
        return Err(ReplayError::Revision {
            revision: operation.revision,
            prev_index: operation.prev_index.map(LogIndex::get),
            previous: newest.map(|(index, revision, _)| (index.get(), revision.get())),
        });
    }
    if operation.kind == OpKind::Delete && newest.is_none_or(|(_, _, kind)| kind != OpKind::Put) {
        return Err(ReplayError::DeleteOfAbsent);
    }
    Ok(())
}

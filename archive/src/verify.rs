//! Verifying an archive: recomputes every root, without the code of a node.
//!
//! For each ledger it checks every block with [`check_block`], and the log root at the checkpoint's size. A value may
//! be missing only if an operation in the log, or in the control ledger of its trail, erased it. The archive must have
//! exactly the ledgers that its `_system` has registered, apart from expired ones, so none can be left out.
//!
//! Memory: the newest operation of every key, for one ledger at a time, and one segment. The verification of an export keeps most
//! keys in a temporary file instead. The [known requests](KnownRequests) of a busy ledger move into one in either case.
//!
//! What a backup has to hold, and what it must not hold, follows from its own `_system` and control ledgers.
//! The manifest is not signed, so none of this is taken from it.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use getter_methods::Getters;
use prost::Message as _;
use quorate_core::{
    checker::{Changes, CheckError, LedgerState, Newest, Predecessor, Violation, check_block},
    entry::{OpKind, Operation},
    hash::Hash,
    name::{ClusterOrigin, LedgerName, NameError},
    policy::{CertifiedCheckpoint, Policy},
    position::{Epoch, LogIndex, Micros, Revision, TreeSize},
    system::{
        dropped::{DROPPED_PREFIX, DropRecord, DroppedLedger, EXPIRED_PREFIX, ExpiryRecord},
        frozen::{FROZEN_PREFIX, FreezeRecord},
        hardening::{HARDENING_KEY, HardeningRecord},
    },
    trail::{self, StandIn},
    tree::Frontier,
};

use crate::{
    block::{Block, Transaction},
    error::{ArchiveError, Gap},
    known_requests::KnownRequests,
    manifest::{ArchivedLedger, MANIFEST, Manifest, order_of},
    reader::Archive,
    spilling_tree::{SpillingTree, Value},
};

/// The prefix of the registry's keys; a ledger's name follows.
const REGISTRY: &[u8] = b"ledgers/";

/// The log index of a transaction, and the position of a put in it.
pub type ValuePosition = (LogIndex, u32);

/// An archive or export that was verified with a policy. Only [`Archive::verify`] and
/// [`Export::verify`](crate::Export::verify) make one.
#[derive(Debug, Getters)]
pub struct Verified {
    pub(crate) cluster: ClusterOrigin,
    /// Its ledgers, `_system` first.
    pub(crate) ledgers: Vec<VerifiedLedger>,
    /// What a backup lacks, or keeps although it was erased.
    pub(crate) gaps: Vec<Gap>,
}

/// A ledger of a verified archive or export.
#[derive(Debug, Getters)]
pub struct VerifiedLedger {
    name: LedgerName,
    /// The checkpoint that covers the ledger, with its signers.
    certified: CertifiedCheckpoint,
    #[getters(copy)]
    state_root: Hash,
    /// The time of its last block.
    #[getters(copy)]
    time: Micros,
    transactions: u64,
    /// Number of keys that were ever written.
    keys: u64,
    /// Number of values that were erased and are not in the archive.
    erased: u64,
    /// How many of those are missing because the caller [accounted for them](crate::Export::erased_elsewhere).
    erased_elsewhere: u64,
    /// The first transaction that erases a value which the export still holds. Always `None` for a backup.
    #[getters(copy)]
    kept_despite: Option<LogIndex>,
    /// Bytes that the ledger takes in storage.
    bytes: u64,
}

impl Archive {
    /// Recomputes everything and compares it with the checkpoints, which `policy` must accept. `progress` is
    /// called with the number of leaves in each block.
    ///
    /// # Errors
    /// [`ArchiveError`]: the first thing that is wrong, with its file. [`ArchiveError::Incomplete`] if there are gaps, unless the
    /// cluster had no signed writes yet: its backups may be of a release that left out dropped ledgers.
    pub fn verify(&self, policy: &Policy, progress: impl FnMut(u64)) -> Result<Verified, ArchiveError> {
        let (verified, obligations) = self.recompute(policy, progress)?;
        if obligations.forbids_gaps && !verified.gaps.is_empty() {
            return Err(ArchiveError::Incomplete { path: self.place(), gaps: verified.gaps });
        }
        Ok(verified)
    }

    /// Like [`Archive::verify`], for a caller who uses what there is and accepts [gaps](Verified::gaps).
    ///
    /// # Errors
    /// [`ArchiveError`]: the first thing that is wrong, with its file.
    pub fn verify_contents(
        &self,
        policy: &Policy,
        progress: impl FnMut(u64),
    ) -> Result<Verified, ArchiveError> {
        Ok(self.recompute(policy, progress)?.0)
    }

    fn recompute(
        &self,
        policy: &Policy,
        mut progress: impl FnMut(u64),
    ) -> Result<(Verified, Obligations), ArchiveError> {
        let manifest = self.manifest();
        let certify = |ledger| Ok((ledger, self.certify_ledger(policy, ledger)?));
        let mut copies = manifest.all_ledgers().map(certify).collect::<Result<Vec<_>, ArchiveError>>()?;
        let is_control = |name: &LedgerName| trail::of_control(name.as_str()).is_some();
        // `_system` and the control ledgers come first, because they say what the others may lack.
        copies.sort_by_key(|(ledger, _)| (!ledger.name.is_registry(), !is_control(&ledger.name)));
        let mut verified =
            Verified { cluster: manifest.cluster.clone(), ledgers: Vec::new(), gaps: Vec::new() };
        let mut obligations = Obligations::default();
        let mut registered = BTreeSet::new();
        for (ledger, certified) in copies {
            let name = &ledger.name;
            let (is_control, is_rotated) = (is_control(name), obligations.is_rotated(name));
            let wrong = |problem| self.wrong(ledger, problem);
            let mut state = LedgerReplay::default();
            let mut kept = 0;
            self.walk(ledger, |block| {
                if name.is_registry() {
                    obligations.add_system(&block);
                } else if is_control {
                    obligations.add_control(name, &block);
                } else if is_rotated {
                    kept += state.account_for_trail(name, &block, &obligations);
                }
                state.push(&block).map_err(wrong)?;
                progress(u64::try_from(block.len()).unwrap_or(u64::MAX));
                Ok::<_, ArchiveError>(())
            })?;
            if name.is_registry() {
                registered = state.registered().map_err(wrong)?;
            }
            let finished = state.finish(name, certified, ledger.bytes());
            verified.ledgers.push(finished.map_err(wrong)?);
            verified.gaps.extend((kept > 0).then(|| Gap::KeepsErased { ledger: name.clone(), values: kept }));
        }
        self.check_registry(&registered)?;
        self.check_dropped(&obligations)?;
        verified.gaps.extend(obligations.lacking(manifest));
        verified.ledgers.sort_by(|a, b| order_of(&a.name).cmp(&order_of(&b.name)));
        Ok((verified, obligations))
    }

    fn check_dropped(&self, obligations: &Obligations) -> Result<(), ArchiveError> {
        for copy in &self.manifest().dropped {
            let held = copy.checkpoint();
            let problem = match obligations.dropped.get(&copy.name) {
                None => "it is listed as dropped, but _system does not say so",
                Some(end) if held.size < end.size() || held.root == end.root() => continue,
                Some(_) => "it is not the log that _system says was dropped",
            };
            let (path, ledger) = (self.path(MANIFEST), copy.name.clone());
            return Err(ArchiveError::Ledger { path, ledger, problem: problem.to_owned() });
        }
        Ok(())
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

    /// The error for a problem, with the file that holds it.
    fn wrong(&self, ledger: &ArchivedLedger, problem: ReplayError) -> ArchiveError {
        let segment = match &problem {
            ReplayError::Leaf(violation) => {
                ledger.segments.iter().rfind(|segment| segment.first <= violation.index)
            }
            _ => None,
        };
        let path = segment.map_or_else(|| self.path(MANIFEST), |one| self.path(&ledger.file(one)));
        problem.in_file(path, &ledger.name, &env::temp_dir())
    }
}

/// A ledger recomputed from its blocks so far.
#[derive(Default)]
pub(crate) struct LedgerReplay {
    log: Frontier,
    tree: SpillingTree,
    requests: KnownRequests,
    time: Micros,
    epoch: Epoch,
    transactions: u64,
    erased: u64,
    /// The writes without contents, by log index and key: [`UNEXPLAINED`] or [`EXPLAINED`].
    absent: SpillingTree,
    unexplained: u64,
    /// The values that the caller accounts for, and how many of them are missing.
    accounted_for: Arc<BTreeSet<ValuePosition>>,
    erased_elsewhere: u64,
    /// Whether to look for erased values that are still there, for which deletes have to be remembered.
    finds_kept: bool,
    kept_despite: Option<LogIndex>,
}

/// A put that has no contents and is not erased so far.
const UNEXPLAINED: Value = [1; 17];
const EXPLAINED: Value = [0; 17];

/// A block or a checkpoint does not follow from the blocks before it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error(transparent)]
    Spill(#[from] io::Error),
    #[error(transparent)]
    Leaf(Violation),
    #[error(
        "its {size} leaves lead to the root {root}, and the checkpoint of size {certified_size} says {certified_root}"
    )]
    LogRoot { size: TreeSize, root: Hash, certified_size: TreeSize, certified_root: Hash },
    #[error("a value written at {0} is missing, and no operation erased it")]
    MissingValue(LogIndex),
    #[error("it registers {0:?}: {1}")]
    Registry(String, NameError),
}

impl ReplayError {
    /// The error for a ledger whose leaves are in `path`. A failure of the temporary file is no fault of the ledger.
    pub(crate) fn in_file(self, path: PathBuf, ledger: &LedgerName, temporary: &Path) -> ArchiveError {
        let ledger = ledger.clone();
        match self {
            Self::Spill(error) => {
                ArchiveError::io("use a temporary file (TMPDIR sets its directory)", temporary)(error)
            }
            Self::Leaf(Violation { index, rule }) => {
                ArchiveError::Entry { path, ledger, index, problem: rule.to_string() }
            }
            problem => ArchiveError::Ledger { path, ledger, problem: problem.to_string() },
        }
    }
}

impl LedgerReplay {
    /// A replay that holds only about `held_keys` keys in memory, and spends as much memory on requests.
    pub(crate) fn spilling(
        directory: &Path,
        held_keys: usize,
        accounted_for: Arc<BTreeSet<ValuePosition>>,
    ) -> Self {
        let requests = KnownRequests::new(directory, held_keys.saturating_mul(200));
        let [tree, absent] = [(); 2].map(|()| SpillingTree::new(directory.to_owned(), held_keys));
        Self { tree, requests, absent, accounted_for, finds_kept: true, ..Self::default() }
    }

    pub(crate) fn push(&mut self, block: &Block) -> Result<(), ReplayError> {
        let previous = Predecessor { size: self.log.size(), time: self.time, epoch: self.epoch };
        let commit = block.commit();
        (self.time, self.epoch) = (commit.time, commit.epoch);
        let transactions: Vec<_> = block.transactions().iter().map(|it| &it.checked).collect();
        check_block(self, previous, &transactions, commit).map_err(|error| match error {
            CheckError::Violation(violation) => ReplayError::Leaf(violation),
            CheckError::State(error) => ReplayError::Spill(error),
        })?;
        for transaction in block.transactions() {
            self.transactions = self.transactions.saturating_add(1);
            self.note_contents(transaction)?;
        }
        self.log.extend(block.leaf_hashes().iter().copied());
        Ok(())
    }

    /// Accepts that the next block lacks the values which its trail has erased, and returns how many of them it still has.
    fn account_for_trail(&mut self, ledger: &LedgerName, block: &Block, obligations: &Obligations) -> u64 {
        let mut missing = BTreeSet::new();
        let mut kept = 0;
        for transaction in block.transactions() {
            let index = transaction.index();
            for (position, (put, content)) in
                (0..).zip(transaction.operations().iter().zip(transaction.contents()))
            {
                let stand_in = || StandIn::new(ledger.as_str(), index, position, &put.key, &put.value_digest);
                if put.kind == OpKind::Put && obligations.is_erased(&stand_in()) {
                    kept += u64::from(content.is_some());
                    missing.insert((index, position));
                }
            }
        }
        self.accounted_for = Arc::new(missing);
        kept
    }

    /// Collects missing values, and drops those that are erased now.
    fn note_contents(&mut self, transaction: &Transaction) -> io::Result<()> {
        let index = transaction.index();
        let write = |index: LogIndex, operation: &Operation| {
            [&index.get().to_be_bytes()[..], &operation.key[..]].concat()
        };
        let mut absent = self.absent.edit()?;
        for (position, (operation, content)) in
            (0..).zip(transaction.operations().iter().zip(transaction.contents()))
        {
            match (operation.kind, operation.prev_index) {
                (OpKind::Put, _) if content.is_none() => {
                    let is_explained = self.accounted_for.contains(&(index, position));
                    self.erased += 1;
                    self.erased_elsewhere += u64::from(is_explained);
                    self.unexplained += u64::from(!is_explained);
                    let state = if is_explained { EXPLAINED } else { UNEXPLAINED };
                    absent.insert(&write(index, operation), Hash::ZERO, state)?;
                }
                (OpKind::Delete, _) if self.finds_kept => {
                    absent.insert(&write(index, operation), Hash::ZERO, EXPLAINED)?;
                }
                (OpKind::Erase, Some(erased)) => match absent.get(&write(erased, operation))? {
                    Some(UNEXPLAINED) => {
                        absent.insert(&write(erased, operation), Hash::ZERO, EXPLAINED)?;
                        self.unexplained -= 1;
                    }
                    None if self.finds_kept => self.kept_despite = self.kept_despite.or(Some(index)),
                    _ => {}
                },
                _ => {}
            }
        }
        Ok(())
    }

    /// The ledgers that `_system` has registered and not dropped.
    fn registered(&mut self) -> Result<BTreeSet<LedgerName>, ReplayError> {
        let mut names = BTreeSet::new();
        let mut dropped = BTreeSet::new();
        self.tree.for_each(|key, _| {
            names.extend(key.strip_prefix(REGISTRY).map(<[u8]>::to_vec));
            dropped.extend(key.strip_prefix(DROPPED_PREFIX).map(<[u8]>::to_vec));
        })?;
        let parse = |name: &Vec<u8>| {
            let name = String::from_utf8_lossy(name);
            LedgerName::new(&name).map_err(|error| ReplayError::Registry(name.to_string(), error))
        };
        names.difference(&dropped).map(parse).collect()
    }

    /// Ends the ledger, if its leaves lead to the checkpoint. `bytes`: what it takes in storage.
    pub(crate) fn finish(
        mut self,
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
        if self.unexplained > 0 {
            let mut first = None;
            self.absent.for_each(|write, state| {
                first = first.or(write.first_chunk::<8>().copied().filter(|_| *state == UNEXPLAINED));
            })?;
            return Err(ReplayError::MissingValue(LogIndex::from_be_bytes(first.unwrap_or_default())));
        }
        Ok(VerifiedLedger {
            name: name.clone(),
            state_root: self.tree.root(),
            time: self.time,
            transactions: self.transactions,
            keys: self.tree.keys(),
            erased: self.erased,
            erased_elsewhere: self.erased_elsewhere,
            kept_despite: self.kept_despite,
            bytes,
            certified,
        })
    }
}

impl LedgerState for LedgerReplay {
    type Error = io::Error;

    fn newest(&mut self, key: &[u8]) -> io::Result<Option<Newest>> {
        Ok(self.tree.edit()?.get(key)?.and_then(newest_in))
    }

    fn not_after(&mut self, request: &Hash) -> io::Result<Option<Micros>> {
        self.requests.not_after(request)
    }

    fn may_have_written(&mut self, _: &Operation) -> io::Result<bool> {
        Ok(true)
    }

    fn apply(&mut self, changes: &Changes<'_>) -> io::Result<Hash> {
        for (request, (_, not_after)) in &changes.requests {
            self.requests.insert(request, *not_after, self.time)?;
        }
        // One edit hashes the branches that the writes share only once.
        let mut edit = self.tree.edit()?;
        for (key, write) in &changes.writes {
            if edit.is_full() {
                drop(edit);
                edit = self.tree.edit()?;
            }
            edit.insert(key, write.state_leaf().hash(), value_of(write.newest()))?;
        }
        drop(edit);
        Ok(self.tree.root())
    }
}

/// What the tree holds of a write.
fn value_of(newest: Newest) -> Value {
    let mut value = [newest.kind.to_byte(); 17];
    value[1..9].copy_from_slice(&newest.index.to_be_bytes());
    value[9..].copy_from_slice(&newest.revision.to_be_bytes());
    value
}

fn newest_in([kind, rest @ ..]: Value) -> Option<Newest> {
    Some(Newest {
        index: LogIndex::from_be_bytes(*rest.first_chunk()?),
        kind: OpKind::from_byte(kind).ok()?,
        revision: Revision::from_be_bytes(*rest.last_chunk()?),
    })
}

/// The records of `_system` and of control ledgers that concern other ledgers.
#[derive(Default)]
pub(crate) struct Obligations {
    pub(crate) dropped: BTreeMap<LedgerName, DroppedLedger>,
    expired: BTreeSet<String>,
    rotated: BTreeSet<String>,
    stand_ins: BTreeSet<StandIn>,
    /// Releases that leave gaps on purpose cannot run a cluster with signed writes.
    pub(crate) forbids_gaps: bool,
}

impl Obligations {
    /// Adds a block of `_system`.
    pub(crate) fn add_system(&mut self, block: &Block) {
        for transaction in block.transactions() {
            for (operation, content) in transaction.operations().iter().zip(transaction.contents()) {
                let Some(value) = content.map(|content| content.value.as_ref()) else { continue };
                match operation.key.as_slice() {
                    HARDENING_KEY => {
                        self.forbids_gaps |= HardeningRecord::decode(value).is_ok_and(|it| it.signed_writes)
                    }
                    key if key.starts_with(FROZEN_PREFIX) => {
                        let rotation = FreezeRecord::decode(value).ok().filter(FreezeRecord::is_rotation);
                        self.rotated.extend(rotation.map(|record| record.ledger));
                    }
                    key if key.starts_with(DROPPED_PREFIX) => {
                        let dropped =
                            DropRecord::decode(value).ok().and_then(|record| record.validate().ok());
                        self.dropped.extend(dropped.map(|ledger| (ledger.name().clone(), ledger)));
                    }
                    key if key.starts_with(EXPIRED_PREFIX) => {
                        self.expired.extend(ExpiryRecord::decode(value).map(|record| record.ledger));
                    }
                    _ => {}
                }
            }
        }
    }

    /// Adds a block of a control ledger, after all of `_system`.
    pub(crate) fn add_control(&mut self, control: &LedgerName, block: &Block) {
        let operations = block.transactions().iter().flat_map(|transaction| transaction.operations());
        let erased = operations.filter_map(|operation| StandIn::erased_by(control.as_str(), operation));
        self.stand_ins.extend(erased.filter(|stand_in| self.rotated.contains(&stand_in.ledger)));
    }

    /// Whether a ledger may have values that its trail has erased.
    pub(crate) fn is_rotated(&self, ledger: &LedgerName) -> bool {
        self.rotated.contains(ledger.as_str())
    }

    pub(crate) fn is_erased(&self, stand_in: &StandIn) -> bool {
        self.stand_ins.contains(stand_in)
    }

    /// The dropped ledgers that have not expired, and that the backup does not have completely.
    pub(crate) fn lacking(&self, manifest: &Manifest) -> Vec<Gap> {
        let kept = self.dropped.iter().filter(|(name, _)| !self.expired.contains(name.as_str()));
        let lacking = kept.filter_map(|(name, ledger)| {
            let held = manifest.ledger(name).map_or(TreeSize::ZERO, |copy| copy.checkpoint().size);
            (held < ledger.size()).then(|| Gap::Lacks { ledger: name.clone(), held, size: ledger.size() })
        });
        lacking.collect()
    }
}

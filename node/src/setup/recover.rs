//! Recovery: makes a new cluster from what is left of one that lost its quorum.
//!
//! Rule: the survivor whose Raft log ends last (by term, then index) is chosen, as in an election: it has
//! everything that a majority acknowledged and any survivor still has. All entries of its log are applied,
//! even those that it does not know to be committed: losing an acknowledged write is worse than keeping one
//! that nobody was told about. The blocks after the last position known to be committed are counted and
//! reported, in the result and permanently in the lineage. What the lost nodes may have acknowledged after
//! the end of that log is gone.
//!
//! The survivors' directories are read, never written: all work is done on copies beside the new cluster.
//!
//! The survivors must have one history.
//! The longest log is the best one only if no node lied. Otherwise it may be the liar's, or one side of a fork, and the
//! administrator must choose.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use futures::{
    FutureExt as _,
    future::{self, BoxFuture},
};
use prost::Message as _;
use quorate_config::{
    ContinuedFile, ContinuedLedgerFile,
    provision::{Plan, read_seed},
};
use quorate_core::{
    checkpoint::Checkpoint,
    key::{LogKey, VerifierKey},
    name::{ClusterId, LedgerName},
    note::{Cosignature, SignedNote},
    position::{BlockHeight, Epoch, Micros, NodeId, TreeSize},
};
use quorate_ledger::{
    outcome::NewCheckpoint,
    system::{Lineage, LineageLedger},
    view::LedgerHead,
};
use tower::BoxError;
use zeroize::Zeroizing;

use super::{
    ContinueError,
    restore::next_number,
    successor::{check_plan, fit, make, membership},
};
use crate::{
    blocks::{CarriedBlock, Link},
    config::{NodeConfig, cluster::Cluster},
    consensus::ReplicatedState as _,
    conviction,
    state_machine::{CheckpointSink, StateMachine},
    store::{
        faults::StoreFault,
        log::{Bounds, Identity, LogConfig, LogFault, LogId, LogStore, Payload},
        state::{LedgerView, ReadView, StateOptions, StateStore, StoredCosignature, Successor},
    },
    tls::files,
};

/// Bytes of entries applied at once.
const BATCH_BYTES: usize = 8 << 20;
/// How many sizes are searched at once for the newest certified checkpoint.
const CHECKPOINTS: u64 = 4_096;

/// A surviving node: its files, which no process has open.
#[derive(Debug)]
pub struct Survivor {
    /// Its configuration.
    pub config: NodeConfig,
    /// The cluster, as its cluster file describes it.
    pub cluster: Cluster,
    log_secret: Zeroizing<[u8; 32]>,
}

/// A cluster recovered from survivors.
#[derive(Debug)]
pub struct Recovered {
    pub cluster: Cluster,
    /// What its first transaction records.
    pub lineage: Lineage,
    /// The node whose history it continues.
    pub from: u64,
    /// Why that node, and what is known of the others, one line each.
    pub reasons: Vec<String>,
    /// The last entry of that node's Raft log.
    pub last: LogId,
    /// Raft index up to which entries were known to be committed.
    pub committed: u64,
    /// Blocks after that: they are kept, but it is unknown whether anybody was told of them.
    pub uncertain: u64,
}

impl Survivor {
    /// Reads a node's configuration, cluster file and log secret, and checks that the node is not running.
    ///
    /// # Errors
    /// [`ContinueError::Plan`].
    pub fn open(config: &Path) -> Result<Self, ContinueError> {
        let problem =
            |error: &dyn std::fmt::Display| ContinueError::Plan(format!("{}: {error}", config.display()));
        let config = NodeConfig::load(config).map_err(|error| problem(&error))?;
        let cluster = Cluster::load(&config.node.cluster_file).map_err(|error| problem(&error))?;
        let log_secret = read_seed(&config.keys.log_secret)?;
        let survivor = Self { config, cluster, log_secret };
        survivor.check_still()?;
        Ok(survivor)
    }

    #[must_use]
    pub fn id(&self) -> u64 {
        self.config.node.id
    }

    /// The key of a ledger's log.
    #[must_use]
    pub fn log_key(&self, ledger: &LedgerName) -> LogKey {
        LogKey::derive(&self.log_secret, &self.cluster.origin.ledger(ledger))
    }

    fn identity(&self) -> Identity {
        Identity::new(self.cluster.id, self.id())
    }

    fn log_dir(&self) -> PathBuf {
        self.config.node.data_dir.join("log")
    }

    /// Checks that no process has its log open.
    fn check_still(&self) -> Result<(), ContinueError> {
        match LogStore::check_closed(&self.log_dir(), self.identity()) {
            Err(LogFault::InUse { .. }) => Err(ContinueError::Plan(format!(
                "node {} runs on {}: stop it first",
                self.id(),
                self.config.node.data_dir.display()
            ))),
            checked => Ok(checked?),
        }
    }
}

/// A survivor's log, copied.
pub(super) struct Candidate<'s> {
    survivor: &'s Survivor,
    log: LogStore,
    bounds: Bounds,
}

impl<'s> Candidate<'s> {
    pub(super) fn copy(survivor: &'s Survivor, work: &Path) -> Result<Self, ContinueError> {
        let copy = work.join(format!("log-{}", survivor.id()));
        copy_tree(&survivor.log_dir(), &copy)?;
        let log = LogStore::open(&copy, survivor.identity(), LogConfig::default())?;
        Ok(Self { survivor, bounds: log.bounds(), log })
    }
}

/// Creates a cluster at `out` that continues the history of the best of `survivors`.
///
/// # Errors
/// [`ContinueError`]: then nothing is at `out`, and the survivors are unchanged.
pub fn recover(
    survivors: &[Survivor],
    plan: &Plan,
    out: &Path,
    now: Micros,
) -> Result<Recovered, ContinueError> {
    check_plan(plan, out)?;
    let work = quorate_archive::work_for(out, "recovering");
    if work.exists() {
        fs::remove_dir_all(&work).map_err(io("remove", &work))?;
    }
    files::create_private_dir(&work)?;
    let recovered = recover_in(&work, survivors, plan, out, now);
    let removed = fs::remove_dir_all(&work).map_err(io("remove", &work));
    recovered.and_then(|recovered| removed.map(|()| recovered))
}

fn io(action: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> ContinueError {
    let path = path.to_owned();
    move |source| ContinueError::Io { action, path, source }
}

fn recover_in(
    work: &Path,
    survivors: &[Survivor],
    plan: &Plan,
    out: &Path,
    now: Micros,
) -> Result<Recovered, ContinueError> {
    let first = survivors.first().ok_or_else(|| ContinueError::Plan("there is no survivor".to_owned()))?;
    if let Some(other) = survivors.iter().find(|one| one.cluster.id != first.cluster.id) {
        let (a, b) = (&first.cluster.origin, &other.cluster.origin);
        return Err(ContinueError::Plan(format!("the survivors belong to two clusters, {a} and {b}")));
    }
    let candidates: Vec<_> =
        survivors.iter().map(|survivor| Candidate::copy(survivor, work)).collect::<Result<_, _>>()?;
    let logs: Vec<_> = candidates.iter().map(|one| (one.survivor.id(), &one.log)).collect();
    check_one_history(first.cluster.id, &logs)?;
    let best = candidates.iter().max_by_key(|one| (one.bounds.last, std::cmp::Reverse(one.survivor.id())));
    let best = best.ok_or_else(|| ContinueError::Plan("there is no survivor".to_owned()))?;
    let last = best.bounds.last.ok_or_else(|| {
        ContinueError::Plan("the logs of all survivors are empty: there is nothing to recover".to_owned())
    })?;
    let (state, committed, uncertain) = replay(copy_state(work, best.survivor)?, best)?;
    state.recompute()?;
    let view = state.view();
    check_not_renewing(&view)?;
    let loss = loss(best, survivors.len(), last, committed, uncertain);
    let lineage = fit(lineage(best.survivor, &view, now, loss)?);
    let continues = ContinuedFile {
        kind: lineage.kind.clone(),
        previous: lineage.previous.clone(),
        ledgers: view.ledgers().iter().map(|ledger| continued(ledger)).collect(),
    };
    drop(view);
    let made = lineage.clone();
    let cluster = make(plan, out, now, continues, |cluster, path, identity| {
        let (origin, membership) = (cluster.origin.clone(), membership(cluster));
        Ok(state.into_successor(path, identity, Successor { origin, membership, lineage })?)
    })?;
    let (from, reasons) = (best.survivor.id(), reasons(&candidates, best));
    Ok(Recovered { cluster, lineage: made, from, reasons, last, committed, uncertain })
}

/// Renewals would count as inherited history, so the cut-off time would hide from administrators how much may be lost.
fn check_not_renewing(view: &ReadView) -> Result<(), ContinueError> {
    let (Some(lineage), Some(system)) = (&view.cluster().continues, view.system()) else { return Ok(()) };
    let lineage =
        Lineage::decode(lineage.clone()).map_err(|error| StoreFault::damaged("the lineage", error))?;
    if system.size() <= lineage.system_size() {
        return Ok(());
    }
    Err(ContinueError::Plan(format!(
        "this cluster was {} from {}, and stopped before it accepted any write: create it again from the same source",
        lineage.kind, lineage.previous
    )))
}

/// A copy of the state that a survivor stored.
pub(super) fn copy_state(work: &Path, survivor: &Survivor) -> Result<StateStore, ContinueError> {
    let (identity, path) = (survivor.identity(), work.join("state"));
    let stored = survivor.config.node.data_dir.join("state");
    StateStore::copy_closed((&stored, identity), &path, identity)?;
    Ok(StateStore::open(&path, identity, StateOptions::default())?)
}

/// The state of a survivor with all entries of its log applied, the Raft index known to be committed,
/// and the number of blocks after that.
pub(super) fn replay(
    state: StateStore,
    best: &Candidate<'_>,
) -> Result<(StateStore, u64, u64), ContinueError> {
    let state = Arc::new(state);
    let applied = state.view().applied().last;
    let known = best.bounds.committed.max(applied).map_or(0, |id| id.index);
    let machine = StateMachine::new(Arc::clone(&state), best.survivor.cluster.id, Arc::new(NobodySigns));
    let mut next = applied.map_or(0, |id| id.index.saturating_add(1));
    let mut uncertain = 0_u64;
    loop {
        let entries = best.log.read(next, u64::MAX, BATCH_BYTES)?;
        let Some(last) = entries.last() else { break };
        next = last.id.index.saturating_add(1);
        let behind = entries.iter().filter(|entry| entry.id.index > known);
        let blocks =
            behind.filter(|entry| matches!(entry.payload, crate::store::log::Payload::Block(_))).count();
        uncertain = uncertain.saturating_add(u64::try_from(blocks).unwrap_or(u64::MAX));
        machine.apply(entries)?;
    }
    drop(machine);
    let state = Arc::into_inner(state);
    let state = state.ok_or_else(|| ContinueError::Plan("the recovered state is still in use".to_owned()))?;
    Ok((state, known, uncertain))
}

/// A recovery signs nothing with the old keys.
struct NobodySigns;

impl CheckpointSink for NobodySigns {
    fn checkpoint(&self, _: NewCheckpoint) {}

    fn accepts(&self, _: &ReadView, _: &[String]) -> Result<(), BoxError> {
        Err("a recovery takes no snapshot".into())
    }

    fn certificates(&self, _: Vec<Arc<LedgerHead>>) -> BoxFuture<'static, Result<Vec<String>, BoxError>> {
        future::ready(Err("a recovery sends no snapshot".into())).boxed()
    }
}

fn continued(ledger: &LedgerView) -> ContinuedLedgerFile {
    ContinuedLedgerFile {
        name: ledger.head().name.to_string(),
        size: ledger.size().get(),
        root: ledger.head().frontier.root().to_string(),
    }
}

fn lineage(
    survivor: &Survivor,
    view: &ReadView,
    now: Micros,
    loss: String,
) -> Result<Lineage, ContinueError> {
    let notes = Notes::of(survivor, view)?;
    let mut ledgers = Vec::new();
    for ledger in view.ledgers() {
        let root = ledger.head().frontier.root();
        ledgers.push(LineageLedger {
            name: ledger.head().name.to_string(),
            size: ledger.size().get(),
            root: root.as_bytes().to_vec().into(),
            note: notes.newest_by_majority(ledger)?.map_or_else(String::new, |note| note.to_string()),
        });
    }
    // `_system` first, because it was created first; the others by name.
    ledgers.get_mut(1..).unwrap_or_default().sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Lineage {
        number: next_number(view)?,
        kind: "recovered".to_owned(),
        previous: survivor.cluster.origin.to_string(),
        ledgers,
        time: now.get(),
        loss,
    })
}

/// Makes signed notes from the cosignatures that a survivor stored.
pub(super) struct Notes<'s> {
    survivor: &'s Survivor,
    view: &'s ReadView,
    /// The cosigner keys of all current and former members. A node id is used only once.
    keys: BTreeMap<NodeId, VerifierKey>,
}

impl<'s> Notes<'s> {
    pub(super) fn of(survivor: &'s Survivor, view: &'s ReadView) -> Result<Self, StoreFault> {
        let founders = survivor.cluster.members.values();
        let mut keys: BTreeMap<_, _> = founders.map(|member| (member.id, member.cosigner.clone())).collect();
        for epoch in view.first_epoch()?.get()..=view.cluster().epoch.get() {
            for cosigner in view.cosigner_set(Epoch::new(epoch))?.iter().flat_map(|set| &set.cosigners) {
                let key = VerifierKey::parse(&cosigner.vkey);
                let key = key.map_err(|error| StoreFault::damaged("the cosigner set", error))?;
                keys.insert(NodeId::new(cosigner.node_id), key);
            }
        }
        Ok(Self { survivor, view, keys })
    }

    /// The note of a checkpoint with these cosignatures, which are not verified; `None` if the ledger has no such size.
    pub(super) fn at(
        &self,
        ledger: &LedgerView,
        size: TreeSize,
        cosignatures: &[StoredCosignature],
    ) -> Result<Option<SignedNote>, StoreFault> {
        let Some(root) = ledger.root_at(size)? else { return Ok(None) };
        let name = &ledger.head().name;
        let origin = self.survivor.cluster.origin.ledger(name).to_string();
        let checkpoint = Checkpoint { origin, size, root };
        let mut note = SignedNote::new(checkpoint.clone());
        note.add(self.survivor.log_key(name).sign(&checkpoint));
        for one in cosignatures {
            if let Some(key) = self.keys.get(&one.node) {
                note.add(Cosignature::by(key, one.time_s, one.signature).to_line());
            }
        }
        Ok(Some(note))
    }

    /// The newest note of a ledger, up to the size `limit`, that is accepted.
    pub(super) fn newest(
        &self,
        ledger: &LedgerView,
        limit: TreeSize,
        accepts: impl Fn(&SignedNote, &[StoredCosignature]) -> Result<bool, StoreFault>,
    ) -> Result<Option<SignedNote>, StoreFault> {
        let most = usize::try_from(CHECKPOINTS).unwrap_or(usize::MAX);
        let mut last = limit.get();
        while last > 0 {
            let before = last.saturating_sub(CHECKPOINTS);
            let first = TreeSize::new(before.saturating_add(1));
            let found = self.view.cosignatures_from(ledger.id(), first, most)?;
            for (size, cosignatures) in found.iter().rev().filter(|(size, _)| size.get() <= last) {
                if let Some(note) = self.at(ledger, *size, cosignatures)?
                    && accepts(&note, cosignatures)?
                {
                    return Ok(Some(note));
                }
            }
            last = before;
        }
        Ok(None)
    }

    /// The newest checkpoint of a ledger that a majority of the members at that time cosigned.
    fn newest_by_majority(&self, ledger: &LedgerView) -> Result<Option<SignedNote>, StoreFault> {
        self.newest(ledger, ledger.size(), |note, cosignatures| {
            let sets = self.view.certifiers(ledger, note.checkpoint().size)?;
            let members = sets.iter().map(|set| set.cosigners.len()).max();
            Ok(cosignatures.len() > members.unwrap_or(self.survivor.cluster.members.len()) / 2)
        })
    }
}

/// What is known of the losses, as text for people.
fn loss(best: &Candidate<'_>, survivors: usize, last: LogId, committed: u64, uncertain: u64) -> String {
    let nodes = best.survivor.cluster.members.len();
    format!(
        "{} of {nodes} nodes were lost or left out. This history is that of node {}, whose Raft log ends at {last} \
         (term/index) and was known to be committed up to index {committed}; {uncertain} blocks behind that are kept, and \
         nobody may have been told of them. What the lost nodes acknowledged after the end of that log, if they did, is \
         not here.",
        nodes.saturating_sub(survivors),
        best.survivor.id()
    )
}

/// Why this survivor: where each log ends.
fn reasons(candidates: &[Candidate<'_>], best: &Candidate<'_>) -> Vec<String> {
    let line = |one: &Candidate<'_>| {
        let end =
            one.bounds.last.map_or_else(|| "empty".to_owned(), |last| format!("ends at {last} (term/index)"));
        let chosen = if one.survivor.id() == best.survivor.id() { ": taken, no log ends later" } else { "" };
        let is_convicted = conviction::recorded(&one.log).keys().any(|node| node.get() == one.survivor.id());
        let warning =
            if is_convicted { "; this node is convicted, so its history may be forged" } else { "" };
        format!("node {}: its Raft log {end}{chosen}{warning}", one.survivor.id())
    };
    candidates.iter().map(line).collect()
}

/// Copies a directory of plain files and directories.
fn copy_tree(from: &Path, to: &Path) -> Result<(), ContinueError> {
    files::create_private_dir(to)?;
    for entry in fs::read_dir(from).map_err(io("list", from))? {
        let entry = entry.map_err(io("list", from))?;
        if entry.file_name() == "lost+found" {
            // The log may have a disk of its own, and only root can read this.
            continue;
        }
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if source.is_dir() {
            copy_tree(&source, &target)?;
        } else {
            fs::copy(&source, &target).map_err(io("copy", &source))?;
        }
    }
    Ok(())
}

const RUNBOOK: &str = "docs/operations/runbook/integrity.md#convicted-node";

/// Rejects several survivors if one of them is convicted, or if two have committed different blocks at one height.
fn check_one_history(cluster: ClusterId, logs: &[(u64, &LogStore)]) -> Result<(), ContinueError> {
    for (one, log) in logs {
        for (other, other_log) in logs.iter().filter(|(other, _)| other != one) {
            if conviction::recorded(log).keys().any(|node| node.get() == *other) {
                return Err(ContinueError::Plan(format!(
                    "node {one} has convicted node {other}, whose log may be forged: verify the evidence, and leave that node out ({RUNBOOK})"
                )));
            }
            let Some(last) = last_committed(cluster, log, BlockHeight::new(u64::MAX))? else { continue };
            let theirs = last_committed(cluster, other_log, last.height)?;
            if theirs.is_some_and(|theirs| theirs.height == last.height && theirs.hash != last.hash) {
                return Err(ContinueError::Plan(format!(
                    "nodes {one} and {other} have committed different blocks at height {}: name only the node whose history your clients have accepted ({RUNBOOK})",
                    last.height
                )));
            }
        }
    }
    Ok(())
}

/// The last committed block up to a height, unless it is purged. Uncommitted blocks differ between honest nodes too.
fn last_committed(
    cluster: ClusterId,
    log: &LogStore,
    max: BlockHeight,
) -> Result<Option<Link>, ContinueError> {
    let Some(committed) = log.bounds().committed else { return Ok(None) };
    for index in (0..=committed.index).rev().take_while(|index| log.id_at(*index).is_some()) {
        let entry = log.read(index, index.saturating_add(1), 0)?.into_iter().next();
        if let Some(Payload::Block(payload)) = entry.map(|entry| entry.payload) {
            let block = CarriedBlock::parse(cluster, payload);
            let block = block
                .map_err(|error| ContinueError::Plan(format!("log entry {index} of a survivor: {error}")))?;
            if block.link().height <= max {
                return Ok(Some(block.link()));
            }
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use quorate_core::{
        name::{ClusterId, ClusterOrigin},
        system::access::CLUSTER,
    };
    use quorate_ledger::block::Request;

    use super::*;
    use crate::store::state::testing::{self, Rig, START};

    #[test]
    fn a_cluster_that_has_renewed_records_but_not_begun_is_not_recovered() {
        let mut rig = Rig::founded();
        let size = rig.view().system().unwrap().size().get();
        rig.store().flush().unwrap();
        rig.close();
        let id = ClusterId::new([0x55; 16]);
        let (identity, origin) = (Identity::new(id, 1), ClusterOrigin::new("test", &id).unwrap());
        let system = LineageLedger { name: LedgerName::SYSTEM.to_owned(), size, ..LineageLedger::default() };
        let lineage = Lineage { ledgers: vec![system], ..Lineage::default() };
        let successor = Successor { origin: origin.clone(), membership: "members".into(), lineage };
        let path = rig.home.path().join("new");
        let old = StateStore::open(&rig.path(), rig.identity, testing::options()).unwrap();
        old.into_successor(&path, identity, successor).unwrap();
        let state = StateStore::open(&path, identity, testing::options()).unwrap();
        check_not_renewing(&state.view()).unwrap();

        let mut renewal = Request { author: CLUSTER.to_owned(), ..testing::birth(&origin, "default") };
        renewal.idempotency_key = "renewal/1".into();
        renewal.writes[0].put.as_mut().unwrap().attributes.clear();
        testing::apply_to(&state, &testing::block(START, [renewal]), None).unwrap();
        check_not_renewing(&state.view()).unwrap_err();
    }
}

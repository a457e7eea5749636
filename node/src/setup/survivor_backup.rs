//! Writes what a surviving node can prove as an ordinary backup.
//!
//! Contract: the backup verifies with the given policy, so the node cannot add anything to it. Each ledger ends at the newest
//! checkpoint that the policy accepts and at which the backup is complete. The leaves after it are only counted.
//!
//! The backup is made from the stored state, before the Raft log is replayed. Cosignatures are flushed together with the state, so
//! a replay certifies nothing more, but its erasures and drops would destroy data that the certified part needs.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use prost::Message as _;
use quorate_archive::Writer;
use quorate_core::{
    answer::{Bundle, Contents, LeafProof},
    entry::{OpKind, Operation},
    name::LedgerName,
    note::SignedNote,
    policy::Policy,
    position::{Epoch, LogIndex, Revision, TreeSize},
    system::{
        dropped::dropped_key,
        epochs::{COSIGNERS_KEY, EpochChain, EpochLink},
    },
    trail::{self, StandIn},
};
use quorate_ledger::system::ledger_key;
use quorate_proto::{
    convert::{CheckpointParts, ItemParts},
    v1,
};

use super::{
    ContinueError,
    recover::{Candidate, Notes, Survivor, copy_state, replay},
};
use crate::store::{
    faults::StoreFault,
    state::{LedgerView, LogRecord, ReadView, StoredContent, StoredMeta},
};

/// A backup that was written from a surviving node.
#[derive(Debug)]
pub struct SurvivorBackup {
    /// Where the backup is.
    pub directory: PathBuf,
    /// The ledgers of which the node has more leaves than the backup, and how many. Only that node vouches for them.
    pub uncertified: Vec<(LedgerName, u64)>,
}

/// The checkpoint at which each ledger of a backup ends.
type Ends = BTreeMap<LedgerName, SignedNote>;

impl Survivor {
    /// Writes the history that `policy` accepts as a backup below `work`, an empty private directory that the caller removes. The
    /// policy may be from before nodes were replaced. The node's own directory is only read.
    ///
    /// # Errors
    /// [`ContinueError::Plan`] if the policy accepts nothing that the node has. Any other error is about the node's files or `work`.
    pub fn write_backup(&self, policy: &Policy, work: &Path) -> Result<SurvivorBackup, ContinueError> {
        let candidate = Candidate::copy(self, work)?;
        let state = copy_state(work, self)?;
        let directory = work.join("backup");
        let ends = write(self, &state.view(), policy, &directory)?;
        let (state, _, _) = replay(state, &candidate)?;
        let mut uncertified = Vec::new();
        for ledger in state.view().ledgers() {
            let name = &ledger.head().name;
            let end = ends.get(name).map(|note| note.checkpoint().size);
            // A dropped ledger is in its archive, and belongs in no backup.
            let end = end.unwrap_or(if ledger.dropped().is_some() { ledger.size() } else { TreeSize::ZERO });
            if end < ledger.size() {
                uncertified.push((name.clone(), ledger.size().get().saturating_sub(end.get())));
            }
        }
        Ok(SurvivorBackup { directory, uncertified })
    }
}

fn write(survivor: &Survivor, view: &ReadView, policy: &Policy, out: &Path) -> Result<Ends, ContinueError> {
    let nothing = || {
        ContinueError::Plan(format!(
            "node {} of {} has no checkpoint that the policy accepts. Give a policy of that cluster that requires no outside \
             witness, because nodes do not store their cosignatures. A node that crashed may have lost its cosignatures: use \
             another node or a backup",
            survivor.id(),
            survivor.cluster.origin
        ))
    };
    let system = view.system().ok_or_else(nothing)?;
    let notes = Notes::of(survivor, view)?;
    let mut policies = vec![(with_logs(policy, survivor, view)?, 0)];
    let mut epochs = Vec::new();
    let mut chain = EpochChain::begin(policies[0].0.clone(), survivor.cluster.origin.clone()).ok();
    for epoch in view.first_epoch()?.get()..=view.cluster().epoch.get() {
        let (Some(chain), Some((link, proof))) = (&mut chain, epoch_proof(view, &notes, Epoch::new(epoch))?)
        else {
            continue;
        };
        // As a reader of the backup does.
        chain.accept_weaker_sets(true);
        if chain.follow(link).is_ok() {
            epochs.push(proof);
            policies.push((chain.policy().clone(), epochs.len()));
        }
    }
    // The newest set may not have signed every ledger yet if the node stopped during a change of members.
    for (policy, links) in policies.iter().rev() {
        if let Some(ends) = choose_ends(view, system, &notes, policy)? {
            epochs.truncate(*links);
            let mut writer = Writer::open(out, &survivor.cluster.origin)?;
            writer.keep_epochs(v1::ListEpochsResponse { epochs, ..Default::default() }.encode_to_vec());
            write_ledgers(&mut writer, view, &ends)?;
            writer.publish(policy)?;
            return Ok(ends);
        }
    }
    Err(nothing())
}

/// `policy` with the logs of all ledgers. A log key carries no trust, because every node holds it.
fn with_logs(policy: &Policy, survivor: &Survivor, view: &ReadView) -> Result<Policy, ContinueError> {
    let mut text = Vec::new();
    for ledger in view.ledgers().iter().filter(|ledger| ledger.dropped().is_none()) {
        let name = &ledger.head().name;
        if policy.log(survivor.cluster.origin.ledger(name).as_str()).is_none() {
            text.extend(format!("log {}\n", survivor.log_key(name).verifier()).into_bytes());
        }
    }
    text.extend(policy.to_bytes());
    Policy::parse(text).map_err(|error| ContinueError::Plan(format!("the policy cannot be used: {error}")))
}

/// The proof that an epoch began, to verify and to store; `None` if this node lacks it.
fn epoch_proof(
    view: &ReadView,
    notes: &Notes<'_>,
    epoch: Epoch,
) -> Result<Option<(EpochLink, v1::EpochProof)>, StoreFault> {
    let (Some(system), Some(start)) = (view.system(), view.epoch_start(epoch)?) else { return Ok(None) };
    let last = start.size.last_index().unwrap_or_default();
    let (Some(write), Some(leaf), Some(path), Some(note)) = (
        system.write(COSIGNERS_KEY, Revision::new(epoch.get()))?,
        system.leaf(last)?,
        system.inclusion_path(last, start.size)?,
        notes.at(system, start.size, &view.cosignatures(system.id(), start.size)?)?,
    ) else {
        return Ok(None);
    };
    let StoredContent::Present(set) = system.written(write.index(), COSIGNERS_KEY)? else { return Ok(None) };
    let salt =
        set.salt.as_ref().try_into().map_err(|error| StoreFault::damaged("the cosigner set", error))?;
    let contents = Contents { salt, attributes: set.attributes.into(), value: set.value.into() };
    let commit = LeafProof { leaf, path };
    let checkpoint =
        CheckpointParts { note: note.to_string(), commit: commit.clone(), consistency: Vec::new() };
    let item = ItemParts {
        key: COSIGNERS_KEY.to_vec(),
        index: Some(write.index()),
        operation: write.op().to_vec(),
        contents: Some(contents.clone()),
        state: v1::KeyState::Present,
        ..ItemParts::default()
    };
    let proof = v1::EpochProof {
        epoch: epoch.get(),
        checkpoint: Some(checkpoint.into()),
        state_proof: start.state_proof.clone().into(),
        item: Some(item.into()),
    };
    let bundle = Bundle {
        commit: Some(commit),
        state_proofs: vec![start.state_proof],
        contents: vec![contents],
        ..Bundle::default()
    };
    Ok(Some((EpochLink { note, bundle }, proof)))
}

/// A backup holds exactly the ledgers that its `_system` lists, so `_system` ends before it lists one that cannot be included.
fn choose_ends(
    view: &ReadView,
    system: &LedgerView,
    notes: &Notes<'_>,
    policy: &Policy,
) -> Result<Option<Ends>, StoreFault> {
    let mut limit = system.size();
    let erasures = view.erased_in_trails()?;
    'earlier: while let Some(note) = complete_end(system, limit, notes, policy)? {
        let size = note.checkpoint().size;
        let listed = |key: &[u8]| {
            let index = system.revision_index(key, Revision::FIRST)?;
            Ok::<_, StoreFault>(index.filter(|index| size.contains(*index)))
        };
        let mut ends = Ends::from([(LedgerName::system(), note)]);
        let mut ledgers: Vec<_> =
            view.ledgers().iter().filter(|ledger| !ledger.head().name.is_registry()).collect();
        // Control ledgers come first, because their ends decide which values other ledgers may lack.
        ledgers.sort_by_key(|ledger| trail::of_control(ledger.head().name.as_str()).is_none());
        for ledger in ledgers {
            let name = &ledger.head().name;
            let (Some(created), None) = (listed(&ledger_key(name))?, listed(&dropped_key(name))?) else {
                continue;
            };
            let end = match ledger.dropped() {
                None => complete_end(ledger, explained_size(view, ledger, &erasures, &ends)?, notes, policy)?,
                Some(_) => None,
            };
            let Some(end) = end else {
                limit = TreeSize::new(created.get());
                continue 'earlier;
            };
            ends.insert(name.clone(), end);
        }
        return Ok(Some(ends));
    }
    Ok(None)
}

/// The size up to which a backup with these ends proves every erasure that a ledger's trail has recorded for it.
fn explained_size(
    view: &ReadView,
    ledger: &LedgerView,
    erasures: &BTreeMap<StandIn, LogIndex>,
    ends: &Ends,
) -> Result<TreeSize, StoreFault> {
    let name = &ledger.head().name;
    let holds = |ledger: &LedgerName, index| {
        ends.get(ledger).is_some_and(|end| end.checkpoint().size.contains(index))
    };
    let Some((rotation, control)) = view.rotation(name)?.zip(view.control_for(name)) else {
        return Ok(ledger.size());
    };
    let is_proven = |at| holds(&LedgerName::system(), rotation) && holds(&control.head().name, at);
    let unproven =
        erasures.iter().find(|(stand_in, at)| stand_in.ledger == name.as_str() && !is_proven(**at));
    Ok(unproven.map_or(ledger.size(), |(stand_in, _)| ledger.size().min(TreeSize::new(stand_in.index.get()))))
}

/// The newest checkpoint up to `limit` that the policy accepts, and before which no value is missing. A backup may lack a value only
/// if it has the erasure, so an uncertified erasure moves the end to before the value was written.
fn complete_end(
    ledger: &LedgerView,
    mut limit: TreeSize,
    notes: &Notes<'_>,
    policy: &Policy,
) -> Result<Option<SignedNote>, StoreFault> {
    let mut searched = ledger.size();
    while let Some(note) = notes.newest(ledger, limit, |note, _| Ok(policy.certify(note.clone()).is_ok()))? {
        let size = note.checkpoint().size;
        limit = size;
        for record in ledger.records(size.next_index())? {
            let record = record?;
            if !searched.contains(record.index) {
                break;
            }
            for operation in &record.operations {
                let operation = Operation::decode(operation)
                    .map_err(|error| StoreFault::damaged(format!("leaf {}", record.index), error))?;
                if let (OpKind::Erase, Some(written)) = (operation.kind, operation.prev_index) {
                    limit = limit.min(TreeSize::new(written.get()));
                }
            }
        }
        if limit == size {
            return Ok(Some(note));
        }
        searched = size;
    }
    Ok(None)
}

fn write_ledgers(writer: &mut Writer, view: &ReadView, ends: &Ends) -> Result<(), ContinueError> {
    let (system, others): (Vec<_>, Vec<_>) = ends.iter().partition(|(name, _)| name.is_registry());
    for (name, note) in system.into_iter().chain(others) {
        let Some(ledger) = view.ledger(name) else { continue };
        let mut copy = writer.ledger(name);
        for record in ledger.records(LogIndex::new(0))? {
            if !note.checkpoint().size.contains(copy.next()) {
                break;
            }
            copy.push(&entry(ledger, record?)?)?;
        }
        copy.finish(note.clone())?;
    }
    Ok(())
}

fn entry(ledger: &LedgerView, record: LogRecord) -> Result<v1::LogEntry, StoreFault> {
    let mut entry = v1::LogEntry {
        index: record.index.get(),
        leaf: record.leaf.into(),
        operations: record.operations.into_iter().map(Into::into).collect(),
        ..v1::LogEntry::default()
    };
    let Some(stored) = ledger.contents(record.index)? else { return Ok(entry) };
    if let StoredMeta::Present { meta, salt } = stored.meta {
        (entry.meta, entry.meta_salt) = (meta, salt);
    }
    let content = |stored| match stored {
        StoredContent::Present(held) => {
            v1::Content { salt: held.salt, attributes: held.attributes, value: held.value }
        }
        StoredContent::Nothing | StoredContent::Erased { .. } | StoredContent::ErasedInTrail => {
            v1::Content::default()
        }
    };
    entry.contents = stored.operations.into_iter().map(content).collect();
    Ok(entry)
}

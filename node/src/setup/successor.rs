//! Creates the files of a cluster that continues another: its folders, and the state of every node.
//!
//! Every start checks that the state contains the history that the cluster file says it continues.

use std::path::{Path, PathBuf};

use prost::Message as _;
use quorate_archive::{ArchiveError, NewDirectory, first_in};
use quorate_config::{
    Continued, ContinuedFile,
    provision::{Plan, ProvisionError, provision_continuing},
};
use quorate_core::position::Micros;
use quorate_ledger::system::{Lineage, MAX_VALUE_LEN};

use crate::{
    config::cluster::Cluster,
    consensus::{self, Member, Membership},
    store::{
        faults::{OpenError, StoreFault},
        log::{Identity, LogConfig, LogFault, LogStore},
        state::{IMPORTED_AT, ImportError, ReadView, StateOptions, StateStore},
    },
    tls::files::{self, FileError},
};

/// Bounds while a state is filled: a machine that does nothing else.
const WRITE_BUFFER: usize = 64 << 20;
const STATE_TREE_CACHE: usize = 256 << 20;

/// The cluster file must fit into a Kubernetes Secret, so it lists only this many ledgers. The lineage lists all of them.
const LISTED_LEDGERS: usize = 4_096;

/// Why no cluster was created. Nothing is at its place then.
#[derive(Debug, thiserror::Error)]
pub enum ContinueError {
    /// The archive cannot be read or verified, or the directory of the cluster cannot be made.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("{} is not empty: it holds {found}; give a directory that is, or that does not exist", place.display())]
    Occupied { place: PathBuf, found: String },
    #[error("{0}")]
    Plan(String),
    /// The keys, certificates and configurations.
    #[error(transparent)]
    Provision(#[from] ProvisionError),
    /// The history, or the state that is made of it.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// A Raft log.
    #[error(transparent)]
    Log(#[from] LogFault),
    /// A file or directory.
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{}: cannot {action}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: std::io::Error },
}

impl From<OpenError> for ContinueError {
    fn from(error: OpenError) -> Self {
        Self::Import(error.into())
    }
}

impl From<StoreFault> for ContinueError {
    fn from(fault: StoreFault) -> Self {
        Self::Import(fault.into())
    }
}

/// Creates the cluster at `out`. `seed` creates the state of the first node, at the path it is given; the
/// other nodes get copies of it.
pub(super) fn make(
    plan: &Plan,
    out: &Path,
    now: Micros,
    mut continues: ContinuedFile,
    seed: impl FnOnce(&Cluster, &Path, Identity) -> Result<(), ContinueError>,
) -> Result<Cluster, ContinueError> {
    check_plan(plan, out)?;
    let new = NewDirectory::begin(out)?;
    let making = new.path();
    continues.ledgers.truncate(LISTED_LEDGERS);
    let cluster = provision_continuing(plan, making, now, continues)?;
    let data = |id: u64| making.join(format!("node-{id}")).join(&plan.data_dir);
    let identity = |node_id| Identity::new(cluster.id, node_id);
    let mut first = None;
    let mut seed = Some(seed);
    for node in &plan.nodes {
        let dir = data(node.id);
        files::create_private_dir(&dir)?;
        let state = dir.join("state");
        match (&first, seed.take()) {
            (None, Some(seed)) => {
                seed(&cluster, &state, identity(node.id))?;
                first = Some((state, identity(node.id)));
            }
            (Some((seeded, of)), _) => StateStore::copy_closed((seeded, *of), &state, identity(node.id))?,
            (None, None) => {}
        }
        seed_log(&dir.join("log"), identity(node.id))?;
    }
    new.finish()?;
    Ok(cluster)
}

/// Keeps only the note of `_system` if the lineage would otherwise be too long for one value. No verification needs the notes.
pub(super) fn fit(mut lineage: Lineage) -> Lineage {
    if !u32::try_from(lineage.encoded_len()).is_ok_and(|length| length <= MAX_VALUE_LEN) {
        lineage.ledgers.iter_mut().skip(1).for_each(|ledger| ledger.note = String::new());
    }
    lineage
}

/// Refuses a place that is not empty, and data directories that are not below the nodes' folders.
pub(super) fn check_plan(plan: &Plan, out: &Path) -> Result<(), ContinueError> {
    if !plan.data_dir.is_relative() {
        return Err(ContinueError::Plan(format!(
            "data_dir: {} is absolute, but the data of each node is created in its node directory: give a relative path, and \
             move the data afterwards",
            plan.data_dir.display()
        )));
    }
    match first_in(out)? {
        Some(found) => Err(ContinueError::Occupied { place: out.to_owned(), found }),
        None => Ok(()),
    }
}

/// Bounds while a state is filled.
pub(super) fn options() -> StateOptions {
    StateOptions {
        write_buffer_bytes: WRITE_BUFFER,
        state_tree_cache_bytes: STATE_TREE_CACHE,
        bulk: true,
        ..StateOptions::default()
    }
}

/// A log that was purged up to the entry that the state stands for.
fn seed_log(dir: &Path, identity: Identity) -> Result<(), LogFault> {
    LogStore::create(dir, identity)?;
    // The purge is on disk when the store is dropped.
    LogStore::open(dir, identity, LogConfig::default())?.purge(IMPORTED_AT)
}

/// The founding members, as the first entry of a Raft log carries them.
pub(super) fn membership(cluster: &Cluster) -> bytes::Bytes {
    let members = cluster.members.values().map(|member| {
        let at = Member { peer_address: member.peer.clone(), client_address: member.client.clone() };
        (member.id.get(), at)
    });
    let configs = vec![cluster.members.keys().map(|id| id.get()).collect()];
    consensus::encode_membership(&Membership { configs, members: members.collect() })
}

/// Checks that a state that is not empty contains this history.
///
/// # Errors
/// A fault that names the ledger.
pub(crate) fn check_history(continued: &Continued, view: &ReadView) -> Result<(), StoreFault> {
    for (name, size, root) in &continued.ledgers {
        let found = match view.ledger(name) {
            // It has grown and was dropped since, so its earlier roots are gone.
            Some(ledger) if ledger.dropped().is_some() && *size < ledger.size() => continue,
            Some(ledger) => ledger.root_at(*size)?,
            None => None,
        };
        if found != Some(*root) {
            let found = found.map_or_else(|| "none".to_owned(), |found| found.to_string());
            return Err(StoreFault::mismatch(
                format!("the history of ledger {name} that this cluster continues"),
                format!("the log root {root} at size {size}, as in the cluster file"),
                found,
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_ledger::system::LineageLedger;

    use super::*;

    #[test]
    fn notes_are_left_out_only_if_the_lineage_is_too_long() {
        let notes_kept = |count| {
            let ledger = LineageLedger { note: "n".repeat(1 << 20), ..LineageLedger::default() };
            let lineage = fit(Lineage { ledgers: vec![ledger; count], ..Lineage::default() });
            assert_eq!(lineage.ledgers.len(), count);
            lineage.ledgers.iter().rposition(|ledger| !ledger.note.is_empty()).unwrap() + 1
        };
        assert_eq!((notes_kept(31), notes_kept(32)), (31, 1));
    }
}

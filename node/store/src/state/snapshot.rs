//! Snapshots: copies of the whole state in plain files, made while blocks are applied.
//!
//! **Made**: as a RocksDB checkpoint (hard links, no copying), in one of two ways. [`StateStore::snapshot`] flushes
//! first and opens the checkpoint to read its position, so files and position always agree.
//! [`StateStore::flushed_copy`] does not open it: it asks the open database what a crash would leave, before the files
//! are linked and after. If the answers are equal, that is what the files hold.
//!
//! **Current**: the store notes which copy is the current snapshot, with a label of the caller's. It survives a restart.
//!
//! **Installed**: the received files are in a directory of their own. They are opened and every hash in them is
//! recomputed ([`mod@super::scrub`]) before anything changes, because the sender is not trusted. Then: sync the files,
//! give the directory its final name, switch the one pointer file, publish, and remove the old database when its last
//! reader drops it. **If we crash** before the switch, the old database is as it was and the new one is removed at the
//! next start; after it, the other way round.
//!
//! The check builds the state trees and reads all their buckets. They are kept, in the node's own cache as far as it has room, so
//! that the node does not begin to catch up with nothing in memory.

use std::{
    collections::BTreeMap,
    error::Error,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use quorate_ledger::view::{LedgerHead, LedgerId};
use quorate_proto::peer::v1 as pb;
use quorate_runtime::sync::lock;
use rocksdb::checkpoint::Checkpoint;

use super::{
    cosignatures,
    database::{Access, Database},
    directory::{sync_directory, sync_file},
    epochs, erased,
    load::{heads, load_into, persisted, read_applied},
    meta::{self, Applied, AppliedRow},
    options::{StateOptions, Table},
    rows,
    scrub::scrub,
    store::{StateStore, Writer},
    view::ReadView,
};
use crate::faults::{FaultKind, StoreFault};

/// Bytes of each cache while a snapshot is only checked.
const CHECK_CACHE: usize = 8 << 20;

/// RocksDB flushes before a checkpoint if the write-ahead log has at least this size.
const WITH_FLUSH: u64 = 0;
const WITHOUT_FLUSH: u64 = u64::MAX;

/// Why a received snapshot is not installed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum SnapshotError {
    /// Its content is wrong, which is the sender's fault. Nothing here was changed.
    #[error("the snapshot is refused: {0}")]
    Refused(String),
    #[error(transparent)]
    Fault(#[from] StoreFault),
}

/// A copy of the state in plain files. Its owner removes it.
#[derive(Debug)]
pub struct StateCopy {
    pub applied: Applied,
    pub heads: Vec<Arc<LedgerHead>>,
    pub path: PathBuf,
}

/// How often linking the files is tried again because the database was flushed meanwhile.
const LINKED_AGAIN: usize = 16;

impl StateStore {
    /// Flushes everything that was applied before the call, and copies what is durable then. The copy keeps the space
    /// of files that the database replaces meanwhile. May run at the same time as [`StateStore::apply`].
    ///
    /// # Errors
    /// A fault of the store.
    pub fn flushed_copy(&self) -> Result<StateCopy, StoreFault> {
        let view = self.view();
        let database = &view.database;
        database.flush()?;
        database.check_background()?;
        for _ in 0..LINKED_AGAIN {
            let before = persisted(database)?;
            let heads = persisted_heads(database, &before)?;
            let path = self.link_files(database, WITHOUT_FLUSH)?;
            if persisted(database)?.applied == before.applied {
                return Ok(StateCopy { applied: before.applied, heads, path });
            }
            // A flush came in between. Flushes are many entries apart, so the next attempt will be between two of them.
            remove(&path)?;
        }
        // The other way cannot fail like this.
        drop(view);
        self.snapshot()
    }

    /// Hard links to the files of a database, in a directory of their own.
    fn link_files(&self, database: &Database, flush_above: u64) -> Result<PathBuf, StoreFault> {
        let _alone = lock(&self.naming);
        let path = self.directory.new_snapshot()?;
        let place = || path.display().to_string();
        let checkpoint = Checkpoint::new(database.rocksdb());
        let checkpoint = checkpoint.map_err(|error| StoreFault::rocksdb(place(), &error))?;
        checkpoint
            .create_checkpoint_with_log_size(&path, flush_above)
            .map_err(|error| StoreFault::rocksdb(place(), &error))?;
        Ok(path)
    }

    /// Notes durably that the copy in `path` is the current snapshot, with `label`. The previous one is not removed.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn set_current_snapshot(&self, path: &Path, label: &[u8]) -> Result<(), StoreFault> {
        self.directory.set_current_snapshot(path, label)
    }

    /// The current snapshot, with its label.
    pub fn current_snapshot(&self) -> Option<(PathBuf, Vec<u8>)> {
        self.directory.current_snapshot()
    }

    /// Copies a state that includes everything applied before the call. As [`StateStore::flushed_copy`], but also works
    /// while the database is flushed all the time.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn snapshot(&self) -> Result<StateCopy, StoreFault> {
        let path = self.link_files(&self.view().database, WITH_FLUSH)?;
        match self.read_snapshot(&path) {
            Ok((applied, heads)) => Ok(StateCopy { applied, heads, path }),
            Err(fault) => {
                // The fault stops the node; what stays behind is removed at the next start.
                fs::remove_dir_all(&path).ok();
                Err(fault)
            }
        }
    }

    /// Position and heads of a copy, read from it. Removes the files that opening it left there.
    fn read_snapshot(&self, path: &Path) -> Result<(Applied, Vec<Arc<LedgerHead>>), StoreFault> {
        let database = Database::open(path, &self.check_options(), Access::Read)?;
        let row = read_applied(&database)?;
        let heads = heads(&database, row.cluster.next_ledger)?;
        drop(database);
        for name in info_log_files(path)? {
            let file = path.join(name);
            fs::remove_file(&file).map_err(|error| StoreFault::file(&file, "removing", &error))?;
        }
        Ok((row.applied, heads))
    }

    /// The directory for the files of a snapshot that is to be received. What was received of it before is still there.
    ///
    /// Tables of the present state with the name and size of one of `files` are linked into it, because a state that was installed from
    /// a snapshot shares most tables with the sender's next one. The caller compares their hashes. Only finished tables are linked:
    /// RocksDB still writes to its other files.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn begin_install(&self, files: &[pb::SnapshotFile]) -> Result<PathBuf, StoreFault> {
        let path = self.directory.incoming();
        if !path.exists() {
            fs::create_dir(&path).map_err(|error| StoreFault::file(&path, "creating", &error))?;
        }
        // Listed after the directory exists: an erasure that rewrites one of these tables then waits for the directory to be removed.
        let database = Arc::clone(&self.view().database);
        let tables = database.rocksdb().live_files();
        let tables =
            tables.map_err(|error| StoreFault::rocksdb(database.path().display().to_string(), &error))?;
        let sizes: BTreeMap<_, _> =
            tables.iter().map(|table| (table.name.trim_start_matches('/'), table.size as u64)).collect();
        for file in files.iter().filter(|file| sizes.get(file.name.as_str()) == Some(&file.size)) {
            // It may be there already, or compacted away by now. Whatever is not linked is fetched.
            fs::hard_link(database.path().join(&file.name), path.join(&file.name)).ok();
        }
        Ok(path)
    }

    /// Removes what was received of a snapshot. Must not be called while one is received.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn discard_install(&self) -> Result<(), StoreFault> {
        *lock(&self.checked) = None;
        let path = self.directory.incoming();
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(StoreFault::file(&path, "removing", &error))
            }
            _ => Ok(()),
        }
    }

    /// Checks a received snapshot: that it is of this cluster and this position, that every hash in it is right, and
    /// that it continues each ledger of the present view; then calls `accept`. Stores nothing. May run at the same
    /// time as [`StateStore::apply`].
    ///
    /// # Errors
    /// [`SnapshotError::Refused`] says what is wrong with it.
    pub fn check_snapshot(
        &self,
        position: &Applied,
        path: &Path,
        accept: impl FnOnce(&ReadView) -> Result<(), Box<dyn Error + Send + Sync>>,
    ) -> Result<(), SnapshotError> {
        let refused = |fault: StoreFault| match fault.kind() {
            // Not the sender's fault: this node is too old to follow the others.
            FaultKind::Newer => SnapshotError::Fault(fault),
            _ => SnapshotError::Refused(fault.to_string()),
        };
        let database = Database::open(path, &self.check_options(), Access::Read).map_err(refused)?;
        let mut state_trees = lock(&self.writer).state_trees.sharing_cache();
        let view =
            load_into(&mut state_trees, Arc::new(database), self.identity.cluster_id, &self.check_options());
        let view = view.map_err(refused)?;
        check_position(position, &view)?;
        scrub(&view).map_err(refused)?;
        epochs::check(&view).map_err(refused)?;
        // No root covers these rows, and one that cannot be read would stop this node later.
        cosignatures::check(&view.database).and_then(|()| erased::check(&view.database)).map_err(refused)?;
        self.check_continues(&view)?;
        accept(&view).map_err(|error| SnapshotError::Refused(error.to_string()))?;
        *lock(&self.checked) = Some((position.clone(), state_trees));
        Ok(())
    }

    /// Each ledger of the present view must be a prefix of the snapshot's.
    pub(super) fn check_continues(&self, snapshot: &ReadView) -> Result<(), SnapshotError> {
        let present = self.view();
        // No root covers the lineage before the first transaction, and it determines which records count as renewed.
        let lineage = &snapshot.cluster().continues;
        let awaits_first = lineage.is_some() || snapshot.cluster().registry.cosigners().is_none();
        if awaits_first && present.system().is_some() && *lineage != present.cluster().continues {
            return Err(SnapshotError::Refused("its lineage is not the one that this node has".to_owned()));
        }
        for ledger in present.ledgers() {
            let name = &ledger.head().name;
            let (size, root) = (ledger.size(), ledger.head().frontier.root());
            let theirs = match snapshot.ledger(name) {
                // Its earlier roots are gone. The certified `_system` of the snapshot vouches for the final one.
                Some(theirs) if theirs.dropped().is_some() && size < theirs.size() => continue,
                Some(theirs) => {
                    theirs.root_at(size).map_err(|fault| SnapshotError::Refused(fault.to_string()))?
                }
                None => None,
            };
            if theirs != Some(root) {
                let theirs = theirs.map_or_else(|| "none".to_owned(), |root| root.to_string());
                return Err(SnapshotError::Refused(format!(
                    "ledger {name} has root {root} at size {size} here, and {theirs} in the snapshot"
                )));
            }
        }
        Ok(())
    }

    /// Replaces the state by a snapshot that passed [`StateStore::check_snapshot`], and takes over its directory.
    /// Durable on return. Only the apply thread may call this.
    ///
    /// # Errors
    /// A fault of the store: the old state stays in use.
    pub fn install(&self, position: &Applied, path: &Path) -> Result<Arc<ReadView>, StoreFault> {
        let mut writer = lock(&self.writer);
        for name in info_log_files(path)? {
            let file = path.join(name);
            fs::remove_file(&file).map_err(|error| StoreFault::file(&file, "removing", &error))?;
        }
        for entry in fs::read_dir(path).map_err(|error| StoreFault::file(path, "listing", &error))? {
            let entry = entry.map_err(|error| StoreFault::file(path, "listing", &error))?;
            sync_file(&entry.path())?;
        }
        sync_directory(path)?;
        let current = {
            let _alone = lock(&self.naming);
            self.directory.adopt(path)?
        };
        let database = Arc::new(Database::open(&current, &self.options, Access::Write)?);
        let checked = lock(&self.checked).take().filter(|(of, _)| of == position);
        let mut state_trees = checked.map_or_else(|| writer.state_trees.sharing_cache(), |(_, trees)| trees);
        let view = load_into(&mut state_trees, database, self.identity.cluster_id, &self.options)?;
        // This was checked before, but the present state may have grown since, and files can change.
        check_position(position, &view)
            .and_then(|()| self.check_continues(&view))
            .map_err(|error| StoreFault::damaged(current.display().to_string(), error))?;
        // What the sender destroyed may be in this node's log.
        let mut batch = view.database.batch(0);
        erased::list_log(&mut batch, position.last.map_or(0, |last| last.index))?;
        view.database.write(batch)?;
        view.database.flush()?;
        self.directory.make_current(&current)?;
        *writer = Writer::new(state_trees, &view.applied);
        let view = Arc::new(view);
        self.publish(Arc::clone(&view)).database.doom();
        Ok(view)
    }

    /// Options for a database that is only checked: small caches.
    pub(super) fn check_options(&self) -> StateOptions {
        StateOptions {
            block_cache_bytes: CHECK_CACHE,
            state_tree_cache_bytes: CHECK_CACHE,
            tile_cache_bytes: CHECK_CACHE,
            ..self.options.clone()
        }
    }
}

/// The heads of all ledgers, as a crash would leave them.
fn persisted_heads(database: &Database, row: &AppliedRow) -> Result<Vec<Arc<LedgerHead>>, StoreFault> {
    let head = |id| {
        let key = rows::head(LedgerId(id));
        let damaged = |problem: &dyn std::fmt::Display| database.damaged(Table::Meta, &key, problem);
        let stored =
            database.get_persisted(Table::Meta, &key)?.ok_or_else(|| damaged(&"the row is missing"))?;
        let head = meta::decode_head(&stored).map_err(|error| damaged(&error))?;
        if head.id == LedgerId(id) { Ok(head) } else { Err(damaged(&"it holds the head of another ledger")) }
    };
    (0..row.cluster.next_ledger.0).map(head).collect()
}

fn remove(path: &Path) -> Result<(), StoreFault> {
    fs::remove_dir_all(path).map_err(|error| StoreFault::file(path, "removing", &error))
}

fn check_position(expected: &Applied, view: &ReadView) -> Result<(), SnapshotError> {
    if view.applied() == expected {
        return Ok(());
    }
    let show = |applied: &Applied| applied.last.map_or_else(|| "none".to_owned(), |id| id.to_string());
    let (expected, found) = (show(expected), show(view.applied()));
    Err(SnapshotError::Refused(format!(
        "it was announced for entry {expected} and holds the state of {found}"
    )))
}

/// RocksDB's info log and lock file, which are no part of the state.
fn info_log_files(path: &Path) -> Result<Vec<String>, StoreFault> {
    let entries = fs::read_dir(path).map_err(|error| StoreFault::file(path, "listing", &error))?;
    let names = entries.map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()));
    let names =
        names.collect::<Result<Vec<_>, _>>().map_err(|error| StoreFault::file(path, "listing", &error))?;
    Ok(names
        .into_iter()
        .filter(|name| name == "LOCK" || name == "LOG" || name.starts_with("LOG.old."))
        .collect())
}

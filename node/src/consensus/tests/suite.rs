//! openraft's storage suite on the RocksDB log store and the adapters.

use std::{fs, io, sync::Arc};

use futures::Stream;
use openraft::{
    OptionalSend, StorageError,
    alias::{SnapshotMetaOf, SnapshotOf},
    storage::{EntryResponder, RaftStateMachine},
    testing::log::{StoreBuilder, Suite},
};
use tempfile::TempDir;
use tokio::sync::watch;

use super::toy::{Toy, ToyState};
use crate::{
    consensus::{
        ConsensusConfig, ReplicatedState,
        openraft_log::RaftLog,
        openraft_state_machine::{RaftMachine, SnapshotBuilder, SnapshotSource},
        openraft_types::{OwnFault, RaftLogId, RaftStored, TypeConfig},
        snapshot_current::CurrentSnapshot,
    },
    store::log::{Identity, LogConfig, LogStore},
    throttle::Load,
};

/// The adapter for the state machine. It also installs what another one has as its snapshot: the suite has no network that
/// would copy the files.
struct Machine {
    adapter: RaftMachine,
    state: Arc<dyn ReplicatedState>,
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotSource;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<RaftLogId>, RaftStored)> {
        self.adapter.applied_state().await
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        self.adapter.apply(entries).await
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.adapter.get_snapshot_builder().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotSource,
    ) -> io::Result<()> {
        let SnapshotSource::Local(from) = snapshot else { panic!("there is no network") };
        let transfer = from.get(None).await.unwrap();
        let sent = &transfer.snapshot().handle;
        let dir = self.state.begin_install(&[]).unwrap();
        for entry in fs::read_dir(sent.dir()).unwrap() {
            let entry = entry.unwrap();
            fs::copy(entry.path(), dir.join(entry.file_name())).unwrap();
        }
        let received = SnapshotSource::Received(dir, sent.position().clone());
        self.adapter.install_snapshot(meta, received).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotSource>>> {
        self.adapter.get_current_snapshot().await
    }
}

/// `tail_entries`: how much the log store keeps in memory, so that the suite also runs on the database alone.
struct Builder {
    tail_entries: usize,
}

impl StoreBuilder<TypeConfig, RaftLog, Machine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, RaftLog, Machine), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().unwrap();
        let identity = Identity { cluster_id: [7; 16], node_id: 1 };
        LogStore::create(&dir.path().join("log"), identity).unwrap();
        let config = LogConfig { tail_entries: self.tail_entries, ..LogConfig::default() };
        let store = LogStore::open(&dir.path().join("log"), identity, config).unwrap();
        let state: Arc<dyn ReplicatedState> = Arc::new(Toy::new(dir.path(), ToyState::default(), true));
        let settings = ConsensusConfig::new(identity.cluster_id, identity.node_id).snapshot;
        let snapshot = CurrentSnapshot::new(Arc::clone(&state), settings, Load::none(), |_| 0);
        // The suite purges what it never applied; a limit is only set when consensus starts.
        let applied = Arc::new(watch::channel(None).0);
        let adapter =
            RaftMachine::new(Arc::clone(&state), snapshot, store.clone(), applied, OwnFault::default());
        let machine = Machine { adapter: adapter.unwrap(), state };
        Ok((dir, RaftLog::new(store, 1 << 20, OwnFault::default()), machine))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openrafts_suite_passes_with_entries_in_memory() {
    Suite::test_all(Builder { tail_entries: 65_536 }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openrafts_suite_passes_with_entries_read_from_the_database() {
    Suite::test_all(Builder { tail_entries: 1 }).await.unwrap();
}

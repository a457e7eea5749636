//! A simulated machine and the node on it. A node that is replaced leaves machine and client address to its successor.

use std::{
    cell::{Cell, RefCell},
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    rc::Rc,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use quorate_config::{
    NodeConfig,
    provision::{CONFIG_FILE, NodePlan},
};
use quorate_jepsen::liveness::testbed::Retention;
use quorate_node::lifecycle::run_observed;
use tokio::sync::Notify;
use turmoil::Result;

use crate::{
    disk::End,
    kernel::{Process, Troubles, random},
    observer::Observer,
};

const CLIENT_PORT: u16 = 7_000;
pub(crate) const HTTP_PORT: u16 = 80;
/// `limits.message_bytes`: small, so that a transaction at the limit is cheap.
pub(crate) const MESSAGE_BYTES: usize = 1 << 20;

pub(crate) fn name(machine: u64) -> String {
    format!("machine-{machine}")
}

pub(crate) fn endpoint(machine: u64) -> String {
    format!("http://{}:{CLIENT_PORT}", name(machine))
}

/// The node `id` on a machine.
pub(crate) fn plan(machine: u64, id: u64) -> NodePlan {
    let peer_port = CLIENT_PORT + u16::try_from(id).expect("few nodes");
    NodePlan {
        id,
        host: name(machine),
        listen: Ipv4Addr::UNSPECIFIED.into(),
        client_port: CLIENT_PORT,
        peer_port,
        http_port: HTTP_PORT,
    }
}

/// The configuration in a node's folder, with a log so short that snapshots are sent.
pub(crate) fn configuration(folder: &Path) -> Result<NodeConfig> {
    let mut config = NodeConfig::load(&folder.join(CONFIG_FILE))?;
    config.listen.insecure_plaintext = true;
    config.limits.message_bytes = MESSAGE_BYTES;
    retain(&mut config, None);
    // These would depend on the real machine: its free space, and a thread that sleeps.
    config.storage.disk_reserve_bytes = 0;
    (config.snapshot.bytes_per_second, config.snapshot.busy_bytes_per_second) = (0, 0);
    Ok(config)
}

/// Configures this retention, or a random one that is bounded by entries alone.
pub(crate) fn retain(config: &mut NodeConfig, retention: Option<Retention>) {
    let retention = retention.unwrap_or_else(|| Retention {
        snapshot_entries: random(20..200),
        kept_entries: random(1..20),
        kept_bytes: 1 << 30,
        held_log_bytes: 1 << 30,
    });
    config.storage.snapshot_entries = retention.snapshot_entries;
    config.storage.kept_entries = retention.kept_entries;
    config.storage.kept_bytes = retention.kept_bytes;
    config.snapshot.held_log_bytes = retention.held_log_bytes;
}

pub(crate) struct Machine {
    pub(crate) config: RefCell<NodeConfig>,
    pub(crate) process: RefCell<Option<Arc<Process>>>,
    /// Once its node takes part.
    pub(crate) observer: RefCell<Option<Observer>>,
    /// Whether its node has a reason to refuse: it is being removed, or has lost its directory.
    pub(crate) is_excused: Cell<bool>,
    /// Why its node did not start.
    refusal: RefCell<Option<String>>,
    stop: RefCell<Arc<Notify>>,
    troubles: Arc<Mutex<Troubles>>,
    starts: Cell<u32>,
}

impl Machine {
    pub(crate) fn new(config: NodeConfig) -> Self {
        Self {
            config: config.into(),
            process: None.into(),
            observer: None.into(),
            is_excused: false.into(),
            refusal: None.into(),
            stop: RefCell::default(),
            troubles: Arc::default(),
            starts: 0.into(),
        }
    }

    pub(crate) fn troubles(&self) -> MutexGuard<'_, Troubles> {
        self.troubles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.config.borrow().node.data_dir.clone()
    }

    /// Makes the process that [`Machine::run`] runs next.
    pub(crate) fn prepare(&self) {
        self.starts.update(|starts| starts + 1);
        let (data, troubles) = (self.data(), Arc::clone(&self.troubles));
        let remains = data.with_extension(self.starts.get().to_string());
        self.process.replace(Some(Arc::new(Process { data, remains, troubles, end: OnceLock::new() })));
        self.stop.take();
    }

    /// Runs its process, if it has one. Never ends: only a host that runs refuses connections.
    pub(crate) async fn run(self: Rc<Self>) -> Result {
        let process = self.process.borrow().clone();
        if let Some(process) = process {
            process.enter();
            let (config, stop) = (self.config.borrow().clone(), Arc::clone(&self.stop.borrow()));
            let node = run_observed(config, stop.notified(), Arc::default(), drop, |started| match started {
                Ok((node, consensus)) => drop(self.observer.replace(Some(Observer::new(node, consensus)))),
                Err(damage) => drop(self.refusal.replace(Some(damage.to_string()))),
            });
            match node.await {
                Ok(()) => process.end_now(End::Killed),
                Err(error) => drop(self.refusal.replace(Some(error.to_string()))),
            }
        }
        std::future::pending().await
    }

    /// As SIGTERM does.
    pub(crate) fn ask_to_stop(&self) {
        self.stop.borrow().notify_one();
    }

    /// Why its node has given up, if it has.
    pub(crate) fn fault(&self) -> Option<String> {
        let running = || Some(self.observer.borrow().as_ref()?.node.health.fault()?.to_string());
        self.refusal.borrow().clone().or_else(running)
    }

    /// Clears away a process that has ended, once its tasks are gone.
    pub(crate) fn clear(&self, process: &Process) {
        self.observer.take();
        self.refusal.take();
        self.config.borrow_mut().node.data_dir.clone_from(&process.remains);
        // It only saves memory.
        fs::remove_dir_all(&process.data).ok();
    }
}

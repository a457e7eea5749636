//! Starts, stops and kills clusters of real processes on the loopback address.
//!
//! Each cluster has its own directory and ports, so tests can run in parallel. The harness ends only processes that it started,
//! and ends all of them when the cluster is dropped.

use std::{
    collections::{BTreeMap, VecDeque, hash_map::RandomState},
    fs,
    hash::{BuildHasher as _, Hasher as _},
    net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::{
        LazyLock, Mutex,
        atomic::{AtomicU16, Ordering},
    },
    time::Duration,
};

use quorate_core::checkpoint::Checkpoint;
use tempfile::TempDir;

use crate::{clock::now, http, oracle, process, turn};

/// How long a cluster may take to become ready.
const READY_IN: Duration = Duration::from_secs(30);

/// The first port that nodes are given, and how many of them there are: above those of `quorate dev`, which tests run too.
const FIRST_PORT: u16 = 30_000;
const PORTS: u16 = 32_768 - FIRST_PORT;

/// The `quorate` binary: `QUORATE_BIN`, or the one that was built with the test. A test that asks for it waits for its turn first.
pub fn binary() -> PathBuf {
    turn::wait();
    if let Some(path) = std::env::var_os("QUORATE_BIN") {
        return path.into();
    }
    let test = std::env::current_exe().unwrap_or_default();
    // Cargo puts tests and examples at different depths below the programs.
    let binary = test.ancestors().map(|folder| folder.join("quorate")).find(|path| path.is_file());
    binary.unwrap_or_else(|| {
        panic!("no quorate was built with {}: run `cargo build`, or set QUORATE_BIN", test.display())
    })
}

/// One node.
#[derive(Debug)]
pub struct Node {
    /// Its configuration file.
    pub config: PathBuf,
    /// Where clients reach it.
    pub client: SocketAddr,
    /// Its HTTP port.
    pub http: SocketAddr,
    process: Option<Child>,
}

/// A cluster of real processes.
#[derive(Debug)]
pub struct Cluster {
    dir: TempDir,
    /// The nodes by id.
    pub nodes: BTreeMap<u64, Node>,
}

impl Cluster {
    /// A running cluster of `count` nodes with the default configuration.
    pub fn start(count: u64) -> Self {
        Self::start_with(count, |config| config)
    }

    /// A running cluster whose configuration files were changed by `change`.
    pub fn start_with(count: u64, change: impl Fn(String) -> String) -> Self {
        Self::start_after(count, change, |_| ())
    }

    /// The same; `prepared` is called when all files are there, before any node starts.
    pub fn start_after(count: u64, change: impl Fn(String) -> String, prepared: impl FnOnce(&Self)) -> Self {
        let mut cluster = Self::prepare(count);
        (1..=count).for_each(|id| cluster.configure(id, &change));
        prepared(&cluster);
        cluster.start_all();
        cluster
    }

    /// A running cluster with access control disabled, as release 0.3.0 created it.
    pub fn start_as_of_release_0_3(count: u64, hardened: bool) -> Self {
        let mut cluster = Self::prepare(count);
        cluster.as_of_release_0_3(hardened);
        cluster.start_all();
        cluster
    }

    /// Changes the cluster files of nodes that have never run to those that `init` of release 0.3.0 wrote, with or without `--hardened`.
    pub fn as_of_release_0_3(&self, hardened: bool) {
        for id in self.nodes.keys() {
            let path = self.path().join(format!("node-{id}/cluster.toml"));
            let mut file: toml::Table =
                fs::read_to_string(&path).expect("a cluster file").parse().expect("TOML");
            let mut section = file.remove("hardening").expect("a new cluster is hardened");
            section.as_table_mut().expect("a section").remove("signed_writes");
            file.extend(hardened.then(|| ("hardening".to_owned(), section)));
            fs::write(path, file.to_string()).expect("the cluster file can be written");
        }
        if !hardened {
            fs::remove_dir_all(self.path().join("recovery")).expect("the recovery key can be removed");
        }
    }

    /// A cluster whose files are made and whose nodes do not run.
    pub fn prepare(count: u64) -> Self {
        Self::made_by(count, |out| init(&binary(), out))
    }

    /// The same by another command: `init`, `backup restore` or `recover`, without the arguments that name the nodes.
    pub fn made_by(count: u64, command: impl FnOnce(&Path) -> Command) -> Self {
        Self::made_at((1..=count).map(|id| (id, Ipv4Addr::LOCALHOST)), |out| {
            let mut command = command(out);
            command.args(["--listen", "127.0.0.1"]);
            command
        })
    }

    /// The same with nodes at these addresses, each of which has to be one of the network that the node runs in.
    pub fn made_at(
        hosts: impl IntoIterator<Item = (u64, Ipv4Addr)>,
        command: impl FnOnce(&Path) -> Command,
    ) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let out = dir.path().join("cluster");
        let mut init = command(&out);
        let mut cluster = Self { dir, nodes: BTreeMap::new() };
        for (id, host) in hosts {
            let [client, peer, http] = free_ports();
            init.args(["--node", &format!("{id}={host}:{client}:{peer}:{http}")]);
            let config = out.join(format!("node-{id}/quorate.toml"));
            let [client, http] = [client, http].map(|port| SocketAddr::from((host, port)));
            cluster.nodes.insert(id, Node { config, client, http, process: None });
        }
        let made = init.output().expect("the quorate binary can be run (set QUORATE_BIN)");
        assert!(made.status.success(), "no cluster: {}", String::from_utf8_lossy(&made.stderr));
        cluster
    }

    /// Adds a node that has this configuration and these ports, without starting it.
    pub fn add_node(&mut self, id: u64, config: PathBuf, client: u16, http: u16) {
        let [client, http] = [client, http].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        self.nodes.insert(id, Node { config, client, http, process: None });
    }

    /// Changes the configuration file of a node.
    pub fn configure(&self, id: u64, change: impl Fn(String) -> String) {
        let config = &self.nodes[&id].config;
        let text = fs::read_to_string(config).expect("the configuration can be read");
        fs::write(config, change(text)).expect("the configuration can be written");
    }

    /// The folder with everything of the cluster.
    pub fn path(&self) -> PathBuf {
        self.dir.path().join("cluster")
    }

    /// Starts all nodes of a stopped cluster, and waits until they are ready.
    pub fn start_all(&mut self) {
        self.nodes.keys().copied().collect::<Vec<_>>().into_iter().for_each(|id| self.start_node(id));
        self.wait_ready();
    }

    /// Starts a stopped node.
    pub fn start_node(&mut self, id: u64) {
        self.start_node_by(id, &mut Command::new(binary()));
    }

    /// Starts a stopped node with this program: `quorate` of some release or with other variables.
    pub fn start_node_by(&mut self, id: u64, program: &mut Command) {
        let log = self.log_file(id);
        let node = self.nodes.get_mut(&id).expect("a node of the cluster");
        let log = fs::OpenOptions::new().create(true).append(true).open(log).expect("a log file");
        let process = program
            .args(["server", "--config"])
            .arg(&node.config)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("the quorate binary can be run");
        node.process = Some(process);
    }

    /// Kills a node if it runs, and removes it from `nodes`. Its files stay.
    pub fn forget(&mut self, id: u64) -> Option<Node> {
        self.kill(id);
        self.nodes.remove(&id)
    }

    /// Runs a node that has to refuse to start, until it ends by itself.
    pub fn run_node(&self, id: u64) -> Output {
        let node = &self.nodes[&id];
        let mut server = Command::new(binary());
        process::output(server.args(["server", "--config"]).arg(&node.config), Duration::from_secs(20))
    }

    /// Kills a node with SIGKILL and waits until it is gone.
    pub fn kill(&mut self, id: u64) {
        if let Some(mut process) = self.nodes.get_mut(&id).and_then(|node| node.process.take()) {
            process.kill().expect("a process of ours can be killed");
            process.wait().expect("a killed process ends");
        }
    }

    /// Kills all nodes.
    pub fn kill_all(&mut self) {
        self.nodes.keys().copied().collect::<Vec<_>>().into_iter().for_each(|id| self.kill(id));
    }

    /// Stops a node with SIGTERM. Gives its exit code, or `None` if it had to be killed.
    pub fn terminate(&mut self, id: u64) -> Option<i32> {
        let mut process = self.nodes.get_mut(&id).and_then(|node| node.process.take())?;
        process::signal(&mut process, "TERM", Duration::from_secs(20)).code()
    }

    /// The process id of a node that runs.
    pub fn pid(&self, id: u64) -> u32 {
        self.nodes[&id].process.as_ref().expect("a node that runs").id()
    }

    /// The process id of a node that was started and not stopped; `None` for others.
    pub fn running(&self, id: u64) -> Option<u32> {
        self.nodes.get(&id)?.process.as_ref().map(Child::id)
    }

    /// Waits until a node ends by itself; `None` if it does not within `limit`.
    pub fn wait_end(&mut self, id: u64, limit: Duration) -> Option<ExitStatus> {
        let node = self.nodes.get_mut(&id)?;
        if !process::wait(node.process.as_mut()?, limit) {
            return None;
        }
        node.process.take()?.wait().ok()
    }

    /// Whether a node's process runs.
    pub fn runs(&mut self, id: u64) -> bool {
        let process = self.nodes.get_mut(&id).and_then(|node| node.process.as_mut());
        process.is_some_and(|process| matches!(process.try_wait(), Ok(None)))
    }

    /// Waits until every node that runs is ready.
    pub fn wait_ready(&self) {
        self.nodes
            .iter()
            .filter(|(_, node)| node.process.is_some())
            .for_each(|(id, _)| self.wait_node_ready(*id));
    }

    /// Waits until one node is ready.
    pub fn wait_node_ready(&self, id: u64) {
        let start = now();
        loop {
            let reason = match http::get(self.nodes[&id].http, "/readyz") {
                Ok(answer) if answer.status == 200 => return,
                Ok(answer) => String::from_utf8_lossy(&answer.body).into_owned(),
                Err(error) => error.to_string(),
            };
            assert!(now() - start < READY_IN, "node {id} is not ready after {READY_IN:?}: {reason}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until a node says that it is not ready, with a reason that contains `words`. Gives the reason.
    pub fn wait_unready(&self, id: u64, words: &str) -> String {
        let start = now();
        let mut said = String::new();
        while now() - start < READY_IN {
            if let Ok(answer) = http::get(self.nodes[&id].http, "/readyz") {
                said = String::from_utf8_lossy(&answer.body).into_owned();
                if answer.status == 503 && said.contains(words) {
                    return said;
                }
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        panic!("node {id} does not say {words:?}, but {said:?}:\n{}", self.log(id));
    }

    /// The file that a node's log is in.
    pub fn log_file(&self, id: u64) -> PathBuf {
        self.path().join(format!("node-{id}.log"))
    }

    /// The end of a node's log.
    pub fn log(&self, id: u64) -> String {
        let text = fs::read_to_string(self.log_file(id)).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    /// The size of the largest checkpoint of a ledger that a running node serves.
    pub fn size(&self, ledger: &str) -> u64 {
        let running = self.nodes.iter().filter(|(_, node)| node.process.is_some());
        running.map(|(id, _)| self.checkpoint(*id, ledger).size.get()).max().expect("a node that runs")
    }

    /// The newest certified checkpoint of a ledger that a node serves. A node that has just started first gets the missing
    /// cosignatures from the others, and serves no checkpoint until then.
    pub fn checkpoint(&self, id: u64, ledger: &str) -> Checkpoint {
        let start = now();
        loop {
            let answer = http::get(self.nodes[&id].http, &format!("/{ledger}/checkpoint"));
            let answer = answer.expect("an answer over HTTP");
            let body = String::from_utf8_lossy(&answer.body).into_owned();
            if answer.status == 200 {
                return oracle::checkpoint_of(&body).expect("a note of a checkpoint");
            }
            assert!(now() - start < READY_IN, "node {id} shows no checkpoint of {ledger}: {body}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// The sum of the metrics of a node whose lines contain all of these words.
    ///
    /// # Panics
    /// If the node does not answer.
    #[track_caller]
    pub fn metric(&self, id: u64, words: &[&str]) -> u64 {
        http::metrics(self.nodes[&id].http, words).unwrap_or_else(|| panic!("node {id} shows no metrics"))
    }

    /// The same over all nodes that answer.
    pub fn metric_of_all(&self, words: &[&str]) -> u64 {
        self.nodes.values().filter_map(|node| http::metrics(node.http, words)).sum()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            if std::thread::panicking() {
                // A node that a signal has killed leaves no trace in its log.
                let process = self.nodes.get_mut(&id).and_then(|node| node.process.as_mut());
                let status = process.and_then(|process| process.try_wait().ok().flatten());
                let status = status.map(|status| format!(" ({status})")).unwrap_or_default();
                eprintln!("node {id}{status}:\n{}", self.log(id));
            }
            self.kill(id);
        }
    }
}

/// The command that makes the files of an open cluster, without the arguments that name the nodes.
pub fn init(program: &Path, out: &Path) -> Command {
    let mut init = Command::new(program);
    init.args(["init", "--name", "test.example/cluster", "--open", "--out"]).arg(out);
    init
}

/// For [`Cluster::start_with`]: each node flushes its state, and removes the log before it, after a few dozen entries.
///
/// # Panics
/// If the default configuration has other values than expected.
pub fn small_logs(text: String) -> String {
    let text = text.replace("snapshot_entries = 20000", "snapshot_entries = 40");
    let text = text.replace("kept_entries = 10000", "kept_entries = 20");
    assert!(text.contains("snapshot_entries = 40") && text.contains("kept_entries = 20"), "{text}");
    text
}

/// For [`Cluster::start_with`]: a queue that has room for small requests and none for large ones.
///
/// # Panics
/// If the default configuration has another value than expected.
pub fn small_queue(text: String) -> String {
    let changed = text.replace("queued_bytes = 134217728", "queued_bytes = 8192");
    assert_ne!(changed, text, "the default bound is another one");
    changed
}

/// For [`Cluster::start_with`]: a late heartbeat on a busy machine causes no election.
///
/// # Panics
/// If the default configuration has other values than expected.
pub fn slow_elections(text: String) -> String {
    let text = text.replace("election_min_ms = 400", "election_min_ms = 2000");
    let text = text.replace("election_max_ms = 800", "election_max_ms = 3000");
    assert!(text.contains("election_min_ms = 2000") && text.contains("election_max_ms = 3000"), "{text}");
    text
}

/// Ports that are free at the moment. They are below the range from which the operating system takes ports for outgoing
/// connections: a client could otherwise occupy the port of a killed node before the node starts again.
pub fn free_ports<const N: usize>() -> [u16; N] {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    static BASE: LazyLock<u16> = LazyLock::new(|| {
        // Differs from process to process, so that tests that run at once look at different ports.
        let random = RandomState::new().build_hasher().finish() % u64::from(PORTS);
        u16::try_from(random).unwrap_or_default()
    });
    std::array::from_fn(|_| {
        let ports = std::iter::repeat_with(|| NEXT.fetch_add(1, Ordering::Relaxed));
        let mut ports =
            ports.map(|next| FIRST_PORT + BASE.wrapping_add(next) % PORTS).take(usize::from(PORTS));
        let is_free = |port: &u16| reserve(*port) && TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
        ports.find(is_free).expect("a free port on loopback")
    })
}

/// Holds the UDP port of the same number, so that other test programs skip the port even while its node is not running.
fn reserve(port: u16) -> bool {
    /// More than the running tests of one program use.
    const HELD: usize = 256;
    static SOCKETS: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());
    let Ok(socket) = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)) else { return false };
    let mut sockets = SOCKETS.lock().expect("no holder of the lock panics");
    sockets.push_front(socket);
    sockets.truncate(HELD);
    true
}

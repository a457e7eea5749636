//! A cluster with writers and an auditor, whose nodes fail, stand still and are replaced. The scene knows the truth because
//! it causes it.

use std::{
    net::{Ipv4Addr, SocketAddr},
    process::{Child, Stdio},
    time::Duration,
};

use quorate_client::{Client, Transaction};

use super::{
    sources::Sources,
    truth::{Condition, Tally, Truth},
};
use crate::{
    clock::now,
    cluster::{Cluster, free_ports},
    process,
    shell::{Shell, operate},
    writer::{self, Writers},
};

/// How long after a step something untrue may be said: an election is in it, and a loaded machine.
const SOON: Duration = Duration::from_secs(30);

/// See the module.
pub(crate) struct Scene {
    pub(crate) cluster: Cluster,
    pub(crate) client: Client,
    pub(crate) tally: Tally,
    truth: Truth,
    auditor: Option<Auditor>,
    /// Where the auditor serves as a witness, if it does.
    witness: Option<SocketAddr>,
    writers: Option<Writers>,
}

impl Scene {
    /// Three nodes.
    pub(crate) async fn of_three() -> Self {
        Self::of(Cluster::start(3)).await
    }

    /// Three nodes that ask the auditor for cosignatures.
    pub(crate) async fn of_three_with_a_witness() -> Self {
        let mut cluster = Cluster::prepare(3);
        let [port] = free_ports();
        let witness = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let mut key = Shell::of(&cluster).command(["audit", "key", "--name", "auditor.example/one"]);
        let key = key
            .arg("--dir")
            .arg(cluster.path().join("audit"))
            .output()
            .expect("the quorate binary can be run");
        let vkey = String::from_utf8_lossy(&key.stdout).trim().to_owned();
        let asked =
            format!("\n[[witness]]\nname = \"auditor\"\nurl = \"http://{witness}\"\nvkey = \"{vkey}\"\n");
        (1..=3).for_each(|id| cluster.configure(id, |text| text + &asked));
        cluster.start_all();
        Self::with(cluster, Some(witness)).await
    }

    /// A cluster that runs.
    pub(crate) async fn of(cluster: Cluster) -> Self {
        Self::with(cluster, None).await
    }

    async fn with(cluster: Cluster, witness: Option<SocketAddr>) -> Self {
        let nodes = cluster.nodes.keys().map(|id| (*id, Condition::Well)).collect();
        let client = cluster.client("trust");
        let auditor = Some(Auditor::start(&cluster, witness));
        let (tally, truth) = (Tally::default(), Truth { nodes });
        let scene = Self { cluster, client, tally, truth, auditor, witness, writers: None };
        scene.write("first").await;
        scene
    }

    /// Two clients write until the end, whatever happens.
    pub(crate) fn with_writers(mut self) -> Self {
        self.writers = Some(Writers::start(self.client.clone(), 2));
        self
    }

    pub(crate) async fn write(&self, key: &str) {
        let write = Transaction::new().put(key.to_owned(), "value").timeout(SOON);
        self.client.ledger("default").commit(write).await.expect("a write is acknowledged and believed");
    }

    /// Compares what is said at this moment with the truth.
    pub(crate) fn ask(&self) -> Tally {
        let auditor = self.auditor.as_ref().map(|auditor| auditor.listen);
        Sources { cluster: &self.cluster, truth: &self.truth, auditor }.ask()
    }

    /// Compares all that is said with the truth, once it has had time to be so.
    pub(crate) fn compare(&mut self, step: &str) {
        self.compare_also(step, |_, _| ());
    }

    /// The same, and what `more` compares.
    pub(crate) fn compare_also(&mut self, step: &str, more: impl Fn(&Cluster, &mut Tally)) {
        let start = now();
        let tally = loop {
            let mut tally = self.ask();
            more(&self.cluster, &mut tally);
            if tally.untrue.is_empty() || now() - start > SOON {
                break tally;
            }
            std::thread::sleep(Duration::from_millis(200));
        };
        println!("  {step}: {} statements, {} untrue", tally.compared, tally.untrue.len());
        tally.untrue.iter().for_each(|untrue| println!("    UNTRUE {untrue}"));
        self.tally.add(tally);
    }

    /// Ends the writers. All that was acknowledged is there, once, at its index.
    pub(crate) async fn stop_writers(&mut self) {
        if let Some(writers) = self.writers.take() {
            let acknowledged = writers.stop().await;
            writer::check(&self.client, &acknowledged).await;
            self.tally.compared += acknowledged.len();
            println!("  {} acknowledged writes are there", acknowledged.len());
        }
    }

    pub(crate) async fn end(mut self) -> Tally {
        self.stop_writers().await;
        self.tally
    }

    /// The machine of a node fails.
    pub(crate) fn kill(&mut self, id: u64) {
        self.cluster.kill(id);
        self.truth.nodes.insert(id, Condition::Down);
    }

    /// A node is stopped in good order.
    pub(crate) fn terminate(&mut self, id: u64) {
        let code = self.cluster.terminate(id);
        self.tally.compare(format!("exit code of node {id}, which was asked to stop"), code, Some(0));
        self.truth.nodes.insert(id, Condition::Down);
    }

    /// A node is started, and is then as it is told here.
    pub(crate) fn start(&mut self, id: u64, condition: Condition) {
        self.cluster.start_node(id);
        self.is(id, condition);
    }

    /// Something outside of the scene has changed a node.
    pub(crate) fn is(&mut self, id: u64, condition: Condition) {
        self.truth.nodes.insert(id, condition);
    }

    /// The machine of a node stands still.
    pub(crate) fn freeze(&mut self, id: u64) {
        process::send(self.cluster.pid(id), "STOP");
        self.is(id, Condition::Frozen);
    }

    /// It goes on.
    pub(crate) fn thaw(&mut self, id: u64) {
        process::send(self.cluster.pid(id), "CONT");
        self.is(id, Condition::Well);
    }

    /// A new node becomes a member; gives its id.
    pub(crate) fn add(&mut self) -> u64 {
        let new = self.cluster.new_node();
        operate(&self.cluster, &["member", "promote", &new.to_string()]);
        self.is(new, Condition::Well);
        new
    }

    /// A new node takes the place of one, dead or alive; gives its id.
    pub(crate) fn replace(&mut self, old: u64) -> u64 {
        let new = self.cluster.new_node();
        operate(&self.cluster, &["member", "replace", &old.to_string(), "--by", &new.to_string()]);
        self.forget(old);
        self.is(new, Condition::Well);
        new
    }

    /// A removed node is stopped for good.
    pub(crate) fn forget(&mut self, id: u64) {
        self.cluster.forget(id);
        self.is(id, Condition::Removed);
    }

    /// Where the auditor listens.
    pub(crate) fn auditor_address(&self) -> SocketAddr {
        self.auditor.as_ref().expect("an auditor runs").listen
    }

    /// The auditor is killed, and started again with the addresses that the nodes have now.
    pub(crate) fn restart_auditor(&mut self) {
        self.auditor = None;
        self.auditor = Some(Auditor::start(&self.cluster, self.witness));
    }
}

/// An auditor that is killed when it is dropped.
struct Auditor {
    listen: SocketAddr,
    process: Child,
}

impl Auditor {
    fn start(cluster: &Cluster, witness: Option<SocketAddr>) -> Self {
        let [port] = free_ports();
        let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let mut command = cluster.command("auditor", &["audit", "--listen", &listen.to_string()]);
        command.arg("--dir").arg(cluster.path().join("audit")).stdout(Stdio::null()).stderr(Stdio::null());
        if let Some(witness) = witness {
            command.arg("--witness-logs").arg(cluster.path().join("client/default.policy"));
            command.args(["--witness-listen", &witness.to_string()]);
        }
        Self { listen, process: command.spawn().expect("the quorate binary can be run") }
    }
}

impl Drop for Auditor {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

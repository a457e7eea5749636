//! A cluster of real processes, each in a network of its own or all on the loopback address, whose clocks can be moved.
//!
//! Nodes go by the number of their machine. One that is replaced leaves machine, folder and client address to its successor.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    ops::RangeInclusive,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use quorate_client::{Client, ClientBuilder};
use quorate_tests::{
    clock,
    cluster::{self, Cluster},
    disk::Disk,
    http,
    shell::Shell,
    skew,
};
use tokio::net::TcpStream;

use crate::{liveness::testbed::Retention, network::Network, operator::Operator};

/// Most nodes of a cluster.
pub const MAX_NODES: u64 = 7;

/// `limits.message_bytes` in fault runs. With the default, transactions at the limit would make up most of every snapshot.
pub const MESSAGE_BYTES: usize = 3 << 20;

/// Size of a disk, MiB. Only what is written to it takes space.
const DISK_MIB: u64 = 2_048;

/// Where nodes run.
#[derive(Debug)]
pub struct Machines {
    /// The binary to judge.
    pub quorate: PathBuf,
    /// That of the release before it, if runs are to begin with an upgrade.
    pub previous: Option<PathBuf>,
    /// None on the loopback address.
    pub network: Option<Network>,
}

impl Machines {
    /// `count` machines with networks of their own, or this one.
    pub fn new(quorate: PathBuf, previous: Option<PathBuf>, count: u64, loopback: bool) -> Self {
        let whole = |path: PathBuf| fs::canonicalize(&path).unwrap_or(path);
        let network = (!loopback).then(|| Network::new(count));
        Self { quorate: whole(quorate), previous: previous.map(whole), network }
    }

    /// A program on a machine.
    pub fn command(&self, id: u64, program: &Path) -> Command {
        let Some(network) = &self.network else { return Command::new(program) };
        // Linux shares the processors between sessions first, so each node gets a share of its own, as on separate machines.
        let mut command = network.inside(id, Path::new("setsid"));
        command.arg(program);
        command
    }
}

/// A cluster. Its processes and files go with it.
#[derive(Debug)]
pub struct Nodes {
    /// None on the loopback address. Before `cluster`, so that they are unmounted before its folder is removed.
    pub disks: BTreeMap<u64, Disk>,
    pub operator: Operator,
    /// The id by which the cluster knows the node on each machine.
    members: BTreeMap<u64, String>,
    /// The ids of those that were replaced because of their disks.
    pub unreliable: BTreeSet<String>,
    /// The machines on which the previous release is installed.
    pub older: BTreeSet<u64>,
    /// Overrides the configuration of nodes that start.
    pub retention: Option<Retention>,
    /// The processes and their files.
    pub cluster: Cluster,
    /// Where they run.
    pub machines: Arc<Machines>,
    skew: PathBuf,
}

impl Nodes {
    /// Starts an open cluster on machines 1 to `count`, which every release can, and waits until all are ready.
    pub fn start(machines: &Arc<Machines>, count: u64) -> Self {
        Self::start_on(machines, 1..=count)
    }

    /// The same on these machines.
    pub fn start_on(machines: &Arc<Machines>, ids: RangeInclusive<u64>) -> Self {
        Self::prepare(machines, ids, |out| cluster::init(&machines.quorate, out)).started()
    }

    /// Starts a cluster with short logs, on disks of its own where they can be had. The previous release founds it, if there is one.
    pub fn start_for_faults(machines: &Arc<Machines>, count: u64) -> Self {
        let mut nodes = Self::prepare(machines, 1..=count, |out| {
            let mut init = Command::new(machines.previous.as_ref().unwrap_or(&machines.quorate));
            init.args(["init", "--name", "test.example/cluster", "--out"]).arg(out);
            init
        });
        nodes.older = (1..=count).filter(|_| machines.previous.is_some()).collect();
        (1..=count).for_each(|id| nodes.equip(id));
        nodes.started()
    }

    /// Takes the upgrade step in a cluster that the previous release founded, once all nodes are of the present release.
    ///
    /// # Errors
    /// The command does not succeed.
    pub fn harden(&self) -> Result<(), String> {
        self.operator.insist("hardening enable --recovery-dir recovery --yes").map(drop)
    }

    /// Makes it a closed cluster whose proofs are public, once all nodes are of the present release.
    ///
    /// # Errors
    /// The command that does not succeed.
    pub fn close(&self) -> Result<(), String> {
        if self.client_identity().is_some() {
            return self.operator.insist("access grant anonymous --role verifier --ledger default").map(drop);
        }
        // Release 0.1.0 gave clients no keys, and they go on without.
        self.operator.insist("access grant anonymous --role notary --ledger *")?;
        self.operator.insist("access grant anonymous --role reader --ledger _system")?;
        self.operator.insist("access close --yes").map(drop)
    }

    /// The folder with the certificate that clients show, if they have one.
    pub fn client_identity(&self) -> Option<PathBuf> {
        Some(self.cluster.path().join("client")).filter(|folder| folder.join("client.key").exists())
    }

    fn prepare(
        machines: &Arc<Machines>,
        ids: RangeInclusive<u64>,
        init: impl FnOnce(&Path) -> Command,
    ) -> Self {
        let cluster = match machines.network {
            Some(_) => Cluster::made_at(ids.map(|id| (id, Network::host(id))), init),
            None => Cluster::made_by(ids.count() as u64, init),
        };
        Self {
            disks: BTreeMap::new(),
            operator: Operator::of(&cluster, &machines.quorate),
            members: cluster.nodes.keys().map(|id| (*id, id.to_string())).collect(),
            unreliable: BTreeSet::new(),
            older: BTreeSet::new(),
            retention: None,
            skew: skew::library(&cluster.path()),
            machines: Arc::clone(machines),
            cluster,
        }
    }

    fn equip(&mut self, id: u64) {
        self.cluster.configure(id, short_logs);
        self.cluster.configure(id, small_messages);
        if self.machines.network.is_some() {
            self.disks.insert(id, Disk::of(&self.cluster, id, DISK_MIB));
        }
    }

    fn started(mut self) -> Self {
        for id in self.ids() {
            self.set_clock(id, 0, 0);
            self.start_node(id);
        }
        self.cluster.wait_ready();
        self
    }

    /// The folder of the node on a machine.
    pub fn folder(&self, id: u64) -> PathBuf {
        self.cluster.path().join(format!("node-{id}"))
    }

    /// The command that removes the node on a machine from the cluster.
    pub fn removal(&self, id: u64) -> String {
        format!("member remove {} --wait 30s", self.members[&id])
    }

    /// Has a new node take the place of a member on its machine.
    ///
    /// # Errors
    /// The command that does not succeed.
    pub fn replace(&mut self, id: u64) -> Result<(), String> {
        let old = self.members[&id].clone();
        self.unreliable.insert(old.clone());
        let new = self.reinstall(id)?;
        self.operator.insist(&format!("member replace {old} --by {new} --wait 30s")).map(drop)
    }

    /// Finishes the removal of the node on a machine.
    ///
    /// # Errors
    /// The command that does not succeed.
    pub fn remove(&self, id: u64) -> Result<(), String> {
        self.operator.insist(&self.removal(id)).map(drop)
    }

    /// Adds a new member on the machine of a removed one.
    ///
    /// # Errors
    /// The command that does not succeed.
    pub fn add(&mut self, id: u64) -> Result<(), String> {
        let new = self.reinstall(id)?;
        self.operator.insist(&format!("member add {new} --promote --wait 30s")).map(drop)
    }

    /// Wipes a machine, and lets a new node on it join and catch up. Gives its id.
    fn reinstall(&mut self, id: u64) -> Result<String, String> {
        self.cluster.kill(id);
        self.disks.remove(&id);
        fs::remove_dir_all(self.folder(id)).expect("a folder of ours");
        let (node, [peer]) = (&self.cluster.nodes[&id], cluster::free_ports());
        let host = format!("{}:{peer}:{}", node.client, node.http.port());
        let file = format!("invitation-after-{}", self.members[&id]);
        let invited = self
            .operator
            .insist(&format!("member invite --authority authority --host {host} --out {file}"))?;
        let new = invited["node"].as_str().expect("an invitation names its node").to_owned();
        self.operator.insist(&format!("join --invite {file} --dir node-{id}"))?;
        self.members.insert(id, new.clone());
        self.equip(id);
        self.start_node(id);
        self.operator.insist(&format!("member add {new} --wait 30s")).map(|_| new)
    }

    /// The ids of all nodes.
    pub fn ids(&self) -> Vec<u64> {
        self.cluster.nodes.keys().copied().collect()
    }

    /// The highest term that any of these nodes knows: it grows with each election.
    pub fn term(&self, of: &[u64]) -> u64 {
        let nodes = of.iter().map(|id| self.cluster.nodes[id].http);
        nodes.filter_map(|node| http::metric(node, "quorate_raft_term")).max().unwrap_or_default()
    }

    /// Starts a node that does not run.
    pub fn start_node(&mut self, id: u64) {
        let previous = self.machines.previous.as_ref().filter(|_| self.older.contains(&id));
        let mut program = self.machines.command(id, previous.unwrap_or(&self.machines.quorate));
        program.env("LD_PRELOAD", &self.skew).env("QUORATE_SKEW_FILE", self.clock_file(id));
        if let Some(retention) = self.retention {
            program.env("QUORATE_STORAGE__SNAPSHOT_ENTRIES", retention.snapshot_entries.to_string());
            program.env("QUORATE_STORAGE__KEPT_ENTRIES", retention.kept_entries.to_string());
            program.env("QUORATE_STORAGE__KEPT_BYTES", retention.kept_bytes.to_string());
            program.env("QUORATE_SNAPSHOT__HELD_LOG_BYTES", retention.held_log_bytes.to_string());
        }
        self.cluster.start_node_by(id, &mut program);
    }

    /// Starts the node on a machine with the present release.
    pub fn upgrade(&mut self, id: u64) {
        self.cluster.kill(id);
        self.older.remove(&id);
        self.start_node(id);
    }

    /// Sets the clock of a node ahead of the true time, and has it gain so many hundredths of the time that passes from now on.
    pub fn set_clock(&self, id: u64, ahead_us: i64, drift_percent: i64) {
        let since_us = clock::micros_from_now(Duration::ZERO).cast_signed();
        let error = [ahead_us, since_us, drift_percent].map(i64::to_ne_bytes);
        // In place, because the node has mapped it.
        let file = fs::OpenOptions::new().write(true).create(true).truncate(false).open(self.clock_file(id));
        file.and_then(|file| file.write_all_at(error.as_flattened(), 0)).expect("the file of a clock");
    }

    fn clock_file(&self, id: u64) -> PathBuf {
        self.cluster.path().join(format!("clock-{id}"))
    }

    /// Where clients reach the nodes, beginning with this one.
    fn endpoints(&self, first: u64) -> Vec<String> {
        let mut endpoints = self.cluster.endpoints();
        endpoints.rotate_left(self.ids().iter().position(|id| *id == first).unwrap_or_default());
        endpoints
    }

    /// A program that keeps running and has this node first in its list.
    pub fn client(&self, first: u64) -> Client {
        let client = Client::builder().endpoints(self.endpoints(first)).policy(self.cluster.policy());
        client.ca_pem(self.cluster.authority_pem()).timeout(LONG).build().expect("a client")
    }

    /// A client without a key that reaches one machine, whichever it asks for. Others learn of all nodes, and avoid a sick one.
    pub fn captive(&self, id: u64) -> ClientBuilder {
        let address = self.cluster.nodes[&id].client;
        let client =
            Client::builder().endpoints([format!("https://{address}")]).policy(self.cluster.policy());
        client.ca_pem(self.cluster.authority_pem()).connect_with(move |_, _| TcpStream::connect(address))
    }

    /// A command of a person who has this node first in the list.
    pub fn command(&self, first: u64, arguments: &[&str]) -> Command {
        let shell = Shell::of(&self.cluster).with("QUORATE_ENDPOINTS", self.endpoints(first).join(","));
        let mut command = Command::new(&self.machines.quorate);
        command.args(arguments).current_dir(shell.dir());
        command.env_clear().env("HOME", shell.dir()).envs(shell.variables());
        command
    }
}

/// Logs so short that a node that was away for some seconds gets a snapshot.
fn short_logs(config: String) -> String {
    let short = config.replace("snapshot_entries = 20000", "snapshot_entries = 1000");
    let short = short.replace("kept_entries = 10000", "kept_entries = 200");
    assert!(short.contains("= 1000") && short.contains("= 200"), "other defaults than expected: {short}");
    short
}

fn small_messages(config: String) -> String {
    let small = config.replace("message_bytes = 41943040", &format!("message_bytes = {MESSAGE_BYTES}"));
    assert_ne!(small, config, "limits.message_bytes has another default than expected");
    small
}

/// For calls that have to end some time, whatever is wrong.
pub const LONG: Duration = Duration::from_secs(60);

//! A network namespace for each node. All packets between nodes, and between nodes and clients, pass through that of this process,
//! which drops some of them and holds others back.
//!
//! ```text
//! node 1  10.99.1.2 ─ v1 ┐
//! node 2  10.99.2.2 ─ v2 ┼ this process: clients, routing, faults
//! node 3  10.99.3.2 ─ v3 ┘
//! ```

use std::{
    collections::BTreeMap,
    fs,
    io::Write,
    net::Ipv4Addr,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use quorate_tests::process;

/// Pairs of interfaces in `cut` have no way from the first to the second. `faults` has a rule for each node that loses packets.
const RULES: &str = "
table inet jepsen {
    set cut { type ifname . ifname; }
    chain forward { type filter hook forward priority 0; iifname . oifname @cut drop; }
    chain in { type filter hook prerouting priority 0; }
    chain out { type filter hook postrouting priority 0; }
}";

/// The networks of all nodes.
#[derive(Debug)]
pub struct Network {
    /// A process in each namespace, which keeps it while the node does not run.
    keepers: BTreeMap<u64, Child>,
}

impl Network {
    /// Connects the nodes from 1 to `count`.
    ///
    /// # Panics
    /// If the kernel or the tools refuse; the message says which command.
    pub fn new(count: u64) -> Self {
        ip("link set lo up");
        fs::write("/proc/sys/net/ipv4/ip_forward", "1").expect("a network namespace of our own");
        rules(RULES);
        let mut network = Self { keepers: BTreeMap::new() };
        (1..=count).for_each(|id| network.connect(id));
        network
    }

    /// The address of a node.
    pub fn host(id: u64) -> Ipv4Addr {
        Ipv4Addr::new(10, 99, u8::try_from(id).expect("a small cluster"), 2)
    }

    fn connect(&mut self, id: u64) {
        let mut keeper = Command::new("unshare");
        keeper
            .args(["--net", "sh", "-c", "echo; exec sleep infinity"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let mut keeper = keeper.spawn().expect("unshare can be run");
        let mut begun = keeper.stdout.take().expect("a pipe");
        std::io::Read::read_exact(&mut begun, &mut [0]).expect("a namespace");
        let pid = keeper.id();
        self.keepers.insert(id, keeper);
        ip(&format!("link add v{id} type veth peer name e0 netns {pid}"));
        ip(&format!("addr add 10.99.{id}.1/30 dev v{id}"));
        ip(&format!("link set v{id} up"));
        // A shaped link passes or drops an offloaded group of segments as a whole, so the groups have to be small.
        let inside = format!(
            "ip link set lo up; ip addr add {}/30 dev e0; ip link set e0 gso_max_segs 8 up; ip route add default via 10.99.{id}.1",
            Self::host(id)
        );
        run(self.inside(id, Path::new("sh")).args(["-ec", &inside]));
    }

    /// A program in the namespace of a node.
    pub fn inside(&self, id: u64, program: &Path) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.keepers[&id].id().to_string(), "--net", "--"]).arg(program);
        command
    }

    /// Drops everything that the first of each pair sends to the second.
    pub fn cut(&self, ways: &[(u64, u64)]) {
        let ways: Vec<String> = ways.iter().map(|(from, to)| format!("v{from} . v{to}")).collect();
        rules(&format!("add element inet jepsen cut {{ {} }}", ways.join(", ")));
    }

    /// Lets everything through again, where it was cut.
    pub fn join(&self) {
        rules("flush set inet jepsen cut");
    }

    /// Drops so many packets of a hundred to and from a node.
    pub fn lose(&self, id: u64, percent: u32) {
        let drop = format!("numgen random mod 100 < {percent} drop");
        rules(&format!(
            "add rule inet jepsen in iifname v{id} {drop}\nadd rule inet jepsen out oifname v{id} {drop}"
        ));
    }

    /// Loses nothing any more.
    pub fn lose_nothing(&self) {
        rules("flush chain inet jepsen in\nflush chain inet jepsen out");
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for keeper in self.keepers.values_mut() {
            keeper.kill().ok();
            keeper.wait().ok();
        }
    }
}

fn ip(arguments: &str) {
    run(Command::new("ip").args(arguments.split(' ')));
}

fn rules(text: &str) {
    let mut nft = Command::new("nft");
    nft.args(["-f", "-"]).stdin(Stdio::piped());
    let mut nft = nft.spawn().expect("nft can be run (apt-get install nftables)");
    nft.stdin.take().expect("a pipe").write_all(text.as_bytes()).expect("nft reads its rules");
    assert!(nft.wait().expect("a process of ours").success(), "nft refuses: {text}");
}

/// Runs a command that has to succeed.
pub fn run(command: &mut Command) {
    let output = process::output(command, Duration::from_secs(10));
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

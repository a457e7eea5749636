//! A node that lies to clients: `quorate-liar` (`tests/liar`) with its keys, on its machine and at its address.

use std::{
    io::{BufRead as _, BufReader},
    path::PathBuf,
    process::{Child, Stdio},
    time::Duration,
};

use quorate_tests::clock::now;

use crate::nodes::Nodes;

/// The lies that touch a read of the workload.
pub const LIES: [&str; 10] = [
    "forged-root",
    "rolled-back",
    "replayed-cosignatures",
    "withheld-cosignatures",
    "another-key",
    "stale-value",
    "false-absence",
    "false-erased",
    "hidden-key",
    "omitted-revision",
];

/// The lies that the liar signs, for which its node can be convicted.
pub const SIGNED_LIES: [&str; 2] = ["forged-root", "rolled-back"];

/// How long the honest nodes may take to tell a liar what it begins with.
const PATIENCE: Duration = Duration::from_secs(60);

/// The program, which is built beside this one.
pub fn program() -> PathBuf {
    std::env::current_exe().unwrap_or_default().with_file_name("quorate-liar")
}

/// A lying process. It ends with this value.
#[derive(Debug)]
pub struct Liar(Child);

impl Liar {
    /// Takes the place of a node that does not run.
    ///
    /// # Panics
    /// If it does not come to listen.
    pub fn start(nodes: &Nodes, id: u64, lie: &str) -> Self {
        let node = &nodes.cluster.nodes[&id];
        let mut command = nodes.machines.command(id, &program());
        command.args(["clients", "--lie", lie, "--key", "register/0", "--listen", &node.client.to_string()]);
        command.arg("--config").arg(&node.config);
        for (_, honest) in nodes.cluster.nodes.iter().filter(|(other, _)| **other != id) {
            command.args(["--upstream", &honest.client.to_string()]);
        }
        // The clients' own, or a request that they send again to an honest node would be another one.
        if let Some(identity) = nodes.client_identity() {
            command.arg("--identity").arg(identity);
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        let begun = now();
        // It ends while the others have no leader.
        while begun.elapsed() < PATIENCE {
            let mut liar = Self(command.spawn().expect("the liar can be run"));
            let said = BufReader::new(liar.0.stdout.take().expect("a pipe")).lines().next();
            if said.is_some() {
                return liar;
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        panic!("{command:?} does not come to listen");
    }
}

impl Drop for Liar {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

//! The testbed of real processes in network namespaces.

use std::{fs, path::Path, time::Duration};

use quorate_client::{Client, Ledger};
use quorate_tests::http;
use tokio::{runtime::Handle, task::block_in_place};

use super::testbed::{Checked, LEDGER, Retention, Scale, Testbed};
use crate::{
    delay::Delayed,
    link::Link,
    nodes::{MESSAGE_BYTES, Nodes},
};

/// The log is removed from the disk in segments of this size.
const SEGMENT_BYTES: u64 = 16 << 20;

/// A cluster, and the client that checks its liveness.
#[derive(Debug)]
pub struct Processes<'a> {
    pub nodes: &'a mut Nodes,
    client: Client,
    runtime: Handle,
    links: Option<Delayed>,
}

impl<'a> Processes<'a> {
    /// Creates [`LEDGER`] in a healthy cluster.
    pub fn new(nodes: &'a mut Nodes) -> Self {
        nodes.operator.insist(&format!("ledger create {LEDGER}")).expect("a healthy cluster");
        Self { client: nodes.cluster.client(LEDGER), nodes, runtime: Handle::current(), links: None }
    }
}

impl Testbed for Processes<'_> {
    const SCALE: Scale = Scale {
        message_bytes: MESSAGE_BYTES,
        entry_bytes: 512 << 10,
        follower_link: Link::new(2, 16),
        purged_bytes: SEGMENT_BYTES,
    };

    fn machines(&self) -> Vec<u64> {
        self.nodes.ids()
    }

    fn leader(&self) -> Option<u64> {
        let leads =
            |id: &u64| http::metric(self.nodes.cluster.nodes[id].http, "quorate_is_leader") == Some(1);
        self.machines().into_iter().find(leads)
    }

    fn term(&self) -> u64 {
        self.nodes.term(&self.machines())
    }

    fn log_bytes(&self, machine: u64) -> Checked<u64> {
        let log = self.nodes.folder(machine).join("data/log");
        Some(size(&log)).filter(|bytes| *bytes > 0).ok_or_else(|| format!("{} holds no log", log.display()))
    }

    fn pass(&mut self, time: Duration) -> Checked {
        std::thread::sleep(time);
        Ok(())
    }

    fn call<F: Future + 'static>(&mut self, client: impl FnOnce(Ledger) -> F) -> Checked<F::Output> {
        Ok(block_in_place(|| self.runtime.block_on(client(self.client.ledger(LEDGER)))))
    }

    fn shape(&mut self, links: Option<(&[u64], Link)>) {
        // The old queue has to release its number first.
        self.links = None;
        self.links = links.map(|(some, link)| Delayed::links(some, &self.machines(), link));
    }

    fn retain(&mut self, retention: Option<Retention>) {
        self.nodes.retention = retention;
    }

    fn kill(&mut self, machine: u64) {
        self.nodes.cluster.kill(machine);
    }

    fn start(&mut self, machine: u64) {
        self.nodes.start_node(machine);
    }

    fn request_removal(&mut self, machine: u64) -> Checked {
        self.nodes.operator.run(&self.nodes.removal(machine)).ok();
        Ok(())
    }

    fn remove(&mut self, machine: u64) -> Checked {
        self.nodes.remove(machine)
    }

    fn add(&mut self, machine: u64) -> Checked {
        self.nodes.add(machine)
    }
}

/// The size of a file or directory. Files that the node removes meanwhile count as empty.
fn size(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}

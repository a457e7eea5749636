//! What each node says about itself during a run, asked once a second.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use quorate_tests::http;

use crate::{history::Recorder, nodes::Nodes};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Leads,
    Follows,
    Unready,
    /// It has a fault, and takes part in nothing.
    Stopped,
    Silent,
}

impl State {
    pub fn of(node: SocketAddr) -> Self {
        let Ok(answer) = http::get(node, "/metrics") else { return Self::Silent };
        let metrics = String::from_utf8_lossy(&answer.body);
        let signs = [
            ("quorate_fault 1", Self::Stopped),
            ("quorate_ready 0", Self::Unready),
            ("quorate_is_leader 1", Self::Leads),
        ];
        let shown = signs.into_iter().find(|(sign, _)| metrics.lines().any(|line| line == *sign));
        shown.map_or(Self::Follows, |(_, state)| state)
    }
}

/// When the state of a node changed, microseconds since the run began, and to what.
pub type Changes = Vec<(u64, State)>;

/// A thread for each node, because a frozen one keeps it waiting.
#[derive(Debug)]
pub struct Watchers {
    stop: Arc<AtomicBool>,
    threads: BTreeMap<u64, JoinHandle<Changes>>,
}

impl Watchers {
    pub fn start(nodes: &Nodes, recorder: &Arc<Recorder>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let threads = nodes.cluster.nodes.iter().map(|(id, node)| {
            let (node, recorder, stop) = (node.http, Arc::clone(recorder), Arc::clone(&stop));
            (*id, thread::spawn(move || watch(node, &recorder, &stop)))
        });
        Self { threads: threads.collect(), stop }
    }

    pub fn stop(self) -> BTreeMap<u64, Changes> {
        self.stop.store(true, Ordering::Relaxed);
        self.threads
            .into_iter()
            .map(|(id, thread)| (id, thread.join().expect("a watcher does not panic")))
            .collect()
    }
}

fn watch(node: SocketAddr, recorder: &Recorder, stop: &AtomicBool) -> Changes {
    let mut changes = Changes::new();
    while !stop.load(Ordering::Relaxed) {
        let (asked, state, answered) = (recorder.time(), State::of(node), recorder.time());
        if answered - asked > 1_000_000 {
            changes.push((asked, State::Silent));
        }
        changes.push((answered, state));
        thread::sleep(Duration::from_secs(1));
    }
    changes.dedup_by_key(|(_, state)| *state);
    changes
}

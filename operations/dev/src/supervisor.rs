//! Starts all nodes of a development cluster, and restarts those that die.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::{BoxFuture, join_all, select_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use quorate_base::time::clock::Stopwatch;
use quorate_net::http::probe;

use crate::error::DevError;
use crate::node::{DevNode, End, NodeProcess};

/// How long a cluster may take until it serves. A node with much to replay says so in its log.
const READY_WITHIN: Duration = Duration::from_secs(120);
/// How often a node that is starting is asked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Answers 200 once a node has caught up.
const READY_PATH: &str = "/readyz";
/// Answers 200 once the first ledger is certified. The caller is anonymous, so access control can refuse it for good.
const CHECKPOINT_PATH: &str = "/default/checkpoint";

/// The pause before the first restart, long enough to see that the node is gone; doubled with each early end.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
/// A node that ends within this time after its start has ended early.
const EARLY: Duration = Duration::from_secs(30);
/// How often in a row a node may end early and still be restarted.
const RESTARTS: u32 = 5;

pub struct Supervisor {
    program: PathBuf,
    running: Vec<NodeProcess>,
    /// Each completes when the pause of a node ends, with how often in a row that node has ended early.
    waiting: FuturesUnordered<BoxFuture<'static, (DevNode, u32)>>,
}

/// A node that has ended.
pub struct Ended {
    pub node: DevNode,
    pub pid: u32,
    /// `by signal 9`.
    pub how: String,
    pub log_end: String,
    pub next: Next,
}

/// What is done about a node that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    RestartAfter(Duration),
    /// It was asked to stop.
    StaysStopped,
    /// It ended early this many times in a row.
    GivenUp(u32),
}

pub enum Event {
    Ended(Box<Ended>),
    Restarted { id: u64, pid: u32 },
}

impl Supervisor {
    /// Starts all nodes. If one cannot be started, the others end when they are dropped.
    pub fn start(program: &Path, nodes: Vec<DevNode>) -> Result<Self, DevError> {
        let running = nodes.into_iter().map(|node| NodeProcess::start(program, node, 0));
        let running = running.collect::<Result<_, _>>()?;
        Ok(Self { program: program.to_owned(), running, waiting: FuturesUnordered::new() })
    }

    /// The nodes that are running, with their process ids.
    pub fn running(&self) -> impl Iterator<Item = (&DevNode, u32)> {
        self.running.iter().map(|process| (&process.node, process.pid))
    }

    /// Whether no node is running and none will be restarted.
    pub fn all_gone(&self) -> bool {
        self.running.is_empty() && self.waiting.is_empty()
    }

    /// Waits until every node serves, or has a fault that permanently prevents it; gives those faults.
    pub async fn ready(&mut self) -> Result<Vec<String>, DevError> {
        let since = Stopwatch::start();
        let mut faults = Vec::new();
        let nodes: Vec<DevNode> = self.running.iter().map(|process| process.node.clone()).collect();
        for node in &nodes {
            while let Some(reason) = not_ready(node).await {
                self.check_none_ended()?;
                if has_fault(node).await {
                    faults.push(reason);
                    break;
                }
                if since.elapsed() > READY_WITHIN {
                    return Err(DevError::failed(format!(
                        "the cluster is not ready after {READY_WITHIN:?}: {reason}"
                    )));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        if faults.len() > self.running.len() / 2 {
            return Err(DevError::failed(format!(
                "no majority of the nodes is healthy: {}",
                faults.join("; ")
            )));
        }
        Ok(faults)
    }

    fn check_none_ended(&mut self) -> Result<(), DevError> {
        for process in &mut self.running {
            if let Some(End { how, .. }) = process.has_ended() {
                let (id, log, end) = (process.node.id, process.node.log.display(), process.log_end());
                let message = format!("node {id} ended {how} while it was starting; {log} ends with:\n{end}");
                return Err(DevError::failed(message));
            }
        }
        Ok(())
    }

    /// Waits for the next end or restart of a node; forever if none is left. Can be cancelled.
    /// It fails if a node cannot be restarted, for instance because the program is gone.
    pub async fn event(&mut self) -> Result<Event, DevError> {
        tokio::select! {
            (end, number) = next_end(&mut self.running) => Ok(Event::Ended(Box::new(self.ended(number, end)))),
            Some((node, early_ends)) = self.waiting.next() => {
                let process = NodeProcess::start(&self.program, node, early_ends)?;
                let event = Event::Restarted { id: process.node.id, pid: process.pid };
                self.running.push(process);
                Ok(event)
            }
        }
    }

    /// Removes a node that has ended, and decides whether it is restarted.
    fn ended(&mut self, number: usize, end: End) -> Ended {
        let process = self.running.remove(number);
        let early_ends = if process.age() < EARLY { process.early_ends.saturating_add(1) } else { 1 };
        let next = if end.clean {
            Next::StaysStopped
        } else if early_ends > RESTARTS {
            Next::GivenUp(early_ends)
        } else {
            Next::RestartAfter(FIRST_PAUSE.saturating_mul(1 << early_ends.saturating_sub(1)))
        };
        let node = process.node.clone();
        if let Next::RestartAfter(pause) = next {
            let restart = (node.clone(), early_ends);
            self.waiting.push(tokio::time::sleep(pause).map(move |()| restart).boxed());
        }
        Ended { log_end: process.log_end(), pid: process.pid, how: end.how, node, next }
    }

    /// Stops all nodes, and gives what went wrong.
    pub async fn stop(self) -> Vec<String> {
        join_all(self.running.into_iter().map(NodeProcess::stop)).await.into_iter().flatten().collect()
    }
}

async fn has_fault(node: &DevNode) -> bool {
    let answer = probe(&node.http, "/metrics", ANSWER_WITHIN).await;
    answer.is_ok_and(|answer| answer.body.lines().any(|line| line == "quorate_fault 1"))
}

async fn not_ready(node: &DevNode) -> Option<String> {
    for path in [READY_PATH, CHECKPOINT_PATH] {
        let reason = match probe(&node.http, path, ANSWER_WITHIN).await {
            Ok(answer) if answer.status == 200 => continue,
            // Waiting cures no client error, and only a cluster that has served before can have been configured to give one.
            Ok(answer) if path == CHECKPOINT_PATH && (400..500).contains(&answer.status) => continue,
            Ok(answer) => format!("{path} returned {}: {}", answer.status, answer.body),
            Err(error) => format!("{path}: {error}"),
        };
        return Some(format!("node {}: {reason}; its log is {}", node.id, node.log.display()));
    }
    None
}

/// Waits until a process ends; gives how, and its number.
async fn next_end(running: &mut [NodeProcess]) -> (End, usize) {
    if running.is_empty() {
        return std::future::pending().await;
    }
    let (end, number, _) = select_all(running.iter_mut().map(|process| Box::pin(process.ended()))).await;
    (end, number)
}

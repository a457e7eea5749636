//! Callers without a key, one at each machine. No node may show them a value, however little it knows of the cluster yet.

use std::{sync::Arc, time::Duration};

use quorate_client::ReadOptions;
use tokio::task::JoinSet;

use super::asking::LIMIT;
use crate::{history::Recorder, nodes::Nodes};

const PAUSE: Duration = Duration::from_millis(200);

/// Each ends when it is shown a value.
#[derive(Debug, Default)]
pub struct Strangers(JoinSet<String>);

impl Strangers {
    /// None come to a cluster whose own clients have no keys.
    pub fn start(nodes: &Nodes, recorder: &Arc<Recorder>) -> Self {
        let machines = nodes.ids().into_iter().filter(|_| nodes.client_identity().is_some());
        let tasks = machines.map(|id| {
            let recorder = Arc::clone(recorder);
            let ledger = nodes.captive(id).build().expect("a client").ledger("default");
            async move {
                loop {
                    recorder.wait_while_idle().await;
                    let begun = recorder.time();
                    let read = ledger.get("account/0", ReadOptions::new().timeout(LIMIT)).await;
                    // A liar shows what it likes.
                    if read.is_ok() && !recorder.was_lied_since(begun) {
                        return format!(
                            "machine {id} showed a value to a caller without a key, {begun} us into the run"
                        );
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            }
        });
        Self(tasks.collect())
    }

    /// What is wrong.
    pub fn stop(mut self) -> Vec<String> {
        let ended = std::iter::from_fn(|| self.0.try_join_next());
        ended.map(|shown| shown.expect("a client does not panic")).collect()
    }
}

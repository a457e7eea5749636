//! The one thread that applies: entries in log order, and snapshots that replace the state.
//!
//! Applying is CPU work and disk reads; it must neither hold up an async worker nor run on two threads.

use std::{path::PathBuf, sync::Arc};

use tokio::sync::oneshot;

use crate::{host::Worker, store::faults::StoreFault};

use super::replicated_state::{CommittedEntry, Outcome, Position, ReplicatedState};

enum Job {
    Apply(Vec<CommittedEntry>, oneshot::Sender<Result<Vec<Outcome>, StoreFault>>),
    Install(Position, PathBuf, oneshot::Sender<Result<(), StoreFault>>),
}

/// Why the apply thread gave no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    #[error(transparent)]
    Fault(#[from] StoreFault),
    #[error("the apply thread has stopped")]
    Stopped,
}

/// Handle of the apply thread. The thread ends when the last handle is dropped.
#[derive(Clone)]
pub(crate) struct Applier {
    worker: Arc<Worker<Job>>,
}

impl Applier {
    pub(crate) fn start(state: Arc<dyn ReplicatedState>) -> std::io::Result<Self> {
        let worker = Worker::start("apply", move |jobs| {
            // The caller may be gone (shutdown); then nobody needs the answer.
            for job in jobs {
                match job {
                    Job::Apply(entries, answer) => {
                        answer.send(state.apply(entries)).ok();
                    }
                    Job::Install(position, dir, answer) => {
                        answer.send(state.install(&position, &dir)).ok();
                    }
                }
            }
        })?;
        Ok(Self { worker: Arc::new(worker) })
    }

    /// Applies entries; gives the outcomes of the blocks among them.
    pub(crate) async fn apply(&self, entries: Vec<CommittedEntry>) -> Result<Vec<Outcome>, ApplyError> {
        let (answer, result) = oneshot::channel();
        self.worker.queue(Job::Apply(entries, answer));
        Ok(result.await.map_err(|_| ApplyError::Stopped)??)
    }

    /// Replaces the state by a snapshot.
    pub(crate) async fn install(&self, position: Position, dir: PathBuf) -> Result<(), ApplyError> {
        let (answer, result) = oneshot::channel();
        self.worker.queue(Job::Install(position, dir, answer));
        Ok(result.await.map_err(|_| ApplyError::Stopped)??)
    }
}

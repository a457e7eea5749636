//! Has statements signed by a key in another process, beside everything else.
//!
//! Contract: the node goes on without this key. It applies, votes, leads and counts the cosignatures of the others; only
//! its own are missing, and its health says why. They follow when the key is back, with the times that the guard gave them.

use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use quorate_core::{name::LedgerName, note::cosign_message, position::TreeSize};
use tokio::sync::{Mutex as AsyncMutex, Notify};

use super::{backlog::Backlog, signing_guard::Statement};
use crate::{
    agent::{AgentError, AgentKey},
    context::NodeContext,
    sync::lock,
};

/// Pause after a failure.
const RETRY: Duration = Duration::from_millis(250);

/// How often the agent is looked at while there is nothing to sign.
const PROBE_EVERY: Duration = Duration::from_secs(1);

/// How long a renewal waits for its signature. A later one is sent when it comes.
const RENEWED_IN: Duration = Duration::from_millis(250);

/// A cosigner key that an agent holds, and what waits for it.
#[derive(Debug)]
pub struct ExternalKey {
    /// Held by [`ExternalKey::run`].
    agent: AsyncMutex<AgentKey>,
    backlog: Mutex<Backlog>,
    added: Notify,
    signed: Notify,
}

impl ExternalKey {
    pub(crate) fn new(agent: AgentKey) -> Self {
        Self { agent: agent.into(), backlog: Mutex::default(), added: Notify::new(), signed: Notify::new() }
    }

    pub(super) fn submit(&self, statements: Vec<Statement>) {
        for statement in statements {
            if self.backlog().add(statement) {
                metrics::counter!("quorate_signer_skipped_total").increment(1);
            }
            self.added.notify_one();
        }
    }

    /// Waits a moment for the signature of a checkpoint.
    pub(super) async fn wait_for(&self, ledger: &LedgerName, size: TreeSize) {
        let done = async {
            loop {
                let next = self.signed.notified();
                if !self.backlog().has(ledger, size) {
                    return;
                }
                next.await;
            }
        };
        tokio::time::timeout(RENEWED_IN, done).await.ok();
    }

    /// Hands each statement to `publish` with its verified signature, until the node has a fault.
    pub(super) async fn run(&self, node: &NodeContext, publish: impl Fn(&Statement, [u8; 64])) {
        let mut agent = self.agent.lock().await;
        while node.health.is_good() {
            if let Err(error) = self.round(&mut agent, node, &publish).await {
                metrics::counter!("quorate_signer_failures_total", "reason" => error.problem.name())
                    .increment(1);
                node.health.set_signer_problem(Some(error.to_string()));
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    async fn round(
        &self,
        agent: &mut AgentKey,
        node: &NodeContext,
        publish: &impl Fn(&Statement, [u8; 64]),
    ) -> Result<(), AgentError> {
        let statements = self.backlog().oldest();
        if statements.is_empty() && tokio::time::timeout(PROBE_EVERY, self.added.notified()).await.is_err() {
            agent.probe().await?;
            node.health.set_signer_problem(None);
        }
        for statement in statements {
            let message = cosign_message(statement.time, &statement.checkpoint(&node.cluster.origin).body());
            let asked = node.clock.monotonic();
            let signature = agent.sign(message.as_bytes()).await?;
            metrics::histogram!("quorate_signer_seconds")
                .record(node.clock.monotonic().saturating_sub(asked));
            node.health.set_signer_problem(None);
            if !node.health.is_good() {
                break;
            }
            publish(&statement, signature);
            self.backlog().signed(&statement);
            self.signed.notify_waiters();
        }
        Ok(())
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        lock(&self.backlog)
    }
}

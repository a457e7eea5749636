//! Executes plans until the cluster matches the declaration.

use quorate_sigstore::SignerRegistry;

use super::change::Change;
use super::error::ApplyError;
use super::plan::{Plan, Reconciler, Step};
use crate::access::is_retryable;
use crate::trail;

/// How often the difference is written before the run gives up.
const ATTEMPTS: usize = 5;

impl Reconciler<'_> {
    /// Makes the cluster match the declaration, and returns the last plan, which has no changes left.
    ///
    /// Each change is appended to `done` once it is known to be in effect, so `done` is accurate after an error too.
    pub async fn apply(&self, done: &mut Vec<Change>) -> Result<Plan, ApplyError> {
        let mut unconfirmed: Vec<Change> = Vec::new();
        for attempt in 0..=ATTEMPTS {
            let plan = Box::pin(self.plan()).await?;
            done.extend(unconfirmed.drain(..).filter(|change| !plan.changes().any(|left| left == change)));
            self.refuse_restoring(&plan)?;
            if plan.steps.is_empty() {
                return Ok(plan);
            }
            for (step, changes) in plan.steps.into_iter().filter(|_| attempt < ATTEMPTS) {
                if !Box::pin(self.execute(step)).await? {
                    unconfirmed = changes;
                    break;
                }
                done.extend(changes);
            }
        }
        Err(ApplyError::Contended)
    }

    /// Fails if the plan would or might undo a revocation, and the options do not allow that.
    pub fn refuse_restoring(&self, plan: &Plan) -> Result<(), ApplyError> {
        let restored: Vec<_> = plan.changes().filter(|change| change.restores_revoked).cloned().collect();
        match (self.options.restore_revoked, restored.is_empty()) {
            (false, false) => Err(ApplyError::RestoresRevoked(restored)),
            (false, true) if plan.is_restore_pending => Err(ApplyError::RestorePending),
            _ => Ok(()),
        }
    }

    /// Returns `false` if the cluster has changed since the plan was made, or the outcome is unknown.
    async fn execute(&self, step: Step) -> Result<bool, ApplyError> {
        let client = self.client;
        match step {
            Step::CreateLedger(name) => drop(trail::create_ledger(client, &name).await?),
            Step::CreateTrail(name) => drop(trail::create_ledgers(client, &name).await?),
            Step::ChangeAccess(change) => match client.change_access(change).await {
                Err(error) if is_retryable(&error) => return Ok(false),
                written => drop(written?),
            },
            Step::ChangeSigners { log, from, to } => {
                let registry = match SignerRegistry::open(client.ledger(&log)).await {
                    Err(quorate_sigstore::Error::NoLog(_)) => SignerRegistry::create(client, &log).await?,
                    opened => opened?,
                };
                return Ok(registry.replace_signers(&from, &to).await?);
            }
        }
        Ok(true)
    }
}

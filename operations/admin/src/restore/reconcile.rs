//! Reads everything that a source has beyond the restored history, and reapplies its refusals.

use quorate_archive::Archive;
use quorate_client::Client;
use quorate_core::policy::Policy;
use serde::Serialize;

use super::access::LostAccess;
use super::error::ReconcileError;
use super::ledger::{LedgerChanges, LostLedger};
use super::source::lost_ledgers;

/// What a verified source has beyond the history that a cluster was restored with.
pub struct Reconciliation {
    client: Client,
    source: String,
    access: Option<LostAccess>,
    ledgers: Vec<LostLedger>,
}

/// What a [`Reconciliation`] has changed, or would change, and the document `reconciled`.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Changes {
    /// The cluster to which the source belongs.
    pub source: String,
    /// Whether the changes are only listed.
    pub dry_run: bool,
    /// Whether anything is written.
    pub changed: bool,
    /// The ledgers, other than `_system`, of which the source has more than was restored.
    pub ledgers: Vec<LedgerChanges>,
    /// The keys, roles and issuer rules that are revoked again.
    pub revoked: Vec<String>,
    /// What an administrator must do, including whatever failed. A ledger's own steps are listed here too.
    pub manual: Vec<String>,
}

impl Reconciliation {
    /// Verifies a backup of an earlier cluster under that cluster's policy, and reads what it has beyond the restored history. The
    /// lost transactions of the `ignored` principals are left out. This blocks while it reads the backup, which it does several times.
    ///
    /// # Errors
    /// [`ReconcileError`].
    pub async fn read(
        client: &Client,
        source: &Archive,
        old_policy: &Policy,
        ignored: &[String],
    ) -> Result<Self, ReconcileError> {
        source.verify_contents(&source.policy_over(old_policy)?, |_| {})?;
        let mut lost = Self {
            client: client.clone(),
            source: source.manifest().cluster.to_string(),
            access: None,
            ledgers: Vec::new(),
        };
        for ledger in lost_ledgers(client, source, ignored).await? {
            if ledger.ledger.name.is_registry() {
                lost.access = Some(LostAccess::read(&ledger, &source.manifest().cluster)?);
            } else {
                lost.ledgers.push(LostLedger::read(&ledger)?);
            }
        }
        Ok(lost)
    }

    /// Reapplies the refusals, or with `dry_run` only lists them. The caller must be an administrator.
    ///
    /// # Errors
    /// [`ReconcileError`]. A failure in one ledger, such as a frozen one, does not keep the others waiting, and is in [`Changes::manual`].
    pub async fn apply(&self, dry_run: bool) -> Result<Changes, ReconcileError> {
        // This fails early for a caller who could make only some of the changes.
        self.client.list_access().await?;
        let mut changes = Changes { source: self.source.clone(), dry_run, ..Changes::default() };
        for lost in &self.ledgers {
            let mut ledger = lost.unchanged();
            match lost.reapply(&self.client, dry_run, &mut ledger).await {
                Err(ReconcileError::Client(error)) if error.evidence().is_some() => return Err(error.into()),
                Err(error) => {
                    ledger.manual.push(format!("not reconciled: {error}; then repeat this command"))
                }
                Ok(()) => {}
            }
            changes.manual.extend(ledger.manual.iter().map(|step| format!("ledger {}: {step}", lost.name)));
            changes.ledgers.push(ledger);
        }
        if let Some(access) = &self.access {
            changes.manual.extend(access.manual_steps(&self.client.system_records().await?)?);
            changes.revoked = access.reapply(&self.client, dry_run).await?;
        }
        changes.changed =
            !changes.revoked.is_empty() || !changes.ledgers.iter().all(LedgerChanges::writes_nothing);
        Ok(changes)
    }
}

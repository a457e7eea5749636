//! The document `impact`: the result of a query, with what a reader needs to judge it.

use std::sync::Arc;

use quorate_client::CertifiedCheckpoint;
use quorate_client::report::Checkpoint;
use serde::Serialize;

use super::near;
use super::pods::Pods;
use super::report::Impact;
use super::subject::Subject;
use crate::error::Error;
use crate::snapshot::Snapshot;

/// An [`Impact`], with its ledger, its checkpoint and its warnings.
#[derive(Debug, Serialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "docs/documents.md describes the fields, and a test compares them with it")]
pub struct ImpactReport {
    pub ledger: String,
    #[serde(flatten)]
    pub impact: Impact,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pods: Option<Pods>,
    pub checkpoint: Checkpoint,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    #[serde(skip)]
    pub certified: Arc<CertifiedCheckpoint>,
}

impl Snapshot {
    /// Completes a result of [`Snapshot::impact`]. Each `unmatched` subject gets a warning, with what the user may have meant.
    pub async fn report(
        &mut self,
        ledger: &str,
        impact: Impact,
        unmatched: &[&Subject],
    ) -> Result<ImpactReport, Error> {
        let warnings = near::warnings(ledger, self, unmatched).await?;
        let certified = Arc::clone(&self.updated.checkpoint);
        let checkpoint = Checkpoint::of(&certified);
        Ok(ImpactReport { ledger: ledger.to_owned(), impact, pods: None, checkpoint, warnings, certified })
    }
}

impl ImpactReport {
    /// Adds the affected containers from the listing of an admission gateway.
    pub fn add_pods(&mut self, mut pods: Pods, subjects: &[Subject]) {
        pods.retain_affected(&self.impact, subjects);
        if pods.checked_at.is_none() {
            self.warnings.push(
                "the admission gateway has not completed a check yet, so Pods may be missing".to_owned(),
            );
        }
        self.pods = Some(pods);
    }
}

//! The document `explanation`. Its texts quote the ledger, so escape them before displaying them.
#![expect(
    missing_docs,
    reason = "docs/reference/documents.md describes the fields, and a test compares them with it"
)]

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_client::CertifiedCheckpoint;
use quorate_client::report::Checkpoint;
use quorate_notary::{Outcome, report};
use quorate_verdict::gate::{Refusal, Rule};
use quorate_verdict::rule::Justification;
use serde::Serialize;

/// The result of [`Gate::explain`](crate::Gate::explain).
#[derive(Debug, Serialize)]
pub struct Explanation {
    pub ledger: String,
    /// The policy file, which only the caller knows.
    pub gate: Option<String>,
    pub allowed: bool,
    pub artifacts: Vec<Explained>,
    pub checkpoint: Option<Checkpoint>,
    #[serde(skip)]
    pub certified: Option<Arc<CertifiedCheckpoint>>,
    /// The refusals of directory entries that were not hashed.
    #[serde(skip)]
    pub unexplained: Vec<Refusal>,
}

#[derive(Debug, Serialize)]
pub struct Explained {
    pub name: String,
    pub sha256: String,
    pub status: &'static str,
    pub allowed: bool,
    pub identities: Vec<String>,
    /// The trusted records since the last untrust, newest first.
    pub approvals: Vec<Authorship>,
    pub documents: Vec<StoredDocument>,
    pub withdrawals: Vec<Withdrawal>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub advisories: Vec<Advisory>,
    pub refusals: Vec<Refusal>,
}

#[derive(Debug, Serialize)]
pub struct StoredDocument {
    #[serde(flatten)]
    pub document: report::Document,
    /// The components that lead to it; empty if it is the artifact's own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub path: Vec<String>,
    pub stored: Option<Authorship>,
    pub retract: String,
}

#[derive(Debug, Serialize)]
pub struct Withdrawal {
    /// `None` if the artifact itself is withdrawn.
    pub component: Option<String>,
    /// The SHA-256 of each SBOM that lists the component.
    pub listed_in: Vec<String>,
    pub withdrawn_as: Option<String>,
    /// Set if the range of an advisory withdraws it, and not a record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advisory: Option<String>,
    /// The key of the record.
    pub sha256: String,
    pub status: &'static str,
    pub description: String,
    pub recorded: Option<Authorship>,
    pub reason: Option<String>,
    pub lift: Option<String>,
    #[serde(skip)]
    pub outcome: Outcome,
    /// Whether a record states this status. Otherwise, the description says what happened.
    #[serde(skip)]
    pub is_stated: bool,
}

/// An advisory that covers the artifact or a component. Unlike a withdrawal, it is listed even if something else is decisive.
#[derive(Debug, Serialize)]
pub struct Advisory {
    pub id: String,
    /// `None` if it covers the artifact itself.
    pub component: Option<String>,
    pub listed_in: Vec<String>,
    /// The identity that is covered, which may be a source package.
    pub package: String,
    pub range: String,
    pub incomparable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
    pub status: &'static str,
    pub recorded: Option<Authorship>,
    pub reason: Option<String>,
    pub exception: Option<Exemption>,
    pub lift: String,
    #[serde(skip)]
    pub outcome: Outcome,
}

#[derive(Debug, Serialize)]
pub struct Exemption {
    pub expires: String,
    pub reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub justification: Option<Justification>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub product: Option<String>,
    pub recorded: Option<Authorship>,
}

/// Who committed a transaction, and when.
#[derive(Debug, Clone, Serialize)]
pub struct Authorship {
    pub index: String,
    pub time: String,
    /// As reported by the leader of that time, unless it is signed.
    pub author: Option<String>,
    pub signed_by: Option<String>,
}

impl Explained {
    /// The commands that bear on a refusal, each after the condition under which it is right. The policy may allow some of what
    /// the explanation lists.
    pub fn remedies(&self) -> Vec<(String, &String)> {
        let Self { documents, withdrawals, advisories, refusals, .. } = self;
        let checks_documents = refusals.iter().any(|it| it.rule == Rule::Components);
        let checks_results = refusals.iter().any(|it| it.rule == Rule::Attestations);
        let outcomes: BTreeSet<_> = refusals.iter().map(|it| it.outcome).collect();
        let is_refused = |component: &Option<String>, outcome| {
            (component.is_none() || checks_documents) && outcomes.contains(&outcome)
        };
        let refused: Vec<_> = withdrawals.iter().filter(|it| is_refused(&it.component, it.outcome)).collect();
        let blamed: BTreeSet<_> = refused.iter().flat_map(|it| &it.listed_in).collect();
        let mut remedies = Vec::new();
        for withdrawal in refused.iter().filter(|it| it.advisory.is_none()) {
            let condition =
                format!("If {} is safe to use, lift its status:", subject(withdrawal.component.as_ref()));
            remedies.extend(withdrawal.lift.as_ref().map(|command| (condition, command)));
        }
        for advisory in
            advisories.iter().filter(|it| it.exception.is_none() && is_refused(&it.component, it.outcome))
        {
            let condition = "If the advisory does not apply to this artifact, see `quorate advisory exempt --help`. \
                If it is wrong, lift it for all artifacts:";
            remedies.push((condition.to_owned(), &advisory.lift));
        }
        for StoredDocument { document, retract, .. } in
            documents.iter().filter(|_| checks_documents || checks_results)
        {
            let condition = match &document.sha256 {
                None => "If the erased value named nothing that must still count, accept its loss:",
                Some(_) if document.problem.is_some() => {
                    "If this document cannot be stored again, retract it:"
                }
                Some(sha256) if blamed.contains(sha256) => "If this SBOM is wrong, retract it:",
                Some(sha256) if refusals.iter().any(|it| it.reason.contains(sha256)) => {
                    "If this report is wrong, retract it:"
                }
                Some(_) => continue,
            };
            remedies.push((condition.to_owned(), retract));
        }
        let mut seen = BTreeSet::new();
        remedies.retain(|(_, command)| seen.insert(*command));
        remedies
    }
}

/// Names what a withdrawal or an advisory applies to.
pub fn subject(component: Option<&String>) -> String {
    component.map_or_else(|| "the artifact".to_owned(), |name| format!("the component {name}"))
}

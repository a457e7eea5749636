//! The document `impact`: the result of a query, with what a reader needs to judge it.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_client::CertifiedCheckpoint;
use quorate_client::report::Checkpoint;
use quorate_core::display::thousands;
use quorate_notary::{Identity, Package, shell_word};
use serde::Serialize;

use super::pods::Pods;
use super::report::Impact;
use super::subject::Subject;
use crate::error::Error;
use crate::snapshot::Snapshot;

/// An [`Impact`], with its ledger, its checkpoint and its warnings.
#[derive(Debug, Serialize)]
#[non_exhaustive]
#[expect(
    missing_docs,
    reason = "docs/reference/documents.md describes the fields, and a test compares them with it"
)]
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
    /// The first of these subjects that names an advisory which the ledger has never had.
    pub async fn unknown_advisory<'a>(&mut self, subjects: &[&'a Subject]) -> Result<Option<&'a str>, Error> {
        for subject in subjects {
            if let Subject::Advisory(id) = subject
                && !self.has_advisory(id).await?
            {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Completes a result of [`Snapshot::impact`]. Each `unmatched` subject gets a warning, with what the user may have meant.
    pub async fn report(
        &mut self,
        ledger: &str,
        impact: Impact,
        unmatched: &[&Subject],
    ) -> Result<ImpactReport, Error> {
        let warnings = unmatched_warnings(ledger, self, unmatched).await?;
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

/// The most subjects that get a warning of their own, and the most packages in a suggestion.
const SHOWN: usize = 5;

/// One warning for each subject, with the packages in the ledger that resemble it.
async fn unmatched_warnings(
    ledger: &str,
    snapshot: &mut Snapshot,
    unmatched: &[&Subject],
) -> Result<Vec<String>, Error> {
    let unmatched: Vec<_> = unmatched.iter().filter(|it| !matches!(it, Subject::Advisory(_))).collect();
    let mut warnings = Vec::new();
    for subject in unmatched.iter().take(SHOWN) {
        let similar = match subject.package() {
            Some(package) => snapshot.similar(&[package.name()]).await?,
            None => Vec::new(),
        };
        let mut parts = vec![format!("no artifact in the ledger {ledger} is or contains {subject}")];
        parts.extend(subject.package().iter().flat_map(|package| suggestions(subject, package, &similar)));
        warnings.push(parts.join("; "));
    }
    if unmatched.len() > SHOWN {
        warnings.push(format!("the same applies to {} more", thousands(unmatched.len() - SHOWN)));
    }
    Ok(warnings)
}

fn suggestions(subject: &Subject, wanted: &Package, similar: &[Package]) -> Vec<String> {
    let (same, others): (Vec<_>, Vec<_>) = similar.iter().partition(|it| it.matches_any_version(wanted));
    let revisions: Vec<_> = same.iter().filter(|it| is_revision(it.version(), wanted.version())).collect();
    let mut parts = Vec::new();
    if !revisions.is_empty() {
        parts.push(format!("a packager's revision of that version is recorded: {}", list(revisions)));
    } else if !same.is_empty() {
        parts.push(format!("the recorded versions are {}", list(same.iter().map(|it| it.version()))));
    }
    if matches!(subject, Subject::Identity(Identity::Package(_))) && wanted.version().is_empty() {
        parts.push(format!("to cover all versions, write {}", shell_word(&format!("{wanted}@*"))));
    }
    if !others.is_empty() {
        parts.push(format!("a similar name is recorded: {}", list(others)));
    }
    parts
}

/// Whether a version is `upstream` with an epoch before it or a packager's suffix after it.
fn is_revision(version: &str, upstream: &str) -> bool {
    let rest = version.split_once(':').map_or(version, |(_, rest)| rest).strip_prefix(upstream);
    let is_suffix = |rest: &str| {
        rest.starts_with(['-', '+', '~', '_'])
            || rest.strip_prefix('.').is_some_and(|it| it.starts_with(char::is_alphabetic))
    };
    !upstream.is_empty() && rest.is_some_and(is_suffix)
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    let all: BTreeSet<_> = items.into_iter().map(|item| item.to_string()).collect();
    let shown = all
        .iter()
        .take(SHOWN)
        .map(|it| if it.is_empty() { "(none)" } else { it })
        .collect::<Vec<_>>()
        .join(", ");
    if all.len() > SHOWN { format!("{shown} and {} more", thousands(all.len() - SHOWN)) } else { shown }
}

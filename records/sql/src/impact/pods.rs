//! Matches the running containers that an admission gateway lists with the artifacts that are affected.
#![expect(
    missing_docs,
    reason = "docs/reference/documents.md describes the fields, and a test compares them with it"
)]

use std::collections::{BTreeMap, BTreeSet};

use quorate_notary::Identity;
use serde::{Deserialize, Serialize};

use super::report::Impact;
use super::subject::Subject;

/// The running containers that an admission gateway has flagged. The gateway's statement is not proven.
#[derive(Debug, Serialize, Deserialize)]
pub struct Pods {
    pub checked_at: Option<String>,
    pub containers: Vec<Container>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Container {
    pub namespace: String,
    pub pod: String,
    pub container: String,
    pub image: String,
    /// The digests of the affected artifacts that it runs.
    #[serde(default)]
    pub artifacts: Vec<String>,
    /// The digests that the gateway has checked. Gateways of earlier releases do not state them.
    #[serde(default, skip_serializing)]
    digests: Vec<String>,
    #[serde(skip_serializing)]
    refusals: Vec<Refusal>,
}

#[derive(Debug, Deserialize)]
struct Refusal {
    verdict: String,
}

impl Pods {
    /// Keeps the containers that the subjects affect, and names the affected artifacts of each.
    pub(super) fn retain_affected(&mut self, impact: &Impact, subjects: &[Subject]) {
        let mut by_digest = BTreeMap::<&str, Vec<&String>>::new();
        for artifact in &impact.artifacts {
            for digest in artifact.other_digests.iter().chain([&artifact.digest]) {
                by_digest.entry(digest).or_default().push(&artifact.digest);
            }
        }
        // An image that was never notarized is not among the artifacts, but can be untrusted and running.
        let is_subject = |hex: &str| {
            Identity::parse(&format!("hash:{hex}"))
                .is_some_and(|it| subjects.contains(&Subject::Identity(it)))
        };
        self.containers.retain_mut(|container| {
            let affected = digests(container).filter_map(|digest| by_digest.get(digest)).flatten();
            container.artifacts =
                affected.collect::<BTreeSet<_>>().into_iter().map(|it| (*it).clone()).collect();
            let is_withdrawn =
                container.refusals.iter().any(|it| matches!(&*it.verdict, "untrusted" | "unsupported"));
            !container.artifacts.is_empty()
                || digests(container).any(is_subject)
                || (subjects.is_empty() && is_withdrawn)
        });
    }
}

fn digests(container: &Container) -> impl Iterator<Item = &str> {
    let pinned = container.image.rsplit_once("sha256:").map(|(_, hex)| hex);
    container.digests.iter().map(String::as_str).chain(pinned)
}

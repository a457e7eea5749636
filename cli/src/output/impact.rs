//! Presents what an untrust or an advisory affects.

use quorate_client::CertifiedCheckpoint;
use quorate_mirror::{Affected, Cause, Finding, Impact};
use serde::{Deserialize, Serialize};

use super::{Output, Table, json, text};

/// A feed can list thousands of versions in one range. The JSON output has all of them.
const MAX_RANGE: usize = 80;
const SHOWN_UNREADABLE: usize = 10;
pub(crate) const AWAITS_ACCEPTANCE: &str = "the cluster was restored and may have lost untrusts, so every artifact is refused until an \
    administrator runs `quorate backup reconcile` and `quorate backup accept` (docs/operations/restore.md)";

/// The document `impact`.
#[derive(Debug, Serialize)]
pub(crate) struct Document {
    pub(crate) ledger: String,
    #[serde(flatten)]
    pub(crate) impact: Impact,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pods: Option<Pods>,
    pub(crate) checkpoint: json::Checkpoint,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    #[serde(skip)]
    proof: String,
}

/// The running containers that an admission gateway has flagged. The gateway's statement is not proven.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Pods {
    pub(crate) checked_at: Option<String>,
    pub(crate) containers: Vec<Container>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Container {
    pub(crate) namespace: String,
    pub(crate) pod: String,
    pub(crate) container: String,
    pub(crate) image: String,
    /// The digests of the affected artifacts that it runs.
    #[serde(default)]
    pub(crate) artifacts: Vec<String>,
    /// The digests that the gateway has checked. Gateways of earlier releases do not state them.
    #[serde(default, skip_serializing)]
    pub(crate) digests: Vec<String>,
    #[serde(skip_serializing)]
    pub(crate) refusals: Vec<Refusal>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Refusal {
    pub(crate) verdict: String,
}

impl Document {
    pub(crate) fn new(ledger: &str, impact: Impact, checkpoint: &CertifiedCheckpoint) -> Self {
        Self {
            ledger: ledger.to_owned(),
            impact,
            pods: None,
            checkpoint: json::Checkpoint::of(checkpoint),
            warnings: Vec::new(),
            proof: format!("{}, {}", checkpoint.checkpoint().origin, text::certified_by(checkpoint)),
        }
    }

    /// Says what was searched and what is not known.
    pub(crate) fn coverage(&self) -> String {
        let Impact { searched, without_sbom, .. } = self.impact;
        let unknown = match without_sbom {
            0 => String::new(),
            1 => "; 1 artifact has no SBOM, so its contents are unknown".to_owned(),
            _ => format!(
                "; {} artifacts have no SBOM, so their contents are unknown",
                text::thousands(without_sbom)
            ),
        };
        format!("searched {} as of {}{unknown}", text::count(searched, "SBOM"), self.proof)
    }

    pub(crate) fn warn(&self, output: Output) {
        let unreadable = &self.impact.unreadable;
        for it in unreadable.iter().take(SHOWN_UNREADABLE) {
            let name = it.name.as_ref().unwrap_or(&it.digest);
            output.warn(&text::line(&format!("{name} was not searched completely: {}", it.problem)));
        }
        if unreadable.len() > SHOWN_UNREADABLE {
            let more = text::count(unreadable.len() - SHOWN_UNREADABLE, "more document");
            output.warn(&format!("{more} could not be read; `quorate impact -o json` lists them"));
        }
        if self.impact.awaits_acceptance {
            output.warn(AWAITS_ACCEPTANCE);
        }
        self.warnings.iter().for_each(|warning| output.warn(&text::line(warning)));
    }
}

/// One row for each affected component, with the status of the artifact. Several SBOMs of an artifact that agree share a row.
pub(crate) fn table(artifacts: &[Affected]) -> String {
    let mut table = Table::new(["ARTIFACT", "DIGEST", "STATUS", "CAUSE", "COMPONENT"]);
    for artifact in artifacts {
        let row = |it: &Finding| (it.causes.iter().map(cause).collect::<Vec<_>>().join(", "), component(it));
        let mut rows: Vec<_> = artifact.findings.iter().map(row).collect();
        rows.sort();
        rows.dedup();
        if rows.is_empty() {
            rows.push(("an unreadable document".to_owned(), "-".to_owned()));
        }
        for (causes, component) in &rows {
            let causes = if causes.is_empty() { "-" } else { causes };
            table.row([
                artifact.name.as_deref().unwrap_or("-"),
                short_digest(artifact),
                artifact.status,
                causes,
                component,
            ]);
        }
    }
    table.to_string()
}

/// Enough to tell two builds with the same name apart.
pub(crate) fn short_digest(artifact: &Affected) -> &str {
    artifact.digest.get(..12).unwrap_or(&artifact.digest)
}

/// The path to the component, and why it matches if that is not obvious.
pub(crate) fn component(finding: &Finding) -> String {
    let own = finding.component.as_deref().unwrap_or("(the artifact itself)");
    let path = finding.path.iter().map(String::as_str).chain([own]).collect::<Vec<_>>().join(" > ");
    let alias = finding.matched_as.as_ref().map(|alias| format!(" as {alias}")).unwrap_or_default();
    let doubt = finding.doubt.as_ref().map(|doubt| format!(" ({doubt})")).unwrap_or_default();
    format!("{path}{alias}{doubt}")
}

fn cause(cause: &Cause) -> String {
    match (&cause.advisory, &cause.exception, &cause.index) {
        (Some(id), Some(exception), _) => {
            format!("{id} (exempt until {}Z)", exception.expires.split(['.', 'Z']).next().unwrap_or_default())
        }
        (Some(id), None, _) => id.clone(),
        (None, _, Some(index)) => match &cause.reason {
            Some(reason) => format!("{} (record at index {index})", text::shorten(reason, MAX_RANGE)),
            None => format!("record at index {index}"),
        },
        (None, _, None) => format!("a damaged entry for {}", text::shorten(&cause.withdrawn, MAX_RANGE)),
    }
}

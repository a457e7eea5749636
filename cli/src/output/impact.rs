//! Presents what an untrust or an advisory affects.

use quorate_mirror::{Affected, AffectedRelease, Cause, Finding, Impact, ImpactReport};
use quorate_notary::ReleaseFilter;

use super::{Output, Table, text};
use crate::error::CliError;

/// A feed can list thousands of versions in one range. The JSON output has all of them.
const MAX_RANGE: usize = 80;
const SHOWN_UNREADABLE: usize = 10;
pub(crate) const AWAITS_ACCEPTANCE: &str = "the cluster was restored and may have lost untrusts, so every artifact is refused until an \
    administrator runs `quorate backup reconcile` and `quorate backup accept` (docs/operations/restore.md)";

/// Says what was searched and what is not known.
pub(crate) fn coverage(report: &ImpactReport, output: Output) -> String {
    let Impact { searched, without_sbom, .. } = report.impact;
    let unknown = match without_sbom {
        0 => String::new(),
        1 => "; 1 artifact has no SBOM, so its contents are unknown".to_owned(),
        _ => format!(
            "; {} artifacts have no SBOM, so their contents are unknown",
            text::thousands(without_sbom)
        ),
    };
    format!(
        "searched {} as of {}, {}{unknown}",
        text::count(searched, "SBOM"),
        report.checkpoint.origin,
        output.proof(Some(&report.certified))
    )
}

pub(crate) fn warn(report: &ImpactReport, output: Output) {
    let unreadable = &report.impact.unreadable;
    for it in unreadable.iter().take(SHOWN_UNREADABLE) {
        let name = it.name.as_ref().unwrap_or(&it.digest);
        output.warn(&text::line(&format!("{name} was not searched completely: {}", it.problem)));
    }
    if unreadable.len() > SHOWN_UNREADABLE {
        let more = text::count(unreadable.len() - SHOWN_UNREADABLE, "more document");
        output.warn(&format!("{more} could not be read; `quorate impact -o json` lists them"));
    }
    if report.impact.awaits_acceptance {
        output.warn(AWAITS_ACCEPTANCE);
    }
    report.warnings.iter().for_each(|warning| output.warn(&text::line(warning)));
}

/// Fails if a document that could not be searched may list what the user has asked about.
pub(crate) fn require_complete(report: &ImpactReport) -> Result<(), CliError> {
    match report.impact.unreadable.len() {
        0 => Ok(()),
        count => Err(CliError::failed(
            format!(
                "the result may be incomplete, because {} could not be searched",
                text::count(count, "document")
            ),
            "treat the artifacts in the warnings as affected, or store their documents again",
        )),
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

/// One row for each release; empty if there is none.
pub(crate) fn release_table(releases: &[AffectedRelease]) -> String {
    let mut table = Table::new(["RELEASE", "STATUS", "ARTIFACTS", "FIXED IN"]);
    for it in releases {
        table.row([&it.release.to_string(), it.status, &text::thousands(it.artifacts.len()), &fix(it)]);
    }
    table.to_string()
}

pub(crate) fn fix(affected: &AffectedRelease) -> String {
    match (&affected.fixed_in, affected.fix_approved) {
        (Some(release), Some(true)) => release.to_string(),
        (Some(release), _) => format!("{release} (not approved)"),
        (None, _) => "no known release".to_owned(),
    }
}

/// A mistyped name must not look like a product that nothing affects.
pub(crate) fn select_product(
    report: &mut ImpactReport,
    filter: Option<&ReleaseFilter>,
) -> Result<(), CliError> {
    match filter.filter(|it| !report.impact.retain(it)) {
        None => Ok(()),
        Some(filter) => Err(CliError::not_found(
            format!("the ledger {} has no release of {filter}", report.ledger),
            "check --ledger; `quorate release list` shows the releases",
        )),
    }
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

//! Expands a version range to the versions that the ledger knows, because a verdict is always about one version.

use quorate_notary::{Artifacts, PackageRange, Source};

use crate::copy::LocalCopy;
use crate::error::CliError;
use crate::output::text;
use crate::session::Session;

const MAX_VERSIONS: usize = 20;

/// The versions in the range that are notarized or listed in an SBOM.
pub(super) async fn known_versions(session: &Session, range: &PackageRange) -> Result<Artifacts, CliError> {
    let mut packages =
        LocalCopy::default().artifacts(session).await?.similar(&[range.package().name()]).await?;
    packages.retain(|package| range.coverage(package).is_covered());
    if packages.is_empty() {
        let package = text::shell_word(&range.package().to_string());
        return Err(CliError::not_found(
            format!(
                "no version in {range} is notarized or listed in an SBOM of the ledger {}",
                session.ledger_name
            ),
            format!(
                "explain one version, or list the package's advisories with `quorate advisory list {package}`"
            ),
        ));
    }
    if packages.len() > MAX_VERSIONS {
        let total = text::count(packages.len(), "version");
        session.output.warn(&format!(
            "only {MAX_VERSIONS} of {total} are explained; `quorate impact` covers all of them"
        ));
    }
    Ok(Artifacts::hash(Vec::from_iter(packages.into_iter().take(MAX_VERSIONS).map(Source::Package))).await?)
}

//! The package lists that scanners write in their own formats: Syft's and Trivy's JSON, GitHub's dependency snapshots, and
//! package URLs, one on each line.

use serde::Deserialize;
use serde_json::Value;

use super::component::{Component, STREAM_PROPERTIES, TRIVY_PROPERTY};
use super::error::SbomError;
use super::lenient::{List, Many, Members, each};
use super::listing::Listing;
use crate::package::Package;

#[derive(Deserialize)]
struct SyftDocument {
    artifacts: List<SyftPackage>,
    files: List<SyftFile>,
    source: Option<SyftSource>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SyftPackage {
    id: String,
    name: String,
    version: String,
    purl: String,
    metadata: Many<SyftMetadata>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SyftMetadata {
    modularity_label: Option<Value>,
}

#[derive(Deserialize)]
struct SyftFile {
    location: SyftLocation,
    digests: List<SyftDigest>,
}

#[derive(Deserialize)]
struct SyftLocation {
    path: String,
}

#[derive(Deserialize)]
struct SyftDigest {
    algorithm: String,
    value: String,
}

#[derive(Deserialize)]
struct SyftSource {
    metadata: Option<Image>,
}

/// The scanned image, as both scanners describe it. The fields are absent if something else was scanned.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Image {
    #[serde(rename = "imageID", alias = "ImageID")]
    image_id: Option<String>,
    manifest_digest: Option<String>,
    #[serde(alias = "RepoDigests")]
    repo_digests: List<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TrivyReport {
    metadata: Option<Image>,
    results: List<TrivyResult>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TrivyResult {
    class: String,
    packages: List<TrivyPackage>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TrivyPackage {
    name: String,
    version: String,
    identifier: TrivyIdentifier,
    /// As `algorithm:HEX`.
    digest: String,
    src_name: Value,
    src_epoch: Value,
    src_version: Value,
    src_release: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "UPPERCASE")]
struct TrivyIdentifier {
    purl: String,
    uid: String,
}

#[derive(Deserialize)]
struct Snapshot {
    manifests: Option<Members<Manifest>>,
}

#[derive(Deserialize)]
struct Manifest {
    resolved: Option<Members<Dependency>>,
}

#[derive(Deserialize)]
struct Dependency {
    package_url: Option<String>,
}

impl Image {
    fn component(self) -> Component {
        let downloads = self.image_id.into_iter().chain(self.manifest_digest).chain(each(self.repo_digests));
        Component { downloads: downloads.collect(), is_container: true, ..Component::default() }
    }
}

impl TrivyPackage {
    fn component(self) -> Component {
        let Self { name, version, identifier, digest, src_name, src_epoch, src_version, src_release } = self;
        let source =
            [("Name", src_name), ("Epoch", src_epoch), ("Version", src_version), ("Release", src_release)];
        // Trivy writes the same fields as properties in CycloneDX.
        let properties = source.into_iter().filter_map(|(field, value)| match value {
            Value::String(text) => Some(format!("{TRIVY_PROPERTY}{field}: {text}")),
            Value::Number(number) => Some(format!("{TRIVY_PROPERTY}{field}: {number}")),
            _ => None,
        });
        Component {
            other_id: identifier.uid,
            name,
            version,
            purl: identifier.purl,
            hashes: digest
                .split_once(':')
                .map(|(name, hex)| (name.to_owned(), hex.to_owned()))
                .into_iter()
                .collect(),
            properties: properties.collect(),
            ..Component::default()
        }
    }
}

/// Reads the output of `syft -o syft-json`.
pub(super) fn syft(text: &str) -> Result<Listing, SbomError> {
    let document: SyftDocument = serde_json::from_str(text)?;
    let packages = each(document.artifacts).map(|SyftPackage { id, name, version, purl, metadata }| {
        let labels = metadata.objects.iter().filter_map(|it| it.modularity_label.as_ref()?.as_str());
        let properties = labels.map(|label| format!("{}: {label}", STREAM_PROPERTIES[0])).collect();
        Component { other_id: id, name, version, purl, properties, ..Component::default() }
    });
    let files = each(document.files).map(|file| Component {
        name: file.location.path,
        hashes: each(file.digests).map(|digest| (digest.algorithm, digest.value)).collect(),
        ..Component::default()
    });
    // Directories and links have no digest.
    let components = packages.chain(files.filter(|file| !file.hashes.is_empty())).collect();
    let subjects =
        document.source.and_then(|source| source.metadata).into_iter().map(Image::component).collect();
    Ok(Listing { format: "Syft", components, subjects })
}

/// Reads the output of `trivy --format json`.
pub(super) fn trivy(text: &str) -> Result<Listing, SbomError> {
    let report: TrivyReport = serde_json::from_str(text)?;
    let packages =
        each(report.results).filter(|it| it.class.ends_with("-pkgs")).flat_map(|it| each(it.packages));
    let components: Vec<_> = packages.map(TrivyPackage::component).collect();
    if components.is_empty() {
        return Err(SbomError::NoPackageList);
    }
    Ok(Listing {
        format: "Trivy",
        components,
        subjects: report.metadata.into_iter().map(Image::component).collect(),
    })
}

/// Reads the output of `syft -o github-json` and `trivy --format github`.
pub(super) fn github(text: &str) -> Result<Listing, SbomError> {
    let snapshot: Snapshot = serde_json::from_str(text)?;
    let manifests = snapshot.manifests.into_iter().flat_map(|manifests| manifests.0);
    let dependencies =
        manifests.filter_map(|(_, manifest)| manifest.resolved).flat_map(|resolved| resolved.0);
    let components = dependencies.map(|(name, dependency)| Component {
        name,
        purl: dependency.package_url.unwrap_or_default(),
        ..Component::default()
    });
    Ok(Listing { format: "GitHub", components: components.collect(), subjects: Vec::new() })
}

/// Reads the output of `syft -o purls`. Blank lines and comments are allowed.
pub(super) fn purls(text: &str) -> Result<Listing, SbomError> {
    let components = url_lines(text).map(|(number, line)| {
        // A second URL or a comment on the line would become part of the version, which then matches nothing.
        if Package::parse(line).is_none() || line.contains(char::is_whitespace) {
            return Err(SbomError::InvalidUrl(number));
        }
        Ok(Component { purl: line.to_owned(), ..Component::default() })
    });
    Ok(Listing { format: "purls", components: components.collect::<Result<_, _>>()?, subjects: Vec::new() })
}

pub(super) fn is_purls(text: &str) -> bool {
    url_lines(text).next().is_some_and(|(_, line)| line.starts_with("pkg:"))
}

fn url_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines().map(str::trim)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

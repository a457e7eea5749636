//! The package lists that scanners write in their own formats: Syft's and Trivy's JSON, GitHub's dependency snapshots, and
//! package URLs, one on each line.

use serde::Deserialize;

use super::component::{self, Component, STREAM_PROPERTIES, TRIVY_PROPERTY};
use super::error::SbomError;
use super::lenient::{List, LongList, Many, Members, each, kept, string};
use super::listing::Listing;
use crate::allowance::{self, Limit, Scalar, Sift};
use crate::package::Package;

#[derive(Deserialize)]
struct SyftDocument {
    artifacts: LongList<SyftPackage>,
    files: LongList<SyftFile>,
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
    modularity_label: Option<Scalar>,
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
    packages: LongList<TrivyPackage>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TrivyPackage {
    name: String,
    version: String,
    identifier: TrivyIdentifier,
    /// As `algorithm:HEX`.
    digest: String,
    src_name: Scalar,
    src_epoch: Scalar,
    src_version: Scalar,
    src_release: Scalar,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "UPPERCASE")]
struct TrivyIdentifier {
    purl: String,
    uid: String,
}

#[derive(Deserialize)]
struct Snapshot<'a> {
    #[serde(borrow)]
    manifests: Option<Members<'a, Manifest<'a>>>,
}

#[derive(Deserialize)]
struct Manifest<'a> {
    #[serde(borrow)]
    resolved: Option<Members<'a, Dependency>>,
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
            Scalar::Text(text) => Some(format!("{TRIVY_PROPERTY}{field}: {text}")),
            Scalar::Number(number) => Some(format!("{TRIVY_PROPERTY}{field}: {number}")),
            Scalar::Other => None,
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

impl SyftPackage {
    fn component(self) -> Component {
        let Self { id, name, version, purl, metadata } = self;
        let labels = metadata.objects.into_iter().filter_map(|it| string(it.modularity_label));
        let properties = labels.map(|label| format!("{}: {label}", STREAM_PROPERTIES[0])).collect();
        Component { other_id: id, name, version, purl, properties, ..Component::default() }
    }
}

impl SyftFile {
    /// Directories and links have no digest.
    fn component(self) -> Option<Component> {
        let hashes: Vec<_> = each(self.digests).map(|digest| (digest.algorithm, digest.value)).collect();
        (!hashes.is_empty()).then(|| Component { name: self.location.path, hashes, ..Component::default() })
    }
}

/// Lets a list of these types keep only their components.
macro_rules! sift_components {
    ($($element:ty),*) => {$(
        impl Sift for $element {
            type Kept = Component;

            fn sift(self, keep: &mut dyn FnMut(Component) -> Result<(), String>) -> Result<(), String> {
                let component: Option<Component> = self.component().into();
                component.map_or(Ok(()), keep)
            }

            fn admit(count: usize) -> Result<(), String> {
                component::admit(count).map_err(|limit| limit.to_string())
            }
        }
    )*};
}

sift_components!(SyftPackage, SyftFile, TrivyPackage);

/// Reads the output of `syft -o syft-json`.
pub(super) fn syft(text: &str) -> Result<Listing, SbomError> {
    let document: SyftDocument = allowance::from_str(text)?;
    let components = component::join(kept(document.artifacts), kept(document.files))?;
    let subjects =
        document.source.and_then(|source| source.metadata).into_iter().map(Image::component).collect();
    Ok(Listing { format: "Syft", components, subjects })
}

/// Reads the output of `trivy --format json`.
pub(super) fn trivy(text: &str) -> Result<Listing, SbomError> {
    let report: TrivyReport = allowance::from_str(text)?;
    let mut components = Vec::new();
    for package in
        each(report.results).filter(|it| it.class.ends_with("-pkgs")).flat_map(|it| kept(it.packages))
    {
        component::add(&mut components, package)?;
    }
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
    let snapshot: Snapshot<'_> = allowance::from_str(text)?;
    let manifests = snapshot.manifests.into_iter().flat_map(|manifests| manifests.0);
    let dependencies =
        manifests.filter_map(|(_, manifest)| manifest.resolved).flat_map(|resolved| resolved.0);
    let mut components = Vec::new();
    for (name, dependency) in dependencies {
        let (name, purl) = (allowance::own(&name)?, dependency.package_url.unwrap_or_default());
        component::add(&mut components, Component { name, purl, ..Component::default() })?;
    }
    Ok(Listing { format: "GitHub", components, subjects: Vec::new() })
}

/// Reads the output of `syft -o purls`. Blank lines and comments are allowed.
pub(super) fn purls(text: &str) -> Result<Listing, SbomError> {
    let mut components = Vec::new();
    for (number, line) in url_lines(text) {
        if line.len() > Limit::FIELD {
            return Err(allowance::exceed(Limit::Field).into());
        }
        // A second URL or a comment on the line would become part of the version, which then matches nothing.
        if Package::parse(line).is_none() || line.contains(char::is_whitespace) {
            return Err(SbomError::InvalidUrl(number));
        }
        component::add(&mut components, Component { purl: allowance::own(line)?, ..Component::default() })?;
    }
    Ok(Listing { format: "purls", components, subjects: Vec::new() })
}

pub(super) fn is_purls(text: &str) -> bool {
    url_lines(text).next().is_some_and(|(_, line)| line.starts_with("pkg:"))
}

fn url_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines().map(str::trim)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

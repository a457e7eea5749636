//! The SBOMs that are JSON: CycloneDX, SPDX 2 and SPDX 3. Only the fields that name components are read.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::component::{Component, described_in, without_subject};
use super::error::SbomError;

/// Tools write `null` for an empty list, or leave it out.
type List<T> = Option<Vec<T>>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    /// An SBOM within an in-toto statement, an answer of GitHub, or one of `docker buildx imagetools`.
    #[serde(alias = "sbom", alias = "SPDX")]
    predicate: Option<Box<Document>>,

    bom_format: Option<String>,
    metadata: Option<Metadata>,
    components: List<Element>,

    spdx_version: Option<String>,
    packages: List<Element>,
    files: List<Element>,
    document_describes: List<String>,
    relationships: List<Relationship>,

    #[serde(rename = "@graph")]
    graph: List<Element>,
}

#[derive(Deserialize)]
struct Metadata {
    component: Option<Element>,
}

/// The formats have other names for the same things.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Element {
    #[serde(rename = "type", alias = "@type")]
    kind: Option<String>,
    #[serde(alias = "SPDXID")]
    spdx_id: Option<String>,
    group: Option<String>,
    name: Option<String>,
    file_name: Option<String>,
    #[serde(alias = "versionInfo", alias = "software_packageVersion")]
    version: Option<String>,
    #[serde(alias = "software_packageUrl")]
    purl: Option<String>,
    #[serde(alias = "externalIdentifier")]
    external_refs: List<Reference>,
    #[serde(alias = "checksums", alias = "verifiedUsing")]
    hashes: List<Checksum>,
    components: List<Element>,
    root_element: List<String>,
}

#[derive(Deserialize)]
struct Reference {
    #[serde(alias = "referenceLocator")]
    identifier: Option<String>,
}

#[derive(Deserialize)]
struct Checksum {
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(alias = "alg")]
    algorithm: String,
    #[serde(alias = "checksumValue", alias = "hashValue")]
    content: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Relationship {
    spdx_element_id: String,
    relationship_type: String,
    related_spdx_element: String,
}

/// The name of the format, and the components.
pub(super) fn read(text: &str) -> Result<(&'static str, Vec<Component>), SbomError> {
    let mut document: Document = serde_json::from_str(text)?;
    if let Some(inner) =
        document.predicate.take().filter(|_| document.bom_format.is_none() && document.spdx_version.is_none())
    {
        document = *inner;
    }
    if document.bom_format.as_deref() == Some("CycloneDX") {
        let of_subject = document.metadata.and_then(|metadata| metadata.component?.components);
        return Ok(("CycloneDX", flatten(each(of_subject).chain(each(document.components)).collect())));
    }
    let mut described: BTreeSet<String> = each(document.document_describes).collect();
    let elements = if document.spdx_version.is_some() {
        described.extend(each(document.relationships).filter_map(|it| {
            described_in(&it.spdx_element_id, &it.relationship_type, &it.related_spdx_element)
        }));
        each(document.packages).chain(each(document.files)).collect()
    } else {
        let mut graph = document.graph.ok_or(SbomError::UnknownJson)?;
        described.extend(graph.iter_mut().flat_map(|element| each(element.root_element.take())));
        graph.retain(|it| {
            it.kind.as_ref().is_some_and(|kind| kind.ends_with("Package") || kind.ends_with("File"))
        });
        graph
    };
    Ok(("SPDX", without_subject(flatten(elements), &described)))
}

fn each<T>(list: List<T>) -> impl DoubleEndedIterator<Item = T> {
    list.into_iter().flatten()
}

/// The elements and those within them, in the order of the document.
fn flatten(mut pending: Vec<Element>) -> Vec<Component> {
    pending.reverse();
    let mut components = Vec::new();
    while let Some(element) = pending.pop() {
        pending.extend(each(element.components).rev());
        let referred =
            each(element.external_refs).filter_map(|it| it.identifier).find(|it| it.starts_with("pkg:"));
        // A verification code of SPDX 3 looks like a hash, but is not that of the package's bytes.
        let hashes = each(element.hashes).filter(|hash| hash.kind.as_ref().is_none_or(|kind| kind == "Hash"));
        components.push(Component {
            id: element.spdx_id.unwrap_or_default(),
            group: element.group.unwrap_or_default(),
            name: element.file_name.or(element.name).unwrap_or_default(),
            version: element.version.unwrap_or_default(),
            purl: element.purl.or(referred).unwrap_or_default(),
            hashes: hashes.map(|hash| (hash.algorithm, hash.content)).collect(),
        });
    }
    components
}

//! The SBOMs that are JSON: CycloneDX and SPDX 2. Only the fields that name components are read. SPDX 3 has its own reader.
//!
//! A field that determines a key must have the type that its format prescribes. A field that only gives aliases may have any.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;

use super::component::{Component, ExternalReference, has_package_property};
use super::error::SbomError;
use super::lenient::{List, Many, each};
use super::listing::{Listing, described_in};
use super::spdx3;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    bom_format: Option<String>,
    metadata: Option<Metadata>,
    components: List<Element>,

    spdx_version: Option<String>,
    packages: List<Element>,
    files: List<Element>,
    document_describes: List<String>,
    relationships: List<Relationship>,

    #[serde(rename = "@graph")]
    graph: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Metadata {
    component: Option<Element>,
}

/// The formats have other names for the same things.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Element {
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(alias = "SPDXID")]
    spdx_id: Option<String>,
    group: Option<String>,
    name: Option<String>,
    file_name: Option<String>,
    #[serde(alias = "versionInfo")]
    version: Option<String>,
    purl: Option<String>,
    external_refs: List<Reference>,
    #[serde(alias = "checksums")]
    hashes: List<Checksum>,
    components: List<Element>,

    #[serde(rename = "bom-ref")]
    other_id: Option<Value>,
    primary_package_purpose: Option<Value>,
    download_location: Option<Value>,
    source_info: Option<Value>,
    package_url: Option<Value>,
    omnibor_id: Boxed<Value>,
    swhid: Boxed<Value>,
    external_references: Boxed<Link>,
    evidence: Boxed<Evidence>,
    // These three make up most of a scanner's output, and are parsed only if they can hold an identity.
    properties: Option<Box<RawValue>>,
    annotations: Option<Box<RawValue>>,
    attribution_texts: Option<Box<RawValue>>,
}

/// Most of these fields are absent from most elements, which the box keeps small.
type Boxed<T> = Option<Box<Many<T>>>;

#[derive(Deserialize)]
struct Reference {
    #[serde(alias = "referenceLocator")]
    identifier: Option<String>,
}

#[derive(Deserialize)]
struct Checksum {
    #[serde(alias = "alg")]
    algorithm: String,
    #[serde(alias = "checksumValue")]
    content: String,
}

#[derive(Deserialize)]
struct Link {
    #[serde(rename = "type")]
    kind: Option<Value>,
    url: Option<Value>,
    hashes: Boxed<LinkHash>,
}

#[derive(Deserialize)]
struct LinkHash {
    alg: Option<Value>,
    content: Option<Value>,
}

#[derive(Deserialize)]
struct Evidence {
    /// An object in CycloneDX 1.5, and a list since 1.6.
    identity: Boxed<Conclusion>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Conclusion {
    concluded_value: Option<Value>,
}

/// A property of CycloneDX or an annotation of SPDX.
#[derive(Deserialize)]
struct Property {
    name: Option<Value>,
    #[serde(alias = "comment")]
    value: Option<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Relationship {
    spdx_element_id: String,
    relationship_type: String,
    related_spdx_element: String,
}

/// Reads a document that has `bomFormat`, `spdxVersion` or `@graph`.
pub(super) fn read(text: &str) -> Result<Listing, SbomError> {
    let document: Document = serde_json::from_str(text)?;
    if document.bom_format.as_deref() == Some("CycloneDX") {
        let mut subject = document.metadata.and_then(|metadata| metadata.component);
        let of_subject = subject.as_mut().and_then(|subject| subject.components.take());
        let components = flatten(each(of_subject).chain(each(document.components)))?;
        return Ok(Listing { format: "CycloneDX", components, subjects: flatten(subject.into_iter())? });
    }
    let graph = document.graph.map(|_| spdx3::read(text)).transpose()?;
    if document.spdx_version.is_none() {
        return graph.ok_or(SbomError::UnknownJson);
    }
    let mut described: BTreeSet<String> = each(document.document_describes).collect();
    described.extend(
        each(document.relationships).filter_map(|it| {
            described_in(&it.spdx_element_id, &it.relationship_type, &it.related_spdx_element)
        }),
    );
    let mut listing =
        Listing::spdx(flatten(each(document.packages).chain(each(document.files)))?, &described);
    // A document of SPDX 3 can still have the version field of SPDX 2.
    if let Some(graph) = graph {
        listing.components.extend(graph.components);
        listing.subjects.extend(graph.subjects);
    }
    Ok(listing)
}

/// The elements and those within them, in the order of the document. The JSON parser limits the depth.
fn flatten(elements: impl Iterator<Item = Element>) -> Result<Vec<Component>, SbomError> {
    let mut components = Vec::new();
    for mut element in elements {
        let nested = element.components.take();
        components.push(component(element)?);
        if let Some(nested) = nested {
            components.extend(flatten(nested.into_iter())?);
        }
    }
    Ok(components)
}

fn component(element: Element) -> Result<Component, SbomError> {
    let mut references: Vec<_> = each(element.external_refs).filter_map(|it| it.identifier).collect();
    let purl = element.purl.or_else(|| references.iter().find(|it| it.starts_with("pkg:")).cloned());
    references.extend(string(element.package_url));
    references.extend([element.omnibor_id, element.swhid].into_iter().flatten().flat_map(|it| it.strings));
    let conclusions = objects(element.evidence).flat_map(|it| objects(it.identity));
    references.extend(conclusions.filter_map(|it| string(it.concluded_value)));
    let mut component = Component {
        id: element.spdx_id.unwrap_or_default(),
        other_id: string(element.other_id).unwrap_or_default(),
        group: element.group.unwrap_or_default(),
        name: element.file_name.or(element.name).unwrap_or_default(),
        version: element.version.unwrap_or_default(),
        purl: purl.unwrap_or_default(),
        hashes: each(element.hashes).map(|hash| (hash.algorithm, hash.content)).collect(),
        references,
        downloads: string(element.download_location).into_iter().collect(),
        source_info: string(element.source_info).into_iter().collect(),
        ..Component::default()
    };
    component.add_type(&string(element.primary_package_purpose).or(element.kind).unwrap_or_default());
    for link in objects(element.external_references) {
        component.add_external_reference(ExternalReference {
            kind: string(link.kind).unwrap_or_default(),
            url: string(link.url).unwrap_or_default(),
            hashes: objects(link.hashes).filter_map(|it| string(it.alg).zip(string(it.content))).collect(),
        });
    }
    for list in [element.properties, element.annotations, element.attribution_texts].into_iter().flatten() {
        if component.is_image() || has_package_property(list.get()) {
            let Many::<Property> { strings, objects } = serde_json::from_str(list.get())?;
            let parts = objects.into_iter().map(|it| [it.name, it.value].into_iter().filter_map(string));
            let joined = parts.map(|parts| parts.collect::<Vec<_>>().join(": "));
            component.properties.extend(strings.into_iter().chain(joined));
        }
    }
    Ok(component)
}

fn objects<T>(many: Boxed<T>) -> std::vec::IntoIter<T> {
    many.map(|many| many.objects).unwrap_or_default().into_iter()
}

fn string(value: Option<Value>) -> Option<String> {
    match value? {
        Value::String(text) => Some(text),
        _ => None,
    }
}

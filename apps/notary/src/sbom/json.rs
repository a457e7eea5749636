//! The SBOMs that are JSON: CycloneDX, SPDX 2 and SPDX 3. Only the fields that name components are read.
//!
//! A field that determines a key must have the type that its format prescribes. A field that only gives aliases may have any.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::component::{Component, ExternalReference, is_container};
use super::error::SbomError;
use super::lenient::{List, Many, each};
use super::listing::{Listing, described_in};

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
    graph: Option<Many<Element>>,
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

    #[serde(rename = "bom-ref", alias = "@id")]
    other_id: Option<Value>,
    #[serde(alias = "software_primaryPurpose")]
    primary_package_purpose: Option<Value>,
    #[serde(alias = "software_downloadLocation")]
    download_location: Option<Value>,
    package_url: Option<Value>,
    #[serde(alias = "software_contentIdentifier")]
    content_identifier: Boxed<ContentIdentifier>,
    omnibor_id: Boxed<Value>,
    swhid: Boxed<Value>,
    external_references: Boxed<Link>,
    evidence: Boxed<Evidence>,
    // These three make up most of a scanner's output, and are parsed only for images.
    properties: Option<Box<RawValue>>,
    annotations: Option<Box<RawValue>>,
    attribution_texts: Option<Box<RawValue>>,

    // The properties of SPDX 3 whose values are elements, each given by its id or inline.
    root_element: Boxed<Element>,
    element: Boxed<Element>,
    from: Boxed<Element>,
    to: Boxed<Element>,
    subject: Boxed<Element>,
    import: Boxed<Element>,
    defining_artifact: Boxed<Element>,
    #[serde(rename = "software_snippetFromFile")]
    snippet_from_file: Boxed<Element>,
    #[serde(rename = "security_assessedElement")]
    assessed_element: Boxed<Element>,
    #[serde(rename = "@graph")]
    graph: Boxed<Element>,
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
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(alias = "alg")]
    algorithm: String,
    #[serde(alias = "checksumValue", alias = "hashValue")]
    content: String,
}

#[derive(Deserialize)]
struct ContentIdentifier {
    #[serde(rename = "software_contentIdentifierValue", alias = "contentIdentifierValue")]
    value: Option<Value>,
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
    let mut described: BTreeSet<String> = each(document.document_describes).collect();
    if document.spdx_version.is_none() {
        return spdx_3(document.graph.ok_or(SbomError::UnknownJson)?.objects, described);
    }
    described.extend(
        each(document.relationships).filter_map(|it| {
            described_in(&it.spdx_element_id, &it.relationship_type, &it.related_spdx_element)
        }),
    );
    Ok(Listing::spdx(flatten(each(document.packages).chain(each(document.files)))?, &described))
}

/// Reads an SPDX 3 document that is a single element, with the others inside it.
pub(super) fn read_element(text: &str) -> Result<Listing, SbomError> {
    spdx_3(vec![serde_json::from_str(text)?], BTreeSet::new())
}

fn spdx_3(mut pending: Vec<Element>, mut described: BTreeSet<String>) -> Result<Listing, SbomError> {
    pending.reverse();
    let mut components = Vec::new();
    while let Some(mut element) = pending.pop() {
        if let Some(roots) = &mut element.root_element {
            described.extend(roots.strings.drain(..));
            described.extend(roots.objects.iter().filter_map(|root| root.spdx_id.clone()));
        }
        let inline = [
            &mut element.root_element,
            &mut element.element,
            &mut element.from,
            &mut element.to,
            &mut element.subject,
            &mut element.import,
            &mut element.defining_artifact,
            &mut element.snippet_from_file,
            &mut element.assessed_element,
            &mut element.graph,
        ];
        for inline in inline.into_iter().rev().filter_map(Option::take) {
            pending.extend(inline.objects.into_iter().rev());
        }
        if element.kind.as_ref().is_some_and(|kind| kind.ends_with("Package") || kind.ends_with("File")) {
            components.extend(flatten([element].into_iter())?);
        }
    }
    Ok(Listing::spdx(components, &described))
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
    if let Some(identifiers) = element.content_identifier {
        let values = identifiers.objects.into_iter().filter_map(|it| string(it.value));
        references.extend(identifiers.strings.into_iter().chain(values));
    }
    let conclusions = objects(element.evidence).flat_map(|it| objects(it.identity));
    references.extend(conclusions.filter_map(|it| string(it.concluded_value)));
    // A verification code of SPDX 3 looks like a hash, but is not that of the package's bytes.
    let hashes = each(element.hashes).filter(|hash| hash.kind.as_ref().is_none_or(|kind| kind == "Hash"));
    let mut component = Component {
        id: element.spdx_id.unwrap_or_default(),
        other_id: string(element.other_id).unwrap_or_default(),
        group: element.group.unwrap_or_default(),
        name: element.file_name.or(element.name).unwrap_or_default(),
        version: element.version.unwrap_or_default(),
        purl: purl.unwrap_or_default(),
        hashes: hashes.map(|hash| (hash.algorithm, hash.content)).collect(),
        references,
        downloads: string(element.download_location).into_iter().collect(),
        is_container: string(element.primary_package_purpose)
            .or(element.kind)
            .is_some_and(|it| is_container(&it)),
        ..Component::default()
    };
    for link in objects(element.external_references) {
        component.add_external_reference(ExternalReference {
            kind: string(link.kind).unwrap_or_default(),
            url: string(link.url).unwrap_or_default(),
            hashes: objects(link.hashes).filter_map(|it| string(it.alg).zip(string(it.content))).collect(),
        });
    }
    if component.is_image() {
        for list in [element.properties, element.annotations, element.attribution_texts].into_iter().flatten()
        {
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

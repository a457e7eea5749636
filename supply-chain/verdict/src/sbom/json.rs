//! The SBOMs that are JSON: CycloneDX and SPDX 2. Only the fields that name components are read. SPDX 3 has its own reader.
//!
//! A field that determines a key must have the type that its format prescribes. A field that only gives aliases may have any.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::component::{self, Component, ExternalReference, has_package_property};
use super::error::SbomError;
use super::lenient::{List, LongList, Many, each, kept, string};
use super::listing::{Listing, described_in, insert_id};
use super::spdx3;
use crate::allowance::{self, Scalar, Sift};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document<'a> {
    bom_format: Option<String>,
    #[serde(borrow)]
    metadata: Option<Metadata<'a>>,
    #[serde(borrow)]
    components: LongList<Element<'a>>,

    spdx_version: Option<String>,
    #[serde(borrow)]
    packages: LongList<Element<'a>>,
    #[serde(borrow)]
    files: LongList<Element<'a>>,
    document_describes: List<String>,
    relationships: LongList<Relationship>,

    #[serde(rename = "@graph")]
    graph: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Metadata<'a> {
    #[serde(borrow)]
    component: Option<Element<'a>>,
}

/// The formats have other names for the same things.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Element<'a> {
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
    #[serde(borrow)]
    components: LongList<Element<'a>>,

    #[serde(rename = "bom-ref")]
    other_id: Option<Scalar>,
    primary_package_purpose: Option<Scalar>,
    download_location: Option<Scalar>,
    source_info: Option<Scalar>,
    package_url: Option<Scalar>,
    omnibor_id: Boxed<IgnoredAny>,
    swhid: Boxed<IgnoredAny>,
    external_references: Boxed<Link>,
    evidence: Boxed<Evidence>,
    // These three make up most of a scanner's output, and are parsed only if they can hold an identity.
    #[serde(borrow)]
    properties: Option<&'a RawValue>,
    #[serde(borrow)]
    annotations: Option<&'a RawValue>,
    #[serde(borrow)]
    attribution_texts: Option<&'a RawValue>,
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
    kind: Option<Scalar>,
    url: Option<Scalar>,
    hashes: Boxed<LinkHash>,
}

#[derive(Deserialize)]
struct LinkHash {
    alg: Option<Scalar>,
    content: Option<Scalar>,
}

#[derive(Deserialize)]
struct Evidence {
    /// An object in CycloneDX 1.5, and a list since 1.6.
    identity: Boxed<Conclusion>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Conclusion {
    concluded_value: Option<Scalar>,
}

/// A property of CycloneDX or an annotation of SPDX.
#[derive(Deserialize)]
struct Property {
    name: Option<Scalar>,
    #[serde(alias = "comment")]
    value: Option<Scalar>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Relationship {
    spdx_element_id: String,
    relationship_type: String,
    related_spdx_element: String,
}

impl Sift for Relationship {
    /// The id of an element that the document describes.
    type Kept = String;

    fn sift(self, keep: &mut dyn FnMut(String) -> Result<(), String>) -> Result<(), String> {
        let described =
            described_in(&self.spdx_element_id, &self.relationship_type, &self.related_spdx_element);
        described.map_or(Ok(()), |id| keep(allowance::own(id).map_err(|limit| limit.to_string())?))
    }
}

/// Keeps the element and those within it, in the order of the document. The JSON parser limits the depth.
impl Sift for Element<'_> {
    type Kept = Component;

    fn sift(mut self, keep: &mut dyn FnMut(Component) -> Result<(), String>) -> Result<(), String> {
        let nested = kept(self.components.take());
        keep(component(self).map_err(|error| error.to_string())?)?;
        nested.into_iter().try_for_each(keep)
    }

    fn admit(count: usize) -> Result<(), String> {
        component::admit(count).map_err(|limit| limit.to_string())
    }
}

/// Reads a document that has `bomFormat`, `spdxVersion` or `@graph`.
pub(super) fn read(text: &str) -> Result<Listing, SbomError> {
    let document: Document<'_> = allowance::from_str(text)?;
    if document.bom_format.as_deref() == Some("CycloneDX") {
        let mut subject = document.metadata.and_then(|metadata| metadata.component);
        let of_subject = subject.as_mut().and_then(|subject| subject.components.take());
        let components = component::join(kept(of_subject), kept(document.components))?;
        let subjects = Vec::from_iter(subject.map(component).transpose()?);
        return Ok(Listing { format: "CycloneDX", components, subjects });
    }
    let graph = document.graph.map(|_| allowance::keep(|| spdx3::read(text))).transpose()?;
    if document.spdx_version.is_none() {
        return graph.ok_or(SbomError::UnknownJson);
    }
    let mut described = BTreeSet::new();
    for id in each(document.document_describes).chain(kept(document.relationships)) {
        insert_id(&mut described, &id)?;
    }
    let mut listing =
        Listing::spdx(component::join(kept(document.packages), kept(document.files))?, &described);
    // A document of SPDX 3 can still have the version field of SPDX 2.
    if let Some(graph) = graph {
        listing.components = component::join(listing.components, graph.components)?;
        listing.subjects.extend(graph.subjects);
    }
    Ok(listing)
}

fn component(element: Element<'_>) -> Result<Component, SbomError> {
    let mut references: Vec<_> = each(element.external_refs).filter_map(|it| it.identifier).collect();
    let external_purl = || references.iter().find(|it| it.starts_with("pkg:")).map(|it| allowance::own(it));
    let purl = element.purl.map(Ok).or_else(external_purl).transpose()?;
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
            let Many::<Property> { strings, objects } = allowance::from_str(list.get())?;
            let parts = objects.into_iter().map(|it| [it.name, it.value].into_iter().filter_map(string));
            let joined = parts.map(|parts| parts.collect::<Vec<_>>().join(": "));
            component.properties.extend(strings.into_iter().chain(joined));
        }
    }
    component.compact();
    Ok(component)
}

fn objects<T>(many: Boxed<T>) -> std::vec::IntoIter<T> {
    many.map(|many| many.objects).unwrap_or_default().into_iter()
}

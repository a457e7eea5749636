//! The components of an SPDX 3 document: its packages and files, wherever they are written.
//!
//! Contract: a property that determines a key must be readable, and a property that only gives aliases may have any value.

use std::collections::BTreeSet;

use super::component::{self, Component};
use super::error::SbomError;
use super::graph::{Graph, Node, Value};
use super::listing::{Listing, insert_id};
use super::terms::Property;
use crate::allowance;

/// Components can share a node, whose values are copied for each. This limits the copies to a multiple of the document's size.
const MAX_EXPANSION: usize = 16;

/// What a string takes in a list that grows, without its text.
const VALUE_SIZE: usize = 96;

struct Reader<'a> {
    graph: &'a Graph<'a>,
    /// How many more bytes may be read from the graph.
    remaining: usize,
}

/// Reads a document that is a `@graph`, a single element or a list of elements.
pub(super) fn read(text: &str) -> Result<Listing, SbomError> {
    let graph = Graph::parse(text)?;
    let mut reader = Reader { graph: &graph, remaining: text.len().saturating_mul(MAX_EXPANSION) };
    let mut components = Vec::new();
    let mut described = BTreeSet::new();
    for node in &graph.nodes {
        for root in node.values(Property::RootElement) {
            let id = match root {
                Value::Text(id) => Some(id),
                inline => graph.resolve(inline).first().map(|it| &it.id),
            };
            id.map_or(Ok(()), |id| insert_id(&mut described, id))?;
        }
        let component = allowance::keep(|| reader.component(node)).map_err(|problem| {
            let id = if node.id.is_empty() { "without an id" } else { &*node.id };
            SbomError::Graph(format!("the element {id}: {problem}"))
        })?;
        component.map_or(Ok(()), |it| component::add(&mut components, it))?;
    }
    Ok(Listing::spdx(components, &described))
}

impl<'a> Reader<'a> {
    /// Returns `None` for other elements, such as relationships and people.
    fn component(&mut self, node: &'a Node<'a>) -> Result<Option<Component>, String> {
        if !is_component(node, &self.names(node, Property::Type)?) {
            return Ok(None);
        }
        let mut component = Component {
            id: node.id.to_string(),
            other_id: node.id.to_string(),
            name: self.single(node, Property::Name, "name")?.unwrap_or_default(),
            version: self.single(node, Property::Version, "software_packageVersion")?.unwrap_or_default(),
            downloads: self.texts(node, Property::DownloadLocation)?,
            source_info: self.texts(node, Property::SourceInfo)?,
            ..Component::default()
        };
        self.names(node, Property::Purpose)?.iter().for_each(|purpose| component.add_type(purpose));
        for external in self.linked(node, Property::ExternalIdentifier, "externalIdentifier")? {
            component.references.extend(self.single(external, Property::Identifier, "identifier")?);
        }
        let external_purl = component.references.iter().find(|it| it.starts_with("pkg:")).cloned();
        let purl = self.single(node, Property::PackageUrl, "software_packageUrl")?;
        component.purl = purl.or(external_purl).unwrap_or_default();
        component.references.extend(self.texts(node, Property::DraftPackageUrl)?);
        // SPDX 3.0.0 allows the identifier itself in place of a node.
        component.references.extend(self.texts(node, Property::ContentIdentifier)?);
        for value in node.values(Property::ContentIdentifier) {
            for content in self.resolve(value)? {
                component.references.extend(self.texts(content, Property::ContentIdentifierValue)?);
            }
        }
        for method in self.linked(node, Property::VerifiedUsing, "verifiedUsing")? {
            component.references.extend(self.texts(method, Property::ContentIdentifierValue)?);
            component.hashes.extend(self.hash(method)?);
        }
        component.compact();
        Ok(Some(component))
    }

    /// Returns `None` for other integrity methods. A verification code looks like a hash, but is not that of the package's bytes.
    fn hash(&mut self, method: &Node<'_>) -> Result<Option<(String, String)>, String> {
        let types = self.names(method, Property::Type)?;
        let is_implied = types.is_empty() && !method.has(Property::ContentIdentifierValue);
        if !is_implied && !types.iter().any(|it| it == "Hash") {
            return Ok(None);
        }
        let algorithm =
            self.single(method, Property::Algorithm, "algorithm")?.ok_or("a hash has no algorithm")?;
        let value =
            self.single(method, Property::HashValue, "hashValue")?.ok_or("a hash has no hashValue")?;
        Ok(Some((self.name(&algorithm)?, value)))
    }

    fn linked(
        &mut self,
        node: &Node<'_>,
        property: Property,
        term: &str,
    ) -> Result<Vec<&'a Node<'a>>, String> {
        let mut nodes = Vec::new();
        for value in node.values(property) {
            let found = self.resolve(value)?;
            if found.is_empty() {
                return Err(format!(
                    "a value of {term} is neither an object nor the id of one in this document"
                ));
            }
            nodes.extend(found);
        }
        Ok(nodes)
    }

    fn resolve(&mut self, value: &Value<'_>) -> Result<Vec<&'a Node<'a>>, String> {
        let nodes = self.graph.resolve(value);
        // Looking up an id compares it with others.
        self.spend(nodes.len(), if let Value::Text(id) = value { id.len() } else { 0 })?;
        Ok(nodes)
    }

    fn single(&mut self, node: &Node<'_>, property: Property, term: &str) -> Result<Option<String>, String> {
        let mut texts = self.texts(node, property)?;
        if texts.len() < node.values(property).len() {
            return Err(format!("{term} is not a string"));
        }
        texts.dedup();
        if texts.len() > 1 {
            return Err(format!("{term} has several values"));
        }
        Ok(texts.pop())
    }

    /// The values of a property whose range is a class or a vocabulary.
    fn names(&mut self, node: &Node<'_>, property: Property) -> Result<Vec<String>, String> {
        let texts = self.texts(node, property)?;
        texts.iter().map(|it| self.name(it)).collect()
    }

    fn name(&self, written: &str) -> Result<String, String> {
        self.graph
            .terms
            .name(written)
            .and_then(|name| allowance::own(&name))
            .map_err(|limit| limit.to_string())
    }

    fn texts(&mut self, node: &Node<'_>, property: Property) -> Result<Vec<String>, String> {
        let mut texts = Vec::new();
        self.spend(node.values(property).len(), 0)?;
        for value in node.values(property) {
            if let Value::Text(text) = value {
                self.count(text.len())?;
                self.spend(0, text.len())?;
                texts.push(text.to_string());
            }
        }
        Ok(texts)
    }

    /// Charges the allowance for values that are put into lists, and for a text that may be copied twice.
    fn spend(&mut self, values: usize, text: usize) -> Result<(), String> {
        self.count(values)?;
        let bytes = values.saturating_mul(VALUE_SIZE).saturating_add(2 * text);
        allowance::work(bytes).and_then(|()| allowance::spend(bytes)).map_err(|limit| limit.to_string())
    }

    fn count(&mut self, bytes: usize) -> Result<(), String> {
        let remaining = self.remaining.checked_sub(bytes);
        self.remaining = remaining.ok_or("too many elements share its identifiers; write them in place")?;
        Ok(())
    }
}

/// Only packages have a package URL, whichever subclass they are of. An element without a type could be a package too.
fn is_component(node: &Node<'_>, types: &[String]) -> bool {
    let identifying = [
        Property::Name,
        Property::Version,
        Property::DraftPackageUrl,
        Property::ExternalIdentifier,
        Property::ContentIdentifier,
        Property::VerifiedUsing,
    ];
    let is_untyped =
        types.is_empty() && !node.id.is_empty() && identifying.into_iter().any(|it| node.has(it));
    is_untyped
        || node.has(Property::PackageUrl)
        || types.iter().any(|it| it.ends_with("Package") || it.ends_with("File"))
}

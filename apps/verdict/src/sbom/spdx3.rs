//! The components of an SPDX 3 document: its packages and files, wherever they are written.
//!
//! Contract: a property that determines a key must be readable, and a property that only gives aliases may have any value.

use std::collections::BTreeSet;

use super::component::Component;
use super::error::SbomError;
use super::graph::{Graph, Node, Value};
use super::listing::Listing;
use super::terms::Property;

/// Components can share a node, whose values are copied for each. This limits the copies to a multiple of the document's size.
const MAX_EXPANSION: usize = 16;

struct Reader<'a> {
    graph: &'a Graph,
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
            described.extend(match root {
                Value::Text(id) => Some(id.clone()),
                inline => graph.resolve(inline).first().map(|it| it.id.clone()),
            });
        }
        let component = reader.component(node).map_err(|problem| {
            let id = if node.id.is_empty() { "without an id" } else { &node.id };
            SbomError::Graph(format!("the element {id}: {problem}"))
        })?;
        components.extend(component);
    }
    Ok(Listing::spdx(components, &described))
}

impl<'a> Reader<'a> {
    /// Returns `None` for other elements, such as relationships and people.
    fn component(&mut self, node: &'a Node) -> Result<Option<Component>, String> {
        if !is_component(node, &self.names(node, Property::Type)?) {
            return Ok(None);
        }
        let mut component = Component {
            id: node.id.clone(),
            other_id: node.id.clone(),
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
        Ok(Some(component))
    }

    /// Returns `None` for other integrity methods. A verification code looks like a hash, but is not that of the package's bytes.
    fn hash(&mut self, method: &Node) -> Result<Option<(String, String)>, String> {
        let types = self.names(method, Property::Type)?;
        let is_implied = types.is_empty() && !method.has(Property::ContentIdentifierValue);
        if !is_implied && !types.iter().any(|it| it == "Hash") {
            return Ok(None);
        }
        let algorithm =
            self.single(method, Property::Algorithm, "algorithm")?.ok_or("a hash has no algorithm")?;
        let value =
            self.single(method, Property::HashValue, "hashValue")?.ok_or("a hash has no hashValue")?;
        Ok(Some((self.graph.terms.name(&algorithm).into_owned(), value)))
    }

    fn linked(&mut self, node: &Node, property: Property, term: &str) -> Result<Vec<&'a Node>, String> {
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

    fn resolve(&mut self, value: &Value) -> Result<Vec<&'a Node>, String> {
        let nodes = self.graph.resolve(value);
        self.spend(nodes.len())?;
        Ok(nodes)
    }

    fn single(&mut self, node: &Node, property: Property, term: &str) -> Result<Option<String>, String> {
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
    fn names(&mut self, node: &Node, property: Property) -> Result<Vec<String>, String> {
        let texts = self.texts(node, property)?;
        Ok(texts.iter().map(|it| self.graph.terms.name(it).into_owned()).collect())
    }

    fn texts(&mut self, node: &Node, property: Property) -> Result<Vec<String>, String> {
        let mut texts = Vec::new();
        self.spend(node.values(property).len())?;
        for value in node.values(property) {
            if let Value::Text(text) = value {
                self.spend(text.len())?;
                texts.push(text.clone());
            }
        }
        Ok(texts)
    }

    fn spend(&mut self, bytes: usize) -> Result<(), String> {
        let remaining = self.remaining.checked_sub(bytes);
        self.remaining = remaining.ok_or("too many elements share its identifiers; write them in place")?;
        Ok(())
    }
}

/// Only packages have a package URL, whichever subclass they are of. An element without a type could be a package too.
fn is_component(node: &Node, types: &[String]) -> bool {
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

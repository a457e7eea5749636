//! Encodes what the index holds about one document.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_core::hash::sha256;
use quorate_notary::rule::FileContent;
use quorate_notary::{Artifact, Dependencies, Identity, Kind, Sbom, SbomError, StoredFile};

use super::term::Term;
use crate::cell::Cell;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::OUTLINES;

/// An entry of an outline is the id of a component, and one more than the position of its parent among the ancestors.
const ENTRY_BYTES: usize = Hash::LEN + 4;
/// A longer path is cut off at its outer end. An SBOM could otherwise make the paths quadratic in its size.
const MAX_PATH: usize = 32;

/// The name of each component that has children, and the position of its own parent.
type Ancestors = Vec<(String, Option<usize>)>;

/// What an intact document is for a verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DocumentKind {
    Sbom = 0,
    /// An attestation that contains no SBOM.
    Other = 1,
    Unparsable = 2,
}

/// The rows that an intact document adds to the index.
pub(crate) struct Indexed {
    pub(super) outline: Row,
    /// The id and the definition of each component.
    pub(super) components: Vec<(Hash, String, Artifact)>,
}

/// An intact document, reduced to the components that a query wants.
pub(crate) struct Outline {
    pub(crate) kind: DocumentKind,
    pub(crate) size: usize,
    pub(crate) listed: Vec<Entry>,
    /// The [`Ancestors`] in JSON, if any entry has a parent.
    ancestors: String,
}

/// By the name of the document.
pub(crate) type Outlines = BTreeMap<String, Outline>;

/// A component in an outline.
pub(crate) struct Entry {
    pub(crate) id: Hash,
    parent: Option<usize>,
    /// The components that lead to it, after [`Outline::read_paths`].
    pub(crate) path: Vec<String>,
}

impl Indexed {
    pub(crate) fn new(
        document: &str,
        file: &StoredFile,
        bytes: &[u8],
        sbom: Result<Sbom, SbomError>,
    ) -> Self {
        let (kind, artifacts) = match FileContent::of(file, bytes, || sbom) {
            FileContent::Sbom { components, .. } => (DocumentKind::Sbom, components),
            FileContent::Other(_) => (DocumentKind::Other, Vec::new()),
            FileContent::Unparsable(_) | FileContent::TooLarge(_) | FileContent::Changed => {
                (DocumentKind::Unparsable, Vec::new())
            }
        };
        let dependencies =
            if artifacts.is_empty() { Dependencies::default() } else { Dependencies::read(bytes) };
        let (mut entries, mut components) = (Vec::new(), Vec::new());
        let (mut ancestors, mut positions) = (Ancestors::new(), BTreeMap::new());
        for artifact in artifacts {
            let parent = dependencies.parent_of(&artifact);
            let parent = add_ancestors(&dependencies, parent, &mut ancestors, &mut positions);
            let definition = definition(&artifact);
            let id = sha256(&[definition.as_bytes()]);
            entries.extend(id.as_bytes());
            entries.extend(parent.and_then(|it| u32::try_from(it + 1).ok()).unwrap_or(0).to_be_bytes());
            components.push((id, definition, artifact));
        }
        let outline = vec![
            Cell::text(document),
            Cell::Integer(kind as i64),
            Cell::number(bytes.len()),
            Cell::Blob(entries),
            Cell::Text(to_json(&ancestors)),
        ];
        Self { outline, components }
    }
}

/// Adds a node after those of its ancestors that are missing, and returns its position.
fn add_ancestors(
    dependencies: &Dependencies,
    node: Option<usize>,
    ancestors: &mut Ancestors,
    positions: &mut BTreeMap<usize, usize>,
) -> Option<usize> {
    let chain = std::iter::successors(node, |node| dependencies.node(*node)?.1);
    let missing: Vec<_> = chain.take_while(|node| !positions.contains_key(node)).collect();
    for node in missing.into_iter().rev() {
        let (name, parent) = dependencies.node(node)?;
        ancestors.push((name.to_owned(), parent.and_then(|parent| positions.get(&parent).copied())));
        positions.insert(node, ancestors.len() - 1);
    }
    positions.get(&node?).copied()
}

impl Outline {
    /// Reads a row of `sbom_outlines`.
    pub(super) fn read(row: &[Cell], is_wanted: impl Fn(&Hash) -> bool) -> Option<(&str, Self)> {
        let [document, kind, size, entries, ancestors] = row else { return None };
        let kinds = [DocumentKind::Sbom, DocumentKind::Other, DocumentKind::Unparsable];
        let kind = kinds.into_iter().find(|it| *kind == Cell::Integer(*it as i64))?;
        let wanted = read_entries(entries.as_bytes()?).filter(|(id, _)| is_wanted(id));
        let listed: Vec<_> = wanted.map(|(id, parent)| Entry { id, parent, path: Vec::new() }).collect();
        let has_paths = listed.iter().any(|entry| entry.parent.is_some());
        let ancestors = if has_paths { ancestors.as_str()?.to_owned() } else { String::new() };
        let size = usize::try_from(size.as_u64()?).ok()?;
        Some((document.as_str()?, Self { kind, size, listed, ancestors }))
    }

    /// Fills in the paths of some components.
    pub(crate) fn read_paths(&mut self, is_wanted: impl Fn(&Hash) -> bool) -> Result<(), Error> {
        let mut wanted =
            self.listed.iter_mut().filter(|it| it.parent.is_some() && is_wanted(&it.id)).peekable();
        if wanted.peek().is_some() {
            let ancestors = serde_json::from_str(&self.ancestors).map_err(|_| changed(OUTLINES.name))?;
            wanted.for_each(|entry| entry.path = path(&ancestors, entry.parent));
        }
        Ok(())
    }
}

pub(super) fn changed(table: &str) -> Error {
    Error::Modified(format!("a row of {table} was changed, added or removed"))
}

pub(super) fn read_entries(entries: &[u8]) -> impl Iterator<Item = (Hash, Option<usize>)> {
    entries.as_chunks::<ENTRY_BYTES>().0.iter().filter_map(|entry| {
        let parent = u32::from_be_bytes(*entry.last_chunk()?) as usize;
        Some((Hash::new(*entry.first_chunk()?), parent.checked_sub(1)))
    })
}

fn path(ancestors: &Ancestors, parent: Option<usize>) -> Vec<String> {
    let at = |position: Option<usize>| ancestors.get(position?);
    let chain = std::iter::successors(at(parent), |(_, parent)| at(*parent));
    let mut path: Vec<_> = chain.take(MAX_PATH + 1).map(|(name, _)| name.clone()).collect();
    if let Some(outermost) = path.get_mut(MAX_PATH) {
        "...".clone_into(outermost);
    }
    path.reverse();
    path
}

/// Everything about a component that the rule uses.
fn definition(component: &Artifact) -> String {
    let spelling = |alias: &Identity| match alias {
        Identity::Package(package) => package.qualified_url(),
        other => other.to_string(),
    };
    to_json(&(&component.name, component.key(), component.aliases.iter().map(spelling).collect::<Vec<_>>()))
}

pub(super) fn read_definition(definition: &str) -> Option<Artifact> {
    let (name, key, aliases): (String, &str, Vec<String>) = serde_json::from_str(definition).ok()?;
    let aliases = aliases.iter().filter_map(|alias| Identity::parse(alias)).collect();
    Some(Artifact { aliases, ..Artifact::new(name, Kind::Component, Hash::from_hex(key).ok()?) })
}

pub(super) fn terms(component: &Artifact) -> BTreeSet<Term> {
    let has_url = component.aliases.iter().any(|alias| matches!(alias, Identity::Package(_)));
    let name = (!has_url).then(|| Term::of_name(&component.name));
    component
        .aliases
        .iter()
        .flat_map(Term::with_name)
        .chain([Term::of_hash(component.sha256)])
        .chain(name)
        .collect()
}

fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("the index holds only strings and numbers")
}

//! Finds the components through which an artifact contains another one.
//!
//! Contract: a path only explains a result, and no verdict depends on it. Whatever cannot be read is therefore skipped, and the
//! parsers that verdicts use do not pay for reading relationships. Reading stops when the allowance is spent.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::component::{self, Component};
use super::error::SbomError;
use super::lenient::Members;
use super::listing::{described_in, insert_id};
use super::{tag_value, xml, yaml};
use crate::allowance::{self, Lent, Limit, Text, own, push};
use crate::artifact::Artifact;
use crate::identity::Identity;
use crate::package::Package;

/// The most envelopes and embedded documents around an SBOM.
const MAX_WRAPPERS: usize = 3;
/// The most levels of JSON within each of them, and of nested components.
const MAX_DEPTH: usize = 128;
/// No name of a relationship is longer.
const MAX_RELATIONSHIP: usize = 64;

/// An error means that nothing more can be read.
type Read = Result<(), Limit>;

/// The members of a JSON object. Any other value has none.
struct Object<'a>(Lent<Members<'a>>);

/// One shortest path to each component of an SBOM, as a forest. What the SBOM describes is not part of it.
#[derive(Debug, Default)]
pub struct Dependencies {
    /// The name and the parent of each node. A parent comes before its children.
    nodes: Vec<(String, Option<usize>)>,
    by_name: BTreeMap<String, usize>,
}

#[derive(Default)]
struct Graph {
    components: Vec<Component>,
    /// Positions of a component and of one that is nested in it.
    nested: Vec<(usize, usize)>,
    /// Ids of a parent and a child, and whether the parent only contains the child.
    edges: Vec<(String, String, bool)>,
    subjects: BTreeSet<String>,
}

impl Dependencies {
    /// Reads nested components and `dependencies` of CycloneDX, and the relationships of SPDX and Syft, also inside attestations.
    pub fn read(bytes: &[u8]) -> Self {
        let mut graph = Graph::default();
        let read = || allowance::read_text::<SbomError>(bytes).map(|text| graph.text(&text, 0));
        drop(allowance::within(bytes.len(), read));
        graph.into_forest()
    }

    /// The node that depends on this component of [`Sbom::components`](super::Sbom::components), or contains it.
    pub fn parent_of(&self, component: &Artifact) -> Option<usize> {
        let package = || component.aliases.iter().find(|alias| matches!(alias, Identity::Package(_)));
        let node = self.by_name.get(&component.name).or_else(|| self.by_name.get(&package()?.to_string()))?;
        self.nodes[*node].1
    }

    /// The package URL or name of a node, and its own parent.
    pub fn node(&self, node: usize) -> Option<(&str, Option<usize>)> {
        self.nodes.get(node).map(|(name, parent)| (name.as_str(), *parent))
    }
}

impl<'a> Object<'a> {
    fn of(value: Option<&'a RawValue>) -> Self {
        Self(parse(value, '{'))
    }

    fn get(&self, key: &str) -> Option<&'a RawValue> {
        self.0.0.iter().rfind(|(name, _)| name == key).map(|(_, value)| *value)
    }

    fn string(&self, key: &str) -> Cow<'a, str> {
        self.get(key).map(string).unwrap_or_default()
    }

    fn each(&self, key: &str, read: impl FnMut(&'a RawValue) -> Read) -> Read {
        parse::<Vec<&'a RawValue>>(self.get(key), '[').iter().copied().try_for_each(read)
    }

    fn each_object(&self, key: &str, mut read: impl FnMut(Self) -> Read) -> Read {
        self.each(key, |item| read(Self::of(Some(item))))
    }
}

impl Graph {
    fn text(&mut self, text: &str, wrappers: usize) -> Read {
        match text.trim_start().as_bytes().first() {
            _ if wrappers > MAX_WRAPPERS => Ok(()),
            Some(b'{' | b'[') => {
                let mut values = allowance::sequence(text.as_bytes())?.map_while(Result::ok);
                values.try_for_each(|value| self.json(value, wrappers, 0))
            }
            Some(b'<') => self.xml(text),
            _ if text.contains("SPDXVersion") => self.tag_value(text),
            _ if text.contains("spdxVersion") => {
                self.text(&yaml::to_json(text).unwrap_or_default(), wrappers + 1)
            }
            _ => Ok(()),
        }
    }

    fn json(&mut self, value: &RawValue, wrappers: usize, depth: usize) -> Read {
        if depth > MAX_DEPTH {
            return Ok(());
        }
        let object = Object::of(Some(value));
        let has = |key| object.get(key).is_some();
        if has("bomFormat") {
            self.cyclonedx(&object)
        } else if has("spdxVersion") || has("@graph") {
            self.spdx(&object)
        } else if has("artifactRelationships") {
            self.syft(&object)
        } else if has("payloadType") {
            let Some(encoded) = object.get("payload").and_then(text) else { return Ok(()) };
            let Ok(payload) = allowance::lend(|| allowance::decode_base64(&encoded.0)) else { return Ok(()) };
            allowance::read_text::<SbomError>(&payload).map_or(Ok(()), |text| self.text(&text, wrappers + 1))
        } else if let Some(embedded) = text(value) {
            self.text(&embedded.0, wrappers + 1)
        } else {
            let items = parse::<Vec<&RawValue>>(Some(value), '[');
            let mut parts = object.0.0.iter().map(|(_, member)| member).chain(items.iter());
            parts.try_for_each(|part| self.json(part, wrappers, depth + 1))
        }
    }

    fn cyclonedx(&mut self, bom: &Object<'_>) -> Read {
        let subject = Object::of(Object::of(bom.get("metadata")).get("component"));
        insert_id(&mut self.subjects, &subject.string("bom-ref"))?;
        self.cyclonedx_components(&subject, None, 0)?;
        self.cyclonedx_components(bom, None, 0)?;
        bom.each_object("dependencies", |dependency| {
            let parent = dependency.string("ref");
            dependency.each("dependsOn", |child| self.relate(&parent, "DEPENDS_ON", &string(child)))
        })
    }

    fn cyclonedx_components(&mut self, holder: &Object<'_>, parent: Option<usize>, depth: usize) -> Read {
        if depth > MAX_DEPTH {
            return Ok(());
        }
        holder.each_object("components", |element| {
            let position = self.add(&element, ["bom-ref", "name", "version", "purl"])?;
            self.nested.extend(parent.map(|parent| (parent, position)));
            self.cyclonedx_components(&element, Some(position), depth + 1)
        })
    }

    fn spdx(&mut self, document: &Object<'_>) -> Read {
        document.each("documentDescribes", |id| insert_id(&mut self.subjects, &string(id)))?;
        document.each_object("packages", |package| {
            let position = self.add(&package, ["SPDXID", "name", "versionInfo", "purl"])?;
            let purl = &mut self.components[position].purl;
            purl.clear();
            package.each_object("externalRefs", |reference| {
                let locator = reference.string("referenceLocator");
                if purl.is_empty() && locator.starts_with("pkg:") {
                    *purl = name_part(&locator)?;
                }
                Ok(())
            })
        })?;
        document.each_object("files", |file| {
            self.add(&file, ["SPDXID", "fileName", "versionInfo", "purl"]).map(drop)
        })?;
        document.each_object("relationships", |it| {
            self.relate(
                &it.string("spdxElementId"),
                &it.string("relationshipType"),
                &it.string("relatedSpdxElement"),
            )
        })?;
        document.each_object("@graph", |node| {
            node.each("rootElement", |id| insert_id(&mut self.subjects, &string(id)))?;
            let [from, relationship, kind] = ["from", "relationshipType", "type"].map(|key| node.string(key));
            node.each("to", |to| self.relate(&from, &relationship, &string(to)))?;
            if kind.ends_with("Package") || kind.ends_with("File") {
                self.add(&node, ["spdxId", "name", "software_packageVersion", "software_packageUrl"])?;
            }
            Ok(())
        })
    }

    fn syft(&mut self, document: &Object<'_>) -> Read {
        document.each_object("artifacts", |package| {
            self.add(&package, ["id", "name", "version", "purl"]).map(drop)
        })?;
        document.each_object("artifactRelationships", |it| {
            self.relate(&it.string("parent"), &it.string("type"), &it.string("child"))
        })
    }

    fn tag_value(&mut self, text: &str) -> Read {
        let lines = text.lines().filter(|line| line.len() <= Limit::FIELD);
        for (tag, value) in lines.filter_map(|line| line.split_once(':')) {
            let (value, words) = (value.trim(), tag_value::first_words(value));
            match (tag.trim(), &words[..], self.components.last_mut()) {
                ("PackageName" | "FileName", ..) => {
                    component::add(
                        &mut self.components,
                        Component { name: name_part(value)?, ..Component::default() },
                    )?;
                }
                ("Relationship", &[from, kind, to], _) => self.relate(from, kind, to)?,
                ("SPDXID", _, Some(last)) => last.id = own(value)?,
                ("PackageVersion", _, Some(last)) => last.version = name_part(value)?,
                ("ExternalRef", [_, "purl", url], Some(last)) if last.purl.is_empty() => {
                    last.purl = name_part(url)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn xml(&mut self, text: &str) -> Read {
        let mut reader = Reader::from_str(text);
        reader.config_mut().expand_empty_elements = true;
        // The names of the open elements, the open components, and the ids of the open dependencies.
        let (mut open, mut components, mut dependents) =
            (Vec::<String>::new(), Vec::new(), Vec::<Lent<String>>::new());
        loop {
            match xml::next_event(&mut reader) {
                Ok(Event::Start(element)) => {
                    let name = element.local_name().as_ref().to_owned();
                    if name == "component" {
                        let (id, position) = (attribute(&element, "bom-ref")?, self.components.len());
                        if open.last().is_some_and(|it| it == "metadata") {
                            insert_id(&mut self.subjects, &id)?;
                        }
                        component::add(&mut self.components, Component { id, ..Component::default() })?;
                        self.nested.extend(components.last().map(|parent| (*parent, position)));
                        components.push(position);
                    } else if name == "dependency" {
                        let id = allowance::lend(|| attribute(&element, "ref"))?;
                        dependents.last().map_or(Ok(()), |parent| self.relate(parent, "DEPENDS_ON", &id))?;
                        push(&mut dependents, id)?;
                    }
                    open.push(name);
                }
                Ok(Event::End(element)) => {
                    allowance::release(xml::open_size(element.name().as_ref()));
                    match open.pop().as_deref() {
                        Some("component") => drop(components.pop()),
                        Some("dependency") => drop(dependents.pop()),
                        _ => {}
                    }
                }
                Ok(Event::Text(text)) => {
                    if let ([.., holder, field], Some(position)) = (&open[..], components.last())
                        && holder == "component"
                        && let Some(field) = xml_field(&mut self.components[*position], field)
                        && field.len() + text.len() <= Limit::FIELD
                    {
                        field.push_str(&name_part(&text)?);
                    }
                }
                Ok(Event::Eof) | Err(_) => return Ok(()),
                Ok(_) => {}
            }
        }
    }

    fn add(&mut self, element: &Object<'_>, [id, name, version, purl]: [&str; 4]) -> Result<usize, Limit> {
        let part = |field| name_part(&element.string(field));
        let (group, name, version, purl) = (part("group")?, part(name)?, part(version)?, part(purl)?);
        let id = own(&element.string(id))?;
        component::add(
            &mut self.components,
            Component { id, group, name, version, purl, ..Component::default() },
        )?;
        Ok(self.components.len() - 1)
    }

    /// The formats spell a relationship as `DEPENDS_ON`, `dependsOn` or `dependency-of`.
    fn relate(&mut self, from: &str, relationship: &str, to: &str) -> Read {
        if relationship.len() > MAX_RELATIONSHIP {
            return Ok(());
        }
        described_in(from, relationship, to).map_or(Ok(()), |id| insert_id(&mut self.subjects, id))?;
        let (parent, child, only_contains) =
            match relationship.replace(['_', '-'], "").to_ascii_lowercase().as_str() {
                "contains" => (from, to, true),
                "containedby" => (to, from, true),
                "dependson" | "staticlink" | "dynamiclink" | "hasstaticlink" | "hasdynamiclink"
                | "hasprerequisite" => (from, to, false),
                other if other.ends_with("dependencyof") => (to, from, false),
                _ => return Ok(()),
            };
        push(&mut self.edges, (own(parent)?, own(child)?, only_contains))
    }

    /// Searches breadth first, from the subject's direct dependencies and from the components that have no parent.
    fn into_forest(self) -> Dependencies {
        let Self { components, mut nested, edges, subjects } = self;
        let is_subject = |id: &str| !id.is_empty() && subjects.contains(id);
        let with_id = components.iter().enumerate().filter(|(_, it)| !it.id.is_empty());
        let positions: BTreeMap<&str, usize> =
            with_id.map(|(position, it)| (it.id.as_str(), position)).collect();
        let mut roots = Vec::new();
        for (parent, child, only_contains) in &edges {
            let Some(&child) = positions.get(child.as_str()) else { continue };
            if !is_subject(parent) {
                nested.extend(positions.get(parent.as_str()).map(|parent| (*parent, child)));
            } else if !only_contains {
                // A scanner states that its subject contains every package, which says nothing about the path.
                roots.push(child);
            }
        }
        let mut children = vec![Vec::new(); components.len()];
        let mut orphans: BTreeSet<usize> = (0..components.len()).collect();
        for (parent, child) in nested.into_iter().filter(|(parent, _)| !is_subject(&components[*parent].id)) {
            children[parent].push(child);
            orphans.remove(&child);
        }
        let mut queue: VecDeque<_> = roots.into_iter().chain(orphans).map(|root| (root, None)).collect();
        let mut is_done: Vec<bool> = components.iter().map(|it| is_subject(&it.id)).collect();
        // What is left afterwards can be reached only from a cycle.
        let mut rest = (0..components.len()).map(|position| (position, None));
        let mut forest = Dependencies::default();
        while let Some((position, parent)) = queue.pop_front().or_else(|| rest.next()) {
            if !std::mem::replace(&mut is_done[position], true) {
                let (name, node) = (name_of(&components[position]), forest.nodes.len());
                queue.extend(children[position].iter().map(|child| (*child, Some(node))));
                forest.by_name.entry(name.clone()).or_insert(node);
                // Without a version or a URL, a component is shown by its name, but its artifact has a generic URL.
                if !name.starts_with("pkg:") {
                    forest.by_name.entry(Package::generic(&name, "").to_string()).or_insert(node);
                }
                forest.nodes.push((name, parent));
            }
        }
        forest
    }
}

/// The name or the first package URL that the component has as an artifact.
fn name_of(component: &Component) -> String {
    let version = component.version.trim();
    let generic = || (!version.is_empty()).then(|| Package::generic(&component.full_name(), version));
    component
        .package(&component.purl)
        .or_else(generic)
        .map_or_else(|| component.full_name(), |it| it.to_string())
}

fn xml_field<'a>(component: &'a mut Component, element: &str) -> Option<&'a mut String> {
    match element {
        "group" => Some(&mut component.group),
        "name" => Some(&mut component.name),
        "version" => Some(&mut component.version),
        "purl" => Some(&mut component.purl),
        _ => None,
    }
}

/// An id is only compared with others, so it stays escaped.
fn attribute(element: &BytesStart<'_>, name: &str) -> Result<String, Limit> {
    let value = element.try_get_attribute(name).ok().flatten();
    own(&value.map(|it| it.value).unwrap_or_default())
}

/// Copies a part of a component's name, and charges the three further copies in the forest.
fn name_part(text: &str) -> Result<String, Limit> {
    let escapes = text.bytes().filter(|byte| matches!(byte, b'%' | b'?' | b'#' | b'@')).count();
    allowance::spend(3 * (text.len() + 4 * escapes))?;
    own(text)
}

/// The value if it begins with `start` and can be read, and otherwise an empty one.
fn parse<'a, T: Deserialize<'a> + Default>(value: Option<&'a RawValue>, start: char) -> Lent<T> {
    let text = value.map(RawValue::get).filter(|text| text.starts_with(start));
    text.and_then(|text| allowance::lend(|| allowance::from_str(text)).ok()).unwrap_or_default()
}

fn text(value: &RawValue) -> Option<Lent<Text<'_>>> {
    let text = Some(value.get()).filter(|text| text.starts_with('"'))?;
    allowance::lend(|| allowance::from_str(text)).ok()
}

/// Empty unless the value is a string that a component could have.
fn string(value: &RawValue) -> Cow<'_, str> {
    text(value).filter(|text| text.0.len() <= Limit::FIELD).map(|text| text.0.clone()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;
    use crate::sbom::Sbom;

    /// In each, `a` leads to `b`, `b` leads to `c`, and the subject contains all of them.
    const DOCUMENTS: [&str; 6] = [
        r#"{"bomFormat": "CycloneDX", "metadata": {"component": {"bom-ref": "app", "name": "app"}}, "components": [
            {"bom-ref": "b", "name": "b", "version": "1", "components": [{"purl": "pkg:npm/c@1"}]},
            {"bom-ref": "a", "purl": "pkg:npm/a@1"}],
            "dependencies": [{"ref": "app", "dependsOn": ["a"]}, {"ref": "a", "dependsOn": ["b"]},
            {"ref": "b", "dependsOn": ["a", "x"]}]}"#,
        r#"<bom><components><component bom-ref="a"><purl>pkg:npm/a@1</purl></component><component bom-ref="b"><name>b</name>
            <version>1</version><components><component><purl>pkg:npm/c@1</purl></component></components></component></components>
            <dependencies><dependency ref="a"><dependency ref="b"/></dependency></dependencies></bom>"#,
        r#"{"spdxVersion": "SPDX-2.3", "documentDescribes": ["app"], "packages": [{"SPDXID": "app", "name": "app"},
            {"SPDXID": "a", "externalRefs": [{"referenceLocator": "pkg:npm/a@1"}]}, {"SPDXID": "b", "name": "b", "versionInfo": "1"},
            {"SPDXID": "c", "externalRefs": [{"referenceLocator": "pkg:npm/c@1"}]}], "relationships": [
            {"spdxElementId": "app", "relationshipType": "CONTAINS", "relatedSpdxElement": "c"},
            {"spdxElementId": "c", "relationshipType": "DEPENDENCY_OF", "relatedSpdxElement": "b"},
            {"spdxElementId": "a", "relationshipType": "DEPENDS_ON", "relatedSpdxElement": "b"}]}"#,
        "SPDXVersion: SPDX-2.3\nPackageName: a\nSPDXID: a\nExternalRef: PACKAGE-MANAGER purl pkg:npm/a@1\nPackageName: b\nSPDXID: b\n\
         PackageVersion: 1\nPackageName: c\nSPDXID: c\nExternalRef: PACKAGE-MANAGER purl pkg:npm/c@1\n\
         Relationship: a CONTAINS b\nRelationship: b STATIC_LINK c",
        r#"{"@graph": [{"type": "software_Package", "spdxId": "a", "software_packageUrl": "pkg:npm/a@1"},
            {"type": "software_Package", "spdxId": "b", "name": "b", "software_packageVersion": "1"},
            {"type": "software_Package", "spdxId": "c", "software_packageUrl": "pkg:npm/c@1"},
            {"type": "Relationship", "from": "a", "relationshipType": "dependsOn", "to": ["b"]},
            {"type": "Relationship", "from": "b", "relationshipType": "contains", "to": ["c"]}]}"#,
        r#"{"artifacts": [{"id": "a", "purl": "pkg:npm/a@1"}, {"id": "b", "name": "b", "version": "1"}, {"id": "c", "purl": "pkg:npm/c@1"}],
            "artifactRelationships": [{"parent": "b", "child": "a", "type": "dependency-of"},
            {"parent": "b", "child": "c", "type": "contains"}]}"#,
    ];

    #[test]
    fn a_component_with_only_a_name_has_a_path() {
        let bom =
            br#"{"bomFormat": "CycloneDX", "components": [{"name": "a", "components": [{"name": "b"}]}]}"#;
        let components = Sbom::parse(bom).unwrap().components;
        let dependencies = Dependencies::read(bom);
        let parent = dependencies.parent_of(components.iter().find(|it| it.name == "pkg:generic/b").unwrap());
        assert_eq!(parent.and_then(|node| dependencies.node(node)), Some(("a", None)));
    }

    #[test]
    fn every_format_gives_the_same_path_also_inside_an_attestation() {
        for document in DOCUMENTS {
            let statement = serde_json::json!({"predicateType": "x", "predicate": document}).to_string();
            let envelope =
                serde_json::json!({"payloadType": "in-toto", "payload": STANDARD.encode(statement)});
            for text in [document.to_owned(), envelope.to_string()] {
                let components = Sbom::parse(text.as_bytes()).unwrap().components;
                let dependencies = Dependencies::read(text.as_bytes());
                let parent =
                    dependencies.parent_of(components.iter().find(|it| it.name == "pkg:npm/c@1").unwrap());
                let nodes = std::iter::successors(dependencies.node(parent.unwrap()), |(_, up)| {
                    dependencies.node((*up)?)
                });
                assert_eq!(
                    Vec::from_iter(nodes.map(|(name, _)| name)),
                    ["pkg:generic/b@1", "pkg:npm/a@1"],
                    "{document}"
                );
            }
        }
    }
}

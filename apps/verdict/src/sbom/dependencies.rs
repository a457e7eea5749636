//! Finds the components through which an artifact contains another one.
//!
//! Contract: a path only explains a result, and no verdict depends on it. Whatever cannot be read is therefore skipped, and the
//! parsers that verdicts use do not pay for reading relationships.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use quorate_core::text;
use serde_json::Value;

use super::attested::decode_payload;
use super::component::Component;
use super::listing::described_in;
use super::yaml;
use crate::artifact::Artifact;
use crate::identity::Identity;
use crate::package::Package;

/// The most envelopes and embedded documents around an SBOM. The JSON parser limits the depth within each.
const MAX_WRAPPERS: usize = 3;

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
        if let Ok(text) = text::read(bytes) {
            graph.text(&text, 0);
        }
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

impl Graph {
    fn text(&mut self, text: &str, wrappers: usize) {
        match text.trim_start().as_bytes().first() {
            _ if wrappers > MAX_WRAPPERS => {}
            Some(b'{' | b'[') => {
                let values = serde_json::Deserializer::from_str(text).into_iter().map_while(Result::ok);
                values.for_each(|value| self.json(&value, wrappers));
            }
            Some(b'<') => self.xml(text),
            _ if text.contains("SPDXVersion") => self.tag_value(text),
            _ if text.contains("spdxVersion") => {
                self.text(&yaml::to_json(text).unwrap_or_default(), wrappers + 1)
            }
            _ => {}
        }
    }

    fn json(&mut self, value: &Value, wrappers: usize) {
        let has = |key| value.get(key).is_some();
        match value {
            Value::Object(_) if has("bomFormat") => self.cyclonedx(value),
            Value::Object(_) if has("spdxVersion") || has("@graph") => self.spdx(value),
            Value::Object(_) if has("artifactRelationships") => self.syft(value),
            Value::Object(_) if has("payloadType") => {
                let payload = decode_payload(&string(&value["payload"])).unwrap_or_default();
                self.text(&String::from_utf8_lossy(&payload), wrappers + 1);
            }
            Value::Object(members) => members.values().for_each(|member| self.json(member, wrappers)),
            Value::Array(items) => items.iter().for_each(|item| self.json(item, wrappers)),
            Value::String(embedded) => self.text(embedded, wrappers + 1),
            _ => {}
        }
    }

    fn cyclonedx(&mut self, bom: &Value) {
        let subject = &bom["metadata"]["component"];
        self.subjects.insert(string(&subject["bom-ref"]));
        self.cyclonedx_components(subject, None);
        self.cyclonedx_components(bom, None);
        for dependency in items(&bom["dependencies"]) {
            for child in items(&dependency["dependsOn"]) {
                self.relate(string(&dependency["ref"]), "DEPENDS_ON", string(child));
            }
        }
    }

    fn cyclonedx_components(&mut self, holder: &Value, parent: Option<usize>) {
        for element in items(&holder["components"]) {
            let position = self.add(element, ["bom-ref", "name", "version", "purl"]);
            self.nested.extend(parent.map(|parent| (parent, position)));
            self.cyclonedx_components(element, Some(position));
        }
    }

    fn spdx(&mut self, document: &Value) {
        self.subjects.extend(items(&document["documentDescribes"]).map(string));
        for package in items(&document["packages"]) {
            let position = self.add(package, ["SPDXID", "name", "versionInfo", "purl"]);
            let mut locators = items(&package["externalRefs"]).map(|it| string(&it["referenceLocator"]));
            self.components[position].purl = locators.find(|it| it.starts_with("pkg:")).unwrap_or_default();
        }
        for file in items(&document["files"]) {
            self.add(file, ["SPDXID", "fileName", "versionInfo", "purl"]);
        }
        for it in items(&document["relationships"]) {
            let kind = string(&it["relationshipType"]);
            self.relate(string(&it["spdxElementId"]), &kind, string(&it["relatedSpdxElement"]));
        }
        for node in items(&document["@graph"]) {
            self.subjects.extend(items(&node["rootElement"]).map(string));
            for to in items(&node["to"]) {
                self.relate(string(&node["from"]), &string(&node["relationshipType"]), string(to));
            }
            if node["type"].as_str().is_some_and(|kind| kind.ends_with("Package") || kind.ends_with("File")) {
                self.add(node, ["spdxId", "name", "software_packageVersion", "software_packageUrl"]);
            }
        }
    }

    fn syft(&mut self, document: &Value) {
        for package in items(&document["artifacts"]) {
            self.add(package, ["id", "name", "version", "purl"]);
        }
        for it in items(&document["artifactRelationships"]) {
            self.relate(string(&it["parent"]), &string(&it["type"]), string(&it["child"]));
        }
    }

    fn tag_value(&mut self, text: &str) {
        for (tag, value) in text.lines().filter_map(|line| line.split_once(':')) {
            let (value, words) = (value.trim().to_owned(), Vec::from_iter(value.split_whitespace()));
            match (tag.trim(), &words[..], self.components.last_mut()) {
                ("PackageName" | "FileName", ..) => {
                    self.components.push(Component { name: value, ..Component::default() });
                }
                ("Relationship", &[from, kind, to], _) => self.relate(from.to_owned(), kind, to.to_owned()),
                ("SPDXID", _, Some(last)) => last.id = value,
                ("PackageVersion", _, Some(last)) => last.version = value,
                ("ExternalRef", [_, "purl", url], Some(last)) if last.purl.is_empty() => {
                    last.purl.push_str(url)
                }
                _ => {}
            }
        }
    }

    fn xml(&mut self, text: &str) {
        let mut reader = Reader::from_str(text);
        reader.config_mut().expand_empty_elements = true;
        // The names of the open elements, the open components, and the ids of the open dependencies.
        let (mut open, mut components, mut dependents) =
            (Vec::<String>::new(), Vec::new(), Vec::<String>::new());
        loop {
            match reader.read_event() {
                Ok(Event::Start(element)) => {
                    let name = element.local_name().as_ref().to_owned();
                    if name == "component" {
                        let (id, position) = (attribute(&element, "bom-ref"), self.components.len());
                        self.subjects.extend(open.last().filter(|it| *it == "metadata").map(|_| id.clone()));
                        self.nested.extend(components.last().map(|parent| (*parent, position)));
                        self.components.push(Component { id, ..Component::default() });
                        components.push(position);
                    } else if name == "dependency" {
                        let id = attribute(&element, "ref");
                        self.edges
                            .extend(dependents.last().map(|parent| (parent.clone(), id.clone(), false)));
                        dependents.push(id);
                    }
                    open.push(name);
                }
                Ok(Event::End(_)) => match open.pop().as_deref() {
                    Some("component") => drop(components.pop()),
                    Some("dependency") => drop(dependents.pop()),
                    _ => {}
                },
                Ok(Event::Text(text)) => {
                    if let ([.., holder, field], Some(position)) = (&open[..], components.last())
                        && holder == "component"
                        && let Some(field) = xml_field(&mut self.components[*position], field)
                    {
                        field.push_str(&text);
                    }
                }
                Ok(Event::Eof) | Err(_) => return,
                Ok(_) => {}
            }
        }
    }

    fn add(&mut self, element: &Value, fields: [&str; 4]) -> usize {
        let [id, name, version, purl] = fields.map(|field| string(&element[field]));
        let group = string(&element["group"]);
        self.components.push(Component { id, group, name, version, purl, ..Component::default() });
        self.components.len() - 1
    }

    /// The formats spell a relationship as `DEPENDS_ON`, `dependsOn` or `dependency-of`.
    fn relate(&mut self, from: String, relationship: &str, to: String) {
        self.subjects.extend(described_in(&from, relationship, &to));
        match relationship.replace(['_', '-'], "").to_ascii_lowercase().as_str() {
            "contains" => self.edges.push((from, to, true)),
            "containedby" => self.edges.push((to, from, true)),
            "dependson" | "staticlink" | "dynamiclink" | "hasstaticlink" | "hasdynamiclink"
            | "hasprerequisite" => {
                self.edges.push((from, to, false));
            }
            other if other.ends_with("dependencyof") => self.edges.push((to, from, false)),
            _ => {}
        }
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
fn attribute(element: &BytesStart<'_>, name: &str) -> String {
    let value = element.try_get_attribute(name).ok().flatten();
    value.map(|it| it.value.into_owned()).unwrap_or_default()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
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

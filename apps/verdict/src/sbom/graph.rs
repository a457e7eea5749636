//! Flattens the JSON-LD of SPDX 3 into a list of nodes, with only the properties that identify components.
//!
//! Contract: every object is visited, whichever property holds it. The descriptions of one id become one node unless they
//! contradict each other, in which case each stays a node. Contexts are never fetched.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::error::SbomError;
use super::lenient::Members;
use super::terms::{Property, Terms};

/// The limit of the JSON parser, which does not apply to raw values.
const MAX_DEPTH: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    /// A literal, or the id of a node.
    Text(String),
    /// The position of a node that is written in place.
    Node(usize),
    /// A number, a Boolean or a JSON literal.
    Other,
}

#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) id: String,
    values: BTreeMap<Property, Vec<Value>>,
    /// The earlier description of the same id, to which the values were moved.
    merged_into: Option<usize>,
}

#[derive(Default)]
pub(super) struct Graph {
    /// In the order of the document.
    pub(super) nodes: Vec<Node>,
    pub(super) terms: Terms,
    by_id: BTreeMap<String, Vec<usize>>,
}

impl Node {
    pub(super) fn values(&self, property: Property) -> &[Value] {
        self.values.get(&property).map_or(&[], Vec::as_slice)
    }

    pub(super) fn has(&self, property: Property) -> bool {
        !self.values(property).is_empty()
    }

    fn contradicts(&self, other: &Self) -> bool {
        Property::SINGLE.into_iter().any(|property| {
            let both = self.values(property).first().zip(other.values(property).first());
            both.is_some_and(|(own, others)| own != others)
        })
    }
}

impl Graph {
    pub(super) fn parse(text: &str) -> Result<Self, SbomError> {
        let mut graph = Self::default();
        graph.read_value(serde_json::from_str(text)?, 0, &mut Vec::new())?;
        graph.merge();
        Ok(graph)
    }

    /// The nodes that a value stands for. There are none if it is a literal, or an id that the document does not describe.
    pub(super) fn resolve(&self, value: &Value) -> Vec<&Node> {
        match value {
            Value::Text(id) => self.by_id.get(id).into_iter().flatten().map(|at| &self.nodes[*at]).collect(),
            Value::Node(at) => vec![&self.nodes[self.nodes[*at].merged_into.unwrap_or(*at)]],
            Value::Other => Vec::new(),
        }
    }

    fn read_value(
        &mut self,
        json: &RawValue,
        depth: usize,
        values: &mut Vec<Value>,
    ) -> Result<(), SbomError> {
        if depth > MAX_DEPTH {
            return Err(SbomError::Graph(format!("it is nested more than {MAX_DEPTH} levels deep")));
        }
        let text = json.get();
        match text.as_bytes() {
            [b'{', ..] => self.read_object(serde_json::from_str(text)?, depth, values)?,
            [b'[', ..] => {
                for item in serde_json::from_str::<Vec<&RawValue>>(text)? {
                    self.read_value(item, depth + 1, values)?;
                }
            }
            [b'"', ..] => values.push(Value::Text(serde_json::from_str(text)?)),
            b"null" => {}
            _ => values.push(Value::Other),
        }
        Ok(())
    }

    fn read_object(
        &mut self,
        members: Members<&RawValue>,
        depth: usize,
        values: &mut Vec<Value>,
    ) -> Result<(), SbomError> {
        let mut node = Node::default();
        let position = self.nodes.len();
        self.nodes.push(Node::default());
        // A context applies to the whole object, also to the members before it.
        for (_, context) in members.0.iter().filter(|(key, _)| key == "@context") {
            self.terms.define(&serde_json::from_str(context.get())?);
        }
        let mut is_wrapper = false;
        for (key, json) in members.0 {
            let term = self.terms.name(&key);
            match &*term {
                "@context" => {}
                "@value" | "@list" | "@set" => {
                    is_wrapper = true;
                    self.read_value(json, depth + 1, values)?;
                }
                term => {
                    let mut found = Vec::new();
                    self.read_value(json, depth + 1, &mut found)?;
                    self.add(&mut node, term, found)?;
                }
            }
        }
        if !is_wrapper {
            let is_reference = node.values.is_empty() && !node.id.is_empty();
            values.push(if is_reference { Value::Text(node.id.clone()) } else { Value::Node(position) });
        }
        self.nodes[position] = node;
        Ok(())
    }

    fn add(&mut self, node: &mut Node, term: &str, values: Vec<Value>) -> Result<(), SbomError> {
        if let Some(property) = Property::of(term) {
            node.values.entry(property).or_default().extend(values);
            return Ok(());
        }
        for value in values {
            match (term, value) {
                ("@id" | "spdxId" | "SPDXID" | "@nest", Value::Text(id)) if node.id.is_empty() => {
                    node.id = id
                }
                // The members of a nested object belong to the enclosing node.
                ("@nest", Value::Node(at)) => absorb(node, std::mem::take(&mut self.nodes[at])),
                ("@reverse", Value::Node(at)) if !self.nodes[at].values.is_empty() => {
                    let problem = "@reverse is not supported for the properties that identify a component";
                    return Err(SbomError::Graph(problem.to_owned()));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn merge(&mut self) {
        for position in 0..self.nodes.len() {
            let node = &self.nodes[position];
            if node.id.is_empty() {
                continue;
            }
            let descriptions = self.by_id.entry(node.id.clone()).or_default();
            match descriptions.first() {
                Some(&first) if !self.nodes[first].contradicts(node) => {
                    let moved = Node { merged_into: Some(first), ..Node::default() };
                    let node = std::mem::replace(&mut self.nodes[position], moved);
                    absorb(&mut self.nodes[first], node);
                }
                _ => descriptions.push(position),
            }
        }
    }
}

fn absorb(node: &mut Node, other: Node) {
    if node.id.is_empty() {
        node.id = other.id;
    }
    for (property, values) in other.values {
        node.values.entry(property).or_default().extend(values);
    }
}

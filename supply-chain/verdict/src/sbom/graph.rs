//! Flattens the JSON-LD of SPDX 3 into a list of nodes, with only the properties that identify components.
//!
//! Contract: every object is visited, whichever property holds it. The descriptions of one id become one node unless they
//! contradict each other, in which case each stays a node. Contexts are never fetched.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::error::SbomError;
use super::lenient::Members;
use super::terms::{Property, Terms};
use crate::allowance::{self, Heap, Limit, Text};

/// The limit of the JSON parser, which does not apply to raw values.
const MAX_DEPTH: usize = 128;

/// What the index takes for an id.
const ID_SIZE: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value<'a> {
    /// A literal, or the id of a node.
    Text(Cow<'a, str>),
    /// The position of a node that is written in place.
    Node(usize),
    /// A number, a Boolean or a JSON literal.
    Other,
}

#[derive(Debug, Default)]
pub(super) struct Node<'a> {
    pub(super) id: Cow<'a, str>,
    /// Each property once. A map would take several times the memory.
    values: Vec<(Property, Vec<Value<'a>>)>,
    /// The earlier description of the same id, to which the values were moved.
    merged_into: Option<usize>,
}

#[derive(Default)]
pub(super) struct Graph<'a> {
    /// In the order of the document.
    pub(super) nodes: Vec<Node<'a>>,
    pub(super) terms: Terms,
    by_id: BTreeMap<Cow<'a, str>, Vec<usize>>,
}

impl Heap for Value<'_> {
    fn heap(&self) -> usize {
        if let Self::Text(text) = self { text.heap() } else { 0 }
    }
}

impl<'a> Node<'a> {
    pub(super) fn values(&self, property: Property) -> &[Value<'a>] {
        self.values.iter().find(|(own, _)| *own == property).map_or(&[], |(_, values)| values.as_slice())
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

    fn extend(&mut self, property: Property, values: Vec<Value<'a>>) -> Result<(), Limit> {
        match self.values.iter().position(|(own, _)| *own == property) {
            Some(at) => {
                values.into_iter().try_for_each(|value| allowance::push(&mut self.values[at].1, value))
            }
            None => allowance::push(&mut self.values, (property, values)),
        }
    }

    fn absorb(&mut self, other: Self) -> Result<(), Limit> {
        if self.id.is_empty() {
            self.id = other.id;
        }
        other.values.into_iter().try_for_each(|(property, values)| self.extend(property, values))
    }

    fn copy_id(&self) -> Result<Cow<'a, str>, Limit> {
        allowance::spend(self.id.heap()).map(|()| self.id.clone())
    }
}

impl<'a> Graph<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, SbomError> {
        let mut graph = Self::default();
        graph.read_value(allowance::from_str(text)?, 0, &mut Vec::new())?;
        graph.merge()?;
        Ok(graph)
    }

    /// The nodes that a value stands for. There are none if it is a literal, or an id that the document does not describe.
    pub(super) fn resolve(&self, value: &Value<'_>) -> Vec<&Node<'a>> {
        match value {
            Value::Text(id) => {
                self.by_id.get(&**id).into_iter().flatten().map(|at| &self.nodes[*at]).collect()
            }
            Value::Node(at) => vec![&self.nodes[self.nodes[*at].merged_into.unwrap_or(*at)]],
            Value::Other => Vec::new(),
        }
    }

    fn read_value(
        &mut self,
        json: &'a RawValue,
        depth: usize,
        values: &mut Vec<Value<'a>>,
    ) -> Result<(), SbomError> {
        if depth > MAX_DEPTH {
            return Err(SbomError::Graph(format!("it is nested more than {MAX_DEPTH} levels deep")));
        }
        let text = json.get();
        match text.as_bytes() {
            [b'{', ..] => {
                let members = allowance::lend(|| allowance::from_str::<Members<'a>>(text))?;
                self.read_object(&members, depth, values)?;
            }
            [b'[', ..] => {
                let items = allowance::lend(|| allowance::from_str::<Vec<&'a RawValue>>(text))?;
                for &item in items.iter() {
                    self.read_value(item, depth + 1, values)?;
                }
            }
            [b'"', ..] => allowance::push(values, Value::Text(allowance::from_str::<Text<'a>>(text)?.0))?,
            b"null" => {}
            _ => allowance::push(values, Value::Other)?,
        }
        Ok(())
    }

    fn read_object(
        &mut self,
        members: &Members<'a>,
        depth: usize,
        values: &mut Vec<Value<'a>>,
    ) -> Result<(), SbomError> {
        let mut node = Node::default();
        let position = self.nodes.len();
        allowance::push(&mut self.nodes, Node::default())?;
        // A context applies to the whole object, also to the members before it.
        for (_, context) in members.0.iter().filter(|(key, _)| key == "@context") {
            let context = allowance::lend(|| allowance::tree::<serde_json::Value>(context.get()))?;
            self.terms.define(&context)?;
        }
        let mut is_wrapper = false;
        for &(ref key, json) in &members.0 {
            let term = self.terms.name(key)?;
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
            allowance::push(
                values,
                if is_reference { Value::Text(node.copy_id()?) } else { Value::Node(position) },
            )?;
        }
        self.nodes[position] = node;
        Ok(())
    }

    fn add(&mut self, node: &mut Node<'a>, term: &str, values: Vec<Value<'a>>) -> Result<(), SbomError> {
        if let Some(property) = Property::of(term) {
            return Ok(node.extend(property, values)?);
        }
        allowance::release(values.heap());
        for value in values {
            match (term, value) {
                ("@id" | "spdxId" | "SPDXID" | "@nest", Value::Text(id)) if node.id.is_empty() => {
                    if id.len() > Limit::FIELD {
                        return Err(allowance::exceed(Limit::Field).into());
                    }
                    allowance::spend(id.heap())?;
                    node.id = id;
                }
                // The members of a nested object belong to the enclosing node.
                ("@nest", Value::Node(at)) => node.absorb(std::mem::take(&mut self.nodes[at]))?,
                ("@reverse", Value::Node(at)) if !self.nodes[at].values.is_empty() => {
                    let problem = "@reverse is not supported for the properties that identify a component";
                    return Err(SbomError::Graph(problem.to_owned()));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn merge(&mut self) -> Result<(), Limit> {
        for position in 0..self.nodes.len() {
            let node = &self.nodes[position];
            if node.id.is_empty() {
                continue;
            }
            let descriptions = self.by_id.entry(node.copy_id()?).or_default();
            match descriptions.first() {
                Some(&first) if !self.nodes[first].contradicts(node) => {
                    let moved = Node { merged_into: Some(first), ..Node::default() };
                    let node = std::mem::replace(&mut self.nodes[position], moved);
                    self.nodes[first].absorb(node)?;
                }
                _ => {
                    allowance::spend(ID_SIZE)?;
                    descriptions.push(position);
                }
            }
        }
        Ok(())
    }
}

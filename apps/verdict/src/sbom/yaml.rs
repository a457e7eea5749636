//! Converts YAML to JSON, so that SPDX has one reader for both.
//!
//! Contract: every scalar except null becomes a string, because the version `1.10` is not the number 1.1. Each value stays on
//! its line, so the line numbers in the errors of the JSON reader apply to the YAML file.

use std::collections::BTreeMap;
use std::ops::Range;

use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::Value;

use super::error::SbomError;

/// By what factor aliases may enlarge a document. Without a limit, a few lines could fill the memory.
const MAX_EXPANSION: usize = 16;

/// A sequence or a mapping that has not ended yet.
struct Collection {
    is_mapping: bool,
    /// The items so far. Keys and values count separately.
    items: usize,
    anchor: usize,
    /// Its offset in the JSON.
    start: usize,
}

#[derive(Default)]
struct Writer {
    json: String,
    line_ends: usize,
    open: Vec<Collection>,
    /// Where the JSON of each anchored node is.
    anchors: BTreeMap<usize, Range<usize>>,
}

pub(super) fn to_json(text: &str) -> Result<String, SbomError> {
    let mut writer = Writer::default();
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| SbomError::Yaml {
            line: error.marker().line(),
            problem: error.info().to_owned(),
        })?;
        let line = span.start.line();
        let error = |problem: &str| SbomError::Yaml { line, problem: problem.to_owned() };
        writer.write(event, line).map_err(error)?;
        if writer.json.len() / MAX_EXPANSION > text.len() {
            return Err(error("aliases make the document too large; convert it to JSON"));
        }
    }
    Ok(writer.json)
}

impl Writer {
    fn write(&mut self, event: Event<'_>, line: usize) -> Result<(), &'static str> {
        match event {
            Event::Scalar(text, style, anchor, _) => {
                let is_plain = style == ScalarStyle::Plain;
                if is_plain && text == "<<" {
                    return Err("merge keys are not supported; convert the document to JSON");
                }
                let is_null = is_plain && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                // An empty document, as after a trailing `---`, has no value.
                if !is_null || !self.open.is_empty() {
                    let start = self.begin_node(line);
                    self.json += &if is_null { Value::Null } else { Value::from(text) }.to_string();
                    self.end_node(anchor, start);
                }
            }
            Event::Alias(anchor) => {
                let range = self.anchors.get(&anchor).ok_or("an alias refers to a node that contains it")?;
                let copy = self.json[range.clone()].replace('\n', "");
                self.begin_node(line);
                self.json += &copy;
            }
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                let (is_mapping, start) = (matches!(event, Event::MappingStart(..)), self.begin_node(line));
                self.json.push(if is_mapping { '{' } else { '[' });
                self.open.push(Collection { is_mapping, items: 0, anchor, start });
            }
            Event::SequenceEnd | Event::MappingEnd => {
                if let Some(Collection { is_mapping, anchor, start, .. }) = self.open.pop() {
                    self.json.push(if is_mapping { '}' } else { ']' });
                    self.end_node(anchor, start);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Writes what separates a node from the previous one, and returns the offset of the node.
    fn begin_node(&mut self, line: usize) -> usize {
        if let Some(parent) = self.open.last_mut() {
            if parent.items > 0 {
                self.json.push(if parent.is_mapping && parent.items % 2 == 1 { ':' } else { ',' });
            }
            parent.items += 1;
        }
        while self.line_ends + 1 < line {
            self.json.push('\n');
            self.line_ends += 1;
        }
        self.json.len()
    }

    /// The parser gives a node without an anchor the number 0.
    fn end_node(&mut self, anchor: usize, start: usize) {
        if anchor != 0 {
            self.anchors.insert(anchor, start..self.json.len());
        }
    }
}

//! Converts YAML to JSON, so that SPDX has one reader for both.
//!
//! Contract: every scalar except null becomes a string, because the version `1.10` is not the number 1.1. Each value stays on
//! its line, so the line numbers in the errors of the JSON reader apply to the YAML file.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;

use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::Value;

use super::error::SbomError;
use crate::allowance::{self, Limit};

/// By what factor aliases may enlarge a document. Without a limit, a few lines could fill the memory.
const MAX_EXPANSION: usize = 16;

/// What the parser and the writer hold for an anchor, without its name.
const ANCHOR_SIZE: usize = 256;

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

/// Why an event cannot be written.
enum Problem {
    Unsupported(&'static str),
    Limit(Limit),
}

impl From<Limit> for Problem {
    fn from(limit: Limit) -> Self {
        Self::Limit(limit)
    }
}

pub(super) fn to_json(text: &str) -> Result<String, SbomError> {
    allowance::keep(|| convert(text))
}

fn convert(text: &str) -> Result<String, SbomError> {
    allowance::spend(text.len())?;
    let mut writer = Writer { json: String::with_capacity(text.len()), ..Writer::default() };
    // The parser can queue the tokens of a whole flow collection before its next event, so its input ends when that is too much.
    let (queued, mut charged) = (Cell::new(0_usize), 0);
    let input = text.chars().take_while(|character| {
        let may_end_token = character.is_ascii() && !character.is_ascii_alphanumeric() && *character != ' ';
        queued.set(queued.get() + if may_end_token { 512 } else { 8 * character.len_utf8() });
        let more = queued.get().saturating_sub(charged);
        charged += more;
        more == 0 || allowance::spend(more).is_ok()
    });
    let mut has_anchors = false;
    for event in Parser::new_from_iter(input) {
        queued.set(0);
        let (event, span) = event.map_err(|error| SbomError::Yaml {
            line: error.marker().line(),
            problem: error.info().to_owned(),
        })?;
        if let Event::Scalar(_, _, anchor, tag)
        | Event::SequenceStart(anchor, tag)
        | Event::MappingStart(anchor, tag) = &event
        {
            // A directive can give each tag a long prefix.
            allowance::work(tag.as_ref().map_or(0, |tag| tag.handle.len()))?;
            if *anchor != 0 {
                // The parser keeps the names of all anchors, which together are shorter than the document.
                let names = if std::mem::replace(&mut has_anchors, true) { 0 } else { text.len() };
                allowance::spend(ANCHOR_SIZE + names)?;
            }
        }
        let line = span.start.line();
        let error = |problem: &str| SbomError::Yaml { line, problem: problem.to_owned() };
        writer.write(event, line).map_err(|problem| match problem {
            Problem::Unsupported(problem) => error(problem),
            Problem::Limit(limit) => limit.into(),
        })?;
        if writer.json.len() / MAX_EXPANSION > text.len() {
            return Err(error("aliases make the document too large; convert it to JSON"));
        }
    }
    writer.json.shrink_to_fit();
    Ok(writer.json)
}

impl Writer {
    fn write(&mut self, event: Event<'_>, line: usize) -> Result<(), Problem> {
        match event {
            Event::Scalar(text, style, anchor, _) => {
                let is_plain = style == ScalarStyle::Plain;
                if is_plain && text == "<<" {
                    return Err(Problem::Unsupported(
                        "merge keys are not supported; convert the document to JSON",
                    ));
                }
                let is_null = is_plain && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                // An empty document, as after a trailing `---`, has no value.
                if !is_null || !self.open.is_empty() {
                    let start = self.begin_node(line)?;
                    self.append(&if is_null { Value::Null } else { Value::from(text) }.to_string())?;
                    self.end_node(anchor, start);
                }
            }
            Event::Alias(anchor) => {
                let range = self.anchors.get(&anchor);
                let range =
                    range.ok_or(Problem::Unsupported("an alias refers to a node that contains it"))?;
                // Line ends are not copied, so the length of the result does not bound the time.
                allowance::work(range.len())?;
                let copy = allowance::lend(|| {
                    allowance::spend(2 * range.len()).map(|()| self.json[range.clone()].replace('\n', ""))
                })?;
                self.begin_node(line)?;
                self.append(&copy)?;
            }
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                let (is_mapping, start) = (matches!(event, Event::MappingStart(..)), self.begin_node(line)?);
                self.append(if is_mapping { "{" } else { "[" })?;
                allowance::push(&mut self.open, Collection { is_mapping, items: 0, anchor, start })?;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                if let Some(Collection { is_mapping, anchor, start, .. }) = self.open.pop() {
                    self.append(if is_mapping { "}" } else { "]" })?;
                    self.end_node(anchor, start);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn append(&mut self, text: &str) -> Result<(), Limit> {
        allowance::append(&mut self.json, text)
    }

    /// Writes what separates a node from the previous one, and returns the offset of the node.
    fn begin_node(&mut self, line: usize) -> Result<usize, Limit> {
        if let Some(parent) = self.open.last_mut() {
            if parent.items > 0 {
                let separator = if parent.is_mapping && parent.items % 2 == 1 { ":" } else { "," };
                allowance::append(&mut self.json, separator)?;
            }
            parent.items += 1;
        }
        while self.line_ends + 1 < line {
            self.append("\n")?;
            self.line_ends += 1;
        }
        Ok(self.json.len())
    }

    /// The parser gives a node without an anchor the number 0.
    fn end_node(&mut self, anchor: usize, start: usize) {
        if anchor != 0 {
            self.anchors.insert(anchor, start..self.json.len());
        }
    }
}

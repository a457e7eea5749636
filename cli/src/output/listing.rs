//! Results with a list of any length, written while it is read.
//!
//! Contract: the document is the one that [`json::document`] or its YAML would give for the whole. If the list breaks off, it
//! ends in the middle, so that no reader takes it for complete, and the exit code tells.

use serde::Serialize;

use super::printer::{Format, Output};
use super::{json, yaml};
use crate::error::CliError;

/// A document whose fields are those of a head, then a list, then those of a tail. With tables it writes nothing.
pub(crate) struct Listing {
    output: Output,
    format: Format,
    is_empty: bool,
    /// Reused for each part, so that it does not grow from nothing each time.
    buffer: Vec<u8>,
}

impl Listing {
    /// Writes the head, and the name of the list.
    pub(crate) fn begin<T: Serialize>(
        output: Output,
        kind: &'static str,
        head: &T,
        list: &'static str,
    ) -> Result<Self, CliError> {
        let begun = Self { output, format: output.format(), is_empty: true, buffer: Vec::new() };
        begun.output.bytes(opening(begun.format, kind, head, list)?.as_bytes())?;
        Ok(begun)
    }

    /// Writes the next items.
    pub(crate) fn items<T: Serialize>(&mut self, items: &[T]) -> Result<(), CliError> {
        if items.is_empty() {
            return Ok(());
        }
        let text = part(&mut self.buffer, self.format, items, self.is_empty)?;
        self.is_empty = false;
        self.output.bytes(text)
    }

    /// Writes the fields after the list.
    pub(crate) fn end<T: Serialize>(self, tail: &T) -> Result<(), CliError> {
        self.output.bytes(closing(self.format, tail, self.is_empty)?.as_bytes())
    }
}

fn opening<T: Serialize>(
    format: Format,
    kind: &'static str,
    head: &T,
    list: &str,
) -> Result<String, CliError> {
    Ok(match format {
        Format::Json => {
            let head = json::document(kind, head)?;
            format!("{},\n  \"{list}\": [", head.trim_end_matches("\n}\n"))
        }
        Format::Yaml => format!("{}{list}:", json::yaml_document(kind, head)?),
        Format::Table => String::new(),
    })
}

/// One or more items, indented as entries of a list in a document. No string in them holds a line feed: those are escaped.
fn part<'b, T: Serialize>(
    buffer: &'b mut Vec<u8>,
    format: Format,
    items: &[T],
    is_first: bool,
) -> Result<&'b [u8], CliError> {
    buffer.clear();
    Ok(match format {
        Format::Json => {
            // An outer list indents them as the document would, which saves a pass over the text.
            serde_json::to_writer_pretty(&mut *buffer, &[items]).map_err(CliError::other)?;
            buffer.truncate(buffer.len() - "\n  ]\n]".len());
            // The inner opening bracket becomes the comma after the previous part.
            let bracket = "[\n  ".len();
            buffer[bracket] = b',';
            &buffer[bracket + usize::from(is_first)..]
        }
        Format::Yaml => {
            let text = yaml::text(&items).map_err(CliError::other)?;
            text.lines()
                .flat_map(|line| ["\n  ", line])
                .for_each(|piece| buffer.extend_from_slice(piece.as_bytes()));
            buffer
        }
        Format::Table => &[],
    })
}

fn closing<T: Serialize>(format: Format, tail: &T, is_empty: bool) -> Result<String, CliError> {
    Ok(match format {
        Format::Json => {
            let tail = serde_json::to_string_pretty(tail).map_err(CliError::other)?;
            let end = if is_empty { "]" } else { "\n  ]" };
            format!("{end},{}\n", tail.trim_start_matches('{'))
        }
        Format::Yaml => {
            let end = if is_empty { " []" } else { "" };
            format!("{end}\n{}", yaml::text(tail).map_err(CliError::other)?)
        }
        Format::Table => String::new(),
    })
}

/// The whole document, for golden tests.
#[cfg(test)]
pub(crate) fn whole<H: Serialize, I: Serialize, T: Serialize>(
    format: Format,
    kind: &'static str,
    (head, list, tail): (&H, &'static str, &T),
    parts: &[&[I]],
) -> String {
    let mut text = opening(format, kind, head, list).unwrap();
    let mut is_empty = true;
    let mut buffer = Vec::new();
    for items in parts.iter().filter(|items| !items.is_empty()) {
        text += std::str::from_utf8(part(&mut buffer, format, items, is_empty).unwrap()).unwrap();
        is_empty = false;
    }
    text + &closing(format, tail, is_empty).unwrap()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[derive(Serialize)]
    struct Head {
        ledger: &'static str,
        first: Value,
    }

    #[derive(Serialize)]
    struct Tail {
        complete: bool,
        checkpoint: Value,
    }

    #[derive(Serialize)]
    struct All {
        ledger: &'static str,
        first: Value,
        items: Vec<Value>,
        complete: bool,
        checkpoint: Value,
    }

    #[test]
    fn a_list_in_parts_gives_the_document_of_the_whole() {
        let one = json!({"key": {"utf8": "a\n[{\"]}\n"}, "attributes": [], "value": null});
        let two = json!({"key": {"base64": "/w=="}, "attributes": [{"name": "n"}, {"name": "m"}]});
        let checkpoint = json!({"size": "5", "cosigners": [{"name": "x"}]});
        let head = Head { ledger: "default", first: json!({"utf8": "a"}) };
        for parts in [
            &[][..],
            &[&[][..]],
            &[&[one.clone()][..]],
            &[&[one.clone(), two.clone()][..], &[], std::slice::from_ref(&two)],
        ] {
            let tail = Tail { complete: true, checkpoint: checkpoint.clone() };
            let all = All {
                ledger: "default",
                first: head.first.clone(),
                items: parts.concat(),
                complete: true,
                checkpoint: checkpoint.clone(),
            };
            let split = (&head, "items", &tail);
            assert_eq!(whole(Format::Json, "scan", split, parts), json::document("scan", &all).unwrap());
            assert_eq!(whole(Format::Yaml, "scan", split, parts), json::yaml_document("scan", &all).unwrap());
        }
    }
}

//! The objects of a file of JSON lines. They may also be spread over lines, or stand in an array.
//!
//! Contract: an object is kept byte for byte, so no number loses a digit. Only one is in memory at a time.

use std::io::BufRead;

use quorate_core::display;
use serde_json::Value;

use super::input::{Input, Row, RowSink, copy_failed, line_feeds};
use crate::error::Error;
use crate::source::MAX_VALUE;

const REPAIR: &str = "each row must be a JSON object: repair the line, or export the table again";
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

pub(super) fn read(input: &Input, key: &[String], sink: RowSink<'_>) -> Result<(), Error> {
    let mut text = input.reader()?;
    let (mut line, mut in_array) = (1, false);
    while let Some(&byte) = text.fill_buf().map_err(copy_failed)?.first() {
        match byte {
            b'{' => {
                let value = object(&mut text)?;
                let lines = line_feeds(&value);
                sink(row(input, line, key, value)?)?;
                line += lines;
                continue;
            }
            b'\n' => line += 1,
            b'[' if !in_array => in_array = true,
            b']' if in_array => in_array = false,
            // The last is the record separator of RFC 7464.
            b' ' | b'\t' | b'\r' | b',' | 0x1e => {}
            // Each of several files that were joined may have had one.
            _ if BYTE_ORDER_MARK.contains(&byte) => {}
            _ => return Err(input.refuse(line, "this is not a JSON object", REPAIR)),
        }
        text.consume(1);
    }
    if in_array {
        return Err(input.refuse(
            line,
            "the file ends within an array",
            "it was cut off: export the table again",
        ));
    }
    Ok(())
}

/// The bytes up to the brace that closes the first one. If there is none, enough of them for the parser to say why.
fn object(text: &mut impl BufRead) -> Result<Vec<u8>, Error> {
    let (mut object, mut depth, mut in_string, mut escaped) = (Vec::new(), 0_usize, false, false);
    loop {
        let bytes = text.fill_buf().map_err(copy_failed)?;
        let end = bytes.iter().position(|byte| {
            match byte {
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'"' => in_string = !in_string,
                b'{' if !in_string => depth += 1,
                b'}' if !in_string => depth -= 1,
                _ => {}
            }
            depth == 0
        });
        let read = end.map_or(bytes.len(), |end| end + 1);
        object.extend_from_slice(&bytes[..read]);
        text.consume(read);
        if end.is_some() || read == 0 || object.len() > MAX_VALUE {
            return Ok(object);
        }
    }
}

fn row(input: &Input, line: usize, key: &[String], value: Vec<u8>) -> Result<Row, Error> {
    let object: Value = serde_json::from_slice(&value).map_err(|error| {
        if error.is_eof() && value.len() > MAX_VALUE {
            let problem = format!("the object has more than {MAX_VALUE} bytes");
            return input.refuse(
                line,
                &problem,
                "if the rows are within it, take them out, such as with jq -c '.rows[]'",
            );
        }
        // The parser counts lines from the beginning of the object.
        let said = error.to_string();
        let (said, at) =
            (said.split(" at line ").next().unwrap_or_default(), line + error.line().saturating_sub(1));
        input.refuse(
            line,
            &format!("the object is not JSON: {said} (line {at}, column {})", error.column()),
            REPAIR,
        )
    })?;
    let next = "name the field that identifies a row with --key (a.b for b within a), or give --row-numbers";
    let key = key.iter().map(|name| {
        key_part(&object, name).map_err(|problem| input.refuse(line, &problem.to_string(), next))
    });
    Ok(Row { line, key: key.collect::<Result<_, _>>()?, value })
}

#[derive(Debug, thiserror::Error)]
enum KeyFieldError<'a> {
    #[error("{name} is {value}, and a key must be a string or an integer of 64 bits")]
    WrongType { name: &'a str, value: String },
    #[error("the object has no field {name}; it has: {fields}")]
    Missing { name: &'a str, fields: String },
}

fn key_part<'a>(object: &Value, name: &'a str) -> Result<String, KeyFieldError<'a>> {
    match object.get(name).or_else(|| name.split('.').try_fold(object, |within, name| within.get(name))) {
        Some(Value::String(text)) => Ok(text.clone()),
        Some(Value::Number(number)) if !number.is_f64() => Ok(number.to_string()),
        Some(other) => {
            Err(KeyFieldError::WrongType { name, value: display::shorten(&other.to_string(), 80) })
        }
        None => {
            let names: Vec<&str> =
                object.as_object().into_iter().flatten().map(|(name, _)| name.as_str()).collect();
            Err(KeyFieldError::Missing { name, fields: display::shorten(&names.join(", "), 300) })
        }
    }
}

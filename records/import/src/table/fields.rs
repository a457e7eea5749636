//! Finds the fields of a JSON object without building it in memory. Pure.
//!
//! A parsed object takes up to a hundred times the space of its text. Skipping values also accepts all that
//! `JSON.stringify` writes, such as half a surrogate pair or deep nesting, which `serde_json::Value` rejects.

use quorate_core::display;
use serde::de::IgnoredAny;
use serde_json::Deserializer;

#[derive(Debug, thiserror::Error)]
pub(super) enum KeyFieldError<'a> {
    #[error("{name} is {value}, and a key must be an integer or a string of whole characters")]
    WrongType { name: &'a str, value: String },
    #[error("the object has no field {name}; it has: {fields}")]
    Missing { name: &'a str, fields: String },
}

/// The text of the field `name` of a valid object. `a.b` is the field with that name, or else `b` within `a`.
pub(super) fn key_part<'a>(object: &[u8], name: &'a str) -> Result<String, KeyFieldError<'a>> {
    let Some(value) = get(object, name).or_else(|| name.split('.').try_fold(object, get)) else {
        let names: Vec<String> = fields(object).filter_map(|(name, _)| string(name)).take(300).collect();
        return Err(KeyFieldError::Missing { name, fields: display::shorten(&names.join(", "), 300) });
    };
    let digits = value.strip_prefix(b"-").unwrap_or(value);
    if digits.iter().all(u8::is_ascii_digit) {
        return Ok(String::from_utf8_lossy(value).into_owned());
    }
    let shown = || display::shorten(&String::from_utf8_lossy(value), 80);
    string(value).ok_or_else(|| KeyFieldError::WrongType { name, value: shown() })
}

/// The name of the first field that is an array of objects.
pub(super) fn array_of_objects(object: &[u8]) -> Option<String> {
    let has_objects = |value: &[u8]| {
        value.strip_prefix(b"[").is_some_and(|items| items.trim_ascii_start().starts_with(b"{"))
    };
    fields(object).find(|(_, value)| has_objects(value)).and_then(|(name, _)| string(name))
}

pub(super) fn string(json: &[u8]) -> Option<String> {
    serde_json::from_slice(json).ok()
}

/// Of several fields with one name, the last counts, as in JavaScript.
fn get<'a>(object: &'a [u8], wanted: &str) -> Option<&'a [u8]> {
    let is_wanted = |name: &[u8]| match name.contains(&b'\\') {
        true => string(name).as_deref() == Some(wanted),
        false => name.get(1..name.len() - 1) == Some(wanted.as_bytes()),
    };
    fields(object).filter(|(name, _)| is_wanted(name)).last().map(|(_, value)| value)
}

/// The name and the value of each field, as JSON. Anything but an object has none.
fn fields(object: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut rest = if object.starts_with(b"{") { object } else { &[] };
    // Takes the value after the next `{`, `:` or `,`.
    let mut next = move || {
        let text = rest.trim_ascii_start().get(1..)?.trim_ascii_start();
        let mut values = Deserializer::from_slice(text).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let value;
        (value, rest) = text.split_at(values.byte_offset());
        Some(value)
    };
    std::iter::from_fn(move || Some((next()?, next()?)))
}

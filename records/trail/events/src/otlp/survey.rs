//! Walks over a message before it is decoded, to count its parts and to find the fields that the decoder will ignore.
//!
//! Two bytes of an empty message take over a hundred in memory, so the count must be known first. OTLP requires a server to accept
//! unknown fields, but their data is not stored, so the sender is told.

use std::collections::BTreeSet;
use std::fmt;

use quorate_core::display::shorten;
use serde::Deserializer;
use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};

/// The decoder refuses deeper messages.
const MAX_DEPTH: usize = 100;
/// The number of ignored fields that are named, and the length of a name.
const MAX_NAMES: usize = 5;
const MAX_NAME_LEN: usize = 40;

/// The messages of `messages`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Request,
    ResourceLogs,
    Resource,
    ScopeLogs,
    Scope,
    LogRecord,
    KeyValue,
    AnyValue,
    ArrayValue,
    KeyValueList,
}

#[derive(Clone, Copy)]
enum Shape {
    Scalar,
    One(Kind),
    Many(Kind),
}

impl Kind {
    /// The number, name and shape of each field that is stored.
    const fn fields(self) -> &'static [(usize, &'static str, Shape)] {
        use Shape::{Many, One, Scalar};
        match self {
            Self::Request => &[(1, "resource_logs", Many(Self::ResourceLogs))],
            Self::ResourceLogs => &[
                (1, "resource", One(Self::Resource)),
                (2, "scope_logs", Many(Self::ScopeLogs)),
                (3, "schema_url", Scalar),
            ],
            Self::Resource => {
                &[(1, "attributes", Many(Self::KeyValue)), (2, "dropped_attributes_count", Scalar)]
            }
            Self::ScopeLogs => &[
                (1, "scope", One(Self::Scope)),
                (2, "log_records", Many(Self::LogRecord)),
                (3, "schema_url", Scalar),
            ],
            Self::Scope => &[
                (1, "name", Scalar),
                (2, "version", Scalar),
                (3, "attributes", Many(Self::KeyValue)),
                (4, "dropped_attributes_count", Scalar),
            ],
            Self::LogRecord => &[
                (1, "time_unix_nano", Scalar),
                (2, "severity_number", Scalar),
                (3, "severity_text", Scalar),
                (5, "body", One(Self::AnyValue)),
                (6, "attributes", Many(Self::KeyValue)),
                (7, "dropped_attributes_count", Scalar),
                (8, "flags", Scalar),
                (9, "trace_id", Scalar),
                (10, "span_id", Scalar),
                (11, "observed_time_unix_nano", Scalar),
                (12, "event_name", Scalar),
            ],
            Self::KeyValue => &[(1, "key", Scalar), (2, "value", One(Self::AnyValue))],
            Self::AnyValue => &[
                (1, "string_value", Scalar),
                (2, "bool_value", Scalar),
                (3, "int_value", Scalar),
                (4, "double_value", Scalar),
                (5, "array_value", One(Self::ArrayValue)),
                (6, "kvlist_value", One(Self::KeyValueList)),
                (7, "bytes_value", Scalar),
            ],
            Self::ArrayValue => &[(1, "values", Many(Self::AnyValue))],
            Self::KeyValueList => &[(1, "values", Many(Self::KeyValue))],
        }
    }

    /// These are surveyed and decoded on their own, so that an error in one does not affect the rest of the request.
    const fn is_separate(self) -> bool {
        matches!(self, Self::Resource | Self::Scope | Self::LogRecord)
    }
}

/// What was found in the messages of a request so far.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The number of records, attributes and values.
    pub(super) messages: usize,
    /// Some of the fields that are ignored, such as `LogRecord.bodyy`.
    pub(super) ignored: BTreeSet<String>,
}

impl Survey {
    /// Malformed data ends the walk at the place where the decoder will fail.
    pub(super) fn protobuf(&mut self, bytes: &[u8], kind: Kind) {
        self.walk(bytes, kind, 0);
    }

    pub(super) fn json(&mut self, bytes: &[u8], kind: Kind) -> serde_json::Result<()> {
        let mut parser = serde_json::Deserializer::from_slice(bytes);
        Json { survey: self, kind, is_list: false }.deserialize(&mut parser)
    }

    fn ignore(&mut self, kind: Kind, field: fmt::Arguments<'_>) {
        if self.ignored.len() < MAX_NAMES {
            self.ignored.insert(format!("{kind:?}.{}", shorten(&field.to_string(), MAX_NAME_LEN)));
        }
    }

    fn walk(&mut self, mut bytes: &[u8], kind: Kind, depth: usize) -> Option<()> {
        let varint = |bytes: &mut &[u8]| prost::decode_length_delimiter(bytes).ok();
        let mut seen = 0_u16;
        while !bytes.is_empty() && depth <= MAX_DEPTH {
            let tag = varint(&mut bytes)?;
            let number = tag >> 3;
            let length = match tag & 7 {
                0 => varint(&mut bytes).map(|_| 0)?,
                1 => 8,
                2 => varint(&mut bytes)?,
                5 => 4,
                // The decoder skips a group and continues, so the rest counts as the largest number of messages that it could hold.
                _ => {
                    self.messages += bytes.len() / 2;
                    self.ignore(kind, format_args!("{number}"));
                    return None;
                }
            };
            let content = bytes.split_off(..length)?;
            let Some((_, name, shape)) = kind.fields().iter().find(|field| field.0 == number) else {
                self.ignore(kind, format_args!("{number}"));
                continue;
            };
            if seen & (1 << number) != 0 && !matches!(shape, Shape::Many(_)) {
                self.ignore(kind, format_args!("{name} (repeated)"));
            }
            seen |= 1 << number;
            if let Shape::One(inner) | Shape::Many(inner) = *shape {
                self.messages += 1;
                if !inner.is_separate() {
                    self.walk(content, inner, depth + 1);
                }
            }
        }
        Some(())
    }
}

/// Visits a message, or a list of them. `null` stands for neither.
struct Json<'a> {
    survey: &'a mut Survey,
    kind: Kind,
    is_list: bool,
}

/// Visits a message within another.
struct Inner<'a>(&'a mut Survey, Kind);

/// Visits the name of a field, and returns its shape.
struct Name<'a>(&'a mut Survey, Kind);

impl<'de> DeserializeSeed<'de> for Json<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for Json<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({:?})", if self.is_list { "an array" } else { "a JSON object" }, self.kind)
    }

    fn visit_none<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        if self.is_list { from.deserialize_seq(self) } else { from.deserialize_map(self) }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(Inner(self.survey, self.kind))?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(shape) = fields.next_key_seed(Name(self.survey, self.kind))? {
            match shape {
                Shape::Scalar => fields.next_value::<IgnoredAny>().map(drop)?,
                Shape::One(kind) => fields.next_value_seed(Inner(self.survey, kind))?,
                Shape::Many(kind) => {
                    fields.next_value_seed(Json { survey: self.survey, kind, is_list: true })?;
                }
            }
        }
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Inner<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        let Self(survey, kind) = self;
        survey.messages += 1;
        if kind.is_separate() {
            return from.deserialize_ignored_any(IgnoredAny).map(drop);
        }
        Json { survey, kind, is_list: false }.deserialize(from)
    }
}

impl<'de> DeserializeSeed<'de> for Name<'_> {
    type Value = Shape;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Shape, D::Error> {
        from.deserialize_str(self)
    }
}

impl Visitor<'_> for Name<'_> {
    type Value = Shape;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a field")
    }

    fn visit_str<E>(self, text: &str) -> Result<Shape, E> {
        let Self(survey, kind) = self;
        let field =
            kind.fields().iter().find(|(_, name, _)| text == *name || camel_case(name).eq(text.bytes()));
        if field.is_none() {
            survey.ignore(kind, format_args!("{text}"));
        }
        Ok(field.map_or(Shape::Scalar, |field| field.2))
    }
}

fn camel_case(name: &str) -> impl Iterator<Item = u8> {
    let mut bytes = name.bytes();
    std::iter::from_fn(move || match bytes.next()? {
        b'_' => bytes.next().map(|initial| initial.to_ascii_uppercase()),
        byte => Some(byte),
    })
}

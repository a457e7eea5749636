//! How reports write their fields in JSON (`docs/reference/documents.md`).
//!
//! IDs, indexes, sizes and hashes are strings, so that a reader whose numbers are floats loses nothing. A type that is only a report
//! wraps such a field in [`Text`]; any other names one of these functions in `#[serde(serialize_with = "…")]`.

use core::time::Duration;
use std::fmt::{self, Display};

use serde::{Serialize, Serializer};

use crate::display;
use crate::text::encode_base64;

/// A value that is written as the string that it displays as.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Text<T>(pub T);

impl<T: Display> Serialize for Text<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<T: Display> Display for Text<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Writes a value as [`Text`].
pub fn text<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

/// Writes a value as [`Text`], or `null`.
pub fn optional_text<S: Serializer>(value: &Option<impl Display>, serializer: S) -> Result<S::Ok, S::Error> {
    value.as_ref().map(Text).serialize(serializer)
}

/// Writes a list of values, each as [`Text`].
pub fn texts<S: Serializer>(
    values: impl IntoIterator<Item: Display>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(values.into_iter().map(Text))
}

/// Seconds with milliseconds, as a JSON document gives them: `4.213`.
pub fn seconds_exact(duration: Duration) -> String {
    format!("{}.{:03}", duration.as_secs(), duration.subsec_millis())
}

/// A key or a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Bytes {
    /// Valid UTF-8.
    Utf8(String),
    /// Anything else, as standard base64.
    Base64(String),
}

impl Bytes {
    /// These bytes, as text if they are UTF-8.
    pub fn of(bytes: &[u8]) -> Self {
        match std::str::from_utf8(bytes) {
            Ok(text) => Self::Utf8(text.to_owned()),
            Err(_) => Self::Base64(encode_base64(bytes)),
        }
    }

    /// As much as fits into a table.
    pub fn cell(&self) -> String {
        match self {
            Self::Utf8(text) => display::shorten(&display::line(text), 60),
            Self::Base64(text) => display::shorten(&format!("base64:{text}"), 60),
        }
    }
}

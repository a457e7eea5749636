//! The row of one operation. The exporter and the verifier both compute it here, so no column can escape verification.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use quorate_client::ValueAttributes;
use quorate_core::authorship::SignedMeta;
use quorate_core::entry::Operation;
use quorate_core::position::{LogIndex, Micros};
use quorate_trail::{EventRef, names};
use serde_json::json;

pub(crate) const COLUMNS: [&str; 14] = [
    "index",
    "time",
    "author",
    "operation",
    "key",
    "revision",
    "value",
    "content_type",
    "attributes",
    "expires_at",
    "erased_by",
    "key_encoding",
    "value_encoding",
    "ledger",
];
pub(crate) const VALUE: usize = 6;
pub(crate) const VALUE_ENCODING: usize = 12;
pub(crate) const LEDGER: usize = 13;

/// The columns of a rows file. Earlier releases refuse the column `ledger`, so only the files of a trail have it.
pub(crate) fn columns(is_trail: bool) -> &'static [&'static str] {
    if is_trail { &COLUMNS } else { &COLUMNS[..LEDGER] }
}

/// The end of the year 9999, after which RFC 3339 has no spelling. An expiry time can be any number.
const LAST_TIME: u64 = 253_402_300_799_999_999;

/// The text of each column; empty where there is nothing to show.
pub(crate) type Row = [String; COLUMNS.len()];

/// The columns that all rows of a transaction share.
pub(crate) struct Transaction {
    /// Empty unless the range is of a trail.
    pub(crate) ledger: String,
    pub(crate) index: LogIndex,
    time: String,
    author: String,
}

impl Transaction {
    pub(crate) fn new(ledger: &str, index: LogIndex, time: Micros, meta: &[u8]) -> Self {
        let author = SignedMeta::read(meta).map(|meta| meta.author).unwrap_or_default();
        Self { ledger: ledger.to_owned(), index, time: rfc3339(time), author }
    }

    /// The put at this position, as a trail's erasures name it.
    pub(crate) fn event(&self, position: u32, put: &Operation) -> EventRef {
        EventRef::new(&self.ledger, self.index, position, &put.key, &put.value_digest)
    }

    /// The column `erased_by` for an erasure at this log index of the control ledger.
    pub(crate) fn in_control(&self, index: LogIndex) -> String {
        format!("{}:{index}", names::control(names::split(&self.ledger).0))
    }

    /// The row of an operation, without its value.
    pub(crate) fn row(&self, operation: &Operation, attributes: &[u8], erased_by: Option<String>) -> Row {
        let (key, key_encoding) = encode(&operation.key);
        let (content_type, attributes) = describe(attributes);
        [
            self.index.to_string(),
            self.time.clone(),
            self.author.clone(),
            operation.kind.to_string(),
            key,
            operation.revision.to_string(),
            String::new(),
            content_type,
            attributes,
            operation.expires_at.map(rfc3339).unwrap_or_default(),
            erased_by.unwrap_or_default(),
            key_encoding.to_owned(),
            String::new(),
            self.ledger.clone(),
        ]
    }
}

pub(crate) fn set_value(row: &mut Row, value: &[u8]) {
    let (text, encoding) = encode(value);
    (row[VALUE], row[VALUE_ENCODING]) = (text, encoding.to_owned());
}

/// The bytes that a row gives as its value; `None` if it gives none.
pub(crate) fn value_of(row: &Row) -> Option<Vec<u8>> {
    match row[VALUE_ENCODING].as_str() {
        "utf8" => Some(row[VALUE].clone().into_bytes()),
        "base64" => STANDARD.decode(&row[VALUE]).ok(),
        _ => None,
    }
}

/// Returns bytes as the text of a row, with the name of its encoding: `utf8`, or `base64` for anything that is not UTF-8 or
/// has control characters other than tabs and line ends.
#[must_use]
pub fn encode(bytes: &[u8]) -> (String, &'static str) {
    let is_binary = |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r');
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains(is_binary) => (text.to_owned(), "utf8"),
        _ => (STANDARD.encode(bytes), "base64"),
    }
}

/// The media type, and the other attributes as a JSON list of pairs, because names may repeat.
fn describe(attributes: &[u8]) -> (String, String) {
    let Ok(decoded) = ValueAttributes::decode(attributes) else {
        return (String::new(), format!("base64:{}", STANDARD.encode(attributes)));
    };
    let pairs: Vec<_> = decoded.attributes.iter().map(|it| [&it.name, &it.value]).collect();
    let pairs = if pairs.is_empty() { String::new() } else { json!(pairs).to_string() };
    (decoded.content_type, pairs)
}

pub(crate) fn rfc3339(time: Micros) -> String {
    if time.get() <= LAST_TIME { quorate_base::time::rfc3339(time) } else { time.get().to_string() }
}

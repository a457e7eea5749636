//! Reads the metadata of a record in bounded memory.
//!
//! Contract: it accepts the same values as a map of [`Value`], and keeps everything that a verdict reads. A `Value` can take 128
//! times the size of its text, so an attribute that is a list or an object becomes `null` once those have taken [`MAX_NESTED`].

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// The most memory for the lists and objects of one record. This equals the size of the largest value.
const MAX_NESTED: usize = 4 << 20;
/// What the first item of a list or an object allocates, and what each item takes without its text.
const LIST_SIZE: usize = 128;
const OBJECT_SIZE: usize = 640;
const ITEM_SIZE: usize = 96;

/// `immudb_wrapper` writes the id of a commit into this member of this attribute.
const COMMIT: (&str, &str) = ("git", "Commit");

pub(crate) fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, Value>, D::Error> {
    deserializer.deserialize_map(Attributes)
}

struct Attributes;

impl<'de> Visitor<'de> for Attributes {
    type Value = BTreeMap<String, Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let (mut attributes, mut spent) = (BTreeMap::new(), 0);
        while let Some(name) = members.next_key::<String>()? {
            let before = spent;
            let value = members.next_value_seed(Nested { spent: &mut spent, is_git: name == COMMIT.0 })?;
            if spent > MAX_NESTED {
                // It was dropped, so later attributes can use its share.
                spent = before;
            }
            attributes.insert(name, value);
        }
        Ok(attributes)
    }
}

/// Visits the whole value even after it has stopped keeping it, so that the parser checks it in the same way.
struct Nested<'a> {
    spent: &'a mut usize,
    is_git: bool,
}

impl Nested<'_> {
    fn item(&mut self) -> Nested<'_> {
        Nested { spent: self.spent, is_git: false }
    }

    /// Returns whether the memory is available.
    fn spend(&mut self, bytes: usize) -> bool {
        *self.spent = self.spent.saturating_add(bytes);
        *self.spent <= MAX_NESTED
    }
}

impl<'de> DeserializeSeed<'de> for Nested<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Nested<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(self.item())? {
            if self.spend(ITEM_SIZE) {
                list.push(item);
            }
        }
        Ok(if self.spend(LIST_SIZE) { Value::Array(list) } else { Value::Null })
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(name) = members.next_key::<String>()? {
            let member = members.next_value_seed(self.item())?;
            if self.spend(ITEM_SIZE) || (self.is_git && name == COMMIT.1) {
                object.insert(name, member);
            }
        }
        if self.spend(OBJECT_SIZE) {
            return Ok(Value::Object(object));
        }
        object.retain(|name, member| self.is_git && name == COMMIT.1 && member.is_string());
        Ok(if object.is_empty() { Value::Null } else { Value::Object(object) })
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Value, E> {
        Ok(number.into())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::record::{Record, Status};

    fn record(metadata: &str) -> Option<Record> {
        let value = format!(
            r#"{{"Name":"n","Kind":"git","Size":1,"Hash":"k","Metadata":{metadata},"Status":"untrusted"}}"#
        );
        Record::read(b"k", value.as_bytes())
    }

    #[test]
    fn huge_nested_metadata_is_dropped_and_the_record_states_the_same() {
        let junk = format!("[{}0]", r#"{"":0},"#.repeat(10_000));
        let metadata = format!(
            r#"{{"a": {junk}, "git": {{"Commit": "old", "x": {junk}, "Commit": "id"}}, "small": {{"b": [1, -1, 1.5, true, NaN]}},
                "status.reason": "why"}}"#
        );
        let record = record(&metadata).unwrap();
        assert_eq!(
            (record.status, record.reason(), record.commit_id()),
            (Status::Untrusted, Some("why"), Some("id"))
        );
        let expected = json!({"a": null, "git": {"Commit": "id"}, "small": {"b": [1, -1, 1.5, true, null]}, "status.reason": "why"});
        assert_eq!(json!(record.metadata), expected);
    }

    #[test]
    fn dropped_metadata_must_still_be_valid() {
        let junk = r#"{"":0},"#.repeat(10_000);
        for invalid in ["1e999".to_owned(), "[".repeat(200) + &"]".repeat(200)] {
            assert_eq!(record(&format!(r#"{{"a": [{junk}{invalid}]}}"#)), None);
        }
    }
}

//! Selects a few values from a JSON document, without building the rest of it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::allowance::{self, Text};

/// The values at some JSON pointers. Of the members of an object that have the same name, the last counts.
pub(crate) struct Selection<'a> {
    texts: BTreeMap<&'static str, Cow<'a, str>>,
    /// The pointers that lead to a list that is not empty.
    lists: Vec<&'static str>,
}

impl<'a> Selection<'a> {
    /// A pointer may not contain an escape or the index of a list.
    pub(crate) fn read(text: &'a str, pointers: &[&'static str]) -> serde_json::Result<Self> {
        let mut selection = Self { texts: BTreeMap::new(), lists: Vec::new() };
        selection.object(text, "", pointers)?;
        Ok(selection)
    }

    /// The first of these pointers that leads to a string.
    pub(crate) fn text(&self, pointers: &[&str]) -> Option<&str> {
        pointers.iter().find_map(|pointer| self.texts.get(*pointer)).map(|text| &**text)
    }

    pub(crate) fn has_items(&self, pointer: &str) -> bool {
        self.lists.contains(&pointer)
    }

    fn object(&mut self, text: &'a str, path: &str, pointers: &[&'static str]) -> serde_json::Result<()> {
        // The pointers to the members that are needed, by name.
        let members = pointers.iter().filter_map(|&pointer| {
            let name = pointer.strip_prefix(path)?.strip_prefix('/')?.split('/').next()?;
            Some((name, &pointer[..=path.len() + name.len()]))
        });
        for (path, value) in allowance::with_seed(text, Members(members.collect()))? {
            match value.get().split_at_checked(1) {
                Some(("{", _)) => self.object(value.get(), path, pointers)?,
                Some(("[", items)) if !items.trim_ascii_start().starts_with(']') => self.lists.push(path),
                Some(("\"", _)) => {
                    drop(self.texts.insert(path, allowance::from_str::<Text<'a>>(value.get())?.0))
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Reads the members with these names, and returns them under their pointers.
struct Members(BTreeMap<&'static str, &'static str>);

impl<'de> DeserializeSeed<'de> for Members {
    type Value = BTreeMap<&'static str, &'de RawValue>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        // Unlike a map, a struct is not charged for its members.
        deserializer.deserialize_struct("", &[], self)
    }
}

impl<'de> Visitor<'de> for Members {
    type Value = BTreeMap<&'static str, &'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut found = BTreeMap::new();
        while let Some((Text(name), value)) = members.next_entry()? {
            found.extend(self.0.get(&*name).map(|pointer| (*pointer, value)));
        }
        Ok(found)
    }
}

//! JSON values whose shape varies between tools and between versions of a format.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::allowance::{self, Scalar, Sift, Sifted, Text};

/// The strings and objects in a value that is one of them or a list of them. Other values are ignored.
pub(super) struct Many<T> {
    pub(super) strings: Vec<String>,
    pub(super) objects: Vec<T>,
}

impl<T> Default for Many<T> {
    fn default() -> Self {
        Self { strings: Vec::new(), objects: Vec::new() }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Many<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::default())
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for Many<T> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(Self { strings, objects }) = items.next_element()? {
            self.strings.extend(strings);
            self.objects.extend(objects);
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self, A::Error> {
        // This also covers a box around the value.
        allowance::spend(2 * (size_of::<T>() + size_of::<Self>())).map_err(A::Error::custom)?;
        Ok(Self { objects: vec![T::deserialize(MapAccessDeserializer::new(map))?], ..self })
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self, E> {
        Ok(Self { strings: vec![text.to_owned()], ..self })
    }

    fn visit_unit<E: Error>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }
}

/// The members of an object in the order of the document. Unlike a map, it keeps both values of a repeated key.
pub(super) struct Members<'a, T = &'a RawValue>(pub(super) Vec<(Cow<'a, str>, T)>);

impl<T> Default for Members<'_, T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl Members<'_> {
    pub(super) fn has(&self, key: &str) -> bool {
        self.0.iter().any(|(name, _)| name == key)
    }

    /// Whether the value of `key` contains one of the `words`, in any case.
    pub(super) fn mentions(&self, key: &str, words: &[&str]) -> bool {
        let contains = |value: &RawValue, word: &str| {
            value.get().as_bytes().windows(word.len()).any(|it| it.eq_ignore_ascii_case(word.as_bytes()))
        };
        self.0.iter().any(|(name, value)| name == key && words.iter().any(|word| contains(value, word)))
    }
}

impl<'de: 'a, 'a, T: Deserialize<'de>> Deserialize<'de> for Members<'a, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer
            .deserialize_map(MembersVisitor(PhantomData))
            .map(|members: Vec<(Cow<'de, str>, T)>| Members(members))
    }
}

struct MembersVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for MembersVisitor<T> {
    type Value = Vec<(Cow<'de, str>, T)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some((Text(key), value)) = map.next_entry()? {
            members.push((key, value));
        }
        Ok(members)
    }
}

/// Tools write `null` for an empty list, or leave it out.
pub(super) type List<T> = Option<Vec<T>>;

pub(super) fn each<T>(list: List<T>) -> impl DoubleEndedIterator<Item = T> {
    list.into_iter().flatten()
}

/// A [`List`] that can be as long as the document.
pub(super) type LongList<T> = Option<Sifted<T>>;

pub(super) fn kept<T: Sift>(list: LongList<T>) -> Vec<T::Kept> {
    list.map(|list| list.0).unwrap_or_default()
}

pub(super) fn string(value: Option<Scalar>) -> Option<String> {
    match value? {
        Scalar::Text(text) => Some(text),
        _ => None,
    }
}

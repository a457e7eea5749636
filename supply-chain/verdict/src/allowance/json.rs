//! Reads JSON, and charges the allowance for the strings, lists and maps that the result keeps. Skipped values cost no memory.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Unexpected, Visitor,
};
use serde_json::value::RawValue;

use super::account::{release, spend, work};
use super::heap::allocation;
use super::limit::Limit;

/// The longest string that an error message quotes.
const MAX_QUOTED: usize = 1_024;
/// Up to this size, a text cannot make the parser's own buffer large.
const SMALL_TEXT: usize = 1 << 20;
/// A `Value` takes up to 128 times the size of its text, and its user may copy it.
const TREE_FACTOR: usize = 256;

/// Like [`serde_json::from_str`].
pub fn from_str<'de, T: Deserialize<'de>>(text: &'de str) -> serde_json::Result<T> {
    with_seed(text, PhantomData)
}

/// Like [`from_str`], for a reader that has a state.
pub(crate) fn with_seed<'de, S: DeserializeSeed<'de>>(
    text: &'de str,
    seed: S,
) -> serde_json::Result<S::Value> {
    read(text.as_bytes(), serde_json::Deserializer::from_str(text), seed)
}

/// Like [`serde_json::from_slice`].
pub fn from_slice<'de, T: Deserialize<'de>>(text: &'de [u8]) -> serde_json::Result<T> {
    read(text, serde_json::Deserializer::from_slice(text), PhantomData)
}

/// Reads a type that contains a [`serde_json::Value`], and charges the most that it could take.
pub fn tree<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    spend(text.len().saturating_mul(TREE_FACTOR)).map_err(serde_json::Error::custom)?;
    serde_json::from_str(text)
}

/// The values of a text in which several follow each other.
pub fn sequence(text: &[u8]) -> Result<impl Iterator<Item = serde_json::Result<&RawValue>>, Limit> {
    work(text.len())?;
    spend(Buffer::of(text).depth.saturating_mul(2))?;
    Ok(serde_json::Deserializer::from_slice(text).into_iter())
}

fn read<'de, S: DeserializeSeed<'de>, R: serde_json::de::Read<'de>>(
    text: &[u8],
    mut parser: serde_json::Deserializer<R>,
    seed: S,
) -> serde_json::Result<S::Value> {
    work(text.len()).map_err(serde_json::Error::custom)?;
    let Buffer { depth, token } = Buffer::of(text);
    let buffer = depth.max(token).saturating_mul(2);
    spend(buffer).map_err(serde_json::Error::custom)?;
    let value = Metered(seed).deserialize(&mut parser).and_then(|value| parser.end().map(|()| value));
    release(buffer);
    value
}

/// What `serde_json` writes to a buffer that grows by doubling, before any visitor can object.
#[derive(Default)]
struct Buffer {
    /// It takes a byte for each level of a skipped value.
    depth: usize,
    /// The longest number, or string with an escape.
    token: usize,
}

impl Buffer {
    fn of(text: &[u8]) -> Self {
        let (mut buffer, mut depth, mut at) = (Self::default(), 0_usize, 0);
        while text.len() > SMALL_TEXT && at < text.len() {
            let (start, mut is_copied) = (at, false);
            match text[at] {
                b'[' | b'{' => {
                    depth += 1;
                    buffer.depth = buffer.depth.max(depth);
                }
                b']' | b'}' => depth = depth.saturating_sub(1),
                b'"' => {
                    at += 1;
                    while at < text.len() && text[at] != b'"' {
                        if text[at] == b'\\' {
                            (at, is_copied) = (at + 1, true);
                        }
                        at += 1;
                    }
                }
                b'0'..=b'9' => {
                    while matches!(text.get(at + 1), Some(b'0'..=b'9' | b'.')) {
                        (at, is_copied) = (at + 1, true);
                    }
                }
                _ => {}
            }
            at += 1;
            if is_copied {
                buffer.token = buffer.token.max(at - start);
            }
        }
        buffer
    }
}

/// A deserializer or a seed whose values are charged.
struct Metered<T>(T);

/// What a type has asked the deserializer for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    /// A string or any value, which it may copy.
    Owned,
    /// A string that it only looks at, or charges itself.
    Borrowed,
    /// A map, whose entries it keeps.
    Map,
    Enum,
    /// Anything but a string.
    Other,
}

struct Watched<V>(V, Wanted);

/// The elements of a list or the entries of a map.
struct Items<A> {
    access: A,
    are_kept: bool,
    is_first: bool,
}

impl<A> Items<A> {
    /// A `Vec` starts with room for four items. It has room for three times its items while it moves them to a larger buffer.
    fn charge<T, E: Error>(&self) -> Result<(), E> {
        let slots = if self.is_first { 4 } else { 3 };
        if self.are_kept { spend(slots * size_of::<T>()).map_err(E::custom) } else { Ok(()) }
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Metered<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Metered(deserializer))
    }
}

/// Most requests become `deserialize_any`, because `serde_json` would otherwise copy an unexpected string into its error.
macro_rules! forward {
    ($($method:ident($($argument:ty),*) => $target:ident, $wanted:ident;)*) => {$(
        fn $method<V: Visitor<'de>>(self, $(_: $argument,)* visitor: V) -> Result<V::Value, D::Error> {
            self.0.$target(Watched(visitor, Wanted::$wanted))
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Metered<D> {
    type Error = D::Error;

    forward! {
        deserialize_any() => deserialize_any, Owned;
        deserialize_string() => deserialize_str, Owned;
        deserialize_str() => deserialize_str, Borrowed;
        deserialize_option() => deserialize_option, Other;
        deserialize_map() => deserialize_any, Map;
        deserialize_enum(&'static str, &'static [&'static str]) => deserialize_any, Enum;
        deserialize_struct(&'static str, &'static [&'static str]) => deserialize_any, Other;
        deserialize_seq() => deserialize_any, Other;
        deserialize_tuple(usize) => deserialize_any, Other;
        deserialize_bool() => deserialize_any, Other;
        deserialize_u32() => deserialize_any, Other;
        deserialize_u64() => deserialize_any, Other;
        deserialize_i64() => deserialize_any, Other;
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i128 u8 u16 u128 f32 f64 char bytes byte_buf unit unit_struct tuple_struct
    }

    /// This is how a [`RawValue`] asks for its text.
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_newtype_struct(name, visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_identifier(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_ignored_any(visitor)
    }
}

impl<'de, V: Visitor<'de>> Watched<V> {
    fn admit<E: Error>(&self, text: &str) -> Result<(), E> {
        match self.1 {
            Wanted::Owned => spend(allocation(text.len())).map_err(E::custom),
            Wanted::Map | Wanted::Enum | Wanted::Other if text.len() > MAX_QUOTED => {
                Err(E::invalid_type(Unexpected::Other("a long string"), &self.0))
            }
            _ => Ok(()),
        }
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Watched<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        self.admit::<E>(text)?;
        if self.1 == Wanted::Enum {
            self.0.visit_enum(StrDeserializer::new(text))
        } else {
            self.0.visit_str(text)
        }
    }

    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<V::Value, E> {
        if self.1 == Wanted::Borrowed { self.0.visit_borrowed_str(text) } else { self.visit_str(text) }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(Items { access, are_kept: true, is_first: true })
    }

    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        let entries = Items { access, are_kept: self.1 == Wanted::Map, is_first: true };
        if self.1 == Wanted::Enum {
            self.0.visit_enum(MapAccessDeserializer::new(entries))
        } else {
            self.0.visit_map(entries)
        }
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.0.visit_some(Metered(deserializer))
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_none()
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<V::Value, E> {
        self.0.visit_bool(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<V::Value, E> {
        self.0.visit_i64(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<V::Value, E> {
        self.0.visit_u64(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<V::Value, E> {
        self.0.visit_f64(value)
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Items<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let Some(element) = self.access.next_element_seed(Metered(seed))? else { return Ok(None) };
        self.charge::<S::Value, A::Error>()?;
        self.is_first = false;
        Ok(Some(element))
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Items<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let Some(key) = self.access.next_key_seed(Metered(seed))? else { return Ok(None) };
        self.charge::<S::Value, A::Error>()?;
        Ok(Some(key))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.charge::<S::Value, A::Error>()?;
        self.is_first = false;
        self.access.next_value_seed(Metered(seed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::allowance::account::{held, within};

    #[test]
    fn the_parsers_own_buffer_is_charged_before_it_grows() {
        let size = 2 * SMALL_TEXT;
        let escaped = format!(r#"["\\", "\"{}"]"#, "a".repeat(size));
        for (text, is_charged) in
            [("[".repeat(size), true), (escaped, true), (format!(r#""{}""#, "[".repeat(size)), false)]
        {
            let parse = || spend(Limit::MEMORY - size).map(|()| from_str::<&RawValue>(&text).is_ok());
            assert_eq!(within(size, parse).is_err(), is_charged);
        }
    }

    #[test]
    fn what_is_kept_is_charged_and_what_is_skipped_is_not() {
        #[derive(Deserialize)]
        struct Wire {
            kept: Vec<String>,
        }
        let list = format!(r#"[{}"a"]"#, r#""a","#.repeat(999));
        let charged =
            |text: String| within(0, || (from_str::<Wire>(&text).unwrap().kept.len(), held())).unwrap();
        assert_eq!(charged(format!(r#"{{"kept": [], "skipped": {list}}}"#)), (0, 0));
        assert!(matches!(charged(format!(r#"{{"kept": {list}}}"#)), (1_000, 40_000..100_000)));
    }

    #[test]
    fn an_error_does_not_quote_a_long_string() {
        let error =
            from_str::<Vec<String>>(&format!(r#""{}""#, "\x7f".repeat(10_000))).unwrap_err().to_string();
        assert!(error.starts_with("invalid type: a long string, expected a sequence"), "{error}");
    }
}

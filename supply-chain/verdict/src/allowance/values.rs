//! Types that keep less of a JSON value than the usual ones do.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Number;

use super::account::{held, own, push, settle};
use super::heap::{Heap, allocation};

/// A string that is copied only if it has an escape.
pub(crate) struct Text<'a>(pub(crate) Cow<'a, str>);

impl<'de> Deserialize<'de> for Text<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Self(Cow::Borrowed("")))
    }
}

impl<'de> Visitor<'de> for Text<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<Self, E> {
        Ok(Self(text.into()))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self, E> {
        own(text).map(|text| Self(text.into())).map_err(E::custom)
    }
}

/// A field that may have any value, of which only a string or a number is read.
#[derive(Debug, Default)]
pub enum Scalar {
    /// A string.
    Text(String),
    /// A number.
    Number(Number),
    /// A value that was skipped.
    #[default]
    Other,
}

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::Other)
    }
}

impl<'de> Visitor<'de> for Scalar {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self, E> {
        Ok(Self::Text(text.to_owned()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Self, E> {
        Ok(Self::Number(number.into()))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Self, E> {
        Ok(Self::Number(number.into()))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Self, E> {
        Ok(Number::from_f64(number).map_or(Self::Other, Self::Number))
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<Self, E> {
        Ok(Self::Other)
    }

    fn visit_unit<E: Error>(self) -> Result<Self, E> {
        Ok(Self::Other)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Self, A::Error> {
        IgnoredAny.visit_seq(items).map(|_| Self::Other)
    }

    fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Self, A::Error> {
        IgnoredAny.visit_map(members).map(|_| Self::Other)
    }
}

/// An element of a long list, of which only a part is needed.
pub trait Sift {
    /// What is needed.
    type Kept: Heap;

    /// Passes what is needed to `keep`, and returns any error of it.
    fn sift(self, keep: &mut dyn FnMut(Self::Kept) -> Result<(), String>) -> Result<(), String>;

    /// Fails if a list may not have this many items.
    fn admit(_count: usize) -> Result<(), String> {
        Ok(())
    }
}

/// A list whose elements are reduced as they are read, so that only what is kept stays charged.
pub struct Sifted<T: Sift>(pub Vec<T::Kept>);

impl<'de, T: Sift + Deserialize<'de>> Deserialize<'de> for Sifted<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Sieve(PhantomData))
    }
}

struct Sieve<T>(PhantomData<T>);

impl<'de, T: Sift + Deserialize<'de>> Visitor<'de> for Sieve<T> {
    type Value = Sifted<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Sifted<T>, A::Error> {
        let (mut list, mut owned) = (Vec::new(), held());
        while let Some(element) = elements.next_element::<T>()? {
            let mut keep = |kept: T::Kept| {
                T::admit(list.len() + 1)?;
                owned += kept.heap();
                push(&mut list, kept).map_err(|limit| limit.to_string())
            };
            element.sift(&mut keep).map_err(A::Error::custom)?;
            settle(owned + allocation(list.capacity() * size_of::<T::Kept>())).map_err(A::Error::custom)?;
        }
        Ok(Sifted(list))
    }
}

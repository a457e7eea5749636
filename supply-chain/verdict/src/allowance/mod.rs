//! Bounds the memory and the time in which a document that a builder wrote is parsed, whatever its form.
//!
//! Contract: a parser runs [`within`] an allowance, and charges it for whatever grows with the input. The first [`Limit`] that is
//! exceeded becomes the result of the whole parse, even if the parser ignores the error, so it is never mistaken for a document of
//! another type. The charges depend only on the document, so a writer and a reader agree.
//!
//! JSON is charged by [`from_str`] and [`from_slice`], for any type except [`serde_json::Value`], which needs [`tree`].

mod account;
mod heap;
mod json;
mod limit;
mod text;
mod values;

pub(crate) use account::{Lent, append, attempt, held, lend, own, push, release, settle, spend, work};
pub use account::{exceed, keep, require_small_result, within};
pub use heap::Heap;
pub(crate) use heap::allocation;
pub(crate) use json::with_seed;
pub use json::{from_slice, from_str, sequence, tree};
pub use limit::Limit;
pub(crate) use text::read_text;
pub use text::{decode_base64, restore};
pub(crate) use values::Text;
pub use values::{Scalar, Sift, Sifted};

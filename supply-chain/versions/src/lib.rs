//! Orders the versions of packages by the rules of their ecosystem, and decides whether a [`Range`] covers one.
//!
//! Contract: the crate is pure, and no input makes it panic. A range is stored as a `vers` string
//! (<https://github.com/package-url/vers-spec>) that holds its whole meaning. A version that cannot be compared is never outside
//! a range. `docs/incidents.md` describes the syntax and the rules.
//!
//! An `ecosystem` is the type of a package URL. One whose order is not known has lists of versions, `*`, and intervals in the order
//! of SemVer.

#![deny(missing_docs)]

mod coverage;
mod error;
mod interval;
mod order;
mod range;
mod typed;
mod vers;

pub use coverage::{Coverage, Doubt};
pub use error::RangeError;
pub use order::{compare, is_same, order_of};
pub use range::Range;
pub use typed::is_range;

//! Packages that are known by name: package URLs (<https://github.com/package-url/purl-spec>).
//!
//! Contract: a package has one exact spelling, whose hash is the key of its record and the only name that can confer trust.
//! Tools spell the same package differently, so an untrust also applies to every spelling that [`Package::matches`] accepts.
//! Two URLs that match always have the same [`Package::index_name`].

mod ecosystem;
mod matching;
mod name;
mod qualifiers;
mod range;
mod release;
mod source;
mod url;
mod version;

pub use range::{Coverage, Doubt, PackageRange, RangeError};
pub use url::Package;

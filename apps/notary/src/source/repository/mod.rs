//! The packages of an apt or yum repository, as its metadata lists them.
//!
//! No package is downloaded: each digest is the one that the metadata states. An index must match the checksum in `Release` or
//! `repomd.xml`, but their signatures are not verified. Packages are [components](crate::Kind::Component), so notarizing a
//! repository again never lifts an untrust.

mod apt;
mod listed;
mod location;
mod place;
#[cfg(test)]
mod tests;
mod yum;

pub use place::RepositoryPlace;

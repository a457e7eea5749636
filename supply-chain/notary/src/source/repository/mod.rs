//! The packages of an apt or yum repository, as its metadata lists them.
//!
//! With a [`Keyring`], every digest follows from a signature: only the signed bytes of `Release` or `repomd.xml` are parsed, and each
//! index must match the checksum that they list. Without one, only unsigned metadata on this machine is read.
//!
//! A package is downloaded only if the metadata has no SHA-256 for it, and it must then match its SHA-512. Packages are
//! [components](crate::Kind::Component), so notarizing a repository again never lifts an untrust.

mod apt;
mod checksum;
#[cfg(feature = "fuzzing")]
mod fuzz;
mod keyring;
mod listed;
mod location;
mod openpgp;
mod place;
mod release;
#[cfg(test)]
mod tests;
mod yum;

#[cfg(feature = "fuzzing")]
pub use fuzz::fuzz_repository_metadata;
pub use keyring::Keyring;
pub use place::{RepositoryPlace, Signers};

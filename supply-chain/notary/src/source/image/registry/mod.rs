//! Images in a registry, read with the OCI distribution protocol.
//!
//! Contract: manifests, indexes, configurations and layers are hashed here. A header may say which digest a tag names, but never
//! what has been read. Layers are streamed and never stored, and the `urls` of a descriptor are never fetched. Credentials go only
//! to their own registry and to the token service that it names, over TLS unless both are on the loopback interface, and they never
//! appear in an error.
//!
//! From the top: `image` is the entry point, `repository` and `referrers` decide what to fetch, `remote` chooses among a registry
//! and its `mirrors`, `client` speaks the protocol with one of them, and `connections` and `transport` carry it.

mod auth_files;
mod client;
mod connections;
#[cfg(feature = "repositories")]
mod fetch;
#[cfg(feature = "fuzzing")]
mod fuzz;
mod image;
mod mirrors;
mod reference;
mod referrers;
mod remote;
mod repository;
mod route;
mod settings;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod traffic_tests;
mod transport;

pub use auth_files::PullSecret;
#[cfg(feature = "repositories")]
pub(in super::super) use fetch::{download, fetch};
#[cfg(feature = "fuzzing")]
pub use fuzz::fuzz_registry_documents;
pub use image::Registries;
pub(super) use image::read;
pub use reference::RegistryImage;
pub use referrers::{Attachment, Attachments, Unread};
pub(super) use settings::Settings;

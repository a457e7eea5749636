//! Images in a registry, read with the OCI distribution protocol.
//!
//! Contract: manifests, indexes, configurations and layers are hashed here, and no digest is taken from a header. Layers are
//! streamed and never stored, and the `urls` of a descriptor are never fetched. Credentials go only to the registry and to the
//! token service that it names, over TLS unless both are on the loopback interface, and they never appear in an error.
//!
//! The protocol (`client`, `transport`) does not know where credentials and certificates come from (`auth_files`, `settings`).

mod auth_files;
mod client;
mod credential;
mod download;
#[cfg(feature = "repositories")]
mod fetch;
mod image;
mod reference;
mod repository;
mod settings;
#[cfg(test)]
mod tests;
mod transport;

pub use auth_files::PullSecret;
#[cfg(feature = "repositories")]
pub(in super::super) use fetch::fetch;
pub use image::RegistryImage;
pub(super) use repository::read;
pub(super) use settings::Settings;

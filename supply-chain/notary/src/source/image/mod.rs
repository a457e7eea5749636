//! Container images: in a registry, a daemon, an OCI layout, a skopeo directory, or an archive of `docker save` or `podman save`.
//!
//! Contract: the key of an image is the SHA-256 of its configuration, the *image ID*. The configuration names the digest of each
//! layer before compression, so the ID stays when an image is pushed, pulled or saved; the digest of a manifest does not. The
//! digests of the manifests and indexes that lead to the configuration are aliases, which can only withdraw trust.
//!
//! The key is never taken from a name, a header or a daemon's response. Every layer is unpacked, hashed and compared with the
//! configuration, because some runtimes omit that comparison when they pull. Only a caller that passes [`Layers::Skip`] takes
//! over that duty.

mod blobs;
mod daemon;
mod documents;
#[cfg(test)]
mod fixture;
mod layout;
mod listing;
mod manifests;
mod place;
mod registry;
mod store;
#[cfg(test)]
mod tests;

pub use place::ImagePlace;
#[cfg(feature = "fuzzing")]
pub use registry::fuzz_registry_documents;
pub use registry::{Attachment, Attachments, PullSecret, Registries, RegistryImage, Unread};
#[cfg(feature = "repositories")]
pub(super) use registry::{download, fetch};
pub use store::Layers;

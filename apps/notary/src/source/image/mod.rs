//! Container images: in a daemon, an OCI layout, or an archive that `docker save` or `podman save` wrote.
//!
//! Contract: the digest of an image is the SHA-256 of its configuration, the *image ID*. The configuration names the digest of
//! each layer before compression, so the ID stays when an image is pushed, pulled or saved; the digest of a manifest does not.
//! No digest is taken from a name or from a daemon: every layer is unpacked and hashed. No registry is asked.

mod blobs;
mod daemon;
mod manifests;
mod place;
mod zstd;

pub use place::ImagePlace;

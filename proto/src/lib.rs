//! The wire formats of Quorate: what clients and nodes say to each other.
//!
//! [`v1`] is the public interface, and [`peer::v1`] is the interface between nodes. Both are generated from the
//! documented `.proto` files in `proto/proto`. The generated types are used only at the edge of a program:
//! everything behind it uses the types of `quorate-core`, and [`convert`] is the only place that maps one to
//! the other. [`reads`] builds the responses to reads of keys, for every kind of server.
#![deny(missing_docs)]

#[cfg(feature = "grpc")]
pub mod codec;
pub mod convert;
#[cfg(feature = "grpc")]
pub mod gathered;
pub mod reads;

/// The public interface, package `quorate.v1`.
pub mod v1 {
    #![allow(
        missing_docs,
        unreachable_pub,
        clippy::all,
        clippy::pedantic,
        clippy::allow_attributes_without_reason,
        reason = "generated; documented in the .proto files"
    )]
    include!(concat!(env!("OUT_DIR"), "/quorate.v1.rs"));
}

/// The interface between nodes, package `quorate.peer.v1`.
#[cfg(feature = "grpc")]
pub mod peer {
    /// Version 1 of the interface between nodes.
    pub mod v1 {
        #![allow(
            missing_docs,
            unreachable_pub,
            clippy::all,
            clippy::pedantic,
            clippy::allow_attributes_without_reason,
            reason = "generated; documented in the .proto files"
        )]
        tonic::include_proto!("quorate.peer.v1");
    }
}

/// The gRPC metadata that carries an encoded [`AdminSignature`](quorate_core::system::hardening::AdminSignature).
pub const ADMIN_SIGNATURE_METADATA: &str = "quorate-admin-signature-bin";

/// The compiled descriptors of both packages (a serialized `FileDescriptorSet`), for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

//! The system record `features`, by which a cluster begins to use what earlier releases do not know.

/// The key of the [`FeaturesRecord`].
pub const FEATURES_KEY: &[u8] = b"features";

/// The number of the feature `signed writes`. The transaction that sets
/// [`signed_writes`](crate::system::hardening::HardeningRecord::signed_writes) records it.
pub const SIGNED_WRITES: u32 = 8;

/// The `system_documents` in the status of a node that supports signed writes.
pub const KNOWS_SIGNED_WRITES: u32 = 2;

/// The features that blocks may hold.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct FeaturesRecord {
    /// The number of the newest one. It never decreases.
    #[prost(uint32, tag = "1")]
    pub newest: u32,
}

//! The only mapping between wire messages and the plain types of `quorate-core`.
//!
//! Contract: to the wire a conversion is `From` and cannot fail. From the wire it is `TryFrom`, with a
//! [`WireError`] that names the field (`operations[2].path[0]`) and the problem. Conversions check the form
//! only: a hash has 32 bytes, a salt 16, and a part does not come without the part it belongs to. The result is
//! still an unverified claim of the sender; `quorate_core::answer` verifies it.
//!
//! | wire (`quorate.v1`) | core |
//! |---|---|
//! | `Content` | [`Contents`](quorate_core::answer::Contents) |
//! | `RevealedOperation` | [`RevealedOperation`](quorate_core::answer::RevealedOperation) |
//! | `Transaction` | [`TransactionProof`](quorate_core::answer::TransactionProof) |
//! | `KeyRange` | [`KeyRange`](quorate_core::answer::KeyRange) |
//! | `Precondition` | [`Precondition`](quorate_core::precondition::Precondition) |
//! | `ChangeAccessRequest`, `HardenRequest` | system records, by [`access_records`] and [`hardening_records`] |
//! | `CheckpointProof` | [`CheckpointParts`] |
//! | `Item` | [`ItemParts`] |
//! | `LogEntry` | [`EntryParts`] |
//! | `InclusionProofResponse` | [`LeafAt`] |
//!
//! Conversions consume their argument, so that a value is copied at most once. [`status()`] puts an
//! [`ErrorDetail`](crate::v1::ErrorDetail) into a gRPC status, and [`detail`] takes it out again.

mod access_change;
mod access_list;
mod checkpoint;
mod decoded;
mod entry;
mod error;
mod fixed;
mod item;
mod precondition;
mod range;
#[cfg(feature = "grpc")]
mod status;
#[cfg(test)]
mod tests;

pub use access_change::{ExpectedRevision, InvalidChange, PlannedRecord, access_records, hardening_records};
pub use access_list::{OpenRule, list_access, refuse_open_rules};
pub use checkpoint::{CheckpointParts, LeafAt};
pub use decoded::decode_entry;
pub use entry::EntryParts;
pub use error::{WireError, WireProblem};
pub use fixed::{path_from_wire, path_to_wire, salt_from_wire};
pub use item::ItemParts;
pub use precondition::InvalidCondition;
#[cfg(feature = "grpc")]
pub use status::{detail, status};

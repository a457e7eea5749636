//! A trail is one name for a sequence of ledgers (`docs/trails.md`).
//!
//! Only `_system` decides which ledgers belong to a trail: a ledger is rotated when an operator freezes it with a reason that names its
//! successor ([`names`]). A ledger that was never rotated is a trail of one ledger, so applications treat every name as a trail.
//!
//! * Readers open a [`Trail`], and consult its [`Erasures`] for the values of rotated ledgers.
//! * Writers find the current ledger with a [`Route`], or leave that to [`Route::append`].
//! * After the freeze, [`complete_rotations`] writes the [`Link`] and carries the positions of file followers over.
//!
//! `quorate_admin::trail` has the operations that need an administrator.

mod append;
mod erasure_proof;
mod erasures;
mod error;
mod handover;
mod link;
pub mod names;
pub mod offline;
mod trail;

pub use append::{AppendOptions, Appended, Lookup, Route, find_request};
pub use erasure_proof::ErasureProof;
pub use erasures::{Erasures, EventRef};
pub use error::Error;
pub use handover::{Carried, CarriedPosition, MAX_POSITION_BYTES, complete_rotations};
pub use link::Link;
pub use quorate_client::Rotation;
pub use trail::{Member, Trail};

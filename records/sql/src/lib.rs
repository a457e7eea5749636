//! Keeps a verified copy of a ledger, or of all ledgers of a trail, in SQLite or PostgreSQL, where it can be queried with SQL.
//!
//! * [`Mirror::update`] appends what the client library has proven. Each database transaction holds whole blocks and the new
//!   position, so after a crash the copy is the ledger at an earlier size.
//! * [`Mirror::verify`] trusts nothing in the database. It derives every row again from the bytes that the ledger hashes, and
//!   compares the resulting roots with a certified checkpoint.
//! * [`Mirror::snapshot`] updates the copy, and then holds it at that checkpoint for queries.
//! * [`Snapshot::impact`] lists the artifacts that a package, a range or an advisory affects, and [`follow`] reports the changes.
//!
//! A [`Source`] selects the ledgers. [`Mirror::snapshot`] takes one ledger, and [`Mirror::snapshot_trail`] a source.
//!
//! One table, `operations`, holds every write, and the tables that users query are views of it. An index on it therefore serves
//! all of them, and an erasure has one row to clear. `docs/sql.md` describes the columns.
//!
//! Calls to SQLite block the task that awaits them.
#![deny(missing_docs)]

mod batch;
mod cell;
mod continuity;
mod database;
mod documents;
mod error;
pub mod follow;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod impact;
mod index;
mod json;
mod loss;
mod migration;
mod mirror;
mod rows;
mod schema;
mod scope;
mod snapshot;
mod source;
mod stand_ins;
mod status;
mod update;
mod verify;
mod where_used;
pub mod withdrawal;

pub use cell::Cell;
pub use database::{Replication, Server, drop_derived};
pub use error::Error;
pub use impact::{
    Affected, AffectedRelease, Cause, Container, Effect, Exemption, Finding, Impact, ImpactReport, ListedIn,
    Member, NoVex, Pods, Preview, Previewed, ReleaseState, Subject, SubjectError, Unreadable,
};
pub use mirror::{Mirror, Target};
pub use snapshot::Snapshot;
pub use source::{Coverage, Source};
pub use update::Updated;
pub use verify::Verified;
pub use where_used::{Usage, Uses};

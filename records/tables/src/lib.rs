//! Makes PostgreSQL tables tamper-evident (`docs/tables.md`).
//!
//! * A [`Capture`] appends a baseline of each table to a trail, and then every change that logical replication delivers.
//! * A [`History`] derives the tables' rows from a verified copy of that trail, for queries and time travel.
//! * [`History::compare`] reads the live tables in one snapshot, and names what differs. The stream alone is not enough, because
//!   `ALTER TABLE` and changes of the publication or the slot bypass it.
//! * Only an [acceptance](History::accept) ends a finding, and only an [erasure](History::plan_erasure) removes a row's versions.
//!
//! The history is a signed multiset: a change subtracts the old row and adds the new one. It therefore needs no primary key, and an
//! edit outside the stream leaves a remainder even after a regular update has overwritten it.
#![deny(missing_docs)]

mod accept;
mod capture;
mod compare;
mod definition;
mod differences;
mod error;
mod format;
mod history;
mod name;
mod pending;
mod postgres;
mod report;
mod row;
mod visibility;

pub use capture::{Capture, Event, METRICS, Metrics, TableOptions, has_capture};
pub use compare::Comparison;
pub use error::Error;
pub use history::{Condition, ErasurePlan, History, StoredValue, Version};
pub use name::{ColumnName, NameError, TableName};
#[cfg(feature = "fuzzing")]
pub use postgres::pgoutput::fuzz;
pub use report::{Accepted, Difference, ErasedRow, Finding, Group, Report, TableSummary};
pub use row::Row;

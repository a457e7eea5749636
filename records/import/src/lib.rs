//! Imports immudb, Amazon QLDB, CSV and JSON Lines into a ledger. The entry point is [`import`].
//!
//! Contract: nothing is written that was not checked first, and nothing is written twice. What was imported is known from
//! the ledger alone, so the same call continues on any machine, at any time, however the last run ended.
//!
//! ```text
//! immudb, qldb, table  the sources: each reads and checks its own format
//! source               what they have in common: numbered units of entries
//! batch                entries on their way from the thread that reads to the transactions
//! history              writes a source whose order matters, behind a cursor in the ledger
//! cursor               finds and checks that cursor, and compares a table with what was written under it
//! pipeline             keeps many transactions of a history in flight, in order
//! amend                applies what later blocks of QLDB say about earlier ones (amendments)
//! rows                 writes a table with a key for each row, in any order
//! run                  opens a source and chooses between these two
//! report               the counts and digests
//! ```
#![deny(missing_docs)]

mod amend;
mod amendments;
mod batch;
mod cursor;
mod error;
mod event;
mod history;
pub mod immudb;
mod limit;
mod pipeline;
pub mod qldb;
mod report;
mod rows;
mod run;
mod source;
pub mod table;

pub use error::Error;
pub use event::Event;
pub use report::{Counts, Preview, Report};
pub use run::{Options, Source, import};
pub use source::Survey;

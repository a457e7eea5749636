//! Writes the status of products as static files.
//!
//! A status is dated before the ledger is read, and is committed only if no other was committed since. A later time therefore never
//! states an older state. A file is replaced only by one that the customers' trust file verifies.

mod certification;
mod composition;
mod directory;
mod key;
mod observation;
mod options;
mod publisher;
mod report;

pub use key::PublisherKey;
pub use options::Options;
pub use publisher::Publisher;
pub use report::{Listed, Publication};

//! The status of a product's releases, as static files that customers check without an account (`docs/releases.md`).
//!
//! A status counts only if the publisher has signed it and the cluster has certified it, so neither a web server, nor a writer of the
//! ledger, nor the publisher's key alone can forge one.
//!
//! | To | use |
//! |---|---|
//! | write the files | [`Publisher`] |
//! | fetch a status and check an artifact | [`Customer`] |
//! | verify a status without I/O or a clock | [`check`] |
#![deny(missing_docs)]

mod customer;
mod error;
mod publish;

pub use customer::{Checked, Customer, Location, read_trust};
pub use error::Error;
pub use publish::{Listed, Options, Publication, Publisher, PublisherKey};
pub use quorate_status_check as check;

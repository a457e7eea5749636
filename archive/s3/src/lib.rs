//! Archives in an S3-compatible object store.
//!
//! An archive needs files that are written once, and one file that is replaced atomically
//! ([`Storage`](quorate_archive::Storage)). Objects can do that: they are there as a whole or not at all, and
//! can be written under a condition. So a backup in a bucket keeps every promise of one in a directory. The
//! store must support `If-None-Match` and `If-Match` on `PUT` (Amazon's S3, MinIO and R2 do), and its listing
//! must show everything written before. The lock is a lease, so that a killed run does not block later ones.
//!
//! [`Bucket`] is the part of a bucket with one prefix, and [`Location`] tells a directory from a URL.
//! Credentials, region and endpoint come from the variables and files that the AWS CLI uses.

mod aws;
mod bucket;
mod holder;
mod large;
mod lease;
mod location;
mod objects;
mod retention;
mod settings;
mod signed;
mod upkeep;

pub use bucket::{Bucket, BucketError};
pub use location::Location;

//! The state store against the golden vectors, a naive model, crashes, damage and altered snapshots.

mod contents;
mod crash;
mod damage;
mod directory;
mod dropped;
mod epochs;
mod erase;
mod frozen;
mod import;
mod indexes;
mod large_buckets;
mod model;
mod read_ahead;
mod small_files;
mod snapshot;
mod tables;
mod trails;
mod vectors;

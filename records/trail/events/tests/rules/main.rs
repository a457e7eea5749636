//! Events are stored once and in order, through outages, restarts and rotations, and are read back completely.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]

mod files;
mod otlp;
mod pipes;
mod support;
mod trails;

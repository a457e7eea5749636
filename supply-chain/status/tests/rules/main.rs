//! What customers see, tested with a publisher of an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]

mod continuity;
mod customers;
mod model;
mod statuses;
mod support;

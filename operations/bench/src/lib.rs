//! A load generator for Quorate clusters: [`Target::run`] takes a [`Config`] and returns a [`Report`].
//!
//! In a closed loop, each client sends its next call when the previous one has completed and been verified. With
//! [`Config::rate`] the loop is open: calls are due on a fixed schedule and their latency is measured from that time, which
//! avoids coordinated omission.
//!
//! A call counts toward throughput if it ends in the measured interval, and toward latency if it begins there. A run therefore
//! waits for calls in flight, up to the client's timeout, and a stall at the end is not hidden.
//!
//! ```text
//! config              the parameters of a run
//! keys, choice, zipf  the key space, and which key comes next
//! workload            the calls
//! loops, schedule     when calls are sent
//! recording           counters and histograms, shared by all clients
//! measurement, report the results
//! target              a whole run
//! chart               several runs as SVG
//! ```
#![deny(missing_docs)]

pub mod chart;
mod choice;
mod config;
mod error;
mod keys;
mod loops;
mod measurement;
mod recording;
mod report;
mod schedule;
mod target;
mod workload;

pub use choice::{Distribution, ParseDistributionError};
pub use config::{Call, Config, Keys};
pub use error::Error;
pub use keys::Order;
pub use measurement::{Measurement, NodeUsage, Progress, Quantiles, Summary};
pub use recording::{Failed, Failures};
pub use report::Report;
pub use target::Target;

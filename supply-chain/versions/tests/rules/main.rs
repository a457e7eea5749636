//! The orders and the ranges, tested against examples, against dpkg and rpm, and against published test data.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]

mod order;
mod package_managers;
mod ranges;
mod reference;

//! The custom resources. The comments of their fields are what `kubectl explain` shows, and the API server checks their rules.

#![expect(clippy::duplicated_attributes, reason = "several printer columns have the same type")]

pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod pods;
pub(crate) mod status;

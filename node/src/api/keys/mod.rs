//! Reads of keys: gets, scans and histories, now or at an earlier time.
//!
//! [`quorate_proto::reads`] builds the responses. This module adds validation, the read barrier, page tokens and checkpoints.

pub(super) mod page_token;
pub(super) mod prepared_pages;
mod read;
mod scan;
pub(super) mod storage;

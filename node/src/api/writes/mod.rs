//! Calls that commit transactions and create ledgers.

pub(super) mod commit;
pub(super) mod commit_stream;
pub(super) mod ledgers;
mod marks;
mod same_request;

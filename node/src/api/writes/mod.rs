//! Calls that commit transactions and create ledgers.

mod author;
pub(super) mod commit;
pub(super) mod commit_stream;
pub(super) mod ledgers;
mod marks;
pub(super) mod salts;
mod same_request;

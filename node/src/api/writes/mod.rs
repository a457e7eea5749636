//! Calls that commit transactions and create ledgers.

mod author;
pub(super) mod commit;
pub(super) mod commit_stream;
pub(super) mod ledgers;
pub(super) mod salts;

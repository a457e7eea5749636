//! Reads of keys: gets, scans and histories, now or at an earlier time.

mod history;
pub(super) mod item;
pub(super) mod page_token;
pub(super) mod prepared_pages;
mod read;
mod scan;
mod times;

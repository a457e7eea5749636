//! Gives `tests/fuzz` what the JSON API reads from a write request.

use axum::http::{HeaderMap, HeaderValue, Method};
use quorate_client::{Revision, Transaction};

use super::conditions::{Conditions, ETag};
use super::input;
use super::writes::parse_transaction;

/// The transaction that a request body describes.
pub fn fuzz_transaction_body(input: &[u8]) -> Option<Transaction> {
    parse_transaction(input::parse(input).ok()?).ok()
}

/// Whether a write with this `If-Match` header may replace a key at this revision.
pub fn fuzz_if_match(header: &[u8], revision: Revision) -> Option<bool> {
    let mut headers = HeaderMap::new();
    headers.insert("if-match", HeaderValue::from_bytes(header).ok()?);
    let conditions = Conditions::parse(&Method::PUT, &headers).ok()?;
    Some(conditions.failed_header(Some(&ETag::new(revision, None))).is_none())
}

//! Converts OTLP/HTTP requests for logs to events, one JSON object for each record, and encodes the responses.
//!
//! A request is decoded before the cluster has authorised its sender, so the number of records and the size of the result are limited.
//! Each record is decoded on its own, and the response reports whatever is not stored as it was sent.

mod json;
mod messages;
mod record;
mod request;
mod response;
mod survey;

pub use request::{Converted, Encoding, RequestError, convert};
pub use response::{failure, success};

//! Decodes a request and converts its records.

use std::io::Read as _;

use flate2::read::MultiGzDecoder;
use prost::Message as _;

use super::messages::Request;
use super::record::Record;
use super::size::{self, MAX_MESSAGES};
use crate::lines::MAX_EVENT_BYTES;

/// Every record repeats its resource and scope, so the result can be far larger than the request.
const MAX_CONVERTED_BYTES: usize = 128 << 20;

/// The encoding of a request and of its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    Protobuf,
    Json,
}

/// Why a whole request is refused.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error("the body is not {0}: {1}")]
    Malformed(&'static str, String),
    #[error("the request has more than {0} {1}; send smaller batches")]
    TooLarge(usize, &'static str),
}

/// The records of a request, in order.
#[derive(Debug, Default)]
pub struct Converted {
    /// Their JSON objects, one after the other.
    pub json: Vec<u8>,
    /// The length of each object.
    pub lengths: Vec<usize>,
    /// The number of records that were left out because they exceed [`MAX_EVENT_BYTES`].
    pub rejected: u32,
}

impl Encoding {
    #[must_use]
    pub const fn media_type(self) -> &'static str {
        match self {
            Self::Protobuf => "application/x-protobuf",
            Self::Json => "application/json",
        }
    }

    fn decode(self, body: &[u8]) -> Result<Request, RequestError> {
        let malformed =
            |why: &dyn ToString| RequestError::Malformed("an OTLP request for logs", why.to_string());
        let messages = match self {
            Self::Protobuf => {
                size::in_protobuf(body).ok_or_else(|| malformed(&"invalid Protocol Buffers"))?
            }
            Self::Json => size::in_json(body),
        };
        if messages > MAX_MESSAGES {
            return Err(RequestError::TooLarge(MAX_MESSAGES, "records, attributes and values"));
        }
        let text = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body).trim_ascii_start();
        match self {
            Self::Protobuf => Request::decode(body).map_err(|error| malformed(&error)),
            Self::Json if !text.starts_with(b"{") => Err(malformed(&"expected a JSON object")),
            Self::Json => serde_json::from_slice(text).map_err(|error| malformed(&error)),
        }
    }
}

/// Converts a body. If it is compressed with gzip, `inflate_to` is the limit for its content.
///
/// # Errors
/// [`RequestError`].
pub fn convert(
    body: &[u8],
    encoding: Encoding,
    inflate_to: Option<usize>,
) -> Result<Converted, RequestError> {
    let request = match inflate_to {
        Some(limit) => encoding.decode(&inflate(body, limit)?)?,
        None => encoding.decode(body)?,
    };
    let (mut converted, mut total) = (Converted::default(), 0);
    for resource in &request.resource_logs {
        let scopes = resource.scope_logs.iter();
        for (scope, record) in
            scopes.flat_map(|logs| logs.log_records.iter().map(|it| (logs.scope.as_ref(), it)))
        {
            let start = converted.json.len();
            serde_json::to_writer(
                &mut converted.json,
                &Record::new(record, resource.resource.as_ref(), scope),
            )
            .map_err(|error| RequestError::Malformed("convertible to JSON", error.to_string()))?;
            let length = converted.json.len() - start;
            total += length;
            if total > MAX_CONVERTED_BYTES {
                return Err(RequestError::TooLarge(MAX_CONVERTED_BYTES, "bytes when converted to events"));
            }
            if length > MAX_EVENT_BYTES {
                converted.json.truncate(start);
                converted.rejected += 1;
            } else {
                converted.lengths.push(length);
            }
        }
    }
    Ok(converted)
}

fn inflate(body: &[u8], limit: usize) -> Result<Vec<u8>, RequestError> {
    let mut content = Vec::new();
    let read = MultiGzDecoder::new(body).take((limit as u64).saturating_add(1)).read_to_end(&mut content);
    match read.map_err(|error| RequestError::Malformed("valid gzip", error.to_string()))? {
        length if length > limit => Err(RequestError::TooLarge(limit, "bytes when decompressed")),
        _ => Ok(content),
    }
}

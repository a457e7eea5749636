//! Decodes a request and converts its records.

use std::borrow::Cow;
use std::io::Read as _;

use flate2::read::MultiGzDecoder;
use prost::Message;
use quorate_core::display::shorten;
use serde::de::DeserializeOwned;

use super::messages::{LogRecord, Request, Resource, ResourceLogs, Scope};
use super::record::{Changes, INVALID_UTF8, Origin, Record};
use super::survey::{Kind, Survey};
use crate::lines::MAX_EVENT_BYTES;

/// The limit for records, attributes and their values together.
const MAX_MESSAGES: usize = 1_000_000;
/// The number of rejected records whose reason is given, and the length of a reason, which can quote the record.
const MAX_REASONS: usize = 3;
const MAX_REASON_LEN: usize = 200;
const NANOS_PER_MILLI: u64 = 1_000_000;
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
    /// The number of records that were left out because they are malformed or exceed [`MAX_EVENT_BYTES`].
    pub rejected: u32,
    /// Why they were left out, and what else is not stored as it was sent.
    pub warnings: Vec<String>,
    /// Whether a record has a unique ID, or a time so precise that another request with the same records must be a retry.
    pub is_unique: bool,
}

impl Encoding {
    #[must_use]
    pub const fn media_type(self) -> &'static str {
        match self {
            Self::Protobuf => "application/x-protobuf",
            Self::Json => "application/json",
        }
    }
}

/// Converts a body. If it is compressed with gzip, `inflate_to` is the limit for its content.
///
/// # Errors
/// [`RequestError`], also if the request has no valid record but other data.
pub fn convert(
    body: &[u8],
    encoding: Encoding,
    inflate_to: Option<usize>,
) -> Result<Converted, RequestError> {
    let mut conversion = Conversion {
        encoding,
        survey: Survey::default(),
        changes: Changes::default(),
        converted: Converted::default(),
        total_bytes: 0,
    };
    let request = match inflate_to {
        Some(limit) => conversion.request(&inflate(body, limit)?)?,
        None => conversion.request(body)?,
    };
    for logs in request.resource_logs {
        conversion.add_resource(&logs)?;
    }
    conversion.finish()
}

struct Conversion {
    encoding: Encoding,
    survey: Survey,
    changes: Changes,
    converted: Converted,
    /// The size of all valid records as JSON, including those that are too large.
    total_bytes: usize,
}

impl Conversion {
    fn request(&mut self, body: &[u8]) -> Result<Request, RequestError> {
        let decoded = if self.encoding == Encoding::Json {
            let text = String::from_utf8_lossy(body);
            if matches!(text, Cow::Owned(_)) {
                self.changes.get_mut().insert(INVALID_UTF8);
            }
            self.decode(text.trim_start_matches('\u{feff}').as_bytes(), Kind::Request)?
        } else {
            self.decode(body, Kind::Request)?
        };
        decoded.map_err(not_logs)
    }

    /// The inner error concerns only this message.
    fn decode<T: Message + Default + DeserializeOwned>(
        &mut self,
        bytes: &[u8],
        kind: Kind,
    ) -> Result<Result<T, String>, RequestError> {
        let mut surveyed = Ok(());
        match self.encoding {
            Encoding::Protobuf => self.survey.protobuf(bytes, kind),
            Encoding::Json => surveyed = self.survey.json(bytes, kind),
        }
        if self.survey.messages > MAX_MESSAGES {
            return Err(RequestError::TooLarge(MAX_MESSAGES, "records, attributes and values"));
        }
        Ok(match self.encoding {
            Encoding::Protobuf => T::decode(bytes).map_err(|error| error.to_string()),
            Encoding::Json => {
                surveyed.and_then(|()| serde_json::from_slice(bytes)).map_err(|error| error.to_string())
            }
        })
    }

    /// Decodes a resource or a scope, which may be absent.
    fn shared<T: Message + Default + DeserializeOwned>(
        &mut self,
        bytes: Option<&[u8]>,
        kind: Kind,
    ) -> Result<Result<T, String>, RequestError> {
        let Some(bytes) = bytes else { return Ok(Ok(T::default())) };
        Ok(self.decode(bytes, kind)?.map_err(|why| format!("its {kind:?} is malformed: {why}")))
    }

    fn add_resource(&mut self, logs: &ResourceLogs) -> Result<(), RequestError> {
        let resource = self.shared::<Resource>(logs.resource.as_deref(), Kind::Resource)?;
        for scope_logs in &logs.scope_logs {
            let scope = self.shared::<Scope>(scope_logs.scope.as_deref(), Kind::Scope)?;
            let origin = resource.as_ref().and_then(|resource| {
                Ok(Origin {
                    resource,
                    resource_schema_url: &logs.schema_url,
                    scope: scope.as_ref()?,
                    scope_schema_url: &scope_logs.schema_url,
                })
            });
            for bytes in &scope_logs.log_records {
                match origin {
                    Ok(origin) => match self.decode(bytes, Kind::LogRecord)? {
                        Ok(record) => self.add(&record, origin)?,
                        Err(why) => self.reject(&why),
                    },
                    Err(why) => self.reject(why),
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, record: &LogRecord, origin: Origin<'_>) -> Result<(), RequestError> {
        let json = &mut self.converted.json;
        let start = json.len();
        serde_json::to_writer(&mut *json, &Record::new(record, origin, &self.changes))
            .map_err(|error| RequestError::Malformed("convertible to JSON", error.to_string()))?;
        let length = json.len() - start;
        self.total_bytes += length;
        if self.total_bytes > MAX_CONVERTED_BYTES {
            return Err(RequestError::TooLarge(MAX_CONVERTED_BYTES, "bytes when converted to events"));
        }
        if length > MAX_EVENT_BYTES {
            json.truncate(start);
            self.reject("a record may have at most 4 MiB as JSON");
        } else {
            self.converted.lengths.push(length);
            self.converted.is_unique |= is_unique(record);
        }
        Ok(())
    }

    fn reject(&mut self, why: &str) {
        let Converted { lengths, rejected, warnings, .. } = &mut self.converted;
        *rejected += 1;
        if warnings.len() < MAX_REASONS {
            let number = lengths.len() + *rejected as usize;
            warnings.push(format!("record {number} was rejected: {}", shorten(why, MAX_REASON_LEN)));
        }
    }

    fn finish(self) -> Result<Converted, RequestError> {
        let mut converted = self.converted;
        if !self.survey.ignored.is_empty() {
            let names = Vec::from_iter(self.survey.ignored).join(", ");
            converted.warnings.push(format!("unknown or repeated fields were ignored: {names}"));
        }
        // Traces, metrics and misspelt requests end up here.
        if self.total_bytes == 0 && !converted.warnings.is_empty() {
            return Err(not_logs(format!("it has no valid record; {}", converted.warnings.join("; "))));
        }
        converted.warnings.extend(self.changes.into_inner().into_iter().map(str::to_owned));
        Ok(converted)
    }
}

/// A clock that counts milliseconds gives the same time to events that merely repeat.
fn is_unique(record: &LogRecord) -> bool {
    let times = [record.time_unix_nano, record.observed_time_unix_nano];
    times.iter().any(|nanos| !nanos.is_multiple_of(NANOS_PER_MILLI))
        || record.attributes.iter().any(|pair| pair.key == "log.record.uid" && pair.value.is_some())
}

const fn not_logs(why: String) -> RequestError {
    RequestError::Malformed("an OTLP request for logs", why)
}

fn inflate(body: &[u8], limit: usize) -> Result<Vec<u8>, RequestError> {
    let mut content = Vec::new();
    let read = MultiGzDecoder::new(body).take((limit as u64).saturating_add(1)).read_to_end(&mut content);
    match read.map_err(|error| RequestError::Malformed("valid gzip", error.to_string()))? {
        length if length > limit => Err(RequestError::TooLarge(limit, "bytes when decompressed")),
        _ => Ok(content),
    }
}

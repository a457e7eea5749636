//! The bodies of responses: `ExportLogsServiceResponse` and `google.rpc.Status`.

use prost::Message;
use serde_json::json;

use super::request::Encoding;

const TOO_LARGE: &str = "a record may have at most 4 MiB as JSON; the other records were committed";

#[derive(Message)]
struct Response {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<PartialSuccess>,
}

#[derive(Message)]
struct PartialSuccess {
    #[prost(int64, tag = "1")]
    rejected_log_records: i64,
    #[prost(string, tag = "2")]
    error_message: String,
}

/// OTLP does not use the field `code`.
#[derive(Message)]
struct Status {
    #[prost(string, tag = "2")]
    message: String,
}

/// The response to a request whose records were committed, except for `rejected` of them.
#[must_use]
pub fn success(encoding: Encoding, rejected: u32) -> Vec<u8> {
    match (encoding, rejected) {
        (Encoding::Protobuf, 0) => Vec::new(),
        (Encoding::Json, 0) => b"{}".to_vec(),
        (Encoding::Protobuf, _) => {
            let partial =
                PartialSuccess { rejected_log_records: rejected.into(), error_message: TOO_LARGE.into() };
            Response { partial_success: Some(partial) }.encode_to_vec()
        }
        (Encoding::Json, _) => {
            let partial = json!({"rejectedLogRecords": rejected.to_string(), "errorMessage": TOO_LARGE});
            json!({"partialSuccess": partial}).to_string().into()
        }
    }
}

/// The response to a request that failed.
#[must_use]
pub fn failure(encoding: Encoding, message: String) -> Vec<u8> {
    match encoding {
        Encoding::Protobuf => Status { message }.encode_to_vec(),
        Encoding::Json => json!({"message": message}).to_string().into(),
    }
}

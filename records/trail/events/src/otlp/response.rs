//! The bodies of responses: `ExportLogsServiceResponse` and `google.rpc.Status`.

use prost::Message;
use serde_json::json;

use super::request::Encoding;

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

/// The response to a request whose records were committed, except for `rejected` of them. OTLP allows warnings without any.
#[must_use]
pub fn success(encoding: Encoding, rejected: u32, warnings: &[String]) -> Vec<u8> {
    let error_message = warnings.join("; ");
    match encoding {
        Encoding::Protobuf if rejected == 0 && warnings.is_empty() => Vec::new(),
        Encoding::Json if rejected == 0 && warnings.is_empty() => b"{}".to_vec(),
        Encoding::Protobuf => {
            let partial = PartialSuccess { rejected_log_records: rejected.into(), error_message };
            Response { partial_success: Some(partial) }.encode_to_vec()
        }
        Encoding::Json => {
            let partial = json!({"rejectedLogRecords": rejected.to_string(), "errorMessage": error_message});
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

//! Error details in a gRPC status.
//!
//! The trailer `grpc-status-details-bin` holds a `google.rpc.Status`, as gRPC libraries of all languages expect, with the
//! [`ErrorDetail`](v1::ErrorDetail) as its only detail.

use bytes::Bytes;
use prost::Message;
use tonic::{Code, Status};

use crate::v1;

/// How a `google.protobuf.Any` names the type of what it holds.
const DETAIL_TYPE: &str = "type.googleapis.com/quorate.v1.ErrorDetail";

/// `google.rpc.Status`. Field numbers as in googleapis, `google/rpc/status.proto`.
#[derive(Clone, PartialEq, Message)]
struct RpcStatus {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`.
#[derive(Clone, PartialEq, Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// A status that carries the detail.
#[must_use]
pub fn status(code: Code, message: impl Into<String>, detail: &v1::ErrorDetail) -> Status {
    let message = message.into();
    let any = Any { type_url: DETAIL_TYPE.to_owned(), value: detail.encode_to_vec().into() };
    // Libraries compare code and message with those of the call.
    let details = RpcStatus { code: code.into(), message: message.clone(), details: vec![any] };
    Status::with_details(code, message, details.encode_to_vec().into())
}

/// The detail of a status; `None` if it has none, such as one made by a proxy or the transport.
#[must_use]
pub fn detail(status: &Status) -> Option<v1::ErrorDetail> {
    let details = RpcStatus::decode(status.details()).ok()?.details;
    let detail = details.into_iter().find(|any| any.type_url == DETAIL_TYPE)?;
    v1::ErrorDetail::decode(detail.value).ok()
}

//! The parts of responses. They use the conventions of the command line's JSON output.

use quorate_base::time::rfc3339;
use quorate_client::report::Checkpoint;
use quorate_client::{CertifiedCheckpoint, LogIndex, OpKind, Revision, Value};
use quorate_core::report::Bytes;
use serde_json::{Value as Json, json};

pub(super) fn data(bytes: &[u8]) -> Json {
    json!(Bytes::of(bytes))
}

/// One write of a key.
pub(super) fn item(
    key: &[u8],
    kind: OpKind,
    index: LogIndex,
    revision: Revision,
    value: Option<&Value>,
) -> Json {
    let described = value.and_then(Value::described).unwrap_or_default();
    let attributes: Json =
        described.attributes.iter().map(|it| json!({"name": it.name, "value": it.value})).collect();
    json!({
        "key": data(key),
        "state": match (kind, value) {
            (OpKind::Delete, _) => "deleted",
            (_, Some(_)) => "written",
            (_, None) => "erased",
        },
        "value": value.map(|value| data(&value.value)),
        "content_type": Some(described.content_type).filter(|it| !it.is_empty()),
        "attributes": attributes,
        "index": index.to_string(),
        "revision": revision.to_string(),
        "expires_at": value.and_then(|value| value.expires_at).map(rfc3339),
    })
}

pub(super) fn checkpoint(certified: Option<&CertifiedCheckpoint>) -> Json {
    json!(certified.map(Checkpoint::of))
}

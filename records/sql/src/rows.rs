//! Derives the rows of the tables `log` and `operations` from the bytes that the ledger hashes.
//!
//! Updating writes these rows, and verification derives them again and compares, so a new column is covered by both.

use std::borrow::Cow;

use prost::Message as _;
use quorate_client::{LogIndex, OpKind, ValueAttributes};
use quorate_core::answer::{Contents, Meta};
use quorate_core::entry::{Leaf, Operation};
use quorate_keys::registry::{ATTESTATION, ATTESTATION_DOCUMENT, EVENT, SBOM};
use quorate_notary::Record;
use quorate_trail::names;
use quorate_verifier::author_from_meta;
use serde_json::json;

use crate::cell::{Cell, without_nul};
use crate::json::normalise;

pub(crate) type Row = Vec<Cell>;

/// The columns that a transaction passes on to its operations.
#[derive(Debug, Clone)]
pub(crate) struct Transaction<'a> {
    pub(crate) ledger: &'a str,
    pub(crate) index: LogIndex,
    pub(crate) time: Cell,
    pub(crate) author: Cell,
}

impl<'a> Transaction<'a> {
    pub(crate) fn new(ledger: &'a str, index: LogIndex, leaf: &Leaf, meta: Option<&Meta>) -> Self {
        let time = match leaf {
            Leaf::Transaction(leaf) => Cell::time(leaf.time),
            Leaf::Commit(leaf) => Cell::time(leaf.time),
            Leaf::Opaque(_) => Cell::Null,
        };
        let author = meta.and_then(|meta| author_from_meta(&meta.bytes));
        Self { ledger, index, time, author: author.as_deref().map(Cell::text).into() }
    }
}

/// A row of `log`.
pub(crate) fn log(ledger: &str, index: LogIndex, leaf: &Leaf, encoded: Vec<u8>, meta: Option<Meta>) -> Row {
    let (kind, meta) = match leaf {
        Leaf::Transaction(_) => ("transaction", meta),
        Leaf::Commit(_) => ("commit", None),
        Leaf::Opaque(_) => ("other", None),
    };
    let Transaction { time, author, .. } = Transaction::new(ledger, index, leaf, meta.as_ref());
    let (meta, salt) =
        meta.map(|meta| (Cell::Blob(meta.bytes), Cell::Blob(meta.salt.into()))).unwrap_or_default();
    vec![
        Cell::index(index),
        Cell::text(kind),
        time,
        author,
        Cell::Blob(encoded),
        meta,
        salt,
        Cell::text(ledger),
    ]
}

/// A row of `operations`, before a later operation supersedes or erases it. `stand_in` is the log index of its erasure in the
/// control ledger.
pub(crate) fn operation(
    transaction: &Transaction<'_>,
    position: u32,
    operation: &Operation,
    contents: Option<Contents>,
    stand_in: Option<LogIndex>,
) -> Row {
    let [key, key_bytes] = Cell::text_or_blob(operation.key.clone());
    let stream = key.as_str().and_then(stream_of).filter(|_| operation.kind == OpKind::Put).map(Cell::text);
    let contents = contents.map(|contents| of_contents(key.as_str(), contents)).unwrap_or_default();
    let fixed = [
        Cell::index(transaction.index),
        Cell::number(position),
        transaction.time.clone(),
        transaction.author.clone(),
        Cell::Text(operation.kind.to_string()),
        key,
        key_bytes,
        Cell::number(operation.revision.get()),
        operation.expires_at.map(Cell::time).into(),
        stream.into(),
        Cell::Null,
        stand_in.map(Cell::index).into(),
        Cell::Blob(operation.encode()),
    ];
    let last = [stand_in.map(|_| control_of(transaction.ledger)).into(), Cell::text(transaction.ledger)];
    fixed.into_iter().chain(contents).chain(last).collect()
}

/// The name of the control ledger of a ledger's trail.
pub(crate) fn control_of(ledger: &str) -> Cell {
    Cell::Text(names::control(names::split(ledger).0))
}

fn of_contents(key: Option<&str>, Contents { salt, attributes, value }: Contents) -> [Cell; 9] {
    let described = ValueAttributes::decode(attributes.as_slice()).unwrap_or_default();
    let content_type = Some(described.content_type.as_str()).filter(|kind| !kind.is_empty()).map(Cell::text);
    let pairs = described.attributes.iter().map(|it| (without_nul(&it.name), json!(without_nul(&it.value))));
    let pairs = (!described.attributes.is_empty())
        .then(|| Cell::Text(serde_json::Value::Object(pairs.collect()).to_string()));
    let notary = key.and_then(|key| artifact(key, &value).or_else(|| attestation(key, &value)));
    let [value, value_bytes] = Cell::text_or_blob(value);
    let (is_json, normalised) = match value.as_str().and_then(normalise) {
        Some(Cow::Owned(normalised)) => (true, Cell::Text(normalised)),
        unchanged => (unchanged.is_some(), Cell::Null),
    };
    [
        Cell::Blob(salt.into()),
        Cell::Integer(is_json.into()),
        content_type.into(),
        pairs.into(),
        Cell::Blob(attributes),
        notary.map(|fields| Cell::Text(fields.to_string())).into(),
        value,
        value_bytes,
        normalised,
    ]
}

/// The stream in a key of the form `events/STREAM/ID`.
fn stream_of(key: &str) -> Option<&str> {
    let (stream, _) = key.strip_prefix(EVENT.prefix())?.split_once('/')?;
    Some(stream)
}

/// The fields that the view `artifacts` shows, if the value is a notarization record.
fn artifact(key: &str, value: &[u8]) -> Option<serde_json::Value> {
    let record = (key.len() == 64).then(|| Record::read(key.as_bytes(), value))??;
    let text = |name: &str| record.metadata.get(name)?.as_str().map(without_nul);
    Some(json!({
        "type": "artifact",
        "subject": key,
        "name": without_nul(&record.name),
        "kind": without_nul(&record.kind),
        "status": record.status.word(),
        "signer": record.claimed_signer().map(without_nul),
        "manifest": text("image.manifest").as_deref().and_then(|digest| digest.strip_prefix("sha256:")),
        "document": text("sbom.sha256").map(|digest| SBOM.key(digest).to_string()),
    }))
}

/// The fields that the view `attestations` shows, if the key lists an attestation (`docs/reference/sigstore.md`).
fn attestation(key: &str, value: &[u8]) -> Option<serde_json::Value> {
    #[derive(serde::Deserialize)]
    struct Reference {
        format: String,
        predicate_type: String,
    }
    let (subject, digest) = key.strip_prefix(ATTESTATION.prefix())?.split_once('/')?;
    let reference: Reference = serde_json::from_slice(value).ok()?;
    Some(json!({
        "type": "attestation",
        "subject": subject,
        "predicate_type": without_nul(&reference.predicate_type),
        "format": without_nul(&reference.format),
        "document": ATTESTATION_DOCUMENT.key(digest).to_string(),
    }))
}

//! The files of an export: the index, and one line for each leaf.

use std::path::PathBuf;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use quorate_core::{name::ClusterOrigin, policy::Policy};
use quorate_proto::v1::{Content, LogEntry};
use serde::{Deserialize, Serialize};

use crate::{block::Block, error::ArchiveError, storage::Storage};

/// The format of exports.
pub const EXPORT_FORMAT: &str = "quorate-export/1";

pub(crate) const INDEX: &str = "export.json";
pub(crate) const POLICY: &str = "policy";
pub(crate) const CHECKPOINT: &str = "checkpoint";
pub(crate) const LEAVES: &str = "leaves.jsonl";
pub(crate) const ENCRYPTED_LEAVES: &str = "leaves.jsonl.age";
pub(crate) const OFFSETS: &str = "offsets";
pub(crate) const KEY_INDEX: &str = "index";
pub(crate) const ERASURE_PROOFS: &str = "erasures.proof";
/// What follows the name of a file when it is encrypted.
pub(crate) const AGE: &str = ".age";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExportIndex {
    pub(crate) format: String,
    pub(crate) cluster: String,
    pub(crate) ledgers: Vec<String>,
}

/// A line of `leaves.jsonl`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LeafLine {
    index: u64,
    leaf: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    operations: Vec<OperationLine>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    meta: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    meta_salt: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct OperationLine {
    operation: String,
    /// Absent for deletes and erases, and for values that were erased.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    wrote: Option<ContentLine>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ContentLine {
    salt: String,
    attributes: String,
    value: String,
}

/// Reads the index and the policy. Gives the index's path, too, for messages.
pub(crate) fn read_index(
    export: &dyn Storage,
) -> Result<(PathBuf, ExportIndex, ClusterOrigin, Policy), ArchiveError> {
    let path = export.path(INDEX);
    refuse_absent(export)?;
    let index: ExportIndex =
        serde_json::from_slice(&must_read(export, INDEX)?).map_err(|e| ArchiveError::file(&path, e))?;
    if index.format != EXPORT_FORMAT {
        let problem = format!("format: it is {:?}, and this version reads {EXPORT_FORMAT:?}", index.format);
        return Err(ArchiveError::file(path, problem));
    }
    let cluster = ClusterOrigin::parse(&index.cluster).map_err(|error| ArchiveError::file(&path, error))?;
    let policy_path = export.path(POLICY);
    let policy =
        Policy::parse(must_read(export, POLICY)?).map_err(|e| ArchiveError::file(&policy_path, e))?;
    Ok((path, index, cluster, policy))
}

/// Distinguishes a place without an export from an export that has lost files.
fn refuse_absent(export: &dyn Storage) -> Result<(), ArchiveError> {
    if export.read(INDEX)?.is_some() {
        return Ok(());
    }
    let items = export.list("")?;
    let is_ledger = |name: &str| {
        export
            .list(name)
            .is_ok_and(|files| files.iter().any(|file| [CHECKPOINT, LEAVES].contains(&file.name.as_str())))
    };
    if items.iter().any(|item| item.name == POLICY || is_ledger(&item.name)) {
        return Ok(());
    }
    Err(ArchiveError::absent("export or archived ledger", export.path(""), items.is_empty()))
}

pub(crate) fn must_read(export: &dyn Storage, name: &str) -> Result<Vec<u8>, ArchiveError> {
    export.read(name)?.ok_or_else(|| ArchiveError::file(export.path(name), "the file is missing"))
}

pub(crate) fn lines_of(block: &Block) -> impl Iterator<Item = LeafLine> {
    let transactions = block.transactions().iter().map(|transaction| LeafLine {
        index: transaction.index().get(),
        leaf: STANDARD.encode(transaction.leaf_bytes()),
        operations: transaction
            .operation_bytes()
            .iter()
            .zip(transaction.contents())
            .map(|(operation, content)| OperationLine {
                operation: STANDARD.encode(operation),
                wrote: content.map(|content| ContentLine {
                    salt: STANDARD.encode(&content.salt),
                    attributes: STANDARD.encode(&content.attributes),
                    value: STANDARD.encode(&content.value),
                }),
            })
            .collect(),
        meta: Some(STANDARD.encode(transaction.meta())),
        meta_salt: Some(STANDARD.encode(transaction.meta_salt())),
    });
    let commit = LeafLine {
        index: block.commit().index().map_or(0, |index| index.get()),
        leaf: STANDARD.encode(block.commit_bytes()),
        operations: Vec::new(),
        meta: None,
        meta_salt: None,
    };
    transactions.chain([commit])
}

impl LeafLine {
    pub(crate) fn remove_value(&mut self, position: usize) {
        if let Some(operation) = self.operations.get_mut(position) {
            operation.wrote = None;
        }
    }

    pub(crate) fn into_entry(self) -> Result<LogEntry, FieldError> {
        let mut operations = Vec::with_capacity(self.operations.len());
        let mut contents = Vec::with_capacity(self.operations.len());
        for operation in self.operations {
            operations.push(decode("operation", &operation.operation)?);
            contents.push(match operation.wrote {
                None => Content::default(),
                Some(wrote) => Content {
                    salt: decode("salt", &wrote.salt)?,
                    attributes: decode("attributes", &wrote.attributes)?,
                    value: decode("value", &wrote.value)?,
                },
            });
        }
        Ok(LogEntry {
            index: self.index,
            leaf: decode("leaf", &self.leaf)?,
            operations,
            contents,
            meta: decode("meta", self.meta.as_deref().unwrap_or_default())?,
            meta_salt: decode("meta_salt", self.meta_salt.as_deref().unwrap_or_default())?,
            ..LogEntry::default()
        })
    }
}

/// A field of a line is not valid base64.
#[derive(Debug, thiserror::Error)]
#[error("{field}: {source}")]
pub(crate) struct FieldError {
    field: &'static str,
    source: base64::DecodeError,
}

fn decode(field: &'static str, text: &str) -> Result<Bytes, FieldError> {
    STANDARD.decode(text).map(Bytes::from).map_err(|source| FieldError { field, source })
}

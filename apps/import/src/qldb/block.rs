//! A block of QLDB's journal, with every hash recomputed that its export allows. Pure.
//!
//! ```text
//! revision     join(ion_hash(data), ion_hash(metadata))
//! entries      the tree of the revisions, ion_hash(transactionInfo), ion_hash(redactionInfo), and hashes of QLDB's own
//! block        join(the tree of the entries, the block before)
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use ion_rs::{Element, Sequence};
use quorate_client::{Hash, PutOptions};

use super::flaw::Flaw;
use super::hash::{Tree, join};
use super::json;
use crate::source::{Entry, Unit};

/// The form in which documents are stored.
#[derive(Debug, Clone, Copy)]
pub enum Values {
    /// Ion text, which is lossless.
    Ion,
    /// JSON, which drops annotations and the types that JSON lacks.
    Json,
}

/// Checks a block, and returns it with the id of its strand. An error says what does not hold.
pub(super) fn check(block: &Element, values: Values) -> Result<(String, Unit), Flaw> {
    let address = required(block, "blockAddress", Some)?;
    let number = required(address, "sequenceNo", |number| u64::try_from(number.as_i64()?).ok())?;
    let unit = unit(block, number, values).map_err(|flaw| Flaw::InBlock(number, Box::new(flaw)))?;
    Ok((required(address, "strandId", Element::as_text)?.to_owned(), unit))
}

fn unit(block: &Element, number: u64, values: Values) -> Result<Unit, Flaw> {
    let listed = required(block, "entriesHashList", |list| {
        list.as_sequence()?.elements().map(hash).collect::<Option<Vec<_>>>()
    })?;
    let mut tree = Tree::default();
    listed.iter().for_each(|entry| tree.push(*entry));
    let previous = field(block, "previousBlockHash").and_then(hash).flatten();
    let digest = required(block, "blockHash", |value| hash(value)?)?;
    if tree.root() != required(block, "entriesHash", hash)? || join(tree.root(), previous) != Some(digest) {
        return Err(Flaw::BlockHash);
    }
    for name in ["transactionInfo", "redactionInfo"] {
        if let Some(info) = field(block, name)
            && !listed.contains(&Some(ion_hash(info)?))
        {
            return Err(Flaw::FieldHash(name));
        }
    }
    let info = field(block, "transactionInfo");
    let documents =
        info.and_then(|info| field(info, "documents")?.as_struct()).into_iter().flat_map(|all| all.fields());
    let mut tables: BTreeMap<_, _> = documents.filter_map(|(id, table)| Some((id.text()?, table))).collect();
    let (mut tree, mut entries) = (Tree::default(), Vec::new());
    for revision in
        field(block, "revisions").and_then(Element::as_sequence).into_iter().flat_map(Sequence::elements)
    {
        let stated = required(revision, "hash", |value| hash(value)?)?;
        tree.push(Some(stated));
        // Of its own revisions QLDB exports only the hash.
        if ["metadata", "data", "dataHash"].iter().any(|name| field(revision, name).is_some()) {
            let id = required(required(revision, "metadata", Some)?, "id", Element::as_text)?;
            required(block, "transactionInfo", Some)?;
            let entry = entry(revision, stated, tables.remove(id), number, values);
            entries.push(entry.map_err(|flaw| Flaw::InDocument(id.to_owned(), Box::new(flaw)))?);
        }
    }
    if tree.root().is_some() && !listed.contains(&tree.root()) {
        return Err(Flaw::RevisionsHash);
    }
    entries.extend(tables.keys().map(|_| Entry::LeftOut("not_in_export")));
    Ok(Unit { number, digest, previous: previous.unwrap_or(Hash::ZERO), entries })
}

fn entry(
    revision: &Element,
    stated: Hash,
    table: Option<&Element>,
    block: u64,
    values: Values,
) -> Result<Entry, Flaw> {
    let (metadata, data) = (required(revision, "metadata", Some)?, field(revision, "data"));
    let data_hash = data.map(ion_hash).transpose()?.or_else(|| hash(field(revision, "dataHash")?)?);
    let metadata_hash = Some(ion_hash(metadata)?);
    let fits = |data_hash| join(data_hash, metadata_hash) == Some(stated);
    // Amazon does not say what a deletion has in the place of its data. None of these is the hash of a document.
    let nothing = || {
        [None, Some(quorate_core::hash::sha256(&[])), ion_hash(&Element::null(ion_rs::IonType::Null)).ok()]
    };
    if !data_hash.map_or_else(|| nothing().into_iter().any(fits), |hash| fits(Some(hash))) {
        return Err(Flaw::RevisionHash);
    }
    let text = |of, name| required(of, name, Element::as_text);
    let of_table = |name| table.map_or(Ok("_unknown"), |table| text(table, name));
    let key = format!("{}/{}", of_table("tableName")?, text(metadata, "id")?).into();
    let options = PutOptions::new()
        .attribute("qldb.block", block.to_string())
        .attribute("qldb.tx", text(metadata, "txId")?)
        .attribute("qldb.time", required(metadata, "txTime", Element::as_timestamp)?.to_string())
        .attribute("qldb.version", required(metadata, "version", Element::as_i64)?.to_string())
        .attribute("qldb.table_id", of_table("tableId")?)
        .attribute("qldb.hash", stated.to_base64());
    let (value, options) = match (data, data_hash, values) {
        (Some(data), _, Values::Ion) => (data.to_string().into(), options.content_type("application/ion")),
        (Some(data), _, Values::Json) => {
            (json::convert(data).into(), options.content_type("application/json"))
        }
        (None, Some(hash), _) => {
            (Bytes::new(), options.attribute("qldb.redacted_data_hash", hash.to_base64()))
        }
        (None, None, _) => return Ok(Entry::Delete { key, options }),
    };
    Ok(Entry::Put { key, value, options })
}

pub(super) fn field<'a>(of: &'a Element, name: &str) -> Option<&'a Element> {
    of.as_struct()?.get(name).filter(|value| !value.is_null())
}

fn required<'a, T>(
    of: &'a Element,
    name: &'static str,
    read: impl FnOnce(&'a Element) -> Option<T>,
) -> Result<T, Flaw> {
    field(of, name).and_then(read).ok_or(Flaw::MalformedField(name))
}

/// A hash, which may be empty.
fn hash(value: &Element) -> Option<Option<Hash>> {
    match value.as_blob()? {
        [] => Some(None),
        bytes => bytes.try_into().ok().map(Hash::new).map(Some),
    }
}

fn ion_hash(value: &Element) -> Result<Hash, Flaw> {
    ion_rs::ion_hash::sha256(value)
        .map(|hash| Hash::new(hash.into()))
        .map_err(|error| Flaw::Unhashable(error.to_string()))
}

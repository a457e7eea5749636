//! A block of QLDB's journal, with every hash recomputed that its export allows. Pure.
//!
//! ```text
//! revision     join(ion_hash(data), ion_hash(metadata))
//! entries      the tree of the revisions, ion_hash(transactionInfo), ion_hash(redactionInfo), and hashes of QLDB's own
//! block        join(the tree of the entries, the block before)
//! ```
//!
//! An export in JSON lacks the Ion types, so no `ion_hash` can be recomputed from it: only its stated hashes are checked
//! against each other.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ion_rs::{Element, Sequence};
use quorate_client::PutOptions;
use quorate_core::hash::{Hash, sha256};

use super::flaw::Flaw;
use super::json;
use crate::amendments::{BLOCK, TABLE_ID};
use crate::source::{Entry, Unit};

/// The form in which documents are stored.
#[derive(Debug, Clone, Copy)]
pub enum Values {
    /// Ion text, which is lossless.
    Ion,
    /// JSON, which drops annotations and the types that JSON lacks.
    Json,
}

/// Redacted revisions, each as the block that wrote it and the id of its document.
pub(super) type Redacted = BTreeSet<(u64, String)>;

/// How a block is read.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) values: Values,
    /// Whether the block was exported as JSON.
    pub(super) is_json: bool,
    /// The data of these revisions is left out, even if this block still has it.
    pub(super) redacted: &'a Redacted,
}

/// Checks a block, and returns it with the id of its strand. An error says what does not hold.
pub(super) fn check(block: &Element, reading: Reading<'_>) -> Result<(String, Unit), Flaw> {
    let address = required(block, "blockAddress", Some)?;
    let number = sequence_number(block).ok_or(Flaw::MalformedField("sequenceNo"))?;
    let unit = unit(block, number, reading).map_err(|flaw| Flaw::InBlock(number, Box::new(flaw)))?;
    Ok((required(address, "strandId", Element::as_text)?.to_owned(), unit))
}

fn unit(block: &Element, number: u64, reading: Reading<'_>) -> Result<Unit, Flaw> {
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
            && !reading.is_json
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
    for revision in list(block, "revisions") {
        let stated = required(revision, "hash", |value| hash(value)?)?;
        tree.push(Some(stated));
        // Of its own revisions QLDB exports only the hash.
        if ["metadata", "data", "dataHash"].iter().any(|name| field(revision, name).is_some()) {
            let id = required(required(revision, "metadata", Some)?, "id", Element::as_text)?;
            required(block, "transactionInfo", Some)?;
            let entry = entry(revision, stated, tables.remove(id), number, reading);
            entries.push(entry.map_err(|flaw| Flaw::InDocument(id.to_owned(), Box::new(flaw)))?);
        }
    }
    if tree.root().is_some() && !listed.contains(&tree.root()) {
        return Err(Flaw::RevisionsHash);
    }
    entries.extend(tables.keys().map(|_| Entry::LeftOut("not_in_export")));
    Ok(Unit { number, digest, previous: previous.unwrap_or(Hash::ZERO), entries })
}

fn check_revision(revision: &Element, metadata: &Element, stated: Hash) -> Result<(), Flaw> {
    let data_hash = field(revision, "data").map(ion_hash).transpose()?;
    let data_hash = data_hash.or_else(|| hash(field(revision, "dataHash")?)?);
    let metadata_hash = Some(ion_hash(metadata)?);
    let fits = |data_hash| join(data_hash, metadata_hash) == Some(stated);
    // Amazon does not say what a deletion has in the place of its data. None of these is the hash of a document.
    let nothing = || [None, Some(sha256(&[])), ion_hash(&Element::null(ion_rs::IonType::Null)).ok()];
    let holds = data_hash.map_or_else(|| nothing().into_iter().any(fits), |hash| fits(Some(hash)));
    if holds { Ok(()) } else { Err(Flaw::RevisionHash) }
}

fn entry(
    revision: &Element,
    stated: Hash,
    table: Option<&Element>,
    block: u64,
    reading: Reading<'_>,
) -> Result<Entry, Flaw> {
    let (metadata, data) = (required(revision, "metadata", Some)?, field(revision, "data"));
    let text = |of, name| required(of, name, Element::as_text);
    let time = if reading.is_json {
        text(metadata, "txTime")?.to_owned()
    } else {
        check_revision(revision, metadata, stated)?;
        required(metadata, "txTime", Element::as_timestamp)?.to_string()
    };
    let of_table = |name| table.map_or(Ok("_unknown"), |table| text(table, name));
    let id = text(metadata, "id")?;
    let key = format!("{}/{id}", of_table("tableName")?).into();
    let mut options = PutOptions::new()
        .attribute(BLOCK, block.to_string())
        .attribute("qldb.tx", text(metadata, "txId")?)
        .attribute("qldb.time", time)
        .attribute("qldb.version", required(metadata, "version", Element::as_i64)?.to_string())
        .attribute(TABLE_ID, of_table("tableId")?);
    if reading.is_json {
        options = options.attribute("qldb.unverified", "true");
    }
    if is_redacted(revision) || (data.is_some() && reading.redacted.contains(&(block, id.to_owned()))) {
        // QLDB's hashes have no salt, so either of them would confirm a guess of the redacted data.
        return Ok(Entry::Put {
            key,
            value: Bytes::new(),
            options: options.attribute("qldb.redacted", "true"),
        });
    }
    let options = options.attribute("qldb.hash", stated.to_base64());
    let (value, content_type) = match (data, reading.values) {
        (None, _) => return Ok(Entry::Delete { key, options }),
        (Some(data), Values::Ion) if !reading.is_json => (ion_text(data), "application/ion"),
        (Some(data), _) => (json::convert(data), "application/json"),
    };
    Ok(Entry::Put { key, value: value.into(), options: options.content_type(content_type) })
}

/// ion-rs leaves most control characters in strings and symbols unescaped, which Ion forbids and Amazon's other libraries
/// reject. It writes none outside quotes.
fn ion_text(data: &Element) -> String {
    let mut text = String::new();
    for character in data.to_string().chars() {
        match character {
            ..' ' => text.push_str(&format!("\\x{:02x}", u32::from(character))),
            _ => text.push(character),
        }
    }
    text
}

/// Whether QLDB has replaced the data of a revision with its hash.
pub(super) fn is_redacted(revision: &Element) -> bool {
    field(revision, "data").is_none() && field(revision, "dataHash").and_then(hash).flatten().is_some()
}

/// The number in the field `blockAddress`.
pub(super) fn sequence_number(of: &Element) -> Option<u64> {
    u64::try_from(field(field(of, "blockAddress")?, "sequenceNo")?.as_i64()?).ok()
}

/// The elements of a list that may be missing.
pub(super) fn list<'a>(of: &'a Element, name: &str) -> impl Iterator<Item = &'a Element> + use<'a> {
    field(of, name).and_then(Element::as_sequence).into_iter().flat_map(Sequence::elements)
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

/// A hash, which may be empty. JSON has it in base64.
fn hash(value: &Element) -> Option<Option<Hash>> {
    if let Some(text) = value.as_string() {
        return if text.is_empty() { Some(None) } else { Hash::from_base64(text).ok().map(Some) };
    }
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

/// QLDB's hash of two hashes, the smaller one first: they compare as signed bytes, from the last one. `None` is QLDB's empty
/// hash, which leaves the other one as it is.
pub(super) fn join(one: Option<Hash>, other: Option<Hash>) -> Option<Hash> {
    let (Some(a), Some(b)) = (one, other) else { return one.or(other) };
    let order = |hash: Hash| (*hash.as_bytes()).into_iter().rev().map(u8::cast_signed);
    let (first, second) = if order(a).lt(order(b)) { (a, b) } else { (b, a) };
    Some(sha256(&[first.as_bytes(), second.as_bytes()]))
}

/// A Merkle tree in which neighbours are joined, level by level. It keeps one hash for each level.
#[derive(Default)]
pub(super) struct Tree {
    /// The complete subtrees with their heights, highest first.
    peaks: Vec<(u32, Option<Hash>)>,
}

impl Tree {
    pub(super) fn push(&mut self, leaf: Option<Hash>) {
        let (mut height, mut hash) = (0, leaf);
        while let Some((_, left)) = self.peaks.pop_if(|peak| peak.0 == height) {
            (height, hash) = (height + 1, join(left, hash));
        }
        self.peaks.push((height, hash));
    }

    pub(super) fn root(&self) -> Option<Hash> {
        self.peaks.iter().rev().fold(None, |right, (_, left)| join(*left, right))
    }
}

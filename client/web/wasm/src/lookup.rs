//! Makes the verified reads that the rule of `quorate-notary` asks for, and keeps their results in [`Facts`].
//!
//! The script runs each pending read until it is complete, and then asks for the verdict again. A read that fails stays pending
//! and unchanged, so that another replica can continue it.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::entry::OpKind;
use quorate_core::position::Revision;
use quorate_notary::rule::{Content, Facts, Needs, ParsedFile, Write};
use quorate_notary::{Artifact, Identity, StoredFile};
use quorate_verifier::{Entry, HistoryEntry, KeyState};
use serde_json::Value;

use crate::exchange::{Exchange, Outcome, Stop};
use crate::reads::{self, Cursor};
use crate::shapes::object;

const KEYS_AT_ONCE: usize = 200;
/// The largest page that a node sends.
const PAGE: u32 = 1_000;

/// The reads for one decision.
#[derive(Default)]
pub(crate) struct Lookup {
    pub(crate) facts: Facts,
    /// The keys that were read. A verdict shows the record on which it is based.
    histories: BTreeMap<String, Vec<Write>>,
    /// The files that were read.
    pub(crate) files: Vec<StoredFile>,
    /// The script refers to a read by its position. Complete reads are `None`.
    reads: Vec<Option<Read>>,
}

/// A read, with what it has returned so far.
enum Read {
    Keys(Vec<String>),
    History { current: Entry, cursor: Cursor, newest_first: Vec<HistoryEntry> },
    Attestations { subject: String, cursor: Cursor, keys: Vec<Bytes> },
    File { file: StoredFile, parts: Vec<Bytes> },
}

/// Whether a read is complete, and the checkpoint of its last response.
type Progress = (bool, Value);

impl Lookup {
    /// Applies `rule` to the facts, or returns the positions of the reads that must be made first.
    pub(crate) fn conclude<T>(&mut self, rule: impl Fn(&Facts) -> Result<T, Needs>) -> Result<T, Value> {
        while self.reads.iter().all(Option::is_none) {
            match rule(&self.facts) {
                Ok(result) => return Ok(result),
                Err(needs) => self.plan(needs),
            }
        }
        Err((0..self.reads.len()).filter(|position| self.reads[*position].is_some()).collect())
    }

    /// All writes of a key that was read, oldest first.
    pub(crate) fn history(&self, key: &str) -> &[Write] {
        self.histories.get(key).map_or(&[], Vec::as_slice)
    }

    /// Reads one key with a receipt. The verdict is then based on the same state of that key.
    pub(crate) fn get(&mut self, exchange: &Exchange) -> Outcome<Value> {
        let (entry, result) = reads::get(exchange)?;
        self.add_current(entry);
        Ok(result)
    }

    /// Makes one call of a pending read.
    pub(crate) fn read(&mut self, exchange: &Exchange) -> Outcome<Value> {
        let position = usize::try_from(exchange.question.index).map_err(Stop::input)?;
        let pending = self.reads.get_mut(position).and_then(Option::take);
        let mut read = pending.ok_or_else(|| Stop::input("no such read is pending"))?;
        let progress = self.advance(exchange, &mut read);
        if !matches!(progress, Ok((true, _))) {
            self.reads[position] = Some(read);
        }
        progress.map(|(last, checkpoint)| object! {last: last, checkpoint: checkpoint})
    }

    fn plan(&mut self, Needs { mut keys, subjects, files, .. }: Needs) {
        // Until the retractions are known, the rule also asks for the key that `get` has read.
        keys.retain(|key| !self.histories.contains_key(key));
        for keys in Vec::from_iter(keys).chunks(KEYS_AT_ONCE) {
            self.reads.push(Some(Read::Keys(keys.to_vec())));
        }
        for subject in subjects {
            self.reads.push(Some(Read::Attestations {
                subject,
                cursor: Cursor::default(),
                keys: Vec::new(),
            }));
        }
        for file in files {
            if file.size == 0 {
                self.add_file(file, &[]);
            } else {
                self.reads.push(Some(Read::File { file, parts: Vec::new() }));
            }
        }
    }

    fn advance(&mut self, exchange: &Exchange, read: &mut Read) -> Outcome<Progress> {
        match read {
            Read::Keys(keys) => {
                let page = reads::get_many(exchange, keys)?;
                page.items.into_iter().for_each(|reading| self.add_current(reading.into()));
                Ok((true, page.checkpoint))
            }
            Read::History { current, cursor, newest_first } => {
                let page = reads::history(exchange, current.key.clone(), PAGE, cursor)?;
                let revision = current.written.map_or(Revision::FIRST, |written| written.revision);
                if newest_first.first().or(page.items.first()).is_none_or(|newest| newest.revision < revision)
                {
                    *cursor = Cursor::default();
                    return Err(Stop::stale("the history of a key ends before the write that was read"));
                }
                newest_first.extend(page.items);
                if page.last {
                    let has_value = current.state == KeyState::Present;
                    let writes = newest_first.iter().rev().filter(|write| write.revision <= revision);
                    let writes =
                        writes.map(|write| past_write(write, has_value && write.revision == revision));
                    self.add_history(&current.key, writes.collect());
                }
                Ok((page.last, page.checkpoint))
            }
            Read::Attestations { subject, cursor, keys } => {
                let page =
                    reads::scan(exchange, Facts::attestation_prefix(subject).as_bytes(), PAGE, cursor)?;
                keys.extend(page.items.into_iter().map(|reading| Entry::from(reading).key));
                if page.last {
                    self.facts.add_attestations(subject, keys.iter());
                }
                Ok((page.last, page.checkpoint))
            }
            Read::File { file, parts } => {
                let mut page = reads::get_many(exchange, file.keys().nth(parts.len()).as_slice())?;
                let part = page.items.pop().and_then(|reading| Entry::from(reading).value);
                let part = part.map(|part| part.value).filter(|part| part.len() <= StoredFile::PART_SIZE);
                let is_missing = part.is_none();
                parts.extend(part);
                let last = is_missing || parts.len() == file.keys().count();
                if last {
                    self.add_file(file.clone(), &parts.concat());
                }
                Ok((last, page.checkpoint))
            }
        }
    }

    /// Most keys were written at most once, so their current state is their whole history.
    fn add_current(&mut self, current: Entry) {
        match (current.written, &current.value) {
            (None, _) => self.add_history(&current.key, Vec::new()),
            (Some(written), Some(value)) if written.prev_index.is_none() => {
                let content = put(value, true);
                let write = Write { index: written.index, revision: written.revision, time: None, content };
                self.add_history(&current.key, vec![write]);
            }
            (Some(_), _) => {
                let read = Read::History { current, cursor: Cursor::default(), newest_first: Vec::new() };
                self.reads.push(Some(read));
            }
        }
    }

    fn add_history(&mut self, key: &[u8], history: Vec<Write>) {
        let key = String::from_utf8_lossy(key);
        self.histories.insert(key.to_string(), history.clone());
        self.facts.add_history(&key, history);
    }

    fn add_file(&mut self, file: StoredFile, bytes: &[u8]) {
        self.files.push(file.clone());
        self.facts.add_file(ParsedFile::new(file, bytes));
    }
}

fn put(value: &quorate_verifier::Value, is_current: bool) -> Content {
    Content::Put {
        value: value.value.clone(),
        is_amendment: value.is_amendment(),
        has_lapsed: !is_current && value.expires_at.is_some(),
    }
}

fn past_write(entry: &HistoryEntry, is_current: bool) -> Write {
    let content = match &entry.value {
        Some(value) => put(value, is_current),
        None if entry.kind == OpKind::Put => Content::Erased { at: entry.erased_at.unwrap_or(entry.index) },
        None => Content::Delete,
    };
    Write { index: entry.index, revision: entry.revision, time: entry.time, content }
}

/// The artifact that a question names.
pub(crate) fn artifact(identity: &str) -> Outcome<Artifact> {
    match Identity::parse(identity) {
        Some(Identity::Digest(digest)) => Ok(Artifact::from_hash(digest)),
        _ => Artifact::from_url(identity)
            .ok_or_else(|| Stop::input("this is not a package URL: expected pkg:TYPE/NAME@VERSION")),
    }
}

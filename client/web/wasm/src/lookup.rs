//! Makes the verified reads that the rule of `quorate-verdict` asks for, and keeps their results in [`Facts`].
//!
//! The script runs each pending read until it is complete, and then asks for the verdict again. A read that fails stays pending
//! and unchanged, so that another replica can continue it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::answer::{IncludedTransaction, KeyRange};
use quorate_core::authorship::Signer;
use quorate_core::entry::OpKind;
use quorate_core::hash::{Hash, sha256};
use quorate_core::mark::Mark;
use quorate_core::name::LedgerName;
use quorate_core::position::{LogIndex, Revision};
use quorate_core::system::login::LoginMeta;
use quorate_keys::registry::ATTESTATION;
use quorate_verdict::authorship::Author;
use quorate_verdict::gate::Writer;
use quorate_verdict::rule::{Content, Facts, Needs, ParsedFile, Profile, RecordScan, Write};
use quorate_verdict::{Artifact, GatePolicy, Identity, Review, StoredFile, Support};
use quorate_verifier::{Distrust, Entry, HistoryEntry, KeyState};
use serde_json::Value;

use crate::exchange::{Exchange, Outcome, Stop};
use crate::reads::{self, Cursor};
use crate::shapes::object;

const KEYS_AT_ONCE: usize = 200;
/// The largest page that a node sends.
const PAGE: u32 = 1_000;
/// The index of attestations is listed as a whole if it has fewer keys than this for each digest that would otherwise need a scan.
const KEYS_PER_SCAN: usize = 16;
/// Fewer digests than this are scanned one by one, which the script does concurrently.
const MIN_SUBJECTS_TO_LIST: usize = 8;

/// The reads for one decision.
#[derive(Default)]
pub(crate) struct Lookup {
    pub(crate) facts: Facts,
    /// The keys that were read. A verdict shows the record on which it is based.
    histories: BTreeMap<String, Vec<Write>>,
    /// The files that were read.
    pub(crate) files: Vec<StoredFile>,
    /// The keys of the whole index of attestations in ascending order, if it is small enough.
    index: Option<Vec<Bytes>>,
    /// The index of attestations is known to have at least this many keys.
    index_at_least: usize,
    search: Search,
    /// The writers of the approvals of the one artifact for which a policy asks.
    writers: Vec<(LogIndex, Writer)>,
    /// The script refers to a read by its position. Complete reads are `None`.
    reads: Vec<Option<Read>>,
}

/// The search for withdrawals without alias entries, in a ledger that is not indexed.
#[derive(Default)]
enum Search {
    #[default]
    NotStarted,
    Scanning(Vec<RecordScan>),
    /// The keys whose history can hold a withdrawal.
    Reading(Vec<Hash>),
    Ended,
}

/// A read, with what it has returned so far.
enum Read {
    Keys(Vec<String>),
    History { current: Entry, cursor: Cursor, newest_first: Vec<HistoryEntry> },
    Attestations { subject: String, cursor: Cursor, keys: Vec<Bytes> },
    Index { limit: usize, cursor: Cursor, keys: Vec<Bytes> },
    Records { scan: usize, cursor: Cursor },
    File { file: StoredFile, parts: Vec<Bytes> },
    Provenance(LogIndex),
    // If the signer is wanted, `signed` has the key of the record and the SHA-256 of its value.
    Writer { index: LogIndex, signed: Option<(String, Hash)> },
}

/// The positions of the reads that must be made first.
pub(crate) struct Pending(Vec<usize>);

/// Whether a read is complete, and the checkpoint of its last response.
type Progress = (bool, Value);

impl Lookup {
    /// Applies `rule` to the facts.
    pub(crate) fn conclude<T>(&mut self, rule: impl Fn(&Facts) -> Result<T, Needs>) -> Result<T, Pending> {
        loop {
            self.await_reads()?;
            match rule(&self.facts) {
                Ok(result) => return Ok(result),
                Err(needs) => self.plan(needs),
            }
        }
    }

    fn await_reads(&self) -> Result<(), Pending> {
        let pending: Vec<_> = (0..self.reads.len()).filter(|it| self.reads[*it].is_some()).collect();
        if pending.is_empty() { Ok(()) } else { Err(Pending(pending)) }
    }

    /// All facts about each artifact.
    pub(crate) fn examine(&mut self, artifacts: &[Artifact]) -> Result<Vec<Profile>, Pending> {
        // This reads the markers of an indexed ledger together with the records.
        self.conclude(|facts| facts.judge(artifacts))?;
        while !matches!(self.search, Search::Ended) && !self.conclude(Facts::is_indexed)? {
            self.continue_search()?;
        }
        self.conclude(|facts| facts.examine(artifacts))
    }

    /// Takes one step towards standing in for missing alias entries. If the ledger is too large, the evaluation refuses.
    fn continue_search(&mut self) -> Result<(), Pending> {
        self.search = match &mut self.search {
            Search::NotStarted => {
                let scans = RecordScan::all(RecordScan::LIMIT_FOR_VERDICTS);
                let read = |scan| Some(Read::Records { scan, cursor: Cursor::default() });
                self.reads.extend((0..scans.len()).map(read));
                Search::Scanning(scans.into())
            }
            Search::Scanning(scans) => {
                let found: Option<Vec<_>> = scans.drain(..).map(RecordScan::finish).collect();
                found.map_or(Search::Ended, |found| Search::Reading(found.concat()))
            }
            Search::Reading(keys) => {
                let keys = keys.clone();
                let withdrawn = self.conclude(|facts| facts.withdrawn(&keys))?;
                self.facts.index_in_memory(&withdrawn);
                Search::Ended
            }
            Search::Ended => Search::Ended,
        };
        Ok(())
    }

    /// The writers of an artifact's approvals, as far as the policy asks for them.
    pub(crate) fn support(&mut self, policy: &GatePolicy, review: &Review) -> Result<Support, Pending> {
        let needs_keys = policy.approvals.iter().any(|rule| !rule.keys.is_empty());
        let records = review.background.records.iter().filter(|_| !policy.approvals.is_empty());
        for record in records.filter(|record| self.writers.iter().all(|(index, _)| *index != record.index)) {
            let signed = needs_keys.then(|| (review.artifact.key(), record.value_sha256));
            self.reads.push(Some(Read::Writer { index: record.index, signed }));
        }
        self.await_reads()?;
        let mut support = Support::default();
        support.writers.extend(self.writers.iter().cloned());
        Ok(support)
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

    fn plan(&mut self, Needs { mut keys, subjects, files, transactions, .. }: Needs) {
        // Until the retractions are known, the rule also asks for the key that `get` has read.
        keys.retain(|key| !self.histories.contains_key(key));
        for keys in Vec::from_iter(keys).chunks(KEYS_AT_ONCE) {
            self.reads.push(Some(Read::Keys(keys.to_vec())));
        }
        self.plan_attestations(subjects);
        self.reads.extend(transactions.into_iter().map(|index| Some(Read::Provenance(index))));
        for file in files.into_keys() {
            if file.size == 0 {
                self.add_file(file, &[]);
            } else {
                self.reads.push(Some(Read::File { file, parts: Vec::new() }));
            }
        }
    }

    /// Every component of an SBOM is a subject, so one listing of the whole index often replaces many scans.
    fn plan_attestations(&mut self, subjects: BTreeSet<String>) {
        let limit = subjects.len() * KEYS_PER_SCAN;
        if let Some(index) = &self.index {
            for subject in subjects {
                let prefix = Facts::attestation_prefix(&subject);
                let rest = &index[index.partition_point(|key| **key < *prefix.as_bytes())..];
                self.facts.add_attestations(
                    &subject,
                    rest.iter().take_while(|key| key.starts_with(prefix.as_bytes())),
                );
            }
        } else if subjects.len() >= MIN_SUBJECTS_TO_LIST && limit > self.index_at_least.saturating_mul(2) {
            self.reads.push(Some(Read::Index { limit, cursor: Cursor::default(), keys: Vec::new() }));
        } else {
            let read =
                |subject| Some(Read::Attestations { subject, cursor: Cursor::default(), keys: Vec::new() });
            self.reads.extend(subjects.into_iter().map(read));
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
                let range = KeyRange::prefix(Facts::attestation_prefix(subject).as_bytes());
                let page = reads::scan(exchange, range, PAGE, cursor)?;
                keys.extend(page.items.into_iter().map(|reading| Entry::from(reading).key));
                if page.last {
                    self.facts.add_attestations(subject, keys.iter());
                }
                Ok((page.last, page.checkpoint))
            }
            Read::Index { limit, cursor, keys } => self.list_index(exchange, *limit, cursor, keys),
            Read::Records { scan, cursor } => self.scan_records(exchange, *scan, cursor),
            Read::Provenance(index) => {
                let read = reads::proven_transaction(exchange, *index, false)?;
                let included = read.proven.transaction(*index)?;
                let missing = Distrust::Missing { part: "the metadata of the transaction" };
                let unmarked = included.unmarked_authority().ok_or(missing)?;
                let author = included.meta().and_then(|meta| Author::read(meta, unmarked));
                self.facts.add_transaction(*index, author, unmarked);
                Ok((true, read.checkpoint))
            }
            Read::Writer { index, signed } => {
                let read = reads::proven_transaction(exchange, *index, signed.is_some())?;
                let writer = writer(read.proven.transaction(*index)?, &read.ledger, signed.as_ref())?;
                self.writers.push((*index, writer));
                Ok((true, read.checkpoint))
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

    fn list_index(
        &mut self,
        exchange: &Exchange,
        limit: usize,
        cursor: &mut Cursor,
        keys: &mut Vec<Bytes>,
    ) -> Outcome<Progress> {
        let page_size = u32::try_from(limit).unwrap_or(PAGE).min(PAGE);
        let page =
            reads::scan(exchange, KeyRange::prefix(ATTESTATION.prefix().as_bytes()), page_size, cursor)?;
        keys.extend(page.items.into_iter().map(|reading| Entry::from(reading).key));
        self.index = page.last.then(|| keys.clone());
        self.index_at_least = self.index_at_least.max(keys.len());
        Ok((page.last || keys.len() >= limit, page.checkpoint))
    }

    fn scan_records(
        &mut self,
        exchange: &Exchange,
        position: usize,
        cursor: &mut Cursor,
    ) -> Outcome<Progress> {
        let Search::Scanning(scans) = &mut self.search else {
            return Err(Stop::input("no such read is pending"));
        };
        let scan = &mut scans[position];
        let (first, end) = scan.range;
        let page = reads::scan(exchange, KeyRange::new(first.into(), Some(end.into()))?, PAGE, cursor)?;
        for entry in page.items.into_iter().map(Entry::from) {
            let is_only_write = entry.written.is_some_and(|written| written.prev_index.is_none());
            scan.add(&entry.key, entry.value.as_ref().map(|value| &*value.value), is_only_write);
        }
        Ok((page.last || scan.is_abandoned(), page.checkpoint))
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
        authority: value.mark().map(Mark::authority),
    }
}

fn past_write(entry: &HistoryEntry, is_current: bool) -> Write {
    let content = match &entry.value {
        Some(value) => put(value, is_current),
        None if entry.erased_in_trail => Content::ERASED_IN_TRAIL,
        None if entry.kind == OpKind::Put => Content::Erased { at: entry.erased_at.unwrap_or(entry.index) },
        None => Content::Delete,
    };
    Write { index: entry.index, revision: entry.revision, time: entry.time, content }
}

/// Logins only tell several approvers apart, and the package asks for one.
fn writer(
    transaction: &IncludedTransaction,
    ledger: &LedgerName,
    signed: Option<&(String, Hash)>,
) -> Outcome<Writer> {
    let mut signing_key = None;
    if let Some((key, value_sha256)) = signed {
        let signer = Signer::of(transaction, ledger).map_err(Stop::unverified)?;
        // That this transaction wrote the record is otherwise only the word of the nodes.
        let contents = transaction.operation_on(key.as_bytes()).and_then(|operation| operation.contents());
        let is_signed = contents.is_some_and(|contents| sha256(&[&contents.value]) == *value_sha256);
        signing_key =
            signer.filter(|_| is_signed).map(|signer| (signer.author().to_owned(), signer.key_id()));
    }
    // An author does not count if it is unknown whether it has other principals.
    let meta = transaction.meta().filter(|meta| LoginMeta::read(meta).is_some());
    let author = meta.zip(transaction.unmarked_authority()).and_then(|(meta, held)| Author::read(meta, held));
    Ok(Writer { author, signing_key, login: None })
}

/// The step that `Lookup` in `client/web/src/judge.ts` takes next.
pub(crate) fn reply(conclusion: Result<Value, Pending>) -> Value {
    match conclusion {
        Ok(found) => object! {found: found},
        Err(Pending(reads)) => object! {reads: reads},
    }
}

/// The artifact that a question names.
pub(crate) fn artifact(identity: &str) -> Outcome<Artifact> {
    match Identity::parse(identity) {
        Some(Identity::Digest(digest)) => Ok(Artifact::from_hash(digest)),
        _ => Artifact::from_url(identity)
            .ok_or_else(|| Stop::input("this is not a package URL: expected pkg:TYPE/NAME@VERSION")),
    }
}

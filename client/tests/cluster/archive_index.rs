//! An offline client reads an archive through its index, rebuilds a damaged one, and is not misled by a forged one.

use std::io::{self, Cursor};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_client::{
    ArchiveIndexWriter, ArchiveSource, ArchivedLog, Client, DroppedLedger, Error, IndexFile, LogEntry,
    LogIndex, Query, ReadOptions, check_archive_index,
};
use quorate_core::entry::Operation;
use quorate_core::hash::{leaf_hash, sha256};
use quorate_core::name::LedgerName;
use quorate_core::system::dropped::DropRecord;
use quorate_model::{Ledger, Op, put};
use quorate_proto::convert::EntryParts;

const KEYS: u32 = 600;
const PAGE: usize = 8_192;

fn key(number: u32) -> Vec<u8> {
    sha256(&[&number.to_be_bytes()]).as_bytes()[..4].to_vec()
}

/// Enough keys for several parts of the state tree. Key 0 has many revisions, and key 1 is erased.
fn ledger() -> Ledger {
    let mut ledger = Ledger::named(9, "default");
    for first in (0..KEYS).step_by(30) {
        let puts = (first + 1..=first + 30).map(|number| put(key(number), "one")).collect();
        ledger.next_block(&[puts, vec![put(key(0), first.to_string())]]);
    }
    ledger.next_block(&[vec![Op::Erase(key(1), 1), Op::Delete(key(2))]]);
    ledger
}

#[derive(Debug, Clone)]
struct Archive {
    entries: Arc<Vec<LogEntry>>,
    index: Option<Vec<u8>>,
    reads: Arc<AtomicUsize>,
}

impl ArchiveSource for Archive {
    fn location(&self, _: &DroppedLedger) -> String {
        "/archive".to_owned()
    }

    fn open(
        &self,
        _: &DroppedLedger,
    ) -> Result<Box<dyn ArchivedLog>, Box<dyn std::error::Error + Send + Sync>> {
        Ok(Box::new(self.clone()))
    }
}

impl ArchivedLog for Archive {
    fn entry(&self, index: LogIndex) -> io::Result<LogEntry> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        Ok(self.entries[usize::try_from(index.get()).unwrap()].clone())
    }

    fn index(&self) -> io::Result<Option<Box<dyn IndexFile>>> {
        Ok(self.index.clone().map(|bytes| Box::new(Cursor::new(bytes)) as _))
    }
}

fn archive(ledger: &Ledger) -> Archive {
    let mut writer = ArchiveIndexWriter::new(Vec::new(), Box::new(Cursor::new(Vec::new())));
    let entries = (0..).zip(&ledger.leaves).map(|(index, leaf)| {
        let mut entry =
            EntryParts { index: LogIndex::new(index), leaf: leaf.clone(), ..EntryParts::default() };
        if let Some(stored) = ledger.transactions.get(&index) {
            entry.operations = stored.operations.iter().map(Operation::encode).collect();
            entry.contents.clone_from(&stored.contents);
            entry.meta = Some(stored.meta.clone());
        }
        writer.push(leaf, &entry.operations).unwrap();
        entry.into()
    });
    let entries = Arc::new(entries.collect());
    Archive { entries, index: Some(writer.finish().unwrap()), reads: Arc::default() }
}

fn offline(ledger: &Ledger, archive: Archive) -> Client {
    let log = ledger.leaves.iter().map(|leaf| leaf_hash(leaf)).collect();
    let name = LedgerName::new("default").unwrap();
    let head =
        DropRecord::new(&name, &log, ledger.leaf_proof(ledger.last_index()), "/archive").validate().unwrap();
    Client::builder().policy(ledger.policy()).archives(archive).offline(head, ledger.note()).build().unwrap()
}

/// The results of reads that use every part of the index.
async fn everything(client: &Client, options: ReadOptions) -> Result<String, Error> {
    let ledger = client.ledger("default");
    let mut all = String::new();
    for options in [options, options.at(LogIndex::new(20))] {
        for read in ledger.get_many(&[0, 1, 2, 3, KEYS, KEYS + 1].map(key), options).await? {
            all += &format!("{:?}\n", (read.value, read.state, read.written));
        }
        let scan = ledger.scan(Query::Prefix(key(0)[..1].to_vec()), options).page_size(2);
        all += &format!("{:?}\n", scan.all().await?);
    }
    Ok(all + &format!("{:?}", ledger.history(key(0)).options(options).page_size(7).all().await?))
}

#[tokio::test]
async fn an_index_gives_what_the_ledger_holds_and_saves_reading_the_log() {
    let model = ledger();
    let archive = archive(&model);
    let client = offline(&model, archive.clone());
    let ledger = client.ledger("default");
    assert_eq!(ledger.get(key(77), ReadOptions::new()).await.unwrap().value.unwrap().value, "one");
    assert!(archive.reads.load(Ordering::Relaxed) <= 3);
    for at in 0..model.size() {
        let read = ledger.get(key(0), ReadOptions::new().at(LogIndex::new(at))).await.unwrap();
        assert_eq!(read.written.map(|it| it.index.get()), model.as_of(&key(0), at).map(|it| it.index));
    }
    let scan = ledger.scan(Query::everything(), ReadOptions::new()).with_absent().page_size(250);
    assert_eq!(scan.clone().all().await.unwrap().len(), model.state.len());
    assert_eq!(scan.reverse().all().await.unwrap().len(), model.state.len());
    let error = client.ledger("other").get("a", ReadOptions::new()).await.unwrap_err();
    assert!(error.to_string().contains("cannot be read offline"), "{error}");
}

#[tokio::test]
async fn a_missing_or_damaged_index_is_rebuilt() {
    let model = ledger();
    let good = archive(&model);
    let expected = everything(&offline(&model, good.clone()), ReadOptions::new()).await.unwrap();
    let index = good.index.clone().unwrap();
    let check =
        |index| check_archive_index(Box::new(Cursor::new(index)), model.head().root, model.state.root());
    check(index.clone()).unwrap();
    let flipped = (0..index.len()).step_by(PAGE * 2).map(|at| {
        let mut index = index.clone();
        index[at + 40] ^= 1;
        index
    });
    let others =
        [index[..index.len() - PAGE].to_vec(), Vec::new(), archive(&Ledger::with_story()).index.unwrap()];
    for index in flipped.chain(others).map(Some).chain([None]) {
        assert!(index.clone().is_none_or(|index| check(index).is_err()));
        let client = offline(&model, Archive { index, ..good.clone() });
        assert_eq!(everything(&client, ReadOptions::new()).await.unwrap(), expected);
    }
}

/// Replaces bytes in an index, and corrects the checksums.
fn forged(mut index: Vec<u8>, old: &[u8], new: &[u8]) -> Vec<u8> {
    let at = index.windows(old.len()).rposition(|bytes| bytes == old).unwrap();
    index[at..at + new.len()].copy_from_slice(new);
    for (number, page) in (0_u64..).zip(index.chunks_mut(PAGE)) {
        let (data, checksum) = page.split_at_mut(PAGE - 32);
        checksum.copy_from_slice(sha256(&[&number.to_be_bytes(), data]).as_bytes());
    }
    index
}

#[tokio::test]
async fn a_forged_index_misleads_not_even_an_unproven_read() {
    let model = ledger();
    let good = archive(&model);
    let options = ReadOptions::new().unverified();
    let expected = everything(&offline(&model, good.clone()), options).await.unwrap();
    let numbers =
        |numbers: &[u64]| numbers.iter().flat_map(|number| number.to_be_bytes()).collect::<Vec<u8>>();
    let of_key = |number| sha256(&[&key(number)]).as_bytes().to_vec();
    for (old, new, is_refused) in [
        // Revisions of key 0 are skipped, so that an older one appears to be current at log index 20.
        (numbers(&[17, 20, 23]), numbers(&[17, 23, 23]), true),
        // The erasure of key 1 is claimed for key 3, or not at all.
        (of_key(1), of_key(3), true),
        // Key 3 is hidden. That part of the tree no longer has its hash, so the index is rebuilt.
        (key(3), vec![!key(3)[0]], false),
    ] {
        let index = Some(forged(good.index.clone().unwrap(), &old, &new));
        match everything(&offline(&model, Archive { index, ..good.clone() }), options).await {
            Ok(result) => assert!(!is_refused && result == expected),
            Err(error) => {
                assert!(is_refused && error.to_string().contains("the archive at /archive"), "{error}")
            }
        }
    }
}

//! The log store: what it keeps through crashes, what it refuses, and that it behaves like a plain list.

mod cache;
mod crash;
mod damage;
mod floor;
mod format_1;
mod index;
mod model;
mod rules;
mod seal;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::mpsc,
    time::Duration,
};

use bytes::Bytes;
use futures::executor::block_on;
use tempfile::TempDir;

use super::{Identity, LogConfig, LogEntry, LogFault, LogId, LogStore, Payload, segment::synced};

const IDENTITY: Identity = Identity { cluster_id: *b"cluster of tests", node_id: 3 };

fn small() -> LogConfig {
    LogConfig { tail_bytes: 1 << 20, tail_entries: 8, segment_bytes: 2 << 10, ..LogConfig::default() }
}

/// The same with an index for every segment.
fn indexed() -> LogConfig {
    LogConfig { indexed_bytes: 0, ..small() }
}

fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

/// An entry whose content follows from its id.
fn entry(term: u64, index: u64) -> LogEntry {
    let payload = match index % 5 {
        0 => Payload::Blank,
        _ => Payload::Block(Bytes::from(
            format!("{term}/{index};").repeat(usize::try_from(index % 50).unwrap()),
        )),
    };
    LogEntry { id: id(term, index), payload }
}

fn entries(term: u64, range: std::ops::Range<u64>) -> Vec<LogEntry> {
    range.map(|index| entry(term, index)).collect()
}

fn create(dir: &TempDir) -> LogStore {
    let path = dir.path().join("log");
    LogStore::create(&path, IDENTITY).unwrap();
    open(&path).unwrap()
}

fn open(path: &Path) -> Result<LogStore, LogFault> {
    LogStore::open(path, IDENTITY, small())
}

/// Appends and waits until it is durable.
fn append(store: &LogStore, entries: Vec<LogEntry>) {
    let (done, waiting) = mpsc::channel();
    store.append(entries, Box::new(move || done.send(()).unwrap())).unwrap();
    waiting.recv_timeout(Duration::from_secs(10)).unwrap();
}

fn put(store: &LogStore, key: &str, value: &str) {
    let change = (key.as_bytes().to_vec(), Bytes::from(value.to_owned()));
    block_on(store.put_records(vec![change]));
}

/// The files of a store, by their paths within it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Files(BTreeMap<PathBuf, Vec<u8>>);

impl Files {
    /// As a crash at this moment would leave them, unsynced writes included. The floor is read first: what it promises
    /// was written to the segments before. Nothing may be purged meanwhile.
    fn of(dir: &Path) -> Self {
        let mut files = Self(BTreeMap::new());
        files.read(dir, Path::new("FLOOR"));
        files.read(dir, Path::new(""));
        files
    }

    fn read(&mut self, dir: &Path, name: &Path) {
        if let Ok(entries) = fs::read_dir(dir.join(name)) {
            entries.for_each(|entry| self.read(dir, &name.join(entry.unwrap().file_name())));
        } else if let Ok(bytes) = fs::read(dir.join(name)) {
            self.0.entry(name.to_owned()).or_insert(bytes);
        }
    }

    /// Without what was not synced.
    fn after_a_power_cut(dir: &Path) -> Self {
        let mut files = Self::of(dir);
        for name in files.segments() {
            files.bytes(&name).truncate(synced::length(&dir.join(&name)).try_into().unwrap());
        }
        files
    }

    /// The oldest first.
    fn segments(&self) -> Vec<PathBuf> {
        self.0.keys().filter(|name| name.starts_with("segments")).cloned().collect()
    }

    fn bytes(&mut self, name: impl AsRef<Path>) -> &mut Vec<u8> {
        self.0.get_mut(name.as_ref()).unwrap()
    }

    fn with(&self, name: impl AsRef<Path>, change: impl FnOnce(&mut Vec<u8>)) -> Self {
        let mut files = self.clone();
        change(files.bytes(name));
        files
    }

    fn without(&self, name: impl AsRef<Path>) -> Self {
        let mut files = self.clone();
        files.0.remove(name.as_ref()).unwrap();
        files
    }

    fn write(&self) -> TempDir {
        let dir = tempfile::tempdir().unwrap();
        for (name, bytes) in &self.0 {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        dir
    }

    /// Gives the directory too, which has to outlive the store.
    fn open(&self) -> Result<(TempDir, LogStore), LogFault> {
        self.open_with(small())
    }

    fn open_with(&self, config: LogConfig) -> Result<(TempDir, LogStore), LogFault> {
        let dir = self.write();
        LogStore::open(dir.path(), IDENTITY, config).map(|store| (dir, store))
    }
}

/// Why they are refused, which changes nothing.
#[track_caller]
fn refusal(files: &Files) -> LogFault {
    let dir = files.write();
    let fault = open(dir.path()).unwrap_err();
    assert!(fault.is_damage(), "{fault}");
    assert!(Files::of(dir.path()) == *files, "{fault}");
    fault
}

fn files(dir: &TempDir) -> Files {
    Files::of(&dir.path().join("log"))
}

fn all(store: &LogStore) -> Vec<LogEntry> {
    store.read(0, u64::MAX, usize::MAX).unwrap()
}

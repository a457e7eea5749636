//! Imports CSV files into an in-memory ledger, and reads what they wrote.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use quorate_client::{Client, Ledger, OpKind};
use quorate_core::failure::Kind;
use quorate_import::table::{self, Dialect, WriteMode};
use quorate_import::{Error, Event, Options, Report, Source, import};
use quorate_memory::MemoryCluster;
use tempfile::NamedTempFile;

/// A ledger, and the options of the next import into it.
pub(crate) struct Importer {
    pub(crate) cluster: MemoryCluster,
    pub(crate) ledger: Ledger,
    pub(crate) write: WriteMode,
    pub(crate) options: Options,
    client: Client,
    /// The warnings and hints of all imports.
    messages: Arc<Mutex<String>>,
}

impl Importer {
    pub(crate) fn new(write: WriteMode) -> Self {
        let cluster = MemoryCluster::new();
        let client = cluster.client();
        let ledger = client.ledger("default");
        Self { cluster, ledger, write, options: Options::default(), client, messages: Arc::default() }
    }

    /// Imports a table with the columns `id` and `result`. Spaces separate its rows.
    pub(crate) async fn run(&self, rows: &str) -> Result<Report, Error> {
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("id,result\n{}\n", rows.replace(' ', "\n"))).unwrap();
        let table = table::Options {
            file: file.path().to_owned(),
            key: vec!["id".to_owned()],
            pad: None,
            write: self.write,
            encoding: None,
        };
        let messages = Arc::clone(&self.messages);
        let observer = move |event: Event<'_>| {
            if let Event::Warning(message) | Event::Hint(message) = event {
                messages.lock().unwrap().push_str(message);
            }
        };
        import(&self.client, &self.ledger, Source::Csv(table, Dialect::default()), &self.options, observer)
            .await
    }

    /// How many rows were there already, and how many the import wrote.
    pub(crate) async fn counts(&self, rows: &str) -> [usize; 2] {
        let report = self.run(rows).await.unwrap();
        [report.counts.entries() - report.written, report.written]
    }

    pub(crate) fn has_reported(&self, words: &str) -> bool {
        self.messages.lock().unwrap().contains(words)
    }

    /// The values that were written to a key, oldest first. `None` stands for an erased one.
    pub(crate) async fn history(&self, key: impl AsRef<[u8]>) -> Vec<Option<String>> {
        let writes = self.ledger.history(key).oldest_first().all().await.unwrap();
        let puts = writes.into_iter().filter(|write| write.kind == OpKind::Put);
        puts.map(|put| put.value.map(|value| String::from_utf8(value.value.into()).unwrap())).collect()
    }
}

/// The value that a row is stored as.
pub(crate) fn stored(id: &str, result: &str) -> Option<String> {
    Some(format!(r#"{{"id":"{id}","result":"{result}"}}"#))
}

#[track_caller]
pub(crate) fn assert_refused(result: Result<impl Debug, Error>, expected: Kind, words: &str) {
    match result {
        Err(Error::Source { kind, message, .. }) if kind == expected && message.contains(words) => {}
        other => panic!("expected {expected:?} with {words:?}: {other:?}"),
    }
}

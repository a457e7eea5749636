//! The files that a client reloads, and what it says about them.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_client::ClientBuilder;
use quorate_client::files::write_atomically;
use tempfile::TempDir;

pub(crate) struct Files {
    directory: TempDir,
    warnings: Arc<Mutex<Vec<String>>>,
}

impl Files {
    pub(crate) fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap(), warnings: Arc::default() }
    }

    /// Replaces a file, and returns its path.
    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) -> PathBuf {
        let path = self.directory.path().join(name);
        write_atomically(&path, contents.as_ref()).unwrap();
        path
    }

    pub(crate) fn record_warnings(&self, builder: ClientBuilder) -> ClientBuilder {
        let warnings = Arc::clone(&self.warnings);
        builder.on_warning(move |warning| warnings.lock().unwrap().push(warning.to_owned()))
    }

    /// How many warnings contain these words.
    pub(crate) fn warnings(&self, words: &str) -> usize {
        self.warnings.lock().unwrap().iter().filter(|warning| warning.contains(words)).count()
    }
}

pub(crate) async fn until(what: &str, is_so: impl AsyncFn() -> bool) {
    let waiting = async {
        while !is_so().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), waiting).await.expect(what);
}

//! The ledger that a withdrawal is written to, and how a copy of it is searched within a time limit.

use std::path::PathBuf;
use std::time::Duration;

use quorate_client::files::FileError;
use quorate_client::{CheckpointOptions, Ledger};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::error::Error;
use crate::mirror::{Mirror, Target};
use crate::snapshot::Snapshot;

/// A ledger with more leaves cannot be copied in a few seconds.
const MAX_TEMPORARY_COPY: u64 = 20_000;

/// A ledger, and where the user may keep a copy of its artifacts.
#[derive(Debug, Clone)]
pub struct Destination {
    /// The ledger.
    pub ledger: Ledger,
    /// The SQLite file that the user has named for its copy.
    pub database: Option<PathBuf>,
    /// The directory of the default copies. One is used only if it exists.
    pub directory: Option<PathBuf>,
}

impl Destination {
    /// A ledger of the same cluster, which is read even if it begins a trail.
    pub(super) fn single(&self, name: &str) -> Ledger {
        self.ledger.client().ledger(name).single_ledger()
    }

    /// Updates the user's copy of a ledger if there is one, and otherwise copies the ledger to `scratch`. Returns `None` if it is too
    /// large for that.
    pub(super) async fn snapshot(&self, name: &str, scratch: PathBuf) -> Result<Option<Snapshot>, Error> {
        let ledger = self.single(name);
        let latest = ledger.checkpoint(CheckpointOptions::latest()).await?;
        let named = self.database.clone().filter(|_| name == self.ledger.name());
        let default = || match Target::in_directory(self.directory.as_ref()?, &latest.checkpoint().origin) {
            Target::Sqlite(file) if file.is_file() => Some(file),
            _ => None,
        };
        let file = match named.or_else(default) {
            Some(file) => file,
            None if latest.checkpoint().size.get() <= MAX_TEMPORARY_COPY => scratch,
            None => return Ok(None),
        };
        let mirror = Mirror::open_for_artifacts(&Target::Sqlite(file)).await?;
        Ok(Some(mirror.snapshot(&ledger, &|_, _| {}).await?))
    }
}

/// Runs `work` with the path of a temporary file, and returns `None` after `limit`. SQLite blocks its caller, so the work has a thread
/// of its own, which is abandoned if it does not stop. A copy survives that like any crash.
pub(super) async fn within<T: Send + 'static>(
    limit: Duration,
    work: impl AsyncFnOnce(PathBuf) -> Result<Option<T>, Error> + Send + 'static,
) -> Result<Option<T>, Error> {
    let directory = quorate_base::files::temporary_dir(&std::env::temp_dir())
        .map_err(FileError::io("create a directory in", &std::env::temp_dir()))?;
    let (scratch, runtime) = (directory.path().join("copy.sqlite"), Handle::current());
    let (mut sender, receiver) = oneshot::channel();
    let run = move || {
        let result = runtime.block_on(async {
            tokio::select! {
                biased;
                () = sender.closed() => Ok(None),
                result = work(scratch) => result,
            }
        });
        sender.send(result).ok();
    };
    std::thread::Builder::new()
        .spawn(run)
        .map_err(|error| Error::Settings(format!("cannot start a thread: {error}")))?;
    tokio::time::timeout(limit, receiver).await.ok().and_then(Result::ok).unwrap_or(Ok(None))
}

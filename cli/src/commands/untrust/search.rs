//! Searches a copy of a ledger within a time limit, and leaves no copy behind that the user has not asked for.

use std::path::PathBuf;
use std::time::Duration;

use quorate_client::CheckpointOptions;
use quorate_mirror::{Mirror, Snapshot, Target};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::copy::LocalCopy;
use crate::error::CliError;
use crate::session::Session;

/// A ledger with more leaves cannot be copied in a few seconds.
const MAX_TEMPORARY_COPY: u64 = 20_000;

/// Updates the user's copy if there is one, and otherwise copies the ledger to `scratch`. Returns `None` if it is too large for that.
pub(super) async fn snapshot(
    session: &Session,
    copy: &LocalCopy,
    scratch: PathBuf,
) -> Result<Option<Snapshot>, CliError> {
    let latest = session.ledger.checkpoint(CheckpointOptions::latest()).await?;
    let file = match copy.kept(&latest.checkpoint().origin) {
        Some(file) => file,
        None if latest.checkpoint().size.get() <= MAX_TEMPORARY_COPY => scratch,
        None => return Ok(None),
    };
    let mirror = Mirror::open_for_artifacts(&Target::Sqlite(file)).await?;
    Ok(Some(mirror.snapshot(&session.ledger, &|_, _| {}).await?))
}

/// Runs `work` with the path of a temporary file, and returns `None` after `limit`. SQLite blocks its caller, so the work has a thread
/// of its own, which is abandoned if it does not stop. A copy survives that like any crash.
pub(super) async fn within<T: Send + 'static>(
    limit: Duration,
    work: impl AsyncFnOnce(PathBuf) -> Result<Option<T>, CliError> + Send + 'static,
) -> Result<Option<T>, CliError> {
    let directory = quorate_base::files::temporary_dir(&std::env::temp_dir())
        .map_err(CliError::io("create a directory in", std::env::temp_dir()))?;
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
        .map_err(|error| CliError::other(format!("cannot start a thread: {error}")))?;
    tokio::time::timeout(limit, receiver).await.ok().and_then(Result::ok).unwrap_or(Ok(None))
}

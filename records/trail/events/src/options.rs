//! The settings for appending from a pipe or a file.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::{EventStream, PutOptions};
use tokio::sync::watch;

/// Receives a warning.
type Warn = Arc<dyn Fn(&str) + Send + Sync>;

/// The settings for any input.
#[derive(Clone)]
pub struct Options {
    pub stream: EventStream,
    /// Applies to every event.
    pub put: PutOptions,
    /// Whether a line that is too long becomes several events, instead of an error.
    pub split_long_lines: bool,
    /// How long a batch is retried while the cluster is unavailable.
    pub retry_for: Duration,
    /// When this becomes true, reading ends. What was read is still committed.
    pub stop: watch::Receiver<bool>,
    pub warn: Warn,
}

/// The settings for a file.
#[derive(Debug, Clone, Default)]
pub struct FileOptions {
    /// The log file. A name with `*`, `?` or `[` that no file has is a pattern for dated files.
    pub path: PathBuf,
    /// Whether to wait for more lines at the end of the file.
    pub follow: bool,
    /// The name under which the position is stored. The default is the absolute path.
    pub source: Option<String>,
    /// A glob pattern for rotated files that have unusual names or are in another directory.
    pub rotated: Option<String>,
    /// Whether to continue with a warning if lines may be missing.
    pub allow_gap: bool,
    /// Whether to ignore the stored position.
    pub from_start: bool,
    /// Applies without `follow`.
    pub unfinished_line: UnfinishedLine,
}

/// What happens to a last line that has no line ending, and does not get one within a second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum UnfinishedLine {
    /// It is held back if a process is known to have the file open for writing, and appended otherwise. Both cause a warning.
    #[default]
    Auto,
    /// It is left for a later call.
    Hold,
    Append,
}

impl Options {
    pub(crate) fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }
}

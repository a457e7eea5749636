//! Appends events from pipes, files and OpenTelemetry to a ledger, and reads them back.
//!
//! A thread reads the input and cuts it into `lines`. The `writer` collects them in batches and commits each `batch` exactly once and
//! in order. A batch from a `file` includes the `position` after it, so that a restart continues there. [`otlp`] only converts requests
//! to events; the gateway commits them.

mod append;
mod batch;
mod error;
mod file;
mod lines;
mod options;
pub mod otlp;
mod position;
mod read;
mod sink;
mod writer;

pub use append::append_pipe;
pub use error::Error;
pub use file::append_file;
#[cfg(feature = "fuzzing")]
pub use file::fuzz_follower_state;
pub use lines::{LineError, MAX_EVENT_BYTES};
pub use options::{FileOptions, Options, UnfinishedLine};
pub use read::{Event, Reader, Start};
pub use writer::Summary;

//! Presents the progress, notices and records of `quorate-notary`.

use std::sync::{Mutex, MutexGuard, PoisonError};

use indicatif::ProgressBar;
use quorate_notary::{Notice, Observer, Stage, Status};
use serde::Serialize;

use super::{Output, text};

/// A library's report, and how long the command took, which includes hashing.
#[derive(Debug, Serialize)]
pub(crate) struct Timed<R> {
    #[serde(flatten)]
    pub(crate) report: R,
    pub(crate) seconds: String,
}

/// Shows progress bars and notices on stderr.
pub(crate) struct Reporter {
    output: Output,
    bar: Mutex<ProgressBar>,
}

impl Reporter {
    pub(crate) fn new(output: Output) -> Self {
        Self { output, bar: Mutex::new(ProgressBar::hidden()) }
    }

    fn bar(&self) -> MutexGuard<'_, ProgressBar> {
        self.bar.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for Reporter {
    fn start(&self, stage: Stage, total: usize) {
        let label = match stage {
            Stage::Hashing => "hashing",
            Stage::Reading => "reading",
            Stage::Writing(Status::Trusted) => "notarizing",
            Stage::Writing(_) => "recording",
        };
        *self.bar() = self.output.progress_bar(label, total);
    }

    fn advance(&self, count: usize) {
        self.bar().inc(count as u64);
    }

    fn finish(&self) {
        self.bar().finish_and_clear();
    }

    fn notice(&self, notice: &Notice) {
        if notice.is_warning() {
            self.output.warn(&notice.to_string())
        } else {
            self.output.hint(&notice.to_string())
        }
    }
}

/// The author, and what that rests on, for people.
pub(crate) fn author(author: Option<&str>, signed_by: Option<&str>) -> String {
    let author = author.map_or_else(|| "not shown".to_owned(), text::line);
    match signed_by {
        Some(key) => format!("{author} (signed with the key {key})"),
        None => format!("{author} (unverified, reported by the leader)"),
    }
}

/// What follows the [`author`] of a transaction.
pub(crate) const fn declaration(is_declared_unsigned: bool) -> &'static str {
    if is_declared_unsigned { ", declared unsigned" } else { "" }
}

//! Progress reports.

/// Something that happened during an import. Stages do not overlap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event<'a> {
    /// A stage has started.
    Started {
        /// `checking` while a file is validated; `transactions`, `blocks` or `rows` while these are written.
        stage: &'static str,
        /// The position at which the stage ends.
        total: u64,
    },
    /// The current stage has reached this position.
    Reached(u64),
    /// The current stage has ended, successfully or not.
    Finished,
    /// The import continues, but its result may not be what the user expects.
    Warning(&'a str),
    /// The source could be verified more strictly.
    Hint(&'a str),
}

pub(crate) type Observer<'a> = &'a (dyn Fn(Event<'_>) + Sync);

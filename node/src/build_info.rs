//! The commit that the running program was built from.
//!
//! The program sets it at startup. If this crate knew it at compile time, every commit would compile the node again.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Sets the commit that the status reports. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// Empty if the commit is unknown.
pub(crate) fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or_default()
}

//! The record that an emergency override leaves on the machine where it was used.

use std::io::Write as _;
use std::path::Path;

use quorate_base::time::clock;
use quorate_base::time::rfc3339;
use quorate_client::files::{FileError, create_directory};
use quorate_verdict::gate::Decision;
use serde_json::json;

/// The name of the log in its directory.
pub const LOG: &str = "break-glass.jsonl";

/// Who runs this process, as its environment claims.
pub fn user() -> Option<String> {
    ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(|name| std::env::var(name).ok())
}

/// Appends one line to the log, and flushes it. The caller must not let the artifacts pass if this fails.
pub fn record(
    directory: &Path,
    reason: &str,
    ledger: &str,
    overridden: &[&Decision],
) -> Result<(), FileError> {
    let artifacts = overridden.iter().map(
        |it| json!({"name": it.name, "sha256": it.sha256.map(|it| it.to_string()), "refusals": it.refusals}),
    );
    let line = json!({
        "time": rfc3339(clock::now()),
        "user": user(),
        "reason": reason,
        "ledger": ledger,
        "artifacts": artifacts.collect::<Vec<_>>(),
    });
    create_directory(directory)?;
    let path = directory.join(LOG);
    let append = || {
        let mut file =
            quorate_base::files::options(quorate_base::files::Readers::Owner).append(true).open(&path)?;
        file.write_all(format!("{line}\n").as_bytes())?;
        file.sync_all()?;
        quorate_base::files::sync_parent(&path)
    };
    append().map_err(FileError::io("append to", &path))
}

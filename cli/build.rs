//! Finds the commit that the program is built from, for `--version` and `quorate status`.

use std::{env, path::Path, process::Command};

/// `git archive` replaces this text with the commit, so that a source archive knows it too (.gitattributes).
const ARCHIVED_COMMIT: &str = "$Format:%H$";
const COMMIT_DIGITS: usize = 10;

fn main() {
    println!("cargo:rerun-if-changed=Cargo.toml");
    let archived = (!ARCHIVED_COMMIT.starts_with('$')).then(|| ARCHIVED_COMMIT.to_owned());
    let mut commit = archived.or_else(checked_out_commit).unwrap_or_default();
    commit.truncate(COMMIT_DIGITS);
    let version = env::var("CARGO_PKG_VERSION").unwrap_or_default();
    let shown = if commit.is_empty() { "unknown commit" } else { &commit };
    println!("cargo:rustc-env=QUORATE_BUILD_COMMIT={commit}");
    println!("cargo:rustc-env=QUORATE_BUILD_VERSION={version} ({shown})");
}

fn checked_out_commit() -> Option<String> {
    // A copy of the source may lie inside an unrelated repository.
    git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;
    for name in ["HEAD", "refs/heads", "reftable"] {
        // Cargo would take a missing path for one that has changed, at every build.
        if let Some(path) = git(&["rev-parse", "--git-path", name]).filter(|path| Path::new(path).exists()) {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--verify", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output =
        Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim_end().to_owned())
}

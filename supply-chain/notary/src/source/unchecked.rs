//! Directory entries that a check of the directory's files says nothing about.
//!
//! Links are never followed, because they can lead anywhere. A link to something that is checked anyway, such as `libz.so` beside
//! `libz.so.1`, needs no check of its own. Any other link could have replaced a trusted file.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

/// A directory entry whose contents were not hashed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unchecked {
    /// The path as it was found.
    pub path: PathBuf,
    /// An explanation for users. It can quote the target of a link, so escape it before displaying it.
    pub reason: String,
}

/// Returns the special files, and the links whose targets are not among the `checked` files and directories.
pub(super) fn uncovered<'a>(
    links: &[PathBuf],
    special: &[PathBuf],
    checked: impl Iterator<Item = &'a PathBuf>,
) -> Vec<Unchecked> {
    let mut unchecked = Vec::new();
    if !links.is_empty() {
        let checked: BTreeSet<PathBuf> = checked.filter_map(|path| fs::canonicalize(path).ok()).collect();
        for link in links {
            let reason = match fs::canonicalize(link) {
                Ok(target) if checked.contains(&target) => continue,
                Ok(target) => format!("a symbolic link to {}, which was not checked", target.display()),
                Err(error) => format!("a symbolic link that cannot be resolved: {error}"),
            };
            unchecked.push(Unchecked { path: link.clone(), reason });
        }
    }
    let reason = "a socket, a pipe or a device, which has no bytes to hash";
    unchecked.extend(special.iter().map(|path| Unchecked { path: path.clone(), reason: reason.to_owned() }));
    unchecked
}

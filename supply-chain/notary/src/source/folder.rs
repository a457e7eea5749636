//! A folder as one artifact.
//!
//! Contract: its digest is the SHA-256 of `quorate folder v1\n` and, for each file and link below it in the order of their
//! paths' bytes,
//!
//! ```text
//! <f: file | x: file that its owner may execute | l: link> <hex SHA-256 of the bytes, or of the link's target> <path>\0
//! ```
//!
//! Like git, it leaves out what copying changes: times, owners, other permissions, empty folders, the folder's own name.
//! The digests of its files and the packages among them are its aliases, so it fails if one of them is untrusted.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use quorate_client::files::FileError;
use quorate_core::hash::{Hash, sha256};
use quorate_verdict::{Artifact, Identity, Kind};
use sha2::{Digest as _, Sha256};

use super::digest;
use crate::error::{Error, SourceError};

/// The folder `root` with these paths below it, none of which is a folder.
pub(super) fn artifact(root: &Path, mut paths: Vec<PathBuf>) -> Result<Artifact, Error> {
    if paths.is_empty() {
        return Err(SourceError::EmptyDirectory(root.to_owned()).into());
    }
    paths.sort_by(|one, other| one.as_os_str().cmp(other.as_os_str()));
    let (mut hasher, mut size) = (Sha256::new_with_prefix("quorate folder v1\n"), 0);
    let mut files = BTreeSet::new();
    for path in &paths {
        let (letter, Artifact { sha256: hash, size: len, aliases, .. }) = entry(path)?;
        hasher.update(format!("{letter} {hash} "));
        hasher.update(path.strip_prefix(root).unwrap_or(path).as_os_str().as_bytes());
        hasher.update([0]);
        size += len;
        files.extend((letter != 'l').then_some(Identity::Digest(hash)));
        files.extend(aliases);
    }
    Ok(Artifact {
        manifests: Vec::new(),
        name: format!("dir://{}", root.display()),
        kind: Kind::Folder,
        size,
        sha256: Hash::new(hasher.finalize().into()),
        aliases: files.into_iter().collect(),
        metadata: [("folder.files".to_owned(), paths.len().to_string())].into(),
    })
}

fn entry(path: &Path) -> Result<(char, Artifact), Error> {
    let metadata = fs::symlink_metadata(path).map_err(FileError::io("read", path))?;
    if metadata.is_symlink() {
        let target = fs::read_link(path).map_err(FileError::io("read", path))?;
        return Ok(('l', Artifact::from_hash(sha256(&[target.as_os_str().as_bytes()]))));
    }
    if !metadata.is_file() {
        return Err(SourceError::SpecialFileInDirectory(path.to_owned()).into());
    }
    Ok((if metadata.permissions().mode() & 0o100 == 0 { 'f' } else { 'x' }, digest::file(path)?))
}

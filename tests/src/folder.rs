//! Compares and copies folders, and makes the folder of a node look as if a later release had written it.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use quorate_core::hash::{Hash, sha256};

/// Every file below a folder with the hash of its bytes, and every folder, by relative path.
///
/// # Errors
/// What the file system says.
pub fn contents(folder: &Path) -> io::Result<BTreeMap<PathBuf, Option<Hash>>> {
    let mut found = BTreeMap::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(below) = folders.pop() {
        for entry in fs::read_dir(folder.join(&below))? {
            let entry = entry?;
            let name = below.join(entry.file_name());
            if entry.file_type()?.is_dir() {
                folders.push(name.clone());
                found.insert(name, None);
            } else {
                let hash = sha256(&[&fs::read(entry.path())?]);
                found.insert(name, Some(hash));
            }
        }
    }
    Ok(found)
}

/// Copies a folder with everything below it, and keeps the modes.
///
/// # Errors
/// What the file system says.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Raises the format version of the state in the folder of a node.
///
/// # Panics
/// If the file is missing, or has another version than expected.
pub fn make_state_newer(folder: &Path) {
    let file = folder.join("data/state/IDENTITY");
    let text = fs::read_to_string(&file).expect("the identity of a state");
    assert!(text.starts_with("quorate-state 2\n"), "{text}");
    let text = text.replace("quorate-state 2\n", "quorate-state 3\n");
    let facts = text.split_inclusive('\n').take(3).collect::<String>();
    let hash = sha256(&[facts.as_bytes()]);
    fs::write(file, format!("{facts}sha256 {hash}\n")).expect("a file");
}

/// Raises the format version of the log. The file is a Protocol Buffers message, whose first field is the version, and its hash.
///
/// # Panics
/// If the file is missing, or has another version than expected.
pub fn make_log_newer(folder: &Path) {
    let file = folder.join("data/log/IDENTITY");
    let mut bytes = fs::read(&file).expect("the identity of a log");
    bytes.truncate(bytes.len() - 32);
    assert_eq!(bytes[..2], [8, 2], "the first field is the format");
    bytes[1] = 3;
    let hash = sha256(&[&bytes]);
    bytes.extend_from_slice(hash.as_bytes());
    fs::write(file, bytes).expect("a file");
}

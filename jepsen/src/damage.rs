//! What a failing disk does to one file of a node that does not run.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use rand::{RngExt as _, SeedableRng as _, seq::IndexedRandom as _};
use rand_chacha::ChaCha8Rng;

const SECTOR: usize = 512;

/// Damages one file below a folder, and says how.
///
/// # Errors
/// What the file system says.
pub fn damage(folder: &Path, seed: u64) -> io::Result<String> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let files = files(folder)?;
    let file = files.choose(&mut random).ok_or_else(|| io::Error::other("there is no file to damage"))?;
    let name = file.strip_prefix(folder).unwrap_or(file).display();
    let mut bytes = fs::read(file)?;
    let at = random.random_range(0..bytes.len());
    let how = match random.random_range(0..4) {
        0 => return fs::remove_file(file).map(|()| format!("{name} is removed")),
        1 => {
            bytes.truncate(at);
            "is cut off"
        }
        2 => {
            bytes[at] ^= 1 << random.random_range(0..8);
            "has a flipped bit"
        }
        _ => {
            let end = bytes.len().min((at + 1).next_multiple_of(SECTOR));
            random.fill(&mut bytes[at - at % SECTOR..end]);
            "has a bad sector"
        }
    };
    // In place, so that the snapshot, which links the same files, has it too.
    fs::write(file, bytes).map(|()| format!("{name} {how} at byte {at}"))
}

/// The files that have contents, but for RocksDB's notes to people, which no node reads.
fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let is_note =
            ["LOG", "OPTIONS"].iter().any(|note| entry.file_name().to_string_lossy().starts_with(note));
        match entry.metadata()? {
            metadata if metadata.is_dir() => found.extend(files(&entry.path())?),
            metadata if metadata.len() > 0 && !is_note => found.push(entry.path()),
            _ => {}
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_seed_changes_one_file_that_a_node_reads() {
        for seed in 0..40 {
            let folder = tempfile::tempdir().unwrap();
            fs::create_dir(folder.path().join("db")).unwrap();
            let names = ["FLOOR", "db/1.sst", "db/LOG"];
            names.iter().for_each(|name| fs::write(folder.path().join(name), [7; 1_300]).unwrap());
            let said = damage(folder.path(), seed).unwrap();
            let is_changed = |name: &&str| fs::read(folder.path().join(name)).ok() != Some(vec![7; 1_300]);
            let changed: Vec<&str> = names.into_iter().filter(is_changed).collect();
            assert!(matches!(changed[..], [name] if name != "db/LOG" && said.starts_with(name)), "{said}");
        }
    }
}

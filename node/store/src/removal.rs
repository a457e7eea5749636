//! Removes large files without holding up the syncs of the log.
//!
//! A file system that discards what is freed (`mount -o discard`) keeps the disk busy for that, and a node lets go of a gigabyte at
//! once when it replaces its snapshot. So a file loses its name at once, but stays open, and a thread cuts it shorter step by step.
//! RocksDB's `DeleteScheduler` does likewise.
//!
//! Contract: a file that has another name is never cut. Whoever still reads one that has none may find it shorter. Its space is free
//! some seconds later, or when the process ends.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
    sync::{
        LazyLock,
        mpsc::{SyncSender, sync_channel},
    },
    thread,
    time::Duration,
};

use quorate_runtime::host;

/// What is freed at once, and the pause after it.
const STEP_BYTES: u64 = 2 << 20;
const PAUSE: Duration = Duration::from_millis(10);
/// If more is waiting than so many steps would free, they get larger: the thread must keep up with any rate of writing.
const MOST_STEPS: u64 = 500;
/// Files that may wait, each with a descriptor. Further ones are freed at once, as all are if the thread could not be started.
const MOST_FILES: usize = 256;

static NAMELESS: LazyLock<SyncSender<File>> = LazyLock::new(|| {
    let (queue, waiting) = sync_channel(MOST_FILES);
    let free = move || {
        while let Ok(first) = waiting.recv() {
            let files = [first].into_iter().chain(waiting.try_iter()).take(MOST_FILES);
            cut_away(files.collect(), || thread::sleep(PAUSE));
        }
    };
    thread::Builder::new().name("free-space".to_owned()).spawn(free).ok();
    queue
});

/// What is left of a file that was removed. If this is dropped, its space is freed at once.
#[must_use]
pub(crate) struct Removed(Option<File>);

impl Removed {
    /// **If we crash** before its directory is synced, the file may come back shorter.
    pub(crate) fn free(self) {
        if let Some(file) = self.0 {
            NAMELESS.try_send(file).ok();
        }
    }
}

/// As [`fs::remove_file`].
pub(crate) fn remove_file(path: &Path) -> io::Result<Removed> {
    let is_large_and_alone = |found: fs::Metadata| found.len() > STEP_BYTES && found.nlink() == 1;
    // A simulation has one thread.
    let is_worth_it = !host::is_simulated() && fs::symlink_metadata(path).is_ok_and(is_large_and_alone);
    let file = is_worth_it.then(|| File::options().write(true).open(path).ok()).flatten();
    fs::remove_file(path)?;
    // Somebody may have linked it meanwhile. Without a name, nobody can.
    Ok(Removed(file.filter(|file| file.metadata().is_ok_and(|found| found.nlink() == 0))))
}

/// As [`fs::remove_dir_all`], which also deals with whatever is no plain file in `dir` or fails to go.
pub fn remove_dir_all(dir: &Path) -> io::Result<()> {
    if fs::symlink_metadata(dir)?.is_dir() {
        for entry in fs::read_dir(dir)? {
            remove_file(&entry?.path()).map(Removed::free).ok();
        }
    }
    fs::remove_dir_all(dir)
}

/// After an error, closing the file frees the rest of it.
fn cut_away(files: Vec<File>, mut pause: impl FnMut()) {
    let length = |file: &File| file.metadata().map_or(0, |found| found.len());
    let step = (files.iter().map(length).sum::<u64>() / MOST_STEPS).max(STEP_BYTES);
    for file in files {
        let mut left = length(&file);
        while left > 0 && file.set_len(left.saturating_sub(step)).is_ok() {
            left = left.saturating_sub(step);
            pause();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn wait_until_cut(file: &File) {
        let mut lengths = (0..6_000).inspect(|_| thread::sleep(PAUSE)).map(|_| length(file));
        assert!(lengths.any(|length| length == 0), "it is never cut");
    }

    /// Without blocks, so it may be of any length.
    fn sparse(path: &Path, bytes: u64) -> File {
        let file = File::create(path).unwrap();
        file.set_len(bytes).unwrap();
        file
    }

    fn length(file: &File) -> u64 {
        file.metadata().unwrap().len()
    }

    /// What is left of some files together at each pause.
    fn steps(lengths: &[u64]) -> Vec<u64> {
        let dir = tempfile::tempdir().unwrap();
        let make = |(number, bytes): (usize, &u64)| sparse(&dir.path().join(number.to_string()), *bytes);
        let files: Vec<_> = lengths.iter().enumerate().map(make).collect();
        let mut left = Vec::new();
        let copies = files.iter().map(|file| file.try_clone().unwrap()).collect();
        cut_away(copies, || left.push(files.iter().map(length).sum()));
        left
    }

    #[test]
    fn space_is_freed_in_small_steps_unless_they_would_be_too_many() {
        assert_eq!(steps(&[5 << 20, 3 << 20]), [6 << 20, 4 << 20, 3 << 20, 1 << 20, 0]);
        let left = steps(&[MOST_STEPS * (8 << 20)]);
        assert_eq!((left.len() as u64, left.last()), (MOST_STEPS, Some(&0)));
    }

    #[test]
    fn only_a_file_without_another_name_is_cut() {
        let root = tempfile::tempdir().unwrap();
        let [dir, other, pointer] = ["dir", "other", "pointer"].map(|name| root.path().join(name));
        fs::create_dir_all(dir.join("inner")).unwrap();
        fs::create_dir(&other).unwrap();
        let [linked, pointed_to] =
            ["linked", "pointed-to"].map(|name| sparse(&other.join(name), 2 * STEP_BYTES));
        fs::hard_link(other.join("linked"), dir.join("linked")).unwrap();
        std::os::unix::fs::symlink(other.join("pointed-to"), dir.join("pointed-to")).unwrap();
        std::os::unix::fs::symlink(&other, &pointer).unwrap();
        let first = sparse(&dir.join("alone"), 2 * STEP_BYTES);
        remove_dir_all(&dir).unwrap();
        remove_dir_all(&pointer).unwrap();
        assert!(!dir.exists() && !pointer.exists());

        // Files are cut in turn, so all before this one are done when it is.
        let last = sparse(&root.path().join("last"), 2 * STEP_BYTES);
        remove_file(&root.path().join("last")).unwrap().free();
        wait_until_cut(&last);
        assert_eq!([&first, &linked, &pointed_to].map(length), [0, 2 * STEP_BYTES, 2 * STEP_BYTES]);
    }
}

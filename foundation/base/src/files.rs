//! Creates files and directories, durably and privately.
//!
//! Everything outside a node's data directory is created here, which `tests/tests/house.rs` enforces. Each caller states who may
//! read the result, and the mode applies from the moment of creation. Unless a function says otherwise, the contents and the name
//! are on disk when it returns, and a crash leaves either the old file or the new one.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

pub use tempfile::TempDir;
use tempfile::{Builder, NamedTempFile};

/// Who may read a file or enter a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    /// Only its owner, whatever the umask is.
    Owner,
    /// Whoever the umask allows. This is only for the files that `docs/security.md` lists as published.
    Everyone,
}

impl Readers {
    const fn mode(self, widest: u32) -> u32 {
        match self {
            Self::Owner => widest & 0o700,
            Self::Everyone => widest,
        }
    }
}

/// Creates a directory and its missing parents. One that exists keeps its mode.
pub fn create_dir(path: &Path, readers: Readers) -> io::Result<()> {
    let missing: Vec<_> =
        path.ancestors().take_while(|it| !it.as_os_str().is_empty() && !it.exists()).collect();
    DirBuilder::new().recursive(true).mode(readers.mode(0o777)).create(path)?;
    missing.into_iter().try_for_each(sync_parent)
}

/// Closes an existing file or directory to users outside its group.
pub fn hide(path: &Path) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(path.metadata()?.mode() & !0o007))
}

/// Creates a private directory in `parent`, which is removed when the result is dropped.
pub fn temporary_dir(parent: &Path) -> io::Result<TempDir> {
    Builder::new().permissions(Permissions::from_mode(Readers::Owner.mode(0o777))).tempdir_in(parent)
}

/// The options that open a file for writing, and create it if it is missing. This is for locks, logs, and the files of a directory
/// that is synced as a whole: nothing is synced here.
pub fn options(readers: Readers) -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(readers.mode(0o666));
    options
}

/// Writes a file, and replaces the one that has this name.
pub fn replace(path: &Path, bytes: &[u8], readers: Readers) -> io::Result<()> {
    Draft::new(path, readers)?.with(bytes)?.replace()
}

/// Writes a file, and fails if one has this name.
pub fn create(path: &Path, bytes: &[u8], readers: Readers) -> io::Result<()> {
    Draft::new(path, readers)?.with(bytes)?.create()
}

/// Renames a file or a directory whose contents are already on disk.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_parent(to)
}

/// Makes the name of a file or a directory durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    sync(parent(path))
}

/// Makes the contents of a file, or the entries of a directory, durable.
pub fn sync(path: &Path) -> io::Result<()> {
    use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
    match File::open(path).and_then(|file| file.sync_all()) {
        // A read-only file system has nothing to sync, and some network file systems cannot sync a directory.
        Err(error) if matches!(error.kind(), ReadOnlyFilesystem | InvalidInput) => Ok(()),
        // A drop box accepts files, but cannot be opened.
        Err(error) if error.kind() == PermissionDenied && path.is_dir() => Ok(()),
        synced => synced,
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A file that gets its name only when it is complete, and is removed if it is dropped before that.
#[derive(Debug)]
pub struct Draft {
    file: NamedTempFile,
    target: PathBuf,
}

impl Draft {
    /// Begins a file under a random name beside `target`, so that several processes can write at the same time.
    pub fn new(target: &Path, readers: Readers) -> io::Result<Self> {
        Self::begin(Builder::new().prefix(".quorate-").suffix(".new"), target, readers)
    }

    /// Begins a file at `temporary`, beside `target`, and removes what a crash has left there. The caller must be the only writer.
    pub fn at(temporary: &Path, target: &Path, readers: Readers) -> io::Result<Self> {
        match fs::remove_file(temporary) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let name = temporary.file_name().unwrap_or_default();
        Self::begin(Builder::new().prefix(name).rand_bytes(0), target, readers)
    }

    fn begin(name: &Builder<'_, '_>, target: &Path, readers: Readers) -> io::Result<Self> {
        let file = name.make_in(parent(target), |path| options(readers).create_new(true).open(path))?;
        // The user may have restricted a published file, but another user must not choose its mode.
        if let (Readers::Everyone, Ok(old)) = (readers, fs::symlink_metadata(target))
            && old.is_file()
            && old.uid() == file.as_file().metadata()?.uid()
        {
            file.as_file().set_permissions(old.permissions())?;
        }
        Ok(Self { file, target: target.to_owned() })
    }

    /// The file to write to.
    pub fn file(&self) -> &File {
        self.file.as_file()
    }

    /// Where the unfinished file is.
    pub fn path(&self) -> &Path {
        self.file.path()
    }

    /// The name that it will get.
    pub fn target(&self) -> &Path {
        &self.target
    }

    /// Appends bytes.
    pub fn with(self, bytes: &[u8]) -> io::Result<Self> {
        self.file().write_all(bytes)?;
        Ok(self)
    }

    /// Finishes the file, and replaces the one that has its name.
    pub fn replace(self) -> io::Result<()> {
        self.file().sync_all()?;
        self.file.persist(&self.target)?;
        sync_parent(&self.target)
    }

    /// Finishes the file, and fails if one has its name.
    pub fn create(self) -> io::Result<()> {
        self.file().sync_all()?;
        self.file.persist_noclobber(&self.target)?;
        sync_parent(&self.target)
    }

    /// Like [`Self::replace`], for a cache: a power failure may lose the file, or leave it empty.
    pub fn replace_unsynced(self) -> io::Result<()> {
        self.file.persist(&self.target)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn a_private_file_stays_private_whatever_it_replaces_and_a_published_one_keeps_its_mode() {
        let home = temporary_dir(&std::env::temp_dir()).unwrap();
        let path = home.path().join("a/b/file");
        create_dir(parent(&path), Readers::Owner).unwrap();
        assert_eq!([home.path(), &home.path().join("a"), parent(&path)].map(mode), [0o700; 3]);
        fs::write(&path, "old").unwrap();
        for (readers, expected) in [(Readers::Everyone, 0o664), (Readers::Owner, 0o600)] {
            fs::set_permissions(&path, Permissions::from_mode(0o664)).unwrap();
            replace(&path, b"new", readers).unwrap();
            assert_eq!((mode(&path), fs::read(&path).unwrap()), (expected, b"new".to_vec()));
        }
    }

    #[test]
    fn an_unfinished_file_changes_nothing_and_leaves_nothing() {
        let home = temporary_dir(&std::env::temp_dir()).unwrap();
        let [path, leftover, victim] = ["file", "file.new", "victim"].map(|name| home.path().join(name));
        create(&path, b"first", Readers::Owner).unwrap();
        assert_eq!(create(&path, b"second", Readers::Owner).unwrap_err().kind(), ErrorKind::AlreadyExists);
        std::os::unix::fs::symlink(&victim, &leftover).unwrap();
        drop(Draft::at(&leftover, &path, Readers::Owner).unwrap().with(b"half").unwrap());
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1);
    }
}

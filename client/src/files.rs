//! Reads and writes the files that users name: values, receipts, keys and other text.
//!
//! Reads have a size limit, and text may have a byte order mark, CRLF line endings or UTF-16 encoding. Writes replace a
//! regular file atomically, and also accept pipes and devices. Only the owner can read a file, unless it is [published](publish).

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use quorate_base::files::{Draft, Readers};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::text::{self, NotUtf8};
use zeroize::Zeroizing;

/// The longest value that any cluster accepts, bytes.
const MAX_VALUE: u64 = 32 << 20;
/// The longest receipt or other text that is read, bytes: values in base64, and their proofs.
const MAX_RECEIPT: u64 = 256 << 20;
/// Enough for a key, an invitation or the receipt of a small write, bytes.
const ROOM: usize = 16 << 10;

/// A file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The operating system reported an error.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The operation that failed, such as `read`.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// No cluster accepts a value of this size.
    #[error("{} is longer than {MAX_VALUE} bytes, the most that a value may have", .0.display())]
    ValueTooLong(PathBuf),
    /// A text file exceeds the size limit.
    #[error("{} is longer than {MAX_RECEIPT} bytes", .0.display())]
    TextTooLong(PathBuf),
    /// A text file has an unsupported encoding.
    #[error("{}: {}", .0.display(), .1)]
    TextEncoding(PathBuf, NotUtf8),
    /// The file is too long to be a receipt.
    #[error("{}: it is longer than {MAX_RECEIPT} bytes", .0.display())]
    ReceiptTooLong(PathBuf),
    /// The file is not text, so it is not a receipt.
    #[error("{}: {}", .0.display(), .1)]
    ReceiptEncoding(PathBuf, NotUtf8),
    /// A secret would overwrite an existing file.
    #[error("{} exists already", .0.display())]
    Exists(PathBuf),
}

impl FileError {
    /// Returns a function for `map_err` that adds the operation and the path to an I/O error.
    pub fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { action, path, source }
    }
}

impl Diagnose for FileError {
    fn diagnose(&self) -> Diagnosis<'_> {
        let diagnosis = match self {
            Self::Io { .. } => Kind::File.diagnosis(),
            Self::ValueTooLong(_) => Kind::Invalid.advise("`quorate notarize` records a file of any length by its hash"),
            Self::TextTooLong(_) | Self::TextEncoding(..) => Kind::Invalid.advise("check the path"),
            Self::ReceiptTooLong(_) | Self::ReceiptEncoding(..) => Kind::Unverified.advise(
                "a receipt is a file that --receipt or --receipt-dir wrote; its name usually ends in .tlog-proof",
            ),
            Self::Exists(_) => Kind::Invalid.advise("choose another --out"),
        };
        diagnosis.caused_by(self)
    }
}

/// A value from a file, or from stdin for `-`.
pub fn read_value(path: &Path) -> Result<Vec<u8>, FileError> {
    let bytes = if path == Path::new("-") {
        read_up_to(io::stdin().lock(), "stdin".as_ref(), MAX_VALUE)?
    } else {
        read_up_to(open(path)?, path, MAX_VALUE)?
    };
    bytes.ok_or_else(|| FileError::ValueTooLong(path.to_owned()))
}

/// A receipt, or another file of signed text.
pub fn read_receipt(path: &Path) -> Result<String, FileError> {
    let bytes = read_up_to(open(path)?, path, MAX_RECEIPT)?;
    let bytes = bytes.ok_or_else(|| FileError::ReceiptTooLong(path.to_owned()))?;
    text::read(&bytes).map_err(|error| FileError::ReceiptEncoding(path.to_owned(), error))
}

/// A text that people hand on, such as an invitation: from a file, or from stdin for `-`. It may be a secret.
pub fn read_text(path: &Path) -> Result<Zeroizing<String>, FileError> {
    let text = text::read(&Zeroizing::new(read_list(path)?)).map(Zeroizing::new);
    text.map_err(|error| FileError::TextEncoding(path.to_owned(), error))
}

/// The bytes of such a text, as they were saved.
pub fn read_list(path: &Path) -> Result<Vec<u8>, FileError> {
    let bytes = match path == Path::new("-") {
        true => read_up_to(io::stdin().lock(), "stdin".as_ref(), MAX_RECEIPT)?,
        false => read_up_to(open(path)?, path, MAX_RECEIPT)?,
    };
    bytes.ok_or_else(|| FileError::TextTooLong(path.to_owned()))
}

/// `None` if there is more than that.
fn read_up_to(from: impl io::Read, path: &Path, limit: u64) -> Result<Option<Vec<u8>>, FileError> {
    let mut bytes = Vec::new();
    from.take(limit + 1).read_to_end(&mut bytes).map_err(FileError::io("read", path))?;
    Ok(Some(bytes).filter(|bytes| u64::try_from(bytes.len()).is_ok_and(|len| len <= limit)))
}

fn open(path: &Path) -> Result<File, FileError> {
    File::open(path).map_err(FileError::io("open", path))
}

/// Creates a directory that only its owner can enter, and its parents, unless they exist.
pub fn create_directory(path: &Path) -> Result<(), FileError> {
    quorate_base::files::create_dir(path, Readers::Owner).map_err(FileError::io("create directory", path))
}

/// Creates a directory for files that are [published](publish), and its parents, unless they exist.
pub fn create_public_directory(path: &Path) -> Result<(), FileError> {
    quorate_base::files::create_dir(path, Readers::Everyone).map_err(FileError::io("create directory", path))
}

/// Writes an output to what the user named. A plain file is replaced as a whole or not at all, and only its owner can read it;
/// links are followed, and stay. A pipe, a device or a descriptor such as /dev/stdout is written to.
pub fn write_atomically(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    write_named(path, bytes, |file| quorate_base::files::replace(file, bytes, Readers::Owner))
}

/// Like [`write_atomically`], for a file that others are meant to read, such as a policy.
pub fn publish(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    write_named(path, bytes, |file| quorate_base::files::replace(file, bytes, Readers::Everyone))
}

fn write_named(
    path: &Path,
    bytes: &[u8],
    to_file: impl FnOnce(&Path) -> io::Result<()>,
) -> Result<(), FileError> {
    let write =
        |target: PathBuf| if is_stream(&target) { write_through(&target, bytes) } else { to_file(&target) };
    follow_links(path).and_then(write).map_err(FileError::io("write", path))
}

/// Writes to what is there and is no plain file. Syncing means nothing to it.
fn write_through(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // Opened by its name, a file behind stdout or stderr would be written from its beginning, over what is in it.
    let descriptor = path.file_name().filter(|_| is_descriptor(path)).and_then(OsStr::to_str);
    match descriptor {
        Some("1") => io::stdout().lock().write_all(bytes).and_then(|()| io::stdout().flush()),
        Some("2") => io::stderr().lock().write_all(bytes),
        _ => quorate_base::files::options(Readers::Owner)
            .create(false)
            .append(true)
            .open(path)?
            .write_all(bytes),
    }
}

/// Whether this names an open file of a process, as /dev/stdout does in the end.
fn is_descriptor(path: &Path) -> bool {
    let folder = path.parent().and_then(|folder| folder.canonicalize().ok());
    folder.is_some_and(|it| it.ends_with("fd") && (it.starts_with("/proc") || it.starts_with("/dev")))
}

/// Where a path leads, also if nothing is there yet. What a descriptor is open on is not a path to follow.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    const MOST: u32 = 40;
    let mut path = path.to_owned();
    for _ in 0..MOST {
        match fs::read_link(&path) {
            Ok(link) if !is_descriptor(&path) => path = path.parent().unwrap_or(Path::new("")).join(link),
            _ => return Ok(path),
        }
    }
    Err(io::Error::other(format!("more than {MOST} links follow each other")))
}

/// Like [`write_atomically`], but never replaces a file.
pub fn write_secret(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    write_named(path, bytes, |file| quorate_base::files::create(file, bytes, Readers::Owner))
}

/// Refuses a place for a secret before the secret is made: a file that exists, or a place without [room](check_room).
pub fn check_place_of_secret(path: &Path) -> Result<(), FileError> {
    match plain_file(path)? {
        Some(file) if file.exists() => Err(FileError::Exists(path.to_owned())),
        _ => check_room(path),
    }
}

/// Checks that a small file could be written to this path now, and leaves nothing behind. Call it before a change in the cluster
/// whose result is to be saved there.
pub fn check_room(path: &Path) -> Result<(), FileError> {
    let Some(file) = plain_file(path)? else { return Ok(()) };
    let probe = || match file.is_dir() {
        true => Err(io::ErrorKind::IsADirectory.into()),
        // A network file system may report a full disk only at the sync.
        false => Draft::new(&file, Readers::Owner)?.with(&[0; ROOM])?.file().sync_all(),
    };
    probe().map_err(FileError::io("write", path))
}

/// The file that a write to this path would create or replace. `None` for a pipe, a device or a descriptor.
pub fn plain_file(path: &Path) -> Result<Option<PathBuf>, FileError> {
    Ok(Some(follow_links(path).map_err(FileError::io("write", path))?).filter(|target| !is_stream(target)))
}

/// Whether this is there to be written to, and holds nothing that could be lost.
fn is_stream(path: &Path) -> bool {
    let is_special = |there: fs::Metadata| !there.is_file() && !there.is_dir();
    is_descriptor(path) || fs::metadata(path).is_ok_and(is_special)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_as_a_whole_and_nothing_is_left_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.tlog-proof");
        write_atomically(&path, b"1").unwrap();
        write_atomically(&path, b"22").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"22");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        assert!(write_atomically(&dir.path().join("gone/a"), b"1").unwrap_err().to_string().contains("gone"));
    }

    #[test]
    fn a_link_stays_and_the_file_behind_it_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::create_dir(at("real")).unwrap();
        std::os::unix::fs::symlink("real/file", at("link")).unwrap();
        std::os::unix::fs::symlink(at("link"), at("second")).unwrap();
        for text in ["not there before", "replaced"] {
            write_atomically(&at("second"), text.as_bytes()).unwrap();
            assert_eq!(fs::read_to_string(at("real/file")).unwrap(), text);
        }
        assert!(at("link").is_symlink() && at("second").is_symlink());
        std::os::unix::fs::symlink("circle", at("circle")).unwrap();
        assert!(write_atomically(&at("circle"), b"1").unwrap_err().to_string().contains("links"));
    }

    #[test]
    fn a_pipe_and_a_device_are_written_to_and_stay() {
        let dir = tempfile::tempdir().unwrap();
        let pipe = dir.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let reader = std::thread::spawn({
            let pipe = pipe.clone();
            move || fs::read(pipe).unwrap()
        });
        write_atomically(&pipe, b"receipt").unwrap();
        assert_eq!(reader.join().unwrap(), b"receipt");
        assert!(!fs::metadata(&pipe).unwrap().is_file());
        write_atomically("/dev/null".as_ref(), b"receipt").unwrap();
        assert!(!fs::metadata("/dev/null").unwrap().is_file());
        assert!(write_atomically(dir.path(), b"1").is_err(), "a directory is no file");
    }

    #[test]
    fn a_secret_never_replaces_a_file_and_its_place_is_checked_before() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        check_place_of_secret(&at("new")).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        // The directory exists, but not even root can create a file in it.
        check_place_of_secret("/proc/new".as_ref()).unwrap_err();
        check_room(dir.path()).unwrap_err();
        write_secret(&at("new"), b"1").unwrap();
        assert!(check_place_of_secret(&at("new")).unwrap_err().to_string().contains("exists already"));
        assert!(write_secret(&at("new"), b"2").is_err());
        assert!(check_place_of_secret(&at("nowhere/new")).unwrap_err().to_string().contains("nowhere"));
        check_place_of_secret("/dev/null".as_ref()).unwrap();
        write_secret("/dev/null".as_ref(), b"1").unwrap();
        assert_eq!(fs::read(at("new")).unwrap(), b"1");
    }

    #[test]
    fn a_descriptor_is_written_to_even_if_a_file_is_behind_it() {
        use std::os::fd::AsRawFd as _;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        fs::write(&path, "before, ").unwrap();
        let open = File::options().append(true).open(&path).unwrap();
        write_atomically(format!("/dev/fd/{}", open.as_raw_fd()).as_ref(), b"receipt").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "before, receipt");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_receipt_in_another_encoding_is_refused_with_the_reason() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.tlog-proof");
        fs::write(&path, b"\xff\xfea\0\r\0\n\0").unwrap();
        assert_eq!(read_receipt(&path).unwrap(), "a\n");
        fs::write(&path, b"a\n\x97 b\n").unwrap();
        let error = read_receipt(&path).unwrap_err().to_string();
        assert!(
            error.contains("a.tlog-proof: line 2") && error.contains("save the file as UTF-8"),
            "{error}"
        );
    }

    #[test]
    fn what_is_too_long_is_refused_before_it_is_read_whole() {
        assert_eq!(read_up_to(io::repeat(0), "x".as_ref(), 10).unwrap(), None);
        assert_eq!(read_up_to(&[0; 10][..], "x".as_ref(), 10).unwrap().unwrap().len(), 10);
    }
}

//! A real directory, in which a program writes its log while that is rotated.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;
use tempfile::TempDir;

use super::rotator::{Method, Mode, Operation, Rotator, Time};

pub(super) struct Disk {
    root: TempDir,
    pub(super) rotator: Rotator,
    /// The program opens its log at the first write.
    log: Result<File, PathBuf>,
    /// The file that the program wrote before it opened the log again, until that is copied, compressed or rotated further.
    pub(super) old_log: Option<File>,
    /// The modification time of the log file when the last rotation began.
    started: SystemTime,
    clock: File,
    /// Whether the file system's clock has had to be waited for.
    pub(super) is_slow: bool,
}

impl Disk {
    pub(super) fn new(mode: Mode) -> Self {
        let root = TempDir::new().unwrap();
        fs::create_dir_all(root.path().join("logs/old")).unwrap();
        let rotator = Rotator::new(mode, &root.path().join("logs"));
        let clock = File::create(root.path().join("clock")).unwrap();
        let mut disk = Self {
            log: Err(rotator.live()),
            old_log: None,
            root,
            rotator,
            started: UNIX_EPOCH,
            clock,
            is_slow: false,
        };
        disk.apply(&Operation::Create(disk.rotator.live()));
        disk.apply(&Operation::Link(disk.rotator.live()));
        disk
    }

    pub(super) fn directory(&self) -> PathBuf {
        self.root.path().join("logs")
    }

    /// The argument of `--file`.
    pub(super) fn followed(&self) -> PathBuf {
        match self.rotator.mode {
            Mode { is_linked: true, .. } => self.root.path().join("current"),
            Mode { method: Method::Dated, .. } => self.directory().join("app-*.log"),
            _ => self.rotator.live(),
        }
    }

    pub(super) fn write(&mut self, text: &str) {
        if let Err(path) = &self.log {
            self.log = Ok(File::options().append(true).create(true).open(path).unwrap());
        }
        self.log.as_ref().unwrap().write_all(text.as_bytes()).unwrap();
        self.tick();
    }

    pub(super) fn write_late(&mut self, text: &str) {
        self.old_log.as_ref().unwrap().write_all(text.as_bytes()).unwrap();
        self.tick();
    }

    pub(super) fn apply(&mut self, operation: &Operation) {
        if matches!(operation, Operation::Start(_) | Operation::Copy { .. } | Operation::Gzip { .. }) {
            self.old_log = None;
        }
        let part = |bytes: &[u8], is_complete: bool| {
            bytes[..if is_complete { bytes.len() } else { bytes.len() / 2 }].to_vec()
        };
        let modified = |path| fs::metadata(path).unwrap().modified().unwrap();
        match operation {
            Operation::Start(log) => self.started = modified(log),
            Operation::Rename(from, to) => fs::rename(from, to).unwrap(),
            Operation::Create(path) => drop(File::create(path).unwrap()),
            Operation::Copy { from, to, is_complete } => {
                // The second half is appended, so an empty copy keeps its time.
                let mut copy = File::options().append(true).create(true).open(to).unwrap();
                let copied = fs::read(to).unwrap().len();
                copy.write_all(&part(&fs::read(from).unwrap(), *is_complete)[copied..]).unwrap();
            }
            Operation::Gzip { from, to, is_complete, time } => {
                let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
                encoder.write_all(&fs::read(from).unwrap()).unwrap();
                fs::write(to, part(&encoder.finish().unwrap(), *is_complete)).unwrap();
                if *is_complete && *time != Time::New {
                    let time = if *time == Time::AtStart { self.started } else { modified(from) };
                    File::open(to).unwrap().set_modified(time).unwrap();
                }
            }
            Operation::Truncate => drop(File::create(self.rotator.live()).unwrap()),
            Operation::Remove(path) | Operation::Discard(path, _) => fs::remove_file(path).unwrap(),
            Operation::Reopen(path) => {
                self.old_log = std::mem::replace(&mut self.log, Err(path.clone())).ok()
            }
            Operation::Link(target) => {
                let new = self.root.path().join("new");
                std::os::unix::fs::symlink(target.strip_prefix(self.root.path()).unwrap(), &new).unwrap();
                fs::rename(new, self.root.path().join("current")).unwrap();
            }
        }
        self.tick();
    }

    /// Makes sure that later operations get later times, so that a seed has one outcome. Since Linux 6.13 this needs no waiting.
    fn tick(&mut self) {
        let touch =
            |mut clock: &File| clock.write_all(b".").and_then(|()| clock.metadata()?.modified()).unwrap();
        let before = touch(&self.clock);
        while touch(&self.clock) == before {
            self.is_slow = true;
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

//! The programs that rotate a log, as sequences of file operations.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Create,
    NoCreate,
    CopyTruncate,
    Copy,
    RenameCopy,
    /// Renames to a dated name, and compresses one rotation later through a temporary file, which gets a new time.
    Kubelet,
    /// The program starts a new dated file.
    Dated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Compress {
    No,
    Now,
    Delayed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Extension {
    None,
    /// `extension .log`
    Kept,
    /// `addextension .old`
    Added,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Mode {
    pub(super) method: Method,
    pub(super) compress: Compress,
    pub(super) extension: Extension,
    /// The first count. `None` is `dateext`.
    pub(super) start: Option<usize>,
    pub(super) has_olddir: bool,
    /// The number of rotated files that are kept.
    pub(super) keep: usize,
    /// Whether the follower is given a symbolic link in another directory.
    pub(super) is_linked: bool,
}

/// The modification time that a compressed file gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Time {
    New,
    OfOriginal,
    /// That of the log file when the rotation began, even if it was written to since.
    AtStart,
}

#[derive(Debug)]
pub(super) enum Operation {
    Start(PathBuf),
    Rename(PathBuf, PathBuf),
    Create(PathBuf),
    /// Writes the first half of a copy, or all of it.
    Copy {
        from: PathBuf,
        to: PathBuf,
        is_complete: bool,
    },
    Gzip {
        from: PathBuf,
        to: PathBuf,
        is_complete: bool,
        time: Time,
    },
    Truncate,
    Remove(PathBuf),
    /// Removes the file with this number for good.
    Discard(PathBuf, usize),
    /// The program opens this file.
    Reopen(PathBuf),
    Link(PathBuf),
}

pub(super) struct Rotator {
    pub(super) mode: Mode,
    directory: PathBuf,
    /// The number of each rotated file and whether it is compressed, newest first.
    pub(super) rotated: VecDeque<(usize, bool)>,
    /// The number that the log file will have when it is rotated.
    pub(super) number: usize,
}

impl Rotator {
    pub(super) fn new(mode: Mode, directory: &Path) -> Self {
        Self { mode, directory: directory.to_owned(), rotated: VecDeque::new(), number: 0 }
    }

    pub(super) fn live(&self) -> PathBuf {
        if self.mode.method == Method::Dated {
            self.path(self.number, 0, false)
        } else {
            self.directory.join("app.log")
        }
    }

    fn path(&self, number: usize, age: usize, is_compressed: bool) -> PathBuf {
        let Mode { method, extension, start, has_olddir, .. } = self.mode;
        let date = 20_270_101 + number;
        let stamp = start.map_or_else(|| format!("-{date}"), |start| format!(".{}", start + age));
        let name = match (method, extension) {
            (Method::Kubelet, _) => format!("app.log.{date}-100000"),
            (Method::Dated, _) => format!("app-2027-01-{:02}_000000.log", number + 1),
            (_, Extension::None) => format!("app.log{stamp}"),
            (_, Extension::Kept) => format!("app{stamp}.log"),
            (_, Extension::Added) => format!("app.log{stamp}.old"),
        };
        let directory = if has_olddir { self.directory.join("old") } else { self.directory.clone() };
        directory.join(name + if is_compressed { ".gz" } else { "" })
    }

    pub(super) fn rotate(&mut self) -> Vec<Operation> {
        let Mode { method, compress, keep, is_linked, .. } = self.mode;
        let mut operations = vec![Operation::Start(self.live())];
        if compress == Compress::Delayed {
            operations.extend(self.compress_newest());
        }
        for (age, (number, is_compressed)) in self.rotated.iter().copied().enumerate().rev() {
            let [from, to] = [age, age + 1].map(|age| self.path(number, age, is_compressed));
            operations.extend((from != to).then_some(Operation::Rename(from, to)));
        }
        let (live, newest) = (self.live(), self.path(self.number, 0, false));
        self.rotated.push_front((self.number, false));
        self.number += 1;
        let copy = |from: &PathBuf| {
            [false, true].map(|is_complete| Operation::Copy {
                from: from.clone(),
                to: newest.clone(),
                is_complete,
            })
        };
        let (rename, reopen) =
            (Operation::Rename(live.clone(), newest.clone()), Operation::Reopen(self.live()));
        match method {
            Method::Create | Method::Kubelet => operations.extend([rename, Operation::Create(live), reopen]),
            Method::NoCreate => operations.extend([rename, reopen]),
            Method::Copy => operations.extend(copy(&live)),
            Method::CopyTruncate => operations.extend(copy(&live).into_iter().chain([Operation::Truncate])),
            Method::RenameCopy => {
                let temporary = live.with_added_extension("tmp");
                operations.extend([
                    Operation::Rename(live.clone(), temporary.clone()),
                    Operation::Create(live),
                    reopen,
                ]);
                operations.extend(copy(&temporary).into_iter().chain([Operation::Remove(temporary.clone())]));
            }
            Method::Dated => {
                operations.extend([Operation::Create(self.live()), reopen]);
                operations.extend(is_linked.then(|| Operation::Link(self.live())));
            }
        }
        if compress == Compress::Now {
            operations.extend(self.compress_newest());
        }
        if self.rotated.len() > keep
            && let Some((number, is_compressed)) = self.rotated.pop_back()
        {
            operations.push(Operation::Discard(self.path(number, keep, is_compressed), number));
        }
        operations
    }

    fn compress_newest(&mut self) -> Vec<Operation> {
        let Some((number, is_compressed)) = self.rotated.front_mut() else { return Vec::new() };
        *is_compressed = true;
        let number = *number;
        let [from, compressed] = [false, true].map(|is_compressed| self.path(number, 0, is_compressed));
        let time = match (self.mode.method, self.mode.compress) {
            (Method::Kubelet, _) => Time::New,
            (Method::Dated, _) | (_, Compress::Delayed) => Time::OfOriginal,
            _ => Time::AtStart,
        };
        let keeps_time = time != Time::New;
        let to = if keeps_time { compressed.clone() } else { from.with_added_extension("tmp") };
        let gzip = |is_complete| Operation::Gzip { from: from.clone(), to: to.clone(), is_complete, time };
        let mut operations = vec![gzip(false), gzip(true)];
        operations.extend((!keeps_time).then_some(Operation::Rename(to, compressed)));
        operations.push(Operation::Remove(from));
        operations
    }
}

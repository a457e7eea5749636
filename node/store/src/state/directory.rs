//! The directory of a state store: whose it is, and which database in it is in use.
//!
//! | name | content |
//! |---|---|
//! | `IDENTITY` | format, cluster, node, checksum |
//! | `CURRENT` | the name of the database in use |
//! | `db-<number>/` | a RocksDB database |
//! | `snapshot-<number>/` | a copy of the state; only the current snapshot survives a restart |
//! | `STANDING` | the name of the current snapshot, and its label |
//! | `incoming/` | what was received of a snapshot so far |
//! | `SCRUBBED` | when the last complete scrubbing pass ended |
//! | `DAMAGED` | why this state must not be used any more; exists only if damage was found |
//!
//! **If we crash**: a new store is made under another name and renamed as a whole, so it exists completely or not at
//! all. `CURRENT` is replaced by rename, after the new database is complete and synced, so it always names a complete
//! one. The next start removes every other database, and every copy but the one that `STANDING` names. A snapshot that
//! was being received is kept, and the transfer continues with it.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use quorate_core::hash::sha256;

use crate::{
    faults::{OpenError, StoreFault},
    log::Identity,
};

/// The newest format of everything the state store writes.
pub const FORMAT_VERSION: u32 = 2;

const IDENTITY: &str = "IDENTITY";
const CURRENT: &str = "CURRENT";
const CURRENT_SNAPSHOT: &str = "STANDING";
/// Seconds since the Unix epoch.
const SCRUBBED: &str = "SCRUBBED";
const DAMAGED: &str = "DAMAGED";
const TEMPORARY: &str = "tmp";
const DATABASE: &str = "db-";
const SNAPSHOT: &str = "snapshot-";
const INCOMING: &str = "incoming";

#[derive(Debug, Clone)]
pub(crate) struct Directory {
    path: PathBuf,
}

impl Directory {
    /// Makes the directory `path`, complete or not at all. `fill` makes the first database, at the path that it is given.
    pub(crate) fn create<E: From<OpenError> + From<StoreFault>>(
        path: &Path,
        identity: Identity,
        fill: impl FnOnce(&Path) -> Result<(), E>,
    ) -> Result<(), E> {
        if let Some(found) = first_entry(path)? {
            return Err(OpenError::NotQuorate { path: path.to_owned(), found }.into());
        }
        let new = path.with_extension("new");
        if new.exists() {
            fs::remove_dir_all(&new).map_err(|error| StoreFault::file(&new, "removing", &error))?;
        }
        fs::create_dir_all(&new).map_err(|error| StoreFault::file(&new, "creating", &error))?;
        let making = Self { path: new.clone() };
        let name = format!("{DATABASE}1");
        fill(&new.join(&name))?;
        making.replace(IDENTITY, &identity_text(identity))?;
        making.set_current(&name)?;
        if path.exists() {
            fs::remove_dir(path).map_err(|error| StoreFault::file(path, "removing", &error))?;
        }
        fs::rename(&new, path).map_err(|error| StoreFault::file(path, "renaming", &error))?;
        sync_directory(parent(path))?;
        Ok(())
    }

    /// Opens the directory: checks who it belongs to, and removes what an earlier run left unfinished. Also returns the
    /// path of the database in use.
    pub(crate) fn open(path: &Path, identity: Identity) -> Result<(Self, PathBuf), OpenError> {
        Self::check(path, identity)?;
        let directory = Self { path: path.to_owned() };
        let current = directory.current()?;
        directory.clean(&current)?;
        Ok((directory, path.join(current)))
    }

    /// Checks who the directory belongs to, and returns the path of the database in use. Only reads.
    pub(crate) fn inspect(path: &Path, identity: Identity) -> Result<PathBuf, OpenError> {
        let directory = Self { path: path.to_owned() };
        directory.check_identity(identity)?;
        Ok(path.join(directory.current()?))
    }

    /// Checks who the directory belongs to and whether damage was found in it. Only reads.
    pub(crate) fn check(path: &Path, identity: Identity) -> Result<(), OpenError> {
        let directory = Self { path: path.to_owned() };
        directory.check_identity(identity)?;
        Ok(directory.check_condemned()?)
    }

    /// The directory at `path`, unchecked: only to read notes in it.
    pub(crate) fn unchecked(path: &Path) -> Self {
        Self { path: path.to_owned() }
    }

    /// An unused path for a new snapshot.
    pub(crate) fn new_snapshot(&self) -> Result<PathBuf, StoreFault> {
        self.unused(SNAPSHOT)
    }

    /// Notes durably that the copy in `path` is the current snapshot.
    pub(crate) fn set_current_snapshot(&self, path: &Path, label: &[u8]) -> Result<(), StoreFault> {
        let name = path.file_name().and_then(|name| name.to_str()).filter(|name| name.starts_with(SNAPSHOT));
        let name = name.ok_or_else(|| {
            StoreFault::mismatch(path.display().to_string(), "the directory of a snapshot", "another name")
        })?;
        self.replace(CURRENT_SNAPSHOT, &snapshot_note(name, label))
    }

    /// The current snapshot, with its label. An unreadable note counts as none, and another snapshot is made.
    pub(crate) fn current_snapshot(&self) -> Option<(PathBuf, Vec<u8>)> {
        let text = fs::read_to_string(self.path.join(CURRENT_SNAPSHOT)).ok()?;
        let Some((name, label)) = parse_snapshot_note(&text) else {
            tracing::warn!(file = CURRENT_SNAPSHOT, "it does not match its checksum, and is not used");
            return None;
        };
        let path = self.path.join(name);
        path.is_dir().then_some((path, label))
    }

    /// All databases and copies but the one at `current`, whole or not.
    pub(crate) fn others(&self, current: &Path) -> Result<Vec<PathBuf>, StoreFault> {
        let paths = entries(&self.path)?.into_iter().map(|name| self.path.join(name));
        Ok(paths.filter(|path| path != current && path.is_dir()).collect())
    }

    pub(crate) fn incoming(&self) -> PathBuf {
        self.path.join(INCOMING)
    }

    /// Gives a received database, complete and synced, its final name. It is not in use yet.
    pub(crate) fn adopt(&self, incoming: &Path) -> Result<PathBuf, StoreFault> {
        let path = self.unused(DATABASE)?;
        fs::rename(incoming, &path).map_err(|error| StoreFault::file(incoming, "renaming", &error))?;
        sync_directory(&self.path)?;
        Ok(path)
    }

    /// Notes durably that `database` is the one in use.
    pub(crate) fn make_current(&self, database: &Path) -> Result<(), StoreFault> {
        let name = database.file_name().and_then(|name| name.to_str());
        let name = name.filter(|name| is_database(name)).ok_or_else(|| {
            StoreFault::mismatch(database.display().to_string(), "a database directory", "another name")
        })?;
        self.set_current(name)
    }

    /// When the last complete scrubbing pass ended. An unreadable note counts as none.
    pub(crate) fn scrubbed_at(&self) -> Option<u64> {
        fs::read_to_string(self.path.join(SCRUBBED)).ok()?.trim_end().parse().ok()
    }

    pub(crate) fn note_scrubbed(&self, seconds: u64) -> Result<(), StoreFault> {
        self.replace(SCRUBBED, &format!("{seconds}\n"))
    }

    /// Notes permanently that what is stored here is damaged. The first note stays.
    pub(crate) fn condemn(&self, why: &str) -> Result<(), StoreFault> {
        if self.path.join(DAMAGED).exists() { Ok(()) } else { self.replace(DAMAGED, &format!("{why}\n")) }
    }

    fn check_condemned(&self) -> Result<(), StoreFault> {
        let path = self.path.join(DAMAGED);
        match fs::read_to_string(&path) {
            Ok(why) => {
                let problem = format!("damage was found here before: {}", why.trim_end());
                Err(StoreFault::damaged(path.display().to_string(), problem))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(unreadable(&path, &error)),
        }
    }

    fn check_identity(&self, expected: Identity) -> Result<(), OpenError> {
        let path = self.path.join(IDENTITY);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound && !self.path.join(CURRENT).exists() => {
                let path = self.path.clone();
                return Err(match first_entry(&path)? {
                    Some(found) => OpenError::NotQuorate { path, found },
                    None => StoreFault::file(&path, "opening", &error).into(),
                });
            }
            Err(error) => return Err(unreadable(&path, &error).into()),
        };
        let found = parse_identity(&text).ok_or_else(|| {
            StoreFault::damaged(path.display().to_string(), "the file does not match its checksum")
        })?;
        if found.format > FORMAT_VERSION {
            let path = self.path.clone();
            return Err(OpenError::NewerFormat { path, known: FORMAT_VERSION, found: found.format });
        }
        if found.format < FORMAT_VERSION {
            let path = self.path.clone();
            return Err(OpenError::OlderFormat { path, known: FORMAT_VERSION, found: found.format });
        }
        let cluster = hex::encode(expected.cluster_id);
        if found.cluster != cluster {
            let path = self.path.clone();
            return Err(OpenError::OtherCluster { path, expected: cluster, found: found.cluster.to_owned() });
        }
        if found.node != expected.node_id {
            let path = self.path.clone();
            return Err(OpenError::OtherNode { path, expected: expected.node_id, found: found.node });
        }
        Ok(())
    }

    fn current(&self) -> Result<String, StoreFault> {
        let path = self.path.join(CURRENT);
        let text = fs::read_to_string(&path).map_err(|error| unreadable(&path, &error))?;
        let name = text.strip_suffix('\n').filter(|name| is_database(name));
        let name = name.ok_or_else(|| {
            StoreFault::mismatch(
                path.display().to_string(),
                "the name of a database directory",
                format!("{text:?}"),
            )
        })?;
        if !self.path.join(name).is_dir() {
            let problem = format!("there is no directory {name} beside it");
            return Err(StoreFault::damaged(path.display().to_string(), problem));
        }
        Ok(name.to_owned())
    }

    fn set_current(&self, name: &str) -> Result<(), StoreFault> {
        self.replace(CURRENT, &format!("{name}\n"))
    }

    /// Replaces a file by rename, so that it always has the old text or the new one.
    fn replace(&self, name: &str, text: &str) -> Result<(), StoreFault> {
        let path = self.path.join(name);
        let temporary = path.with_extension(TEMPORARY);
        let fault = |error: io::Error| StoreFault::file(&temporary, "writing", &error);
        let mut file = File::create(&temporary).map_err(fault)?;
        file.write_all(text.as_bytes()).map_err(fault)?;
        file.sync_all().map_err(fault)?;
        fs::rename(&temporary, &path).map_err(|error| StoreFault::file(&path, "renaming", &error))?;
        sync_directory(&self.path)
    }

    /// Removes databases and snapshots that are not in use. Touches only names that this store makes.
    fn clean(&self, current: &str) -> Result<(), StoreFault> {
        let snapshot = self.current_snapshot().map(|(path, _)| path);
        for name in entries(&self.path)? {
            let path = self.path.join(&name);
            let ours = [DATABASE, SNAPSHOT].iter().any(|prefix| name.starts_with(prefix));
            let is_needed = name == current || snapshot.as_ref() == Some(&path);
            let result = if ours && !is_needed && path.is_dir() {
                fs::remove_dir_all(&path)
            } else if [IDENTITY, CURRENT, CURRENT_SNAPSHOT, SCRUBBED, DAMAGED]
                .iter()
                .any(|file| name == format!("{file}.{TEMPORARY}"))
            {
                fs::remove_file(&path)
            } else {
                continue;
            };
            result.map_err(|error| StoreFault::file(&path, "removing", &error))?;
        }
        Ok(())
    }

    fn unused(&self, prefix: &str) -> Result<PathBuf, StoreFault> {
        let numbers = entries(&self.path)?;
        let numbers = numbers.iter().filter_map(|name| name.strip_prefix(prefix)?.parse::<u64>().ok());
        let next = numbers.max().unwrap_or(0) + 1;
        Ok(self.path.join(format!("{prefix}{next}")))
    }
}

/// A required file that is missing or is not text is damage: a restart does not bring it back.
fn unreadable(path: &Path, error: &io::Error) -> StoreFault {
    match error.kind() {
        io::ErrorKind::NotFound => StoreFault::damaged(path.display().to_string(), "the file is missing"),
        io::ErrorKind::InvalidData => StoreFault::damaged(path.display().to_string(), error),
        _ => StoreFault::file(path, "reading", error),
    }
}

fn is_database(name: &str) -> bool {
    let number = name.strip_prefix(DATABASE);
    number.is_some_and(|number| !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()))
}

pub(super) struct FoundIdentity<'t> {
    format: u32,
    pub(super) cluster: &'t str,
    pub(super) node: u64,
}

pub(super) fn identity_text(identity: Identity) -> String {
    let cluster = hex::encode(identity.cluster_id);
    let facts = format!("quorate-state {FORMAT_VERSION}\ncluster {cluster}\nnode {}\n", identity.node_id);
    let checksum = sha256(&[facts.as_bytes()]);
    format!("{facts}sha256 {checksum}\n")
}

pub(super) fn parse_identity(text: &str) -> Option<FoundIdentity<'_>> {
    let mut lines = checked(text)?.lines();
    Some(FoundIdentity {
        format: lines.next()?.strip_prefix("quorate-state ")?.parse().ok()?,
        cluster: lines.next()?.strip_prefix("cluster ")?,
        node: lines.next()?.strip_prefix("node ")?.parse().ok()?,
    })
}

pub(super) fn snapshot_note(name: &str, label: &[u8]) -> String {
    let facts = format!("quorate-snapshot 1\nname {name}\nlabel {}\n", hex::encode(label));
    let checksum = sha256(&[facts.as_bytes()]);
    format!("{facts}sha256 {checksum}\n")
}

pub(super) fn parse_snapshot_note(text: &str) -> Option<(&str, Vec<u8>)> {
    let mut lines = checked(text)?.lines();
    let known = lines.next()? == "quorate-snapshot 1";
    let name = lines.next()?.strip_prefix("name ")?;
    let number = name.strip_prefix(SNAPSHOT)?;
    let label = hex::decode(lines.next()?.strip_prefix("label ")?).ok()?;
    (known && !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())).then_some((name, label))
}

/// The text before the last line, if that line is its checksum.
fn checked(text: &str) -> Option<&str> {
    let (facts, checksum) = text.strip_suffix('\n')?.rsplit_once("\nsha256 ")?;
    let facts = text.get(..=facts.len())?;
    (sha256(&[facts.as_bytes()]).to_string() == checksum).then_some(facts)
}

/// The names in a directory, sorted.
fn entries(path: &Path) -> Result<Vec<String>, StoreFault> {
    let fault = |error: io::Error| StoreFault::file(path, "listing", &error);
    let mut names = fs::read_dir(path)
        .map_err(fault)?
        .map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()).map_err(fault))
        .collect::<Result<Vec<_>, _>>()?;
    names.sort();
    Ok(names)
}

/// The first name in a directory; `None` if it is empty or does not exist.
fn first_entry(path: &Path) -> Result<Option<String>, StoreFault> {
    if path.exists() { Ok(entries(path)?.into_iter().next()) } else { Ok(None) }
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

pub(crate) fn sync_directory(path: &Path) -> Result<(), StoreFault> {
    let synced = File::open(path).and_then(|directory| directory.sync_all());
    synced.map_err(|error| StoreFault::file(path, "syncing", &error))
}

pub(crate) fn sync_file(path: &Path) -> Result<(), StoreFault> {
    let synced = File::open(path).and_then(|file| file.sync_all());
    synced.map_err(|error| StoreFault::file(path, "syncing", &error))
}

//! Closes a log's key, and starts its successor.
//!
//! The new key is saved under a name of its own before the ledger learns of it, and becomes `log.key` in the last step. If that file
//! exists for the key in force, a rotation was interrupted, and the next run finishes it. Any other such file is neither used nor
//! deleted: its transaction may still commit, or a restore may have lost it after the key had signed.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use quorate_client::files::{FileError, create_public_directory, read_text, write_secret};
use quorate_client::{Client, PutOptions, Transaction};
use quorate_signature::SecretKey;

use super::client_files::ClientFiles;
use super::descriptor::Descriptor;
use super::handle::Log;
use super::layout;
use super::setup::Setup;
use super::view::View;
use crate::error::{Error, is_conflict};

/// The parameters of a log's successor.
#[derive(Debug, Clone, Default)]
pub struct Rotation {
    /// The URL at which clients reach the gateways, if it changes.
    pub url: Option<String>,
    /// Where the key and the two client files are written.
    pub directory: PathBuf,
    /// As in [`Setup`].
    pub trusted_root: Option<PathBuf>,
    /// As in [`Setup`].
    pub signing_config: Option<PathBuf>,
}

/// The result of a [`Rotation`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Rotated {
    /// The log with its new key.
    pub log: Log,
    /// Whether an interrupted rotation was finished, so that this one wrote nothing to the ledger.
    pub was_resumed: bool,
    /// Where the previous `log.key` was moved after a restore, because the original cluster may still be using it.
    pub kept_key: Option<PathBuf>,
}

impl Rotation {
    /// Starts a successor, and writes its files. The previous private key is not needed.
    pub async fn run(&self, client: &Client, ledger: &str) -> Result<Rotated, Error> {
        create_public_directory(&self.directory)?;
        // With two rotations at a time, the earlier key could replace the later one.
        let _lock = lock(&self.directory)?;
        let files =
            ClientFiles::read(&self.directory, self.trusted_root.as_ref(), self.signing_config.as_ref())?;
        let mut log = Log::open(client.ledger(ledger)).await?;
        let is_inherited = log.cut_off(&log.opened).await?.is_some();
        let current = log.descriptor();
        // `Setup` changes the port and the path only in the files.
        let url = self.url.as_deref().or_else(|| files.url_of(current)).unwrap_or(&current.url).to_owned();
        let was_resumed = !is_inherited
            && self.key_file(current.key.public_key(), "new").exists()
            && Descriptor::new(&url, current.key.public_key())? == *current;
        let follows_restore = is_inherited || log.closed().last().is_some_and(|it| it.cut_off.is_some());
        let previous = self.previous_key(&log, follows_restore, &files)?;

        if !was_resumed {
            let pem = SecretKey::generate_pem().map_err(invalid_key)?;
            let next = Descriptor::new(&url, &public_key(&pem)?)?;
            let saved = self.key_file(next.key.public_key(), "new");
            write_secret(&saved, pem.as_bytes())?;
            log.start_successor(&next).await.inspect_err(|error| {
                if is_refusal(error) {
                    fs::remove_file(&saved).ok();
                }
            })?;
        }

        files.write(&self.directory, &log.opened, log.descriptor())?;
        let installed = self.directory.join(Setup::KEY);
        let is_kept = is_inherited || (was_resumed && follows_restore);
        let kept_key =
            previous.filter(|key| is_kept || !log.opened.has_key(key)).map(|key| self.key_file(&key, "old"));
        if let Some(kept) = &kept_key {
            quorate_base::files::rename(&installed, kept).map_err(FileError::io("move", &installed))?;
        }
        let saved = self.key_file(log.descriptor().key.public_key(), "new");
        quorate_base::files::rename(&saved, &installed).map_err(FileError::io("replace", &installed))?;
        Ok(Rotated { log, was_resumed, kept_key })
    }

    /// The public key of the `log.key` that will be replaced. It must not belong to another log.
    fn previous_key(
        &self,
        log: &Log,
        follows_restore: bool,
        files: &ClientFiles,
    ) -> Result<Option<[u8; 32]>, Error> {
        let path = self.directory.join(Setup::KEY);
        if !path.exists() {
            return Ok(None);
        }
        let key = public_key(&read_text(&path)?)?;
        // A restore can lose the record of a key. The trusted root beside it then still lists the keys before it.
        let may_be_lost = follows_restore && log.opened.descriptors().any(|it| files.url_of(it).is_some());
        if !log.opened.has_key(&key) && !may_be_lost {
            return Err(invalid_key("the directory holds the key of another log; choose a new directory"));
        }
        Ok(Some(key))
    }

    fn key_file(&self, public_key: &[u8; 32], suffix: &str) -> PathBuf {
        self.directory.join(format!("{}.{}.{suffix}", Setup::KEY, hex::encode(&public_key[..8])))
    }
}

impl Log {
    /// Closes the key with which this handle was opened, at the head. No batch of that key commits afterwards.
    async fn start_successor(&mut self, next: &Descriptor) -> Result<(), Error> {
        let mut view = View::new(self);
        loop {
            view.refresh(self).await?;
            // A rejection is not proven, so the ledger decides whether an earlier attempt was committed.
            if view.keys.current == *next {
                self.opened = view.keys;
                return Ok(());
            }
            if view.keys != self.opened {
                return Err(Error::RotatedMeanwhile);
            }
            let value = view.keys.encode_next(next, &view.tree, view.cut_off);
            let transaction =
                Transaction::new().put_reserved(layout::SUCCESSORS, value.clone(), PutOptions::new());
            let transaction = view.preconditions().into_iter().fold(transaction, Transaction::precondition);
            match self.ledger.commit(transaction).await {
                Ok(committed) => {
                    self.opened = view.keys.followed_by(&value, committed.index, &view.tree)?;
                    return Ok(());
                }
                Err(quorate_client::Error::Rejected(why))
                    if why.precondition.is_some_and(|failed| failed.number == View::NEXT_ENTRY) =>
                {
                    return Err(View::head_is_behind());
                }
                // Busy gateways would win every race.
                Err(error) if is_conflict(&error) => view.claim_turn(self).await?,
                Err(error) => return Err(error.into()),
            }
        }
    }
}

/// Whether the successor is certain never to be recorded.
const fn is_refusal(error: &Error) -> bool {
    use quorate_client::Error::{Denied, Rejected};
    matches!(error, Error::RotatedMeanwhile | Error::Client(Denied { .. } | Rejected(_)))
}

fn lock(path: &Path) -> Result<File, Error> {
    let directory = File::open(path).map_err(FileError::io("open", path))?;
    match directory.try_lock() {
        Ok(()) => Ok(directory),
        Err(TryLockError::WouldBlock) => Err(Error::RotatedMeanwhile),
        Err(TryLockError::Error(error)) => Err(FileError::io("lock", path)(error).into()),
    }
}

fn public_key(pem: &str) -> Result<[u8; 32], Error> {
    Ok(SecretKey::from_pem(pem.as_bytes()).map_err(invalid_key)?.public_key())
}

fn invalid_key(problem: impl std::fmt::Display) -> Error {
    Error::invalid(Setup::KEY, problem)
}

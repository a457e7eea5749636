//! Removes values from an archived ledger that can no longer record their erasure, because it was dropped.
//!
//! Only the file with the leaves holds values. It is replaced atomically, and each changed line is padded with spaces to its old
//! length, so the offsets and the index stay valid. The proofs are stored first: **if we crash**, no value is missing without its
//! proof, and the same call completes the work.

use std::{
    collections::BTreeSet,
    io::{self, Write},
    path::Path,
};

use quorate_core::{
    entry::{OpKind, Operation},
    name::LedgerName,
    position::LogIndex,
};

use super::{
    format::{ENCRYPTED_LEAVES, ERASURE_PROOFS, LEAVES, LeafLine},
    leaves_file::{self, read_line, unreadable},
    verify::Export,
};
use crate::{
    encryption::{Recipients, count_recipients},
    error::ArchiveError,
    storage::LOCK,
    verify::ValuePosition,
};

/// The outcome of [`Export::remove_values`].
#[derive(Debug)]
pub enum Removal {
    /// The archive has none of the values, and holds the proofs.
    Done {
        /// How many of the values it had before.
        removed: u64,
    },
    /// The storage does not permit the change.
    NotWritable(ArchiveError),
}

impl Export {
    /// The proofs that [`Export::remove_values`] stored last, unverified.
    ///
    /// # Errors
    /// The storage failed.
    pub fn erasure_proofs(&self) -> Result<Option<Vec<u8>>, ArchiveError> {
        self.storage.read(ERASURE_PROOFS)
    }

    /// Whether the keys and values of a ledger are encrypted.
    ///
    /// # Errors
    /// The storage failed.
    pub fn is_encrypted(&self, ledger: &LedgerName) -> Result<bool, ArchiveError> {
        let files = self.storage.list(ledger.as_str())?;
        let has = |name: &str| files.iter().any(|file| file.name == name);
        Ok(has(ENCRYPTED_LEAVES) && !has(LEAVES))
    }

    /// Rewrites the archive in place without these values. `proofs` replaces the stored proofs, so it must also cover the values
    /// that were removed earlier. Nothing is written if there is nothing to change.
    ///
    /// An encrypted archive needs its identities and its `recipients`, because an age file does not name them.
    ///
    /// # Errors
    /// [`ArchiveError`] if a position is not that of a put, the keys are unsuitable, another process is writing, or the storage
    /// failed.
    pub fn remove_values(
        &self,
        ledger: &LedgerName,
        values: &BTreeSet<ValuePosition>,
        proofs: &[u8],
        recipients: Option<&Recipients>,
    ) -> Result<Removal, ArchiveError> {
        let removed = self.count_present(ledger, values)?;
        if removed == 0 && self.erasure_proofs()?.unwrap_or_default() == proofs {
            return Ok(Removal::Done { removed });
        }
        let recipients = match removed > 0 && self.is_encrypted(ledger)? {
            true => Some(self.check_recipients(ledger, recipients)?),
            false => None,
        };
        let written = self.storage.lock(LOCK).and_then(|_lock| {
            self.storage.rewrite(ERASURE_PROOFS, &mut |out| {
                out.write_all(proofs).map_err(ArchiveError::io("write", self.path(ERASURE_PROOFS)))
            })?;
            if removed == 0 { Ok(()) } else { self.rewrite_leaves(ledger, values, recipients) }
        });
        match written {
            Ok(()) => Ok(Removal::Done { removed }),
            Err(error) if is_not_permitted(&error) => Ok(Removal::NotWritable(error)),
            Err(error) => Err(error),
        }
    }

    fn count_present(
        &self,
        ledger: &LedgerName,
        values: &BTreeSet<ValuePosition>,
    ) -> Result<u64, ArchiveError> {
        let mut entries = self.entries(ledger)?;
        let mut present = 0;
        let mut rest = values.first();
        while let Some(&(index, _)) = rest {
            let entry = entries.get(index)?;
            for position in positions_in(values, index) {
                let operation =
                    entry.operations.get(position).and_then(|bytes| Operation::decode(bytes).ok());
                if operation.is_none_or(|operation| operation.kind != OpKind::Put) {
                    let problem = format!("it has no put at position {position}, so nothing was removed");
                    let path = self.path(ledger.as_str());
                    return Err(ArchiveError::Entry { path, ledger: ledger.clone(), index, problem });
                }
                present +=
                    u64::from(entry.contents.get(position).is_some_and(|it| *it != Default::default()));
            }
            rest = index.next().and_then(|next| values.range((next, 0)..).next());
        }
        Ok(present)
    }

    /// Refuses recipients that would evidently lock somebody out of what may be the only copy.
    fn check_recipients<'r>(
        &self,
        ledger: &LedgerName,
        recipients: Option<&'r Recipients>,
    ) -> Result<&'r Recipients, ArchiveError> {
        let name = format!("{ledger}/{ENCRYPTED_LEAVES}");
        let path = self.path(&name);
        let refuse = |why: String| {
            ArchiveError::io("rewrite", &path)(io::Error::new(io::ErrorKind::InvalidInput, why))
        };
        let file = self.storage.open(&name)?.ok_or_else(|| leaves_file::missing(&*self.storage, ledger))?;
        let had = count_recipients(file).map_err(|error| unreadable(&path, error))?;
        let given = recipients.map_or(0, |recipients| recipients.names().len());
        let Some(recipients) = recipients.filter(|_| given >= had) else {
            return Err(refuse(format!(
                "it is encrypted, and all of its recipients must be given again: it has {had}, and {given} were given"
            )));
        };
        let sample = recipients.encrypt(b"").map_err(ArchiveError::io("encrypt", &path))?;
        match self.identities.decrypt(&sample, &path) {
            Ok(_) => Ok(recipients),
            Err(_) => {
                Err(refuse("none of the given recipients belongs to the identity that opens it".to_owned()))
            }
        }
    }

    fn rewrite_leaves(
        &self,
        ledger: &LedgerName,
        values: &BTreeSet<ValuePosition>,
        recipients: Option<&Recipients>,
    ) -> Result<(), ArchiveError> {
        let (path, mut lines) = leaves_file::open(&*self.storage, ledger, &self.identities)?;
        let mut copy = |out: &mut dyn Write| -> Result<(), ArchiveError> {
            let mut line = Vec::new();
            for index in (0..).map(LogIndex::new) {
                if read_line(&mut lines, &mut line).map_err(|error| unreadable(&path, error))? == 0 {
                    break;
                }
                if positions_in(values, index).next().is_some() {
                    line = without_values(&line, positions_in(values, index), &path)?;
                }
                out.write_all(&line).map_err(|error| ArchiveError::io("write", &path)(error))?;
            }
            Ok(())
        };
        let file = if recipients.is_some() { ENCRYPTED_LEAVES } else { LEAVES };
        self.storage.rewrite(&format!("{ledger}/{file}"), &mut |out| {
            leaves_file::write_to(out, recipients, &path, &mut copy)
        })
    }
}

fn positions_in(values: &BTreeSet<ValuePosition>, index: LogIndex) -> impl Iterator<Item = usize> {
    values.range((index, 0)..=(index, u32::MAX)).map(|(_, position)| *position as usize)
}

fn without_values(
    line: &[u8],
    positions: impl Iterator<Item = usize>,
    path: &Path,
) -> Result<Vec<u8>, ArchiveError> {
    let malformed = |error| ArchiveError::file(path, error);
    let mut parsed: LeafLine = serde_json::from_slice(line).map_err(malformed)?;
    positions.for_each(|position| parsed.remove_value(position));
    let mut shorter = serde_json::to_vec(&parsed).map_err(malformed)?;
    shorter.resize(shorter.len().max(line.len().saturating_sub(1)), b' ');
    shorter.push(b'\n');
    Ok(shorter)
}

fn is_not_permitted(error: &ArchiveError) -> bool {
    let kinds = [io::ErrorKind::PermissionDenied, io::ErrorKind::ReadOnlyFilesystem];
    matches!(error, ArchiveError::Io { source, .. } if kinds.contains(&source.kind()))
}

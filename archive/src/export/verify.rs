//! Verifying an export in place: its lines, tiles and checkpoints.
//!
//! Contract: the same as for an archive ([`Archive::verify`](crate::Archive::verify)); besides, every tile must
//! follow from the leaves. An export may have any of a cluster's ledgers, and says itself which: a single
//! ledger is fine. Memory is bounded: keys that do not fit go into a temporary file.

use std::{
    collections::BTreeSet,
    io::{self, BufRead},
    path::{Path, PathBuf},
    sync::Arc,
};

use quorate_core::{
    name::{ClusterOrigin, LedgerName},
    note::SignedNote,
    policy::{Policy, PolicyFileError},
    system::epochs::membership_file_name,
};

use super::{
    format::{AGE, CHECKPOINT, KEY_INDEX, LEAVES, OFFSETS, must_read, read_index},
    leaves_file,
    tiles::Tiles,
};
use crate::{
    block::{Block, Blocks},
    durable,
    encryption::{Identities, Recipients},
    error::ArchiveError,
    folder::Folder,
    reader::policy_over,
    spilling_tree::HELD_TIPS,
    storage::Storage,
    verify::{LedgerReplay, ReplayError, ValuePosition, Verified, VerifiedLedger},
};

/// An export whose index was read. Its contents are not checked yet.
#[derive(Debug)]
pub struct Export {
    pub(super) storage: Arc<dyn Storage>,
    cluster: ClusterOrigin,
    policy: Policy,
    ledgers: Vec<LedgerName>,
    pub(super) identities: Identities,
    erased_elsewhere: Arc<BTreeSet<ValuePosition>>,
    temporary: PathBuf,
    held_keys: usize,
}

impl Export {
    /// Opens the export in a folder. Changes nothing.
    ///
    /// # Errors
    /// [`ArchiveError::Absent`] if there is none. Another [`ArchiveError`] if its index is missing or malformed.
    pub fn open(folder: &Path) -> Result<Self, ArchiveError> {
        Self::open_in(Arc::new(Folder::new(folder)))
    }

    /// Opens the export in this storage. Changes nothing.
    ///
    /// # Errors
    /// As [`Export::open`].
    pub fn open_in(storage: Arc<dyn Storage>) -> Result<Self, ArchiveError> {
        let (path, index, cluster, policy) = read_index(&*storage)?;
        let names = index.ledgers.iter().map(|name| LedgerName::new(name));
        let ledgers = names.collect::<Result<_, _>>().map_err(|error| ArchiveError::file(path, error))?;
        Ok(Self {
            storage,
            cluster,
            policy,
            ledgers,
            identities: Identities::default(),
            erased_elsewhere: Arc::default(),
            temporary: std::env::temp_dir(),
            held_keys: HELD_TIPS,
        })
    }

    /// Sets the keys with which an encrypted export is read.
    #[must_use]
    pub fn decrypt_with(self, identities: Identities) -> Self {
        Self { identities, ..self }
    }

    /// Accepts that these values of the archived ledger are missing, although it does not erase them itself. The caller must have
    /// proof of their erasure.
    #[must_use]
    pub fn erased_elsewhere(self, values: BTreeSet<ValuePosition>) -> Self {
        Self { erased_elsewhere: Arc::new(values), ..self }
    }

    /// Sets the directory for the temporary files of a verification. Default: that of the system.
    #[must_use]
    pub fn spill_to(self, directory: &Path) -> Self {
        Self { temporary: directory.to_owned(), ..self }
    }

    /// Sets how many keys a verification holds in memory. Default: 65,536. More are faster if keys are written in random order.
    #[must_use]
    pub fn hold_keys(self, keys: usize) -> Self {
        Self { held_keys: keys, ..self }
    }

    /// Encrypts an export in a directory to these recipients, in place. Its identities must open what is encrypted already.
    ///
    /// # Errors
    /// The disk failed.
    pub fn encrypt(&self, recipients: &Recipients) -> Result<(), ArchiveError> {
        for name in &self.ledgers {
            for file in [LEAVES, OFFSETS, KEY_INDEX] {
                let opened = leaves_file::open_seekable(&*self.storage, name, file, &self.identities)?;
                let Some((_, mut plain)) = opened else { continue };
                let path = self.path(&format!("{name}/{file}{AGE}"));
                durable::rewrite(&path, &mut |out| {
                    leaves_file::write_to(out, Some(recipients), &path, |encrypted| {
                        io::copy(&mut plain, encrypted).map(drop).map_err(ArchiveError::io("write", &path))
                    })
                })?;
                durable::remove(&self.path(&format!("{name}/{file}")))?;
            }
            durable::sync(&self.path(name.as_str()))?;
        }
        Ok(())
    }

    /// The path of one of its files.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.storage.path(name)
    }

    #[must_use]
    pub const fn cluster(&self) -> &ClusterOrigin {
        &self.cluster
    }

    #[must_use]
    pub fn ledgers(&self) -> &[LedgerName] {
        &self.ledgers
    }

    /// The policy in the export, which is that of whoever made it.
    #[must_use]
    pub const fn policy(&self) -> &Policy {
        &self.policy
    }

    /// `policy` extended to all ledgers of the export, as [`Archive::policy_over`](crate::Archive::policy_over)
    /// does it.
    ///
    /// # Errors
    /// If the two together are not a valid policy.
    pub fn policy_over(&self, policy: &Policy) -> Result<Policy, PolicyFileError> {
        policy_over(&self.policy, policy)
    }

    /// The signed checkpoint of a ledger, unverified.
    ///
    /// # Errors
    /// [`ArchiveError`] if it is missing or malformed.
    pub fn note(&self, ledger: &LedgerName) -> Result<SignedNote, ArchiveError> {
        let file = format!("{ledger}/{CHECKPOINT}");
        let note = String::from_utf8_lossy(&must_read(&*self.storage, &file)?).into_owned();
        SignedNote::parse(&note).map_err(|error| ArchiveError::file(self.path(&file), error))
    }

    /// Opens the membership file, which an export has if the cluster's members had changed.
    ///
    /// # Errors
    /// [`ArchiveError`] if the storage fails.
    pub fn membership_file(&self) -> Result<Option<Box<dyn BufRead>>, ArchiveError> {
        self.storage.open(&membership_file_name(&self.cluster))
    }

    /// Recomputes everything and compares it with the checkpoints, which `policy` must accept. `each` gets
    /// every block in order, before the blocks after it are checked. So do not trust what it collects until
    /// this has returned without an error.
    ///
    /// # Errors
    /// [`ArchiveError`]: the first thing that is wrong, with its file.
    pub fn verify(
        &self,
        policy: &Policy,
        mut each: impl FnMut(&LedgerName, &Block),
    ) -> Result<Verified, ArchiveError> {
        let ledgers = self.ledgers.iter().map(|name| self.verify_ledger(name, policy, &mut each));
        Ok(Verified {
            cluster: self.cluster.clone(),
            ledgers: ledgers.collect::<Result<_, _>>()?,
            gaps: Vec::new(),
        })
    }

    fn verify_ledger(
        &self,
        name: &LedgerName,
        policy: &Policy,
        each: &mut impl FnMut(&LedgerName, &Block),
    ) -> Result<VerifiedLedger, ArchiveError> {
        let path = self.path(&format!("{name}/{CHECKPOINT}"));
        let note = self.note(name)?;
        if note.checkpoint().origin != self.cluster.ledger(name).as_str() {
            let problem = format!("it is of {}, and not of ledger {name}", note.checkpoint().origin);
            return Err(ArchiveError::file(path, problem));
        }
        let certified = policy.certify(note);
        let certified =
            certified.map_err(|source| ArchiveError::Policy { path, ledger: name.clone(), source })?;
        let (path, entries) = leaves_file::read_entries(&*self.storage, name, &self.identities)?;
        let wrong = |problem: ReplayError| problem.in_file(path.clone(), name, &self.temporary);
        let mut blocks = Blocks::default();
        let erased = if name.is_system() { Arc::default() } else { Arc::clone(&self.erased_elsewhere) };
        let mut state = LedgerReplay::spilling(&self.temporary, self.held_keys, erased);
        let mut tiles = Tiles::compared(Arc::clone(&self.storage), format!("{name}/tile"));
        for entry in entries {
            let (entry, index) = (entry?, blocks.next());
            let at = |problem: String| ArchiveError::Entry {
                path: path.clone(),
                ledger: name.clone(),
                index,
                problem,
            };
            tiles.push(&entry.leaf)?;
            let Some(block) = blocks.push(entry).map_err(|error| at(error.to_string()))? else { continue };
            state.push(&block).map_err(wrong)?;
            each(name, &block);
        }
        if !blocks.is_between_blocks() {
            let problem = "the last block has no commit leaf".to_owned();
            return Err(ArchiveError::Ledger { path, ledger: name.clone(), problem });
        }
        tiles.finish()?;
        let files = self.storage.list(name.as_str())?;
        let bytes = files
            .iter()
            .find(|file| path.ends_with(&file.name))
            .and_then(|file| file.bytes)
            .unwrap_or_default();
        state.finish(name, certified, bytes).map_err(wrong)
    }
}

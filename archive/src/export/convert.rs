//! From an archive to an export, and back.

use std::{
    collections::BTreeSet,
    io::{BufRead as _, Read as _},
    path::Path,
    sync::Arc,
};

use prost::Message as _;
use quorate_core::{
    entry::Operation,
    name::{ClusterOrigin, LedgerName},
    note::SignedNote,
    system::{
        dropped::{DROPPED_PREFIX, dropped_key},
        epochs::membership_file_name,
    },
    text,
};
use quorate_proto::v1::ListEpochsResponse;

use super::{
    format::{
        CHECKPOINT, EXPORT_FORMAT, ExportIndex, INDEX, LeafLine, POLICY, lines_of, must_read, read_index,
    },
    leaves_file,
    tiles::Tiles,
};
use crate::{
    durable::{self, NewDirectory, first_in},
    encryption::{Identities, Recipients},
    error::ArchiveError,
    folder::Folder,
    manifest::ArchivedLedger,
    reader::Archive,
    storage::Storage,
    writer::{Published, Writer},
};

impl Archive {
    /// Writes an export of all ledgers to `out`, which must be empty or not exist. Only what blocks prove on
    /// their own is checked; [verify](Archive::verify) the archive or the export for the rest. `progress` is
    /// called with the number of leaves in each block. The keys and values are encrypted to `recipients`, if there are any.
    ///
    /// # Errors
    /// [`ArchiveError`]. Then there is nothing at `out`.
    pub fn export_for(
        &self,
        out: &Path,
        recipients: Option<&Recipients>,
        mut progress: impl FnMut(u64),
    ) -> Result<(), ArchiveError> {
        if let Some(found) = first_in(out)? {
            return Err(ArchiveError::file(out.join(found), "the directory of an export must be empty"));
        }
        let new = NewDirectory::begin(out)?;
        let making = new.path();
        durable::create_dir(making)?;
        let manifest = self.manifest();
        durable::write(&making.join(POLICY), manifest.policy.to_string().as_bytes())?;
        if let Some(changes) = self.changes_of_replicas().filter(|changes| changes.epochs.len() > 1) {
            durable::write(&making.join(membership_file_name(&manifest.cluster)), &changes.encode_to_vec())?;
        }
        for ledger in manifest.all_ledgers() {
            self.export_ledger(&making.join(ledger.name.as_str()), ledger, recipients, &mut progress)?;
        }
        let index = ExportIndex {
            format: EXPORT_FORMAT.to_owned(),
            cluster: manifest.cluster.to_string(),
            ledgers: manifest.all_ledgers().map(|ledger| ledger.name.to_string()).collect(),
        };
        let index = serde_json::to_vec_pretty(&index);
        let index = index.map_err(|error| ArchiveError::file(making.join(INDEX), error))?;
        durable::write(&making.join(INDEX), &index)?;
        durable::sync_tree(making)?;
        new.finish()
    }

    fn export_ledger(
        &self,
        folder: &Path,
        ledger: &ArchivedLedger,
        recipients: Option<&Recipients>,
        progress: &mut impl FnMut(u64),
    ) -> Result<(), ArchiveError> {
        durable::create_dir(folder)?;
        durable::write(&folder.join(CHECKPOINT), ledger.note.to_string().as_bytes())?;
        let mut tiles = Tiles::written(folder.join("tile"));
        leaves_file::create(folder, recipients, |lines, path| {
            self.walk(ledger, |block| {
                for line in lines_of(&block) {
                    serde_json::to_writer(&mut *lines, &line)
                        .map_err(|error| ArchiveError::file(path, error))?;
                    lines.write_all(b"\n").map_err(ArchiveError::io("write", path))?;
                }
                for transaction in block.transactions() {
                    tiles.push(transaction.leaf_bytes())?;
                }
                tiles.push(block.commit_bytes())?;
                progress(u64::try_from(block.len()).unwrap_or(u64::MAX));
                Ok(())
            })
        })?;
        tiles.finish()
    }
}

/// Makes an archive from an export, in empty storage. Verify it afterwards. `identities` decrypt the export, and the archive is
/// encrypted to `recipients`.
///
/// # Errors
/// [`ArchiveError`] if a line is malformed, or leaves do not lead to their checkpoint. Then there is no
/// archive.
pub fn import_with(
    (export, identities): (&Path, &Identities),
    (storage, recipients): (Arc<dyn Storage>, Option<Recipients>),
    mut progress: impl FnMut(u64),
) -> Result<Published, ArchiveError> {
    let export = &Folder::new(export);
    let (path, index, cluster, policy) = read_index(export)?;
    let place = storage.path("");
    let mut writer = Writer::open_for(storage, &cluster, recipients)?;
    if writer.before().is_some() {
        return Err(ArchiveError::file(place, "there is an archive already: import into an empty directory"));
    }
    if let Some(changes) = changes_in(export, &cluster)? {
        writer.keep_epochs(changes.encode_to_vec());
    }
    let mut dropped = BTreeSet::new();
    for name in &index.ledgers {
        let name = LedgerName::new(name).map_err(|error| ArchiveError::file(&path, error))?;
        let note_file = format!("{name}/{CHECKPOINT}");
        let note_path = export.path(&note_file);
        let note = text::read(&must_read(export, &note_file)?)
            .map_err(|error| ArchiveError::file(&note_path, error))?;
        let note = SignedNote::parse(&note).map_err(|error| ArchiveError::file(&note_path, error))?;
        let (leaves, file) = leaves_file::open(export, &name, identities)?;
        let mut target = match dropped.contains(&dropped_key(&name)) {
            true => writer.dropped_ledger(&name),
            false => writer.ledger(&name),
        };
        let there = usize::try_from(target.next().get()).unwrap_or(usize::MAX);
        progress(target.next().get());
        // All of `_system` is read, also if an interrupted run has stored some, because it says which ledgers were dropped.
        let skipped = if name.is_registry() { 0 } else { there };
        for (number, line) in (1..).zip(file.lines()).skip(skipped) {
            let line = line.map_err(|error| leaves_file::unreadable(&leaves, error))?;
            let wrong = |problem: String| ArchiveError::file(&leaves, format!("line {number}: {problem}"));
            let line: LeafLine = serde_json::from_str(&line).map_err(|error| wrong(error.to_string()))?;
            let entry = line.into_entry().map_err(|error| wrong(error.to_string()))?;
            if name.is_registry() {
                let keys = entry.operations.iter().filter_map(|bytes| bytes.get(Operation::FIXED_LEN..));
                dropped.extend(keys.filter(|key| key.starts_with(DROPPED_PREFIX)).map(<[u8]>::to_vec));
            }
            if number > there {
                target.push(&entry)?;
                progress(1);
            }
        }
        target.finish(note)?;
    }
    writer.publish(&policy)
}

/// The membership changes of an export, without which a policy from before them would not verify the archive.
fn changes_in(export: &Folder, cluster: &ClusterOrigin) -> Result<Option<ListEpochsResponse>, ArchiveError> {
    const MAX_BYTES: u64 = 16 << 20;
    let name = membership_file_name(cluster);
    let Some(file) = export.open(&name)? else { return Ok(None) };
    let (path, mut bytes) = (export.path(&name), Vec::new());
    file.take(MAX_BYTES).read_to_end(&mut bytes).map_err(ArchiveError::io("read", &path))?;
    let damaged = |error| ArchiveError::file(&path, format!("{error}; remove the file to import without it"));
    ListEpochsResponse::decode(bytes.as_slice()).map(Some).map_err(damaged)
}

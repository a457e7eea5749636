//! A writer that commits often merges its small segments, without harm to a crash or to a concurrent reader.

use std::{
    fs,
    path::Path,
    sync::{Arc, atomic::AtomicUsize},
};

use quorate_archive::{Archive, ArchiveError, Folder, Identities, Recipients, Storage, Writer};
use quorate_core::position::LogIndex;
use quorate_fixtures::archive::{Cluster, change, entries, name};
use quorate_model::{Op, put};
use quorate_proto::v1::{ListEpochsResponse, LogEntry};

use crate::{
    archive::{Interrupted, holds, stored, storied},
    encryption::key_pair,
};

const FIRST: &str = "ledgers/default/00000000000000000000.segment";

/// A backup in a temporary directory.
struct Backup {
    dir: tempfile::TempDir,
    recipients: Option<Recipients>,
    identities: Identities,
}

impl Backup {
    fn plain_and_encrypted() -> [Self; 2] {
        let (recipients, identities) = key_pair();
        [None, Some(recipients)].map(|recipients| Self {
            dir: tempfile::tempdir().unwrap(),
            recipients,
            identities: identities.clone(),
        })
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    fn writer_in(&self, storage: impl Storage + 'static, cluster: &Cluster) -> Result<Writer, ArchiveError> {
        Writer::open_for(Arc::new(storage), &cluster.origin, self.recipients.clone())
    }

    fn writer(&self, cluster: &Cluster) -> Writer {
        self.writer_in(Folder::new(self.path()), cluster).unwrap()
    }

    fn reader(&self) -> Archive {
        Archive::open(self.path()).unwrap().decrypt_with(self.identities.clone()).unwrap()
    }

    fn files(&self) -> usize {
        fs::read_dir(self.path().join("ledgers/default")).unwrap().count()
    }
}

/// One round of a continuous backup. Returns how many bytes it merged.
fn round(writer: &mut Writer, cluster: &Cluster) -> Result<u64, ArchiveError> {
    let mut merged = 0;
    for ledger in &cluster.ledgers {
        let fetch = |leaves: &std::ops::Range<LogIndex>| -> Vec<LogEntry> {
            entries(ledger, leaves.start).take_while(|entry| entry.index < leaves.end.get()).collect()
        };
        let mut target = writer.ledger(&name(ledger));
        entries(ledger, target.next()).try_for_each(|entry| target.push(&entry))?;
        if let Some(merge) = target.merge_due()? {
            let fetched = target.is_encrypted().then(|| fetch(&merge.leaves));
            target.merge(&merge, fetched)?;
            merged += merge.bytes;
        }
        for leaves in target.segments_to_fetch()? {
            target.replace_segment(fetch(&leaves))?;
        }
        target.finish(ledger.note_by(&[0, 1]))?;
    }
    writer.commit(&cluster.policy())?;
    Ok(merged)
}

/// Adds so much that the next round merges all segments.
fn grow(cluster: &mut Cluster) {
    cluster.default().next_block(&[vec![put("large", vec![7; 40_000])]]);
}

/// Erases the value "one again".
fn erase(cluster: &mut Cluster) {
    cluster.default().next_block(&[vec![Op::Erase(b"a".to_vec(), 2)]]);
    stored(cluster, 2).contents[0] = None;
}

/// A writer that has stored two segments.
fn two_rounds(backup: &Backup) -> (Cluster, Writer) {
    let mut cluster = storied();
    let mut writer = backup.writer(&cluster);
    round(&mut writer, &cluster).unwrap();
    cluster.default().next_block(&[vec![put("d", "four")]]);
    round(&mut writer, &cluster).unwrap();
    assert_eq!(backup.files(), 2);
    (cluster, writer)
}

#[test]
fn files_and_rewrites_grow_logarithmically() {
    let [backup, _] = Backup::plain_and_encrypted();
    let mut cluster = Cluster::new(1);
    let mut writer = backup.writer(&cluster);
    let mut merged = 0;
    for number in 0..100 {
        cluster.default().next_block(&[vec![put(format!("key {number}"), "value")]]);
        merged += round(&mut writer, &cluster).unwrap();
        assert!(backup.files() <= 12, "{} files after round {number}", backup.files());
    }
    writer.close().unwrap();
    let verified = backup.reader().verify(&cluster.policy(), |_| {}).unwrap();
    assert!(merged <= 4 * verified.ledgers()[1].bytes(), "{merged} bytes were rewritten");
}

#[test]
fn a_merge_with_an_erasure_may_be_interrupted_anywhere() {
    for changes in 0.. {
        let mut completed = true;
        for backup in Backup::plain_and_encrypted() {
            let (mut cluster, _) = two_rounds(&backup);
            erase(&mut cluster);
            grow(&mut cluster);
            let storage = Interrupted(Folder::new(backup.path()), AtomicUsize::new(changes));
            let first =
                backup.writer_in(storage, &cluster).and_then(|mut writer| round(&mut writer, &cluster));
            backup.reader().verify(&cluster.policy(), |_| {}).unwrap();

            let mut writer = backup.writer(&cluster);
            round(&mut writer, &cluster).unwrap();
            writer.close().unwrap();
            assert_eq!(backup.reader().verify(&cluster.policy(), |_| {}).unwrap().ledgers()[1].erased(), 1);
            assert!(!holds(backup.path(), b"one again"));
            assert!(first.is_err() || backup.files() == 1);
            completed &= first.is_ok();
        }
        if completed {
            break;
        }
    }
}

#[test]
fn a_reader_keeps_its_checkpoint_across_a_merge_and_reports_an_erasure() {
    for backup in Backup::plain_and_encrypted() {
        let (mut cluster, mut writer) = two_rounds(&backup);
        let reader = backup.reader();
        let size = cluster.default().size();
        grow(&mut cluster);
        round(&mut writer, &cluster).unwrap();
        assert_eq!(backup.files(), 1);
        let verified = reader.verify(&cluster.policy(), |_| {}).unwrap();
        assert_eq!(verified.ledgers()[1].certified().checkpoint().size.get(), size);

        erase(&mut cluster);
        round(&mut writer, &cluster).unwrap();
        let error = reader.walk(&reader.manifest().ledgers[1], |_| Ok::<_, ArchiveError>(())).unwrap_err();
        assert!(!error.is_refusal() && error.to_string().contains("a value was erased"), "{error}");

        let mut bytes = fs::read(backup.path().join(FIRST)).unwrap();
        bytes[100] ^= 1;
        fs::write(backup.path().join(FIRST), bytes).unwrap();
        assert!(reader.verify(&cluster.policy(), |_| {}).unwrap_err().is_refusal());
    }
}

#[test]
fn an_encrypted_merge_does_not_lose_a_withheld_value() {
    let [_, backup] = Backup::plain_and_encrypted();
    let (mut cluster, mut writer) = two_rounds(&backup);
    grow(&mut cluster);
    stored(&mut cluster, 1).contents[1] = None;
    round(&mut writer, &cluster).unwrap();
    assert_eq!(backup.files(), 3);
    assert_eq!(backup.reader().verify(&cluster.policy(), |_| {}).unwrap().ledgers()[1].erased(), 0);
}

#[test]
fn a_value_that_is_erased_after_the_checkpoint_awaits_its_erasure() {
    let [backup, _] = Backup::plain_and_encrypted();
    let mut cluster = storied();
    let size = cluster.default().size();
    erase(&mut cluster);
    let mut writer = backup.writer(&cluster);
    let ledger = &cluster.ledgers[1];
    let mut target = writer.ledger(&name(ledger));
    for entry in entries(ledger, target.next()) {
        if entry.index == size {
            assert_eq!(target.awaits_erasure(), Some(LogIndex::new(2)));
        }
        target.push(&entry).unwrap();
    }
    assert_eq!(target.awaits_erasure(), None);
}

#[test]
fn proofs_of_cosigner_sets_are_stored_without_a_new_leaf() {
    let [backup, _] = Backup::plain_and_encrypted();
    let mut cluster = storied();
    let epochs = vec![change(&mut cluster.ledgers[0], 2, [1, 2, 3], &[0, 1])];
    let proofs = prost::Message::encode_to_vec(&ListEpochsResponse { epochs, evidence: Vec::new() });
    let mut writer = backup.writer(&cluster);
    round(&mut writer, &cluster).unwrap();
    assert!(!holds(backup.path(), &proofs));
    writer.keep_epochs(proofs.clone());
    round(&mut writer, &cluster).unwrap();
    assert!(holds(backup.path(), &proofs));

    cluster.ledgers[0].next_block(&[vec![put("large", vec![7; 40_000])]]);
    assert!(round(&mut writer, &cluster).unwrap() > 0);
    assert!(holds(backup.path(), &proofs));
}

#[test]
fn a_late_upload_is_swept_and_a_removed_backup_is_noticed() {
    let [backup, _] = Backup::plain_and_encrypted();
    let (_, mut writer) = two_rounds(&backup);
    fs::write(backup.path().join(format!("{FIRST}.next")), "late").unwrap();
    fs::write(backup.path().join("ledgers/default/00000000000000000001.segment"), "late").unwrap();
    writer.sweep().unwrap();
    assert_eq!(backup.files(), 2);
    fs::remove_file(backup.path().join("manifest.json")).unwrap();
    assert!(writer.check_present().is_err());
}

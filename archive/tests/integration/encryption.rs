//! Encrypted archives grow and lose erased values without the secret key, and cannot be read without it.

use std::{
    path::Path,
    sync::{Arc, atomic::AtomicUsize},
};

use age::{pq, secrecy::ExposeSecret as _};
use quorate_archive::{
    Archive, ArchiveError, Export, Folder, Identities, KeyError, Published, Recipients, Storage, Verified,
    Writer,
};
use quorate_fixtures::archive::{Cluster, entries, name};
use quorate_model::Op;

use crate::archive::{Interrupted, holds, stored, storied};

pub(crate) fn key_pair() -> (Recipients, Identities) {
    let (key, mut identities) = (pq::Identity::generate(), Identities::default());
    identities.add(&format!("# a comment\r\n {}\r\n", key.to_string().expose_secret())).unwrap();
    (Recipients::parse([key.to_public().to_string().as_str()]).unwrap(), identities)
}

fn backup(
    cluster: &Cluster,
    storage: impl Storage + 'static,
    recipients: &Recipients,
) -> Result<Published, ArchiveError> {
    let mut writer = Writer::open_for(Arc::new(storage), &cluster.origin, Some(recipients.clone()))?;
    for ledger in &cluster.ledgers {
        let mut target = writer.ledger(&name(ledger));
        entries(ledger, target.next()).try_for_each(|entry| target.push(&entry))?;
        for leaves in target.segments_to_fetch()? {
            target.replace_segment(
                entries(ledger, leaves.start).take_while(|entry| entry.index < leaves.end.get()).collect(),
            )?;
        }
        target.finish(ledger.note_by(&[0, 1]))?;
    }
    writer.publish(&cluster.policy())
}

fn verify(dir: &Path, cluster: &Cluster, identities: &Identities) -> Result<Verified, ArchiveError> {
    Archive::open(dir)?.decrypt_with(identities.clone())?.verify(&cluster.policy(), |_| {})
}

/// Erases the second revision of `a`, which leaf 2 wrote.
fn erase(cluster: &mut Cluster) {
    cluster.default().next_block(&[vec![Op::Erase(b"a".to_vec(), 2)]]);
    stored(cluster, 2).contents[0] = None;
}

#[test]
fn an_erased_value_is_removed_wherever_a_run_is_interrupted() {
    let (recipients, identities) = key_pair();
    for changes in 0.. {
        let (dir, mut cluster) = (tempfile::tempdir().unwrap(), storied());
        backup(&cluster, Folder::new(dir.path()), &recipients).unwrap();
        assert!(!holds(dir.path(), b"one again"));
        erase(&mut cluster);
        let first =
            backup(&cluster, Interrupted(Folder::new(dir.path()), AtomicUsize::new(changes)), &recipients);
        verify(dir.path(), &cluster, &identities)
            .unwrap_or_else(|error| panic!("after {changes} changes: {error}"));
        backup(&cluster, Folder::new(dir.path()), &recipients).unwrap();
        assert_eq!(verify(dir.path(), &cluster, &identities).unwrap().ledgers()[1].erased(), 1);
        if let Ok(published) = first {
            assert!(published.erased == 1 && changes > 5, "{published:?} after {changes} changes");
            break;
        }
    }
}

#[test]
fn a_replica_that_withholds_a_value_cannot_remove_it_from_the_archive() {
    let ((recipients, identities), dir, mut cluster) = (key_pair(), tempfile::tempdir().unwrap(), storied());
    backup(&cluster, Folder::new(dir.path()), &recipients).unwrap();
    erase(&mut cluster);
    let withheld = stored(&mut cluster, 1).contents[1].take();
    let error = backup(&cluster, Folder::new(dir.path()), &recipients).unwrap_err();
    assert!(error.to_string().contains("withheld a value of leaf 1"), "{error}");
    assert_eq!(verify(dir.path(), &cluster, &identities).unwrap().ledgers()[1].erased(), 0);
    // A value that an earlier run removed is not mistaken for a withheld one.
    stored(&mut cluster, 1).contents[1] = withheld;
    backup(&cluster, Folder::new(dir.path()), &recipients).unwrap();
    cluster.default().next_block(&[vec![Op::Erase(b"a".to_vec(), 1)]]);
    stored(&mut cluster, 1).contents[0] = None;
    assert_eq!(backup(&cluster, Folder::new(dir.path()), &recipients).unwrap().erased, 1);
    assert_eq!(verify(dir.path(), &cluster, &identities).unwrap().ledgers()[1].erased(), 2);
}

#[test]
fn other_keys_neither_read_nor_extend_an_archive() {
    let ((recipients, _), (others, other_identity)) = (key_pair(), key_pair());
    let (dir, plain, cluster) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap(), storied());
    backup(&cluster, Folder::new(dir.path()), &recipients).unwrap();
    cluster.backup(plain.path()).unwrap();
    for written in [
        backup(&cluster, Folder::new(dir.path()), &others),
        cluster.backup(dir.path()),
        backup(&cluster, Folder::new(plain.path()), &recipients),
    ] {
        assert!(matches!(written, Err(ArchiveError::OtherRecipients { .. })), "{written:?}");
    }
    for identities in [other_identity, Identities::default()] {
        assert!(matches!(verify(dir.path(), &cluster, &identities), Err(ArchiveError::Encrypted { .. })));
    }
    assert_eq!(Recipients::parse(["# nobody"]).unwrap_err(), KeyError::NoRecipient);
    assert_eq!(Recipients::parse(["ssh-ed25519 AAAA"]).unwrap_err(), KeyError::Recipient(1));
}

#[test]
fn an_interrupted_first_run_leaves_nothing_in_the_clear() {
    let ((recipients, identities), dir, cluster) = (key_pair(), tempfile::tempdir().unwrap(), storied());
    let interrupted = Interrupted(Folder::new(dir.path()), AtomicUsize::new(4));
    assert!(cluster.backup_in(Arc::new(interrupted)).is_err() && holds(dir.path(), b"one again"));
    backup(&cluster, Folder::new(dir.path()), &recipients).unwrap();
    assert!(!holds(dir.path(), b"one again"));
    verify(dir.path(), &cluster, &identities).unwrap();
}

#[test]
fn a_changed_or_truncated_export_fails_verification() {
    let ((recipients, identities), dir, cluster) = (key_pair(), tempfile::tempdir().unwrap(), storied());
    let (archive, out) = (dir.path().join("archive"), dir.path().join("export"));
    cluster.backup(&archive).unwrap();
    Archive::open(&archive).unwrap().export_for(&out, Some(&recipients), |_| {}).unwrap();
    let verify = || Export::open(&out)?.decrypt_with(identities.clone()).verify(&cluster.policy(), |_, _| {});
    verify().unwrap();
    let path = out.join("default/leaves.jsonl.age");
    let good = std::fs::read(&path).unwrap();
    let mut changed = good.clone();
    *changed.last_mut().unwrap() ^= 1;
    for bad in [&changed[..], &good[..good.len() - 20], &good[..30]] {
        std::fs::write(&path, bad).unwrap();
        assert!(verify().unwrap_err().is_refusal());
    }
}

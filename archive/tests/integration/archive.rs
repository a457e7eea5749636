//! Archives hold what was put into them, grow, and are refused when anything about them is wrong.

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use quorate_archive::{Archive, ArchiveError, Export, Folder, Item, Storage, Verified, Writer};
use quorate_core::position::LogIndex;
use quorate_fixtures::archive::{Cluster, entries, name, write};
use quorate_model::{Op, Stored, put};

/// A cluster in which everything has happened once, but for an erase.
pub(crate) fn storied() -> Cluster {
    let mut cluster = Cluster::new(1);
    let ledger = cluster.default();
    ledger.next_block(&[vec![put("a", "one"), put("b", "two")], vec![put("a", "one again")]]);
    ledger.next_block(&[vec![Op::Delete(b"b".to_vec()), put("c", "")]]);
    ledger.next_block(&[vec![put("b", "two is back")]]);
    cluster
}

fn verify(dir: &Path, cluster: &Cluster) -> Result<Verified, ArchiveError> {
    Archive::open(dir)?.verify(&cluster.policy(), |_| {})
}

/// All files of an archive.
fn files(dir: &Path) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { found.extend(files(&path)) } else { found.push(path) }
    }
    found.sort();
    found
}

#[test]
fn what_was_written_is_verified_and_grows() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = storied();
    let first = cluster.backup(dir.path()).unwrap();
    assert!(!first.continued && first.added == 11, "{first:?}");
    let verified = verify(dir.path(), &cluster).unwrap();
    let of_default = &verified.ledgers()[1];
    assert_eq!(of_default.state_root(), cluster.ledgers[1].state.root());
    assert_eq!((of_default.transactions(), of_default.keys(), of_default.erased()), (4, 3, 0));

    cluster.default().next_block(&[vec![put("d", "four")]]);
    let second = cluster.backup(dir.path()).unwrap();
    assert!(second.continued && second.added == 2, "{second:?}");
    assert_eq!(verify(dir.path(), &cluster).unwrap().ledgers()[1].transactions(), 5);
    // Nothing new: nothing is added.
    assert_eq!(cluster.backup(dir.path()).unwrap().added, 0);
    assert_eq!(verify(dir.path(), &cluster).unwrap().ledgers()[1].keys(), 4);
}

#[test]
fn every_flipped_byte_is_refused_and_the_file_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = storied();
    cluster.backup(dir.path()).unwrap();
    let mut flipped = 0;
    for path in files(dir.path()).into_iter().filter(|path| path.file_name() != Some("lock".as_ref())) {
        let good = fs::read(&path).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            fs::write(&path, &bad).unwrap();
            let error = verify(dir.path(), &cluster).err();
            let error = error.unwrap_or_else(|| panic!("{}: byte {at} was flipped", path.display()));
            let name = path.file_name().unwrap().to_str().unwrap();
            assert!(error.is_refusal() && error.to_string().contains(name), "byte {at}: {error}");
            flipped += 1;
        }
        for end in [0, 1, good.len() / 2, good.len() - 1] {
            fs::write(&path, &good[..end]).unwrap();
            let error = verify(dir.path(), &cluster).unwrap_err().to_string();
            assert!(error.contains(path.file_name().unwrap().to_str().unwrap()), "cut at {end}: {error}");
        }
        fs::write(&path, &good).unwrap();
    }
    assert!(flipped > 3_000, "{flipped}");
    verify(dir.path(), &cluster).unwrap();
}

#[test]
fn missing_and_extra_files_are_refused_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = storied();
    cluster.backup(dir.path()).unwrap();
    let segment =
        files(dir.path()).into_iter().find(|path| path.ends_with("default/00000000000000000000.segment"));
    let segment = segment.unwrap();
    let good = fs::read(&segment).unwrap();
    fs::remove_file(&segment).unwrap();
    let error = verify(dir.path(), &cluster).unwrap_err().to_string();
    assert!(error.contains("default/00000000000000000000.segment: the segment is missing"), "{error}");
    fs::write(&segment, good).unwrap();
    for extra in
        ["ledgers/default/00000000000000000003.segment", "ledgers/default/notes.txt", "more", "ledgers/new/x"]
    {
        let path = dir.path().join(extra);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, b"x").unwrap();
        let error = verify(dir.path(), &cluster).unwrap_err().to_string();
        assert!(error.contains(extra.trim_end_matches("/x")), "{extra}: {error}");
        fs::remove_file(&path).unwrap();
        fs::remove_dir(dir.path().join("ledgers/new")).ok();
    }
    verify(dir.path(), &cluster).unwrap();
}

/// What is stored of a transaction of the ledger `default`, to be altered.
pub(crate) fn stored(cluster: &mut Cluster, index: u64) -> &mut Stored {
    cluster.default().transactions.get_mut(&index).unwrap()
}

/// What must be said, and the lie that it is about.
type Lie<T> = (&'static str, fn(&mut T));

/// What is wrong is in the entries, and everything around them is made to fit: digests, roots and signatures.
#[test]
fn a_signed_lie_about_the_state_is_found() {
    let lies: [Lie<Cluster>; 6] = [
        ("missing, and no operation erased it", |cluster| {
            stored(cluster, 1).contents[0] = None;
        }),
        ("do not open the operation's value_digest", |cluster| {
            stored(cluster, 1).contents[0].as_mut().unwrap().value = b"other".to_vec();
        }),
        ("meta_digest", |cluster| stored(cluster, 1).meta.bytes = b"other".to_vec()),
        ("ops_root", |cluster| stored(cluster, 1).operations.swap(0, 1)),
        ("contents of a delete", |cluster| {
            stored(cluster, 4).contents[0] = stored(cluster, 1).contents[0].clone();
        }),
        ("it is registered in _system, and is not in the archive", |cluster| {
            cluster.ledgers[0].next_block(&[vec![put("ledgers/hidden", "registered")]]);
        }),
    ];
    for (words, lie) in lies {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = storied();
        lie(&mut cluster);
        cluster.backup(dir.path()).unwrap();
        let error = verify(dir.path(), &cluster).unwrap_err();
        assert!(error.is_refusal() && error.to_string().contains(words), "{words}: {error}");
    }
}

#[test]
fn a_wrong_state_root_under_right_signatures_is_found() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = storied();
    // The state goes its own way: what is signed from here on does not follow from the operations.
    let stranger = quorate_core::state_tree::StateLeaf::new(
        quorate_core::position::LogIndex::new(1),
        cluster.ledgers[0].state.leaves().next().unwrap().op().to_vec(),
    );
    cluster.default().state.insert_all([stranger.unwrap()]).unwrap();
    cluster.default().next_block(&[vec![put("z", "last")]]);
    cluster.backup(dir.path()).unwrap();
    let error = verify(dir.path(), &cluster).unwrap_err().to_string();
    assert!(error.contains("state root") && error.contains("leaf 9"), "{error}");
}

/// Two transactions with one idempotency key, one second apart. The first is known for so many microseconds.
fn repeating(known_us: u64) -> Cluster {
    let mut cluster = storied();
    let ledger = cluster.default();
    let time = ledger.times.last().unwrap() + 1_000_000;
    ledger.commit(b"twice", time + known_us, &[put("d", "first")]);
    ledger.commit(b"twice", time + 2_000_000, &[put("d", "second")]);
    cluster
}

/// What the verifiers of backups and of exports, with and without a temporary file, and the reference verifier refuse.
fn refusals(cluster: &Cluster) -> [Option<String>; 4] {
    let dir = tempfile::tempdir().unwrap();
    let [backup, export, policy] = ["backup", "export", "policy"].map(|name| dir.path().join(name));
    cluster.backup(&backup).unwrap();
    Archive::open(&backup).unwrap().export_for(&export, None, |_| {}).unwrap();
    fs::write(&policy, cluster.policy().to_string()).unwrap();
    let refusal = |result: Result<Verified, ArchiveError>| {
        result.err().inspect(|error| assert!(error.is_refusal(), "{error}")).map(|error| error.to_string())
    };
    let exported = |keys| Export::open(&export).unwrap().hold_keys(keys).verify(&cluster.policy(), |_, _| {});
    let reference = quorate_verify_export::verify_export(&export, &policy, |_, _| ());
    [
        refusal(verify(&backup, cluster)),
        refusal(exported(1_000)),
        refusal(exported(4)),
        reference.err().map(|error| error.to_string()),
    ]
}

#[test]
fn a_request_may_be_repeated_only_after_it_has_expired() {
    assert_eq!(refusals(&repeating(999_999)), [None, None, None, None]);
    for refusal in refusals(&repeating(1_000_000)) {
        let refusal = refusal.unwrap();
        assert!(refusal.contains("leaf 10") && refusal.contains("executed again"), "{refusal}");
    }
}

#[test]
fn every_verifier_finds_what_an_auditor_finds() {
    let lies: [Lie<Cluster>; 3] = [
        ("without transactions", |cluster| cluster.default().next_block(&[])),
        ("is before its time", |cluster| {
            cluster.default().commit(b"late", 1, &[put("d", "four")]);
        }),
        ("too far", |cluster| {
            cluster.default().commit(b"early", u64::MAX, &[put("d", "four")]);
        }),
    ];
    for (words, lie) in lies {
        let mut cluster = storied();
        lie(&mut cluster);
        for refusal in refusals(&cluster) {
            assert!(refusal.as_ref().is_some_and(|it| it.contains(words)), "{words}: {refusal:?}");
        }
    }
}

#[test]
fn erased_values_are_absent_and_need_their_erase_operation() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = storied();
    cluster.default().next_block(&[vec![Op::Erase(b"a".to_vec(), 1), put("e", "five")]]);
    cluster.backup(dir.path()).unwrap();
    assert_eq!(verify(dir.path(), &cluster).unwrap().ledgers()[1].erased(), 1);
}

/// Whether any file of an archive holds these bytes.
pub(crate) fn holds(dir: &Path, bytes: &[u8]) -> bool {
    let holds = |path: &std::path::PathBuf| {
        fs::read(path).unwrap().windows(bytes.len()).any(|window| window == bytes)
    };
    files(dir).iter().any(holds)
}

/// A folder that takes no more changes after so many.
#[derive(Debug)]
pub(crate) struct Interrupted(pub(crate) Folder, pub(crate) AtomicUsize);

impl Interrupted {
    fn change(&self) -> Result<(), ArchiveError> {
        let left = self.1.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        let cut = || ArchiveError::Busy { path: self.0.path(""), hint: String::new() };
        left.map(drop).map_err(|_| cut())
    }
}

impl Storage for Interrupted {
    fn path(&self, name: &str) -> std::path::PathBuf {
        self.0.path(name)
    }

    fn list(&self, folder: &str) -> Result<Vec<Item>, ArchiveError> {
        self.0.list(folder)
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, ArchiveError> {
        self.0.read(name)
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.change().and_then(|()| self.0.write(name, bytes))
    }

    fn replace(&self, name: &str, old: Option<&[u8]>, new: &[u8]) -> Result<(), ArchiveError> {
        self.change().and_then(|()| self.0.replace(name, old, new))
    }

    fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        self.change().and_then(|()| self.0.remove(name))
    }

    fn lock(&self, name: &str) -> Result<Box<dyn Send + Sync>, ArchiveError> {
        self.0.lock(name)
    }
}

#[test]
fn a_value_that_is_erased_later_is_taken_out_wherever_a_run_is_interrupted() {
    let mut steps = 0;
    for changes in 0.. {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = storied();
        cluster.backup(dir.path()).unwrap();
        assert!(holds(dir.path(), b"one again") && holds(dir.path(), b"two is back"));
        cluster.default().next_block(&[vec![Op::Erase(b"a".to_vec(), 2)]]);
        // As a node answers from now on.
        stored(&mut cluster, 2).contents[0] = None;
        let storage = Interrupted(Folder::new(dir.path()), AtomicUsize::new(changes));
        let first = cluster.backup_in(Arc::new(storage));
        verify(dir.path(), &cluster).unwrap_or_else(|error| panic!("after {changes} changes: {error}"));
        if first.as_ref().is_ok_and(|published| published.erased == 1) {
            assert!(!holds(dir.path(), b"one again") && holds(dir.path(), b"two is back"));
            break;
        }
        cluster.backup(dir.path()).unwrap();
        assert!(!holds(dir.path(), b"one again"), "interrupted after {changes} changes");
        assert!(holds(dir.path(), b"two is back"));
        assert_eq!(verify(dir.path(), &cluster).unwrap().ledgers()[1].erased(), 1);
        steps += 1;
    }
    assert!(steps > 5, "{steps}");
}

#[test]
fn too_few_signatures_or_another_policy_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = storied();
    let mut writer = Writer::open(dir.path(), &cluster.origin).unwrap();
    for ledger in &cluster.ledgers {
        write(&mut writer, ledger, &[0]).unwrap();
    }
    writer.publish(&cluster.policy()).unwrap();
    let error = verify(dir.path(), &cluster).unwrap_err();
    assert!(matches!(error, ArchiveError::Policy { .. }), "{error}");
    let archive = Archive::open(dir.path()).unwrap();
    let strangers = archive.policy_over(&Cluster::new(2).policy()).unwrap();
    assert!(matches!(archive.verify(&strangers, |_| {}), Err(ArchiveError::Policy { .. })));
}

#[test]
fn another_cluster_another_history_and_a_cluster_that_is_behind_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = storied();
    cluster.backup(dir.path()).unwrap();
    let error = Cluster::new(2).backup(dir.path()).unwrap_err();
    assert!(matches!(error, ArchiveError::OtherCluster { .. }), "{error}");
    let error = Cluster::new(1).backup(dir.path()).unwrap_err();
    assert!(matches!(error, ArchiveError::Behind { .. }), "{error}");
    let mut forked = Cluster::new(1);
    for number in 0..4 {
        forked.default().next_block(&[vec![put("other", number.to_string())], vec![put("x", "y")]]);
    }
    let error = forked.backup(dir.path()).unwrap_err();
    assert!(matches!(error, ArchiveError::OtherHistory { .. }), "{error}");
    verify(dir.path(), &cluster).unwrap();
}

#[test]
fn a_directory_with_something_else_is_not_touched() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("thesis.tex"), b"x").unwrap();
    let error = storied().backup(dir.path()).unwrap_err();
    assert!(matches!(&error, ArchiveError::NotAnArchive { found, .. } if found == "thesis.tex"), "{error}");
    assert_eq!(files(dir.path()).len(), 1);
}

/// An interrupted run leaves the archive as it was, whatever it had written; the next one goes on.
#[test]
fn an_interrupted_run_changes_nothing_and_the_next_one_finishes() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = storied();
    for ends_after_push in [false, true] {
        let mut writer = Writer::open(dir.path(), &cluster.origin).unwrap();
        let ledger = &cluster.ledgers[0];
        if ends_after_push {
            write(&mut writer, ledger, &[0, 1]).unwrap();
        } else {
            let first = entries(ledger, LogIndex::new(0)).next().unwrap();
            writer.ledger(&name(ledger)).push(&first).unwrap();
        }
        drop(writer);
        assert!(Archive::open(dir.path()).is_err(), "there is no archive yet");
    }
    cluster.backup(dir.path()).unwrap();
    assert!(!Archive::open(dir.path()).unwrap().is_unfinished());
    cluster.default().next_block(&[vec![put("more", "more")]]);
    {
        let mut writer = Writer::open(dir.path(), &cluster.origin).unwrap();
        write(&mut writer, &cluster.ledgers[1], &[0, 1]).unwrap();
    }
    let archive = Archive::open(dir.path()).unwrap();
    assert!(archive.is_unfinished());
    assert_eq!(archive.verify(&cluster.policy(), |_| {}).unwrap().ledgers()[1].transactions(), 4);
    assert_eq!(cluster.backup(dir.path()).unwrap().added, 2);
    assert_eq!(verify(dir.path(), &cluster).unwrap().ledgers()[1].transactions(), 5);
}

/// What an interrupted run stored is neither read from the cluster nor stored again, if it is good.
#[test]
fn an_interrupted_run_is_continued_where_it_ended() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = storied();
    cluster.backup(dir.path()).unwrap();
    let archived = cluster.default().size();
    let segment = dir.path().join(format!("ledgers/default/{archived:020}.segment"));
    let grow = |cluster: &mut Cluster, number: u64| {
        cluster.default().next_block(&[vec![put("more", format!("value {number}"))]]);
    };
    let next = |cluster: &Cluster| {
        let mut writer = Writer::open(dir.path(), &cluster.origin).unwrap();
        writer.ledger(&name(&cluster.ledgers[1])).next().get()
    };
    let interrupt = |cluster: &Cluster| {
        let mut writer = Writer::open(dir.path(), &cluster.origin).unwrap();
        write(&mut writer, &cluster.ledgers[1], &[0, 1]).unwrap();
    };
    grow(&mut cluster, 1);
    interrupt(&cluster);
    let good = fs::read(&segment).unwrap();
    grow(&mut cluster, 2);
    assert_eq!(next(&cluster), archived + 2, "after the interrupted run");
    let at = good.windows(5).position(|bytes| bytes == b"value").unwrap();
    let altered = [&good[..at], b"Value", &good[at + 5..]].concat();
    for bad in [&altered, &good[..good.len() - 1], b""] {
        fs::write(&segment, bad).unwrap();
        assert_eq!(next(&cluster), archived, "{bad:?}");
        assert!(!segment.exists(), "it was removed");
    }
    interrupt(&cluster);
    assert_eq!(cluster.backup(dir.path()).unwrap().added, 4);
    assert_eq!(verify(dir.path(), &cluster).unwrap().ledgers()[1].transactions(), 6);
}

#[test]
fn what_a_run_of_another_history_left_is_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = storied();
    let mut forked = Cluster::new(1);
    forked.default().next_block(&[vec![put("other", "other")]]);
    write(&mut Writer::open(dir.path(), &forked.origin).unwrap(), &forked.ledgers[1], &[0, 1]).unwrap();
    let error = cluster.backup(dir.path()).unwrap_err();
    assert!(!error.is_refusal() && error.to_string().contains("run the command again"), "{error}");
    cluster.backup(dir.path()).unwrap();
    verify(dir.path(), &cluster).unwrap();
}

/// Disks have folders of their own in their roots, and file managers leave files wherever somebody looked.
#[test]
fn what_the_system_puts_into_directories_is_no_part_of_an_archive() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("lost+found")).unwrap();
    let cluster = storied();
    cluster.backup(dir.path()).unwrap();
    fs::write(dir.path().join("ledgers/default/.DS_Store"), b"x").unwrap();
    verify(dir.path(), &cluster).unwrap();
    assert_eq!(cluster.backup(dir.path()).unwrap().added, 0);
    let disk = tempfile::tempdir().unwrap();
    fs::create_dir(disk.path().join("lost+found")).unwrap();
    Archive::open(dir.path()).unwrap().export_for(disk.path(), None, |_| {}).unwrap();
    let again = tempfile::tempdir().unwrap();
    quorate_archive::import_with(
        (disk.path(), &Default::default()),
        (Arc::new(Folder::new(again.path())), None),
        |_| {},
    )
    .unwrap();
    verify(again.path(), &cluster).unwrap();
}

#[test]
fn one_writer_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = storied();
    let writer = Writer::open(dir.path(), &cluster.origin).unwrap();
    assert!(matches!(cluster.backup(dir.path()), Err(ArchiveError::Busy { .. })));
    drop(writer);
    cluster.backup(dir.path()).unwrap();
}

#[test]
fn a_ledger_that_the_cluster_lost_is_missed() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = storied();
    cluster.backup(dir.path()).unwrap();
    cluster.ledgers.pop();
    let error = cluster.backup(dir.path()).unwrap_err().to_string();
    assert!(error.contains("default") && error.contains("does not show it any more"), "{error}");
}

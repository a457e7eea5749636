//! Archived ledgers: verified with few keys in memory, read in any order, and rewritten without values.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use quorate_archive::{Archive, ArchiveError, Export, Folder, Item, Removal, Storage, ValuePosition};
use quorate_core::{hash::sha256, name::LedgerName, position::LogIndex};
use quorate_fixtures::archive::{Cluster, entries};
use quorate_model::{Op, put};

use crate::encryption::key_pair;

fn default() -> LedgerName {
    LedgerName::new("default").unwrap()
}

fn at(positions: &[(u64, u32)]) -> BTreeSet<ValuePosition> {
    positions.iter().map(|(index, position)| (LogIndex::new(*index), *position)).collect()
}

fn exported(cluster: &Cluster, dir: &Path) -> Export {
    cluster.backup(&dir.join("backup")).unwrap();
    Archive::open(&dir.join("backup")).unwrap().export_for(&dir.join("export"), None, |_| {}).unwrap();
    let export = Export::open(&dir.join("export")).unwrap();
    export.begin_index(&default()).unwrap();
    export
}

/// Keys in random order, which are written again, deleted and erased long after they left the memory.
fn scattered() -> Cluster {
    let key = |number: u32| sha256(&[&number.to_be_bytes()]).as_bytes()[..3 + number as usize % 4].to_vec();
    let mut cluster = Cluster::new(3);
    for first in (0..1_500).step_by(100) {
        cluster.default().next_block(&[(first..first + 100).map(|number| put(key(number), "one")).collect()]);
    }
    let again = (0..1_500).step_by(7).map(|number| put(key(number), "two")).collect();
    let deletes = (0..1_500).step_by(11).map(|number| Op::Delete(key(number))).collect();
    let erasures = (0..1_500).step_by(3).map(|number| Op::Erase(key(number), 1)).collect();
    cluster.default().next_block(&[again, deletes, erasures]);
    cluster
}

#[test]
fn verification_gives_the_same_result_however_few_keys_are_in_memory() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = scattered();
    exported(&cluster, dir.path());
    let open = |keys| Export::open(&dir.path().join("export")).unwrap().hold_keys(keys);
    for keys in [40, 300, 1 << 20] {
        let verified = open(keys).verify(&cluster.policy(), |_, _| {}).unwrap();
        let ledger = &verified.ledgers()[1];
        assert_eq!((ledger.keys(), ledger.erased(), ledger.kept_despite()), (1_500, 500, None), "{keys}");
        assert_eq!(ledger.state_root(), cluster.default().state.root());
    }
    let error =
        open(40).spill_to(&dir.path().join("missing")).verify(&cluster.policy(), |_, _| {}).unwrap_err();
    assert!(!error.is_refusal() && error.to_string().contains("temporary file"), "{error}");

    open(40).remove_values(&default(), &at(&[(3, 0)]), b"", None).unwrap();
    let error = open(40).verify(&cluster.policy(), |_, _| {}).unwrap_err().to_string();
    assert!(error.contains("a value written at 3 is missing"), "{error}");
}

#[test]
fn entries_are_read_in_any_order_whatever_has_happened_to_the_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = scattered();
    let export = exported(&cluster, dir.path());
    let expected: Vec<_> = entries(cluster.default(), LogIndex::new(0)).collect();
    let path = dir.path().join("export/default/offsets");
    let good = fs::read(&path).unwrap();
    for offsets in [Some(&good[..]), Some(&good[8..]), Some(&good[..20]), Some(&[0xff; 400][..]), None] {
        offsets.map_or_else(|| fs::remove_file(&path), |offsets| fs::write(&path, offsets)).unwrap();
        let mut read = export.entries(&default()).unwrap();
        for index in [7, 8, 2, expected.len() - 1, 0, 9, 9] {
            assert_eq!(read.get(LogIndex::new(index as u64)).unwrap(), expected[index]);
        }
        assert!(read.get(LogIndex::new(expected.len() as u64)).unwrap_err().is_refusal());
    }
    assert_eq!(export.head(&default()).unwrap().root(), cluster.default().head().root);
}

fn with_secrets() -> Cluster {
    let mut cluster = Cluster::new(3);
    // The file of the leaves has several chunks if it is encrypted.
    cluster
        .default()
        .next_block(&[vec![put("a", "kept".repeat(30_000)), put("b", "secret")], vec![put("c", "secret")]]);
    cluster.default().next_block(&[vec![Op::Delete(b"a".to_vec()), put("d", "last")]]);
    cluster
}

#[test]
fn removed_values_are_gone_and_must_be_accounted_for() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = with_secrets();
    let export = exported(&cluster, dir.path());
    let leaves = dir.path().join("export/default/leaves.jsonl");
    let before = fs::read_to_string(&leaves).unwrap();
    for wrong in [(1, 2), (3, 0), (4, 0), (99, 0)] {
        assert!(
            export.remove_values(&default(), &at(&[(1, 1), wrong]), b"proofs", None).is_err(),
            "{wrong:?}"
        );
    }
    assert_eq!(
        (fs::read_to_string(&leaves).unwrap() == before, export.erasure_proofs().unwrap()),
        (true, None)
    );

    // What a killed run has left.
    fs::write(leaves.with_extension("jsonl.new"), &before).unwrap();
    let secrets = at(&[(1, 1), (2, 0)]);
    for expected in [2, 0] {
        let removal = export.remove_values(&default(), &secrets, b"proofs", None).unwrap();
        assert!(matches!(removal, Removal::Done { removed } if removed == expected), "{removal:?}");
    }
    let after = fs::read_to_string(&leaves).unwrap();
    assert!(before.contains("c2VjcmV0") && !after.contains("c2VjcmV0") && after.len() == before.len());
    assert!(!leaves.with_extension("jsonl.new").exists());
    assert_eq!(export.erasure_proofs().unwrap().unwrap(), b"proofs");

    let verify = |erased| {
        let export = Export::open(&dir.path().join("export")).unwrap().erased_elsewhere(erased);
        export.verify(&cluster.policy(), |_, _| {}).map(|verified| verified.ledgers()[1].erased_elsewhere())
    };
    assert_eq!(verify(at(&[(1, 0), (1, 1), (2, 0)])).unwrap(), 2);
    for too_few in [at(&[]), at(&[(1, 0), (2, 0)]), at(&[(1, 1)])] {
        assert!(verify(too_few).unwrap_err().to_string().contains("is missing, and no operation erased it"));
    }
}

#[test]
fn an_encrypted_archive_is_rewritten_only_for_all_of_its_recipients() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = with_secrets();
    let [(own, identities), (other, _), (stranger, _)] = [(); 3].map(|()| key_pair());
    let join = |names: [Vec<String>; 2]| {
        quorate_archive::Recipients::parse(names.concat().iter().map(String::as_str)).unwrap()
    };
    let both = join([own.names(), other.names()]);
    let export = exported(&cluster, dir.path());
    export.encrypt(&both).unwrap();
    let files: Vec<_> = Folder::new(&dir.path().join("export"))
        .list("default")
        .unwrap()
        .into_iter()
        .map(|it| it.name)
        .collect();
    assert_eq!(files, ["checkpoint", "index.age", "leaves.jsonl.age", "offsets.age", "tile"]);
    let secrets = at(&[(1, 1), (2, 0)]);
    let without_key = export.remove_values(&default(), &secrets, b"", Some(&both));
    assert!(matches!(without_key, Err(ArchiveError::Encrypted { .. })), "{without_key:?}");

    let export = export.decrypt_with(identities).erased_elsewhere(secrets.clone());
    let others = join([other.names(), stranger.names()]);
    for (recipients, words) in
        [(None, "it has 2, and 0"), (Some(&own), "it has 2, and 1"), (Some(&others), "none of")]
    {
        let error = export.remove_values(&default(), &secrets, b"", recipients).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
    export.remove_values(&default(), &secrets, b"", Some(&both)).unwrap();
    assert!(export.is_encrypted(&default()).unwrap());
    assert_eq!(export.verify(&cluster.policy(), |_, _| {}).unwrap().ledgers()[1].erased_elsewhere(), 2);
    let mut read = export.entries(&default()).unwrap();
    assert_eq!(read.get(LogIndex::new(4)).unwrap().contents[1].value, "last");
    assert!(read.get(LogIndex::new(1)).unwrap().contents[1].value.is_empty());
}

/// Permissions would not stop a test that runs as root.
#[derive(Debug)]
struct ReadOnly(Folder);

fn refused<T>(name: &str) -> Result<T, ArchiveError> {
    Err(ArchiveError::io("write", name)(io::ErrorKind::ReadOnlyFilesystem.into()))
}

impl Storage for ReadOnly {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path(name)
    }

    fn list(&self, folder: &str) -> Result<Vec<Item>, ArchiveError> {
        self.0.list(folder)
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, ArchiveError> {
        self.0.read(name)
    }

    fn write(&self, name: &str, _: &[u8]) -> Result<(), ArchiveError> {
        refused(name)
    }

    fn replace(&self, name: &str, _: Option<&[u8]>, _: &[u8]) -> Result<(), ArchiveError> {
        refused(name)
    }

    fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        refused(name)
    }

    fn lock(&self, name: &str) -> Result<Box<dyn Send + Sync>, ArchiveError> {
        refused(name)
    }
}

#[test]
fn an_archive_that_cannot_be_written_says_so_unless_nothing_is_left_to_do() {
    let dir = tempfile::tempdir().unwrap();
    let writable = exported(&with_secrets(), dir.path());
    let export = Export::open_in(Arc::new(ReadOnly(Folder::new(&dir.path().join("export"))))).unwrap();
    let remove = |export: &Export| export.remove_values(&default(), &at(&[(1, 1)]), b"proofs", None).unwrap();
    assert!(matches!(remove(&export), Removal::NotWritable(_)));
    remove(&writable);
    assert!(matches!(remove(&export), Removal::Done { removed: 0 }));
}

//! Random access to an archived ledger, whose files are trusted as little as a replica.

use std::{fs, io::Cursor, path::Path};

use quorate_archive::{Archive, Export, Identities, Recipients};
use quorate_client::{ArchiveIndexWriter, fuzz_archive_index};
use quorate_core::{hash::sha256, position::LogIndex, state_tree::Query};
use quorate_fixtures::archive::{Cluster, entries, name};
use quorate_model::{Ledger, put};

use crate::target::Target;

/// The example in the specification of age, whose secret is 32 times the byte 0x42.
const IDENTITY: &str = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";
const RECIPIENT: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";
/// The bytes of a page of an index that precede its checksum.
const PAGE_DATA: usize = 8_192 - 32;
/// The format, the root of the log, and four numbers.
const TRAILER: usize = 24 + 32 + 4 * 8;

pub(crate) fn targets() -> [Target; 2] {
    [files(), indexes()]
}

/// One file is replaced, which the first byte of an input selects. A head that is accepted is the true one, wrong offsets hide no
/// entry, and an encrypted file yields only true entries.
fn files() -> Target {
    let home = tempfile::tempdir().unwrap();
    let ledger = exported(home.path());
    let tile = format!("plain/default/tile/0/000.p/{}", ledger.size());
    let files =
        ["plain/default/offsets", "encrypted/default/leaves.jsonl.age", "plain/default/leaves.jsonl", &tile];
    let files = files.map(|file| home.path().join(file));
    let originals = files.each_ref().map(|file| fs::read(file).unwrap());
    let seeds: Vec<_> = (0..).zip(&originals).map(|(number, file)| [&[number], &file[..]].concat()).collect();
    let mut identities = Identities::default();
    identities.add(IDENTITY).unwrap();
    let open =
        |directory| Export::open(&home.path().join(directory)).unwrap().decrypt_with(identities.clone());
    let mut plain = open("plain").entries(&name(&ledger)).unwrap();
    let truth: Vec<_> = (0..ledger.size()).map(|index| plain.get(LogIndex::new(index)).unwrap()).collect();

    Target::new("archived-ledger", seeds, move |input| {
        let Some((number, bytes)) = input.split_first() else { return false };
        let number = usize::from(*number) % files.len();
        let (is_offsets, is_encrypted) = (number == 0, number == 1);
        fs::write(&files[number], bytes).unwrap();
        let directory = home.path().join(if is_encrypted { "encrypted" } else { "plain" });
        let export = Export::open(&directory).unwrap().decrypt_with(identities.clone());
        let head = export.head(&name(&ledger));
        if let Ok(mut stored) = export.entries(&name(&ledger)) {
            for entry in truth.iter().rev().step_by(3) {
                let read = stored.get(LogIndex::new(entry.index)).ok();
                if is_offsets || (is_encrypted && read.is_some()) {
                    assert_eq!(read.as_ref(), Some(entry));
                }
            }
        }
        fs::write(&files[number], &originals[number]).unwrap();
        head.map(|head| {
            assert_eq!((head.root(), head.commit().state_root), (ledger.head().root, ledger.state.root()))
        })
        .is_ok()
    })
}

fn exported(home: &Path) -> Ledger {
    let mut cluster = Cluster::new(1);
    cluster.ledgers[1] = Ledger::with_story();
    cluster.backup(&home.join("backup")).unwrap();
    for directory in ["plain", "encrypted"].map(|directory| home.join(directory)) {
        Archive::open(&home.join("backup")).unwrap().export_for(&directory, None, |_| {}).unwrap();
        Export::open(&directory).unwrap().begin_index(&name(&cluster.ledgers[1])).unwrap();
    }
    Export::open(&home.join("encrypted")).unwrap().encrypt(&Recipients::parse([RECIPIENT]).unwrap()).unwrap();
    cluster.ledgers[1].clone()
}

/// An index gives the true state proof or none. An input is the trailer and then the data, and the checksums are made to fit.
fn indexes() -> Target {
    let mut ledger = Ledger::with_story();
    // More keys than one part of the index holds.
    ledger.next_block(&[(0..130).map(|number| put([b'k', number], "v")).collect()]);
    let mut writer = ArchiveIndexWriter::new(Vec::new(), Box::new(Cursor::new(Vec::new())));
    for entry in entries(&ledger, LogIndex::new(0)) {
        writer.push(&entry.leaf, &entry.operations).unwrap();
    }
    let file = writer.finish().unwrap();
    let mut pages: Vec<_> = file.chunks(PAGE_DATA + 32).map(|page| &page[..PAGE_DATA]).collect();
    let seed = [&pages.pop().unwrap()[..TRAILER], &pages.concat()[..]].concat();
    let (log_root, state_root) = (ledger.head().root, ledger.state.root());
    let keys: [&[u8]; 3] = [b"a/1", b"k\x05", b"absent"];
    let proofs = keys.map(|key| (key, ledger.state.prove(&Query::Key(key.to_vec()))));

    Target::new("archive-index", [seed], move |input| {
        let Some((trailer, data)) = input.split_at_checked(TRAILER) else { return false };
        let mut file = Vec::new();
        for (number, page) in (0_u64..).zip(data.chunks(PAGE_DATA).chain([trailer])) {
            let mut page = page.to_vec();
            page.resize(PAGE_DATA, 0);
            file.extend_from_slice(&page);
            file.extend_from_slice(sha256(&[&number.to_be_bytes(), &page]).as_bytes());
        }
        proofs.iter().all(|(key, truth)| {
            fuzz_archive_index(file.clone(), log_root, state_root, key)
                .map(|proof| assert_eq!(proof, *truth))
                .is_ok()
        })
    })
}

//! A backup or an export in which one file is replaced. If it is accepted, it holds exactly the true ledgers.
//!
//! The first byte of an input says which file the rest is. The digests in the manifest are made to fit, as a forger would. The verifier
//! has the policy of the founders, and one of them was replaced, so the proofs of that are read too.

use std::{fs, path::Path, sync::Arc};

use prost::Message as _;
use quorate_archive::{Archive, ArchiveError, Block, Export, MANIFEST, Verified, Writer};
use quorate_core::{
    entry::{Leaf, ops_root},
    hash::sha256,
    policy::Policy,
    position::LogIndex,
};
use quorate_fixtures::archive::{Cluster, change, entries, name, write};
use quorate_model::{ClusterKeys, Ledger};
use quorate_proto::v1::{ListEpochsResponse, LogEntry};

use crate::target::Target;

const SYSTEM: &str = "archive/ledgers/_system/00000000000000000000.segment";
const DEFAULT: &str = "archive/ledgers/default/00000000000000000000.segment";
const LINES: &str = "export/default/leaves.jsonl";
const LIST: &str = "archive/manifest.json";

/// The files, each with whether the roots of its operations are made to fit too.
const FILES: [(&str, bool); 5] =
    [(LIST, false), (SYSTEM, false), (DEFAULT, false), (DEFAULT, true), (LINES, false)];

pub(crate) fn target() -> Target {
    let home = tempfile::tempdir().unwrap();
    let (cluster, founders, present) = backed_up(home.path());
    let originals = FILES.map(|(file, _)| fs::read(home.path().join(file)).unwrap());
    let seeds: Vec<_> = (0..).zip(&originals).map(|(number, file)| [&[number], &file[..]].concat()).collect();
    Target::new("backup", seeds, move |input| {
        let Some((number, bytes)) = input.split_first() else { return false };
        let number = usize::from(*number) % FILES.len();
        let ((file, with_roots), original) = (FILES[number], &originals[number]);
        let bytes = if with_roots { with_fitting_roots(bytes) } else { bytes.to_vec() };
        let put = |file, bytes: &[u8]| fs::write(home.path().join(file), bytes).unwrap();
        put(file, &bytes);
        let held = match file {
            LINES => exported(&home.path().join("export"), &present),
            _ => {
                let manifest = String::from_utf8_lossy(if file == LIST { &bytes } else { &originals[0] });
                put(LIST, sealed(&manifest.replace(&listed(original), &listed(&bytes))).as_bytes());
                archived(&home.path().join("archive"), &founders)
            }
        };
        put(file, original);
        held.map(|(verified, blocks)| is_true(&cluster, &verified, &blocks)).is_ok()
    })
}

/// The cluster, the policy of its founders, and that of its present nodes.
fn backed_up(home: &Path) -> (Cluster, Policy, Policy) {
    let mut cluster = Cluster::new(1);
    cluster.ledgers[1] = Ledger::with_story();
    let founders = cluster.policy();
    cluster
        .ledgers
        .iter_mut()
        .for_each(|ledger| ledger.nodes.push(Arc::new(ClusterKeys::new(1).node_key(4))));
    let system = &mut cluster.ledgers[0];
    let epochs = vec![change(system, 1, [1, 2, 3], &[0, 1]), change(system, 2, [2, 3, 4], &[1, 2])];
    let present = Policy::majority(system.log_key.verifier(), &system.node_keys()[1..]).unwrap();
    let present = Policy::parse(format!("log {}\n{present}", cluster.ledgers[1].log_key.verifier())).unwrap();
    let mut writer = Writer::open(&home.join("archive"), &cluster.origin).unwrap();
    writer.keep_epochs(ListEpochsResponse { epochs, evidence: Vec::new() }.encode_to_vec());
    cluster.ledgers.iter().for_each(|ledger| write(&mut writer, ledger, &[2, 3]).unwrap());
    writer.publish(&present).unwrap();
    Archive::open(&home.join("archive")).unwrap().export_for(&home.join("export"), None, |_| {}).unwrap();
    (cluster, founders, present)
}

/// What the manifest says of a segment.
fn listed(segment: &[u8]) -> String {
    format!("\"bytes\": {},\n          \"sha256\": \"{}\"", segment.len(), sha256(&[segment]))
}

/// A manifest with the right digest at its end.
fn sealed(manifest: &str) -> String {
    let before = manifest.rsplit_once("\"sha256\": ").map_or(manifest, |(before, _)| before);
    let with = |digest: &str| format!("{before}\"sha256\": \"{digest}\"\n}}\n");
    with(&sha256(&[with("").as_bytes()]).to_string())
}

/// So that changed operations reach the checks of revisions and of the state tree.
fn with_fitting_roots(mut segment: &[u8]) -> Vec<u8> {
    let mut fitting = Vec::new();
    while let Ok(mut entry) = LogEntry::decode_length_delimited(&mut segment) {
        if let Ok(Leaf::Transaction(mut leaf)) = Leaf::decode(&entry.leaf) {
            (leaf.op_count, leaf.ops_root) =
                (entry.operations.len().try_into().unwrap(), ops_root(&entry.operations));
            entry.leaf = leaf.encode().to_vec().into();
        }
        entry.encode_length_delimited(&mut fitting).unwrap();
    }
    fitting
}

/// The blocks of all ledgers, as a restore gets them.
fn archived(folder: &Path, founders: &Policy) -> Result<(Verified, Vec<Block>), ArchiveError> {
    let archive = Archive::open(folder)?;
    let policy = archive.policy_over(founders).map_err(|error| ArchiveError::file(MANIFEST, error))?;
    let (verified, mut blocks) = (archive.verify(&policy, |_| {})?, Vec::new());
    for ledger in &archive.manifest().ledgers {
        let keep = |block| {
            blocks.push(block);
            Ok::<_, ArchiveError>(())
        };
        archive.walk(ledger, keep).unwrap();
    }
    Ok((verified, blocks))
}

fn exported(folder: &Path, policy: &Policy) -> Result<(Verified, Vec<Block>), ArchiveError> {
    let mut blocks = Vec::new();
    let verified = Export::open(folder)?.verify(policy, |_, block| blocks.push(block.clone()))?;
    Ok((verified, blocks))
}

fn is_true(cluster: &Cluster, verified: &Verified, blocks: &[Block]) {
    assert_eq!(*verified.cluster(), cluster.origin);
    let heads = verified
        .ledgers()
        .iter()
        .map(|ledger| (ledger.name().clone(), ledger.certified().checkpoint().clone()));
    assert!(heads.eq(cluster.ledgers.iter().map(|ledger| (name(ledger), ledger.head()))));
    let mut truth = cluster.ledgers.iter().flat_map(|ledger| entries(ledger, LogIndex::new(0)));
    for block in blocks {
        for transaction in block.transactions() {
            // Nobody reads the fields that repeat the leaf in plain words.
            assert_eq!(
                Some(LogEntry { decoded: Vec::new(), time: 0, ..transaction.entry().clone() }),
                truth.next()
            );
        }
        assert_eq!(Some(block.commit_bytes()), truth.next().map(|entry| entry.leaf).as_ref());
    }
    assert_eq!(truth.next(), None);
}

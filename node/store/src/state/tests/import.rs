//! A store into which a history was imported holds what a store holds that applied it, row by row; what does not follow leaves
//! nothing behind.

use std::path::Path;

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    block::BlockKey,
    checker::Transaction,
    entry::Leaf,
    hash::Hash,
    key::CosignerKey,
    name::{ClusterId, ClusterOrigin, LedgerName},
    position::{LogIndex, NodeId},
    system::possession::NodeStatement,
};
use quorate_ledger::{
    effects::TransactionRecord,
    registry::{NodeRecord, NodeState, node_key},
    replay::{StoredBlock, StoredTransaction},
    system::{COSIGNERS_KEY, CosignerSet, Lineage, SETTINGS_KEY, SettingsRecord},
    view::Settings,
};

use super::super::{
    ImportError, LedgerView, ReadView, StateStore, StoredContent, StoredMeta, Successor, database::Direction,
    import::IMPORTED_AT, options::Table, rows, scrub::scrub,
};
use crate::{
    log::Identity,
    state::testing::{CLUSTER, Rig, START, birth, block, delete, erase, options, origin, put, request},
};

const NEW: Identity = Identity { cluster_id: [0x55; 16], node_id: 2 };

/// A founder.
fn node() -> NodeRecord {
    let (id, block) = (NodeId::new(1), BlockKey::from_seed(&[2; 32]));
    let key = CosignerKey::from_seed(&origin().node(id), &[1; 32]).unwrap();
    let statement = NodeStatement {
        cluster: ClusterId::new(CLUSTER),
        node: id,
        cosigner: *key.verifier().public_key(),
        block: *block.public().as_bytes(),
    };
    NodeRecord {
        node_id: 1,
        vkey: key.verifier().to_string(),
        block_public_key: Bytes::copy_from_slice(block.public().as_bytes()),
        client_address: "a.example:1".to_owned(),
        peer_address: "a.example:2".to_owned(),
        state: NodeState::Member.into(),
        cosigner_proof: Bytes::copy_from_slice(&key.possess(&statement)),
        block_proof: Bytes::copy_from_slice(&block.possess(&statement)),
        ..NodeRecord::default()
    }
}

/// Two ledgers in which everything has happened once.
fn storied() -> Rig {
    let rig = Rig::founded();
    let node = node();
    let set = CosignerSet { epoch: 1, cosigners: vec![node.cosigner()] };
    let settings = SettingsRecord::from(Settings { max_value_len: 54_321, ..Settings::default() });
    let documents = [
        put(COSIGNERS_KEY, &set.encode_to_vec()),
        put(&node_key(NodeId::new(1)), &node.encode_to_vec()),
        put(SETTINGS_KEY, &settings.encode_to_vec()),
    ];
    rig.apply(&block(START, [request("_system", "set up", documents), birth(&origin(), "other")]));
    rig.commit((0..40_u8).map(|number| put(&[b'k', number], &[number; 50])));
    rig.commit([put(&[b'k', 1], b"again"), delete(&[b'k', 2]), put(b"big", &[7; 20_000])]);
    rig.apply(&block(
        START + 9,
        [request("other", "1", [put(b"a", b"b")]), request("default", "x", [delete(b"big")])],
    ));
    rig.commit([erase(&[b'k', 1], 1), erase(b"big", 1), put(&[b'k', 2], b"back")]);
    for number in 0..300_u16 {
        rig.commit([put(&number.to_be_bytes(), b"many")]);
    }
    rig
}

/// The blocks of a ledger, as an archive would have them.
fn blocks(ledger: &LedgerView) -> Vec<StoredBlock> {
    let (mut blocks, mut transactions) = (Vec::new(), Vec::new());
    for record in ledger.records(LogIndex::new(0)).unwrap() {
        let record = record.unwrap();
        match Leaf::decode(&record.leaf).unwrap() {
            Leaf::Transaction(leaf) => {
                let contents = ledger.contents(record.index).unwrap().unwrap();
                let StoredMeta::Present { meta, salt } = contents.meta else { panic!("the meta is there") };
                let content = |content| match content {
                    StoredContent::Present(content) => Some(content),
                    StoredContent::Nothing | StoredContent::Erased { .. } | StoredContent::ErasedInTrail => {
                        None
                    }
                };
                let operations: Vec<Bytes> = record.operations.iter().cloned().map(Into::into).collect();
                transactions.push(StoredTransaction {
                    checked: Transaction::open(leaf, &operations).unwrap(),
                    record: TransactionRecord {
                        leaf: record.leaf,
                        operations,
                        meta,
                        meta_salt: salt,
                        contents: contents.operations.into_iter().map(content).collect(),
                    },
                });
            }
            Leaf::Commit(commit) => {
                blocks.push(StoredBlock { transactions: std::mem::take(&mut transactions), commit });
            }
            Leaf::Opaque(_) => panic!("there is none"),
        }
    }
    blocks
}

fn lineage() -> Lineage {
    Lineage { number: 1, kind: "restored".to_owned(), ..Lineage::default() }
}

fn new_origin() -> ClusterOrigin {
    ClusterOrigin::new("ledger.example/new", &ClusterId::new(NEW.cluster_id)).unwrap()
}

/// Seeds a store with what another one holds, changed by `change`.
fn import(
    path: &Path,
    from: &ReadView,
    change: impl Fn(&LedgerName, &mut Vec<StoredBlock>),
) -> Result<(), ImportError> {
    StateStore::import::<ImportError>(path, NEW, &options(), |importer| {
        for ledger in from.ledgers() {
            let name = ledger.head().name.clone();
            let mut blocks = blocks(ledger);
            change(&name, &mut blocks);
            blocks.into_iter().try_for_each(|block| importer.block(&name, block))?;
        }
        let membership = Bytes::from_static(b"members");
        Ok(Successor { origin: new_origin(), membership, lineage: lineage() })
    })
}

/// All rows of a table.
fn table(view: &ReadView, table: Table) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut scan = view.database.scan(table, &[], None, Direction::Ascending).unwrap();
    let mut all = Vec::new();
    while let Some(mut row) = scan.next(|key, row| Ok((key.to_vec(), row.to_vec()))).unwrap() {
        // Each node has a log of its own that may hold an erased value.
        if row.0.starts_with(rows::ERASED) {
            row.1.clear();
        }
        // Bytes that were erased are not imported, and so not counted.
        if row.0.starts_with(rows::USAGE) {
            row.1[8..16].fill(0);
        }
        // Proofs of the epochs of another cluster are of no use to this one.
        if row.0 != rows::APPLIED && !row.0.starts_with(rows::EPOCHS) {
            all.push(row);
        }
    }
    all
}

fn same_rows(a: &ReadView, b: &ReadView) {
    for name in Table::ALL {
        let (a, b) = (table(a, name), table(b, name));
        assert!(a == b, "{name:?}: {} rows and {}", a.len(), b.len());
        assert!(!a.is_empty() || name == Table::Cosignatures, "{name:?}: nothing was compared");
    }
}

#[test]
fn an_imported_store_holds_what_a_store_holds_that_applied_it() {
    let (rig, dir) = (storied(), tempfile::tempdir().unwrap());
    let (path, copy) = (dir.path().join("imported"), dir.path().join("copy"));
    import(&path, &rig.view(), |_, _| {}).unwrap();
    let other = Identity { node_id: 3, ..NEW };
    StateStore::copy_closed((&path, NEW), &copy, other).unwrap();
    for (path, identity) in [(path, NEW), (copy, other)] {
        let imported = StateStore::open(&path, identity, options()).unwrap();
        let view = imported.view();
        same_rows(&rig.view(), &view);
        scrub(&view).unwrap();
        assert_eq!(view.applied().last, Some(IMPORTED_AT));
        assert_eq!(view.applied().membership, Some((IMPORTED_AT, Bytes::from_static(b"members"))));
        let cluster = view.cluster();
        assert_eq!((cluster.origin.clone(), cluster.last_block), (Some(new_origin()), None));
        assert_eq!((cluster.epoch.get(), cluster.settings.max_value_len), (1, 54_321));
        assert_eq!(cluster.continues.as_deref(), Some(&lineage().encode_to_vec()[..]));
    }
}

#[test]
fn a_store_is_made_another_clusters_with_the_same_rows() {
    let (mut rig, dir) = (storied(), tempfile::tempdir().unwrap());
    rig.close();
    let copy = dir.path().join("copy");
    StateStore::copy_closed((&rig.path(), rig.identity), &copy, rig.identity).unwrap();
    let old = StateStore::open(&copy, rig.identity, options()).unwrap();
    let signed = super::super::StoredCosignature { node: NodeId::new(1), time_s: 1, signature: [1; 64] };
    old.put_cosignatures(old.view().ledgers()[1].id(), old.view().ledgers()[1].size(), &[signed]).unwrap();
    let path = dir.path().join("new");
    let membership = Bytes::from_static(b"members");
    old.into_successor(&path, NEW, Successor { origin: new_origin(), membership, lineage: lineage() })
        .unwrap();
    rig.open();
    let new = StateStore::open(&path, NEW, options()).unwrap();
    same_rows(&rig.view(), &new.view());
    assert_eq!(new.view().applied().last, Some(IMPORTED_AT));
    assert_eq!(new.view().cluster().last_block, None);
    assert_eq!(new.view().cluster().settings.max_value_len, 54_321);
}

#[test]
fn what_does_not_follow_leaves_no_store() {
    let (rig, dir) = (storied(), tempfile::tempdir().unwrap());
    let path = dir.path().join("imported");
    type Lie = (&'static str, fn(&mut Vec<StoredBlock>));
    let lies: [Lie; 3] = [
        ("state root", |blocks| blocks[1].commit.state_root = Hash::ZERO),
        ("first_index", |blocks| drop(blocks.remove(1))),
        ("is missing, and no operation erased it", |blocks| {
            blocks[1].transactions[0].record.contents[0] = None;
        }),
    ];
    for (words, lie) in lies {
        let changed = |name: &LedgerName, blocks: &mut Vec<StoredBlock>| {
            if name.as_str() == "default" {
                lie(blocks);
            }
        };
        let error = import(&path, &rig.view(), changed).unwrap_err().to_string();
        assert!(error.contains("default") && error.contains(words), "{words}: {error}");
        assert!(!path.exists(), "{words}");
    }
    import(&path, &rig.view(), |_, _| {}).unwrap();
    assert!(
        matches!(import(&path, &rig.view(), |_, _| {}), Err(ImportError::Open(_))),
        "it is there already"
    );
}

#[test]
fn a_snapshot_cannot_replace_the_lineage_before_the_first_transaction() {
    let successor = |loss: &str| {
        let mut rig = Rig::founded();
        rig.store().flush().unwrap();
        rig.close();
        let path = rig.home.path().join("new");
        let lineage = Lineage { loss: loss.to_owned(), ..lineage() };
        let successor = Successor { origin: new_origin(), membership: "members".into(), lineage };
        let old = StateStore::open(&rig.path(), rig.identity, options()).unwrap();
        old.into_successor(&path, NEW, successor).unwrap();
        (StateStore::open(&path, NEW, options()).unwrap(), rig)
    };
    let to = successor("little");
    let check = |loss| {
        let from = successor(loss);
        let copy = from.0.snapshot().unwrap();
        let received = to.0.begin_install(&[]).unwrap();
        crate::state::testing::copy_directory(&copy.path, &received);
        to.0.check_snapshot(&copy.applied, &received, |_| Ok(()))
    };
    let refused = check("none").unwrap_err().to_string();
    assert!(refused.contains("its lineage"), "{refused}");
    check("little").unwrap();

    let mut without_lineage = (*to.0.view()).clone();
    without_lineage.cluster.continues = None;
    let refused = to.0.check_continues(&without_lineage).unwrap_err().to_string();
    assert!(refused.contains("its lineage"), "{refused}");
}

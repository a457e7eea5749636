//! A snapshot whose sender changed rows, with the true notes. If a follower accepts it, it reads in it what it reads in the true one.
//!
//! No root covers the hash of the last block, the counts of usage, stored cosignatures, or the list of erased values. They may differ,
//! but must be readable: a row that is not would stop the node later.

use quorate_core::{
    entry::{Leaf, Operation},
    position::{LogIndex, TreeSize},
    state_tree::Query,
};
use quorate_ledger::view::ClusterState;
use quorate_node::{consensus::ReplicatedState as _, state_machine::CheckpointSink as _};
use quorate_store::{
    faults::FaultKind,
    state::{
        LedgerView, ReadView, SnapshotError,
        fuzz::{Row, erased_values, replace_rows},
    },
};

use crate::{
    choices::Choices,
    follower::{EMPTY, Follower, TRUTH},
    history,
    target::Target,
};

/// An input is up to so many changes, each of so many choices.
const CHANGES: usize = 4;
const CHOICES: usize = 6;

pub(crate) fn target() -> Target {
    let home = EMPTY.write();
    let (node, _) = Follower::open(home.path());
    // It knows the cosigners, and the beginning of the ledger.
    node.machine.apply(history::log()[..4].to_vec()).unwrap();
    let check = move |rows: &[Row], accepted: &mut dyn FnMut(&ReadView)| {
        let (_stays, folder) = (&home, TRUTH.files.write());
        let true_rows = TRUTH.rows.concat();
        let removed: Vec<_> = true_rows.iter().filter(|row| !rows.contains(row)).collect();
        let added: Vec<_> = rows.iter().filter(|row| !true_rows.contains(row)).collect();
        replace_rows(folder.path(), &removed, &added).unwrap();
        node.context.state.check_snapshot(&TRUTH.applied, folder.path(), |view| {
            node.signer.accepts(view, &TRUTH.notes).map(|()| accepted(view))
        })
    };
    let mut truth = Vec::new();
    check(&TRUTH.rows.concat(), &mut |view| truth = reads(view)).unwrap();
    let seeds = (0..8).map(|table| vec![table, 0, 0, 0, 0, 0]);
    Target::new("snapshot", seeds, move |input| {
        let mut tables: Vec<_> = TRUTH.rows.iter().filter(|rows| !rows.is_empty()).cloned().collect();
        Choices::steps(input, CHOICES, CHANGES).for_each(|choices| change(&mut tables, choices));
        let checked = check(&tables.concat(), &mut |view| {
            let found = reads(view);
            found.iter().zip(&truth).for_each(|(found, truth)| assert_eq!(found, truth));
            assert_eq!(found.len(), truth.len());
        });
        if let Err(SnapshotError::Fault(fault)) = &checked {
            // A document of a later release is meant to stop a node.
            assert_eq!(fault.kind(), FaultKind::Newer, "{fault}");
        }
        checked.is_ok()
    })
}

fn change(tables: &mut [Vec<Row>], mut choices: Choices<'_>) {
    let rows = &mut tables[choices.below(tables.len())];
    if rows.is_empty() {
        return;
    }
    let (number, kind) = (choices.below(rows.len()), choices.byte());
    let place = usize::from(u16::from_le_bytes([choices.byte(), choices.byte()]));
    let (byte, mut row) = (choices.byte(), rows.swap_remove(number));
    let at = |bytes: &[u8]| place % bytes.len().max(1);
    let flip = |bytes: &mut Vec<u8>| {
        let at = at(bytes);
        bytes.iter_mut().skip(at).take(1).for_each(|old| *old ^= byte);
    };
    match kind % 10 {
        0 | 1 => flip(&mut row.value),
        2 => flip(&mut row.key),
        3 => return,
        4 => row.value.truncate(at(&row.value)),
        5 => row.value.insert(place % (row.value.len() + 1), byte),
        // The largest numbers, of a fixed length and as Protocol Buffers write them.
        6 => row.value.iter_mut().skip(place % 256).take(8).for_each(|old| *old = 0xff),
        7 => row.value.extend([byte, 0xff, 0xff, 0xff, 0xff, 0x0f]),
        8 => {
            row.value = rows
                .get(usize::from(byte) % (rows.len() + 1))
                .map(|other| other.value.clone())
                .unwrap_or_default()
        }
        _ => {
            rows.push(row.clone());
            row.key.resize(place % (row.key.len() + 2), byte);
            row.key.push(byte);
        }
    }
    rows.push(row);
}

/// All that a node reads to answer clients and to apply blocks.
fn reads(view: &ReadView) -> Vec<String> {
    let cluster = ClusterState { last_block: None, ..view.cluster().clone() };
    let mut reads = vec![format!("{cluster:?}")];
    view.usage(None).unwrap();
    erased_values(view).unwrap();
    view.epoch_start(cluster.epoch).unwrap();
    for ledger in view.ledgers() {
        view.cosignatures_from(ledger.id(), TreeSize::ZERO, usize::MAX).unwrap();
        reads.push(format!("{:?}", ledger.head()));
        (0..ledger.size().get()).for_each(|index| read_leaf(ledger, LogIndex::new(index), &mut reads));
    }
    reads
}

fn read_leaf(ledger: &LedgerView, index: LogIndex, reads: &mut Vec<String>) {
    let record = ledger.record(index).unwrap().unwrap();
    let path = ledger.inclusion_path(index, ledger.size()).unwrap();
    reads.push(format!("{record:?} {path:?} {:?}", ledger.checkpoint_with(index).unwrap()));
    let Leaf::Transaction(leaf) = Leaf::decode(&record.leaf).unwrap() else { return };
    reads.push(format!(
        "{:?} {:?}",
        ledger.contents(index).unwrap(),
        ledger.request(&leaf.request_id).unwrap()
    ));
    for (position, operation) in (0..).zip(&record.operations) {
        let key = Operation::decode(operation).unwrap().key;
        let (content, then) = (ledger.content(index, position).unwrap(), ledger.as_of(&key, index).unwrap());
        let newest = ledger.newest(&key).unwrap();
        reads.push(format!("{content:?} {then:?} {newest:?}"));
        // A proof is long, and the first key's passes through all buckets' hashes.
        if position == 0 {
            reads.push(format!("{:?}", ledger.state_proof(&Query::Key(key)).unwrap()));
        }
    }
}

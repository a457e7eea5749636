//! Small files are merged, and nothing else changes.

use super::super::{options::Table, scrub::scrub};
use crate::state::testing::{Rig, put};

#[test]
fn many_small_flushes_leave_few_files_and_the_same_rows() {
    let mut rig = Rig::founded();
    let files = |rig: &Rig| {
        [Table::Blocks, Table::Contents].map(|table| rig.view().database.files(table).unwrap().len())
    };
    for key in 0..80 {
        rig.commit([put(&[key], b"value")]);
        rig.store().flush().unwrap();
    }
    rig.view().database.rocksdb().wait_for_compact(&rocksdb::WaitForCompactOptions::default()).unwrap();
    assert!(files(&rig).iter().all(|count| *count > 70), "RocksDB has merged them itself: {:?}", files(&rig));
    let size = rig.ledger().size();

    let merged = [(); 3].map(|()| rig.store().merge_small_files().unwrap().is_some());
    assert_eq!(merged, [true, true, false]);
    rig.close();
    rig.open();
    assert!(files(&rig).iter().all(|count| *count <= 4), "{:?}", files(&rig));
    assert_eq!(rig.ledger().size(), size);
    scrub(&rig.view()).unwrap();
}

//! Gets, scans and histories, of the present and of the past.

use quorate_client::{Entry, KeyState, Ledger, LogIndex, Query, ReadOptions, Transaction};
use quorate_memory::MemoryCluster;

use crate::support::{get, put, text};

/// Returns a ledger with `k/1=new`, `k/3=c` and `k/4=d`, and the index at which it had `k/1=a`, `k/2=b` and `k/3=c`.
async fn changed_ledger() -> (Ledger, LogIndex) {
    let ledger = MemoryCluster::new().ledger().await;
    let first = Transaction::new().put("k/1", "a").put("k/2", "b").put("k/3", "c").put("other", "x");
    let earlier = ledger.commit(first).await.unwrap().index;
    ledger.commit(Transaction::new().put("k/1", "new").delete("k/2").put("k/4", "d")).await.unwrap();
    (ledger, earlier)
}

fn values(entries: Vec<Entry>) -> Vec<String> {
    entries.into_iter().map(|entry| text(&entry.value.unwrap().value)).collect()
}

#[tokio::test]
async fn gets_read_the_present_and_the_past() {
    let (ledger, earlier) = changed_ledger().await;
    let keys = ["k/1", "k/2", "k/3", "k/4", "k/5"];
    let present = [Some("new"), None, Some("c"), Some("d"), None];
    let past = [Some("a"), Some("b"), Some("c"), None, None];
    for mode in [ReadOptions::new(), ReadOptions::new().unverified()] {
        for (options, expected) in [(mode, present), (mode.at(earlier), past)] {
            let reads = ledger.get_many(&keys, options).await.unwrap();
            for (place, key) in keys.iter().enumerate() {
                assert_eq!(get(&ledger, key, options).await.as_deref(), expected[place], "{key}");
                let value = reads[place].value.as_ref().map(|value| text(&value.value));
                assert_eq!(value.as_deref(), expected[place], "{key}");
            }
        }
    }
    assert_eq!(ledger.get("k/2", ReadOptions::new()).await.unwrap().state, KeyState::Deleted);
}

#[tokio::test]
async fn scans_read_the_present_and_the_past_in_pages() {
    let (ledger, earlier) = changed_ledger().await;
    for mode in [ReadOptions::new(), ReadOptions::new().unverified()] {
        let scan = |options| ledger.scan(Query::Prefix(b"k/".to_vec()), options).page_size(1);
        assert_eq!(values(scan(mode).all().await.unwrap()), ["new", "c", "d"]);
        assert_eq!(values(scan(mode).reverse().all().await.unwrap()), ["d", "c", "new"]);
        assert_eq!(values(scan(mode.at(earlier)).all().await.unwrap()), ["a", "b", "c"]);
        assert_eq!(scan(mode).keys_only().all().await.unwrap().len(), 3);
    }
}

#[tokio::test]
async fn later_pages_of_a_scan_do_not_show_later_writes() {
    let (ledger, _) = changed_ledger().await;
    let mut scan = ledger.scan(Query::Prefix(b"k/".to_vec()), ReadOptions::new()).page_size(1);
    scan.next_page().await.unwrap();
    ledger.commit(Transaction::new().put("k/4", "late").put("k/5", "late")).await.unwrap();
    assert_eq!(values(scan.all().await.unwrap()), ["c", "d"]);
}

#[tokio::test]
async fn a_history_lists_every_write_in_pages() {
    let (ledger, earlier) = changed_ledger().await;
    put(&ledger, "k/2", "back").await;
    let history = ledger.history("k/2").page_size(2);
    for (history, expected) in [
        (history.clone(), vec![3, 2, 1]),
        (history.clone().oldest_first(), vec![1, 2, 3]),
        (history.options(ReadOptions::new().at(earlier)), vec![1]),
        (ledger.history("never written"), vec![]),
    ] {
        let entries = history.all().await.unwrap();
        assert_eq!(Vec::from_iter(entries.iter().map(|entry| entry.revision.get())), expected);
    }
}

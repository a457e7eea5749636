//! Where a range begins and ends, and what proves that it is complete.

use quorate_client::{Committed, LogIndex, Micros};
use quorate_range::{End, Format};

use crate::support::{END_OF_TIME, Sample};

#[tokio::test]
async fn lookups_by_time_find_every_boundary() {
    let Sample { ledger, commits, .. } = Sample::new().await;
    for Committed { index, time, .. } in commits {
        // Each block has one transaction, and then its commit leaf.
        let before = time.previous().unwrap();
        let after = time.next().unwrap();
        assert_eq!(ledger.first_index_since(time).await.unwrap(), index);
        assert_eq!(Some(ledger.first_index_since(after).await.unwrap()), index.checked_add(2));
        assert_eq!(Some(ledger.index_at(before).await.unwrap()), index.previous());
        assert_eq!(Some(ledger.index_at(time).await.unwrap()), index.next());
    }
    assert_eq!(ledger.first_index_since(Micros::new(0)).await.unwrap(), LogIndex::new(0));
}

#[tokio::test]
async fn a_range_includes_its_start_and_excludes_its_end() {
    let sample = Sample::new().await;
    let [first, second, third] = [0, 1, 2].map(|number| sample.commits[number].time);
    let after = |time: Micros| time.next().unwrap();
    let far_future = Micros::from_secs(32_000_000_000).unwrap();
    for (times, rows, end) in [
        (Micros::new(0)..first, 0, End::Leaf),
        (first..second, 2, End::Leaf),
        (first..after(second), 8, End::Leaf),
        (after(first)..second, 0, End::Leaf),
        (after(first)..third, 6, End::Leaf),
        // The ledger has been idle since, as its recent cosignatures show.
        (third..after(third), 1, End::Cosignatures),
        (Micros::new(0)..far_future, 9, End::Open),
        (far_future..END_OF_TIME, 0, End::Open),
    ] {
        let summary = sample.export(times.clone(), Format::Csv).await.summary;
        assert_eq!((summary.rows, summary.end), (rows, end), "{times:?}");
    }
}

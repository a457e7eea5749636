//! The rows of an export, with erasures and with tampering.

use std::io::{self, Write};

use quorate_client::{Ledger, Revision, Transaction};
use quorate_range::{Format, export, verify};
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use crate::support::{END_OF_TIME, Export, Sample};

/// Erases two values of the second transaction, and exports only that transaction.
async fn export_with_erasures(sample: &Sample, format: Format) -> Export {
    for key in ["secret", "expired"] {
        sample.ledger.commit(Transaction::new().erase(key, Revision::FIRST)).await.unwrap();
    }
    sample.export(sample.commits[1].time..sample.commits[2].time, format).await
}

#[tokio::test]
async fn every_kind_of_operation_has_a_row() {
    let sample = Sample::new().await;
    let Export { rows, summary, .. } = export_with_erasures(&sample, Format::JsonLines).await;
    assert_eq!((summary.transactions, summary.rows, summary.erased), (1, 6, 2));
    let rows: Vec<Value> = rows.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!([&rows[0]["author"], &rows[0]["value"]], ["anonymous", "two"]);
    assert_eq!([&rows[1]["content_type"], &rows[1]["attributes"]], ["text/plain", r#"[["by","a,b"]]"#]);
    assert_eq!([&rows[2]["key"], &rows[2]["value"], &rows[2]["value_encoding"]], ["/w==", "AIA=", "base64"]);
    for erased in &rows[3..5] {
        assert!(erased["value"].is_null() && erased["erased_by"].is_string(), "{erased}");
    }
    assert_eq!(rows[5]["operation"], "delete");
}

#[tokio::test]
async fn a_row_that_is_changed_repeated_removed_or_moved_is_named() {
    let sample = Sample::new().await;
    let Export { rows: csv, proof, .. } = export_with_erasures(&sample, Format::Csv).await;
    assert!(csv.contains(",'=formula,1,'=1+1,") && !csv.contains("to be erased"), "{csv}");
    let lines: Vec<&str> = csv.split_inclusive('\n').collect();
    let reordered = |order: &[usize]| order.iter().map(|at| lines[*at]).collect::<String>();
    for (changed, row) in [
        (csv.replace(",two,", ",2,"), "row 2: the value"),
        (reordered(&[0, 1, 2, 3, 4, 5, 6, 6]), "row 8"),
        (reordered(&[0, 1, 2, 3, 4, 5]), "row 7"),
        (reordered(&[0, 2, 1, 3, 4, 5, 6]), "row 2"),
    ] {
        let error = verify(&sample.cluster.policy(), changed.as_bytes(), &*proof).unwrap_err();
        assert!(error.to_string().starts_with(row), "{row}: {error}");
    }
}

/// The checkpoint of the range cannot cover such an erasure.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_erasure_during_the_export_is_proven() {
    let Sample { cluster, ledger, .. } = Sample::new().await;
    let late = ledger.commit(Transaction::new().put("late", "v")).await.unwrap();
    assert_eq!(late.revisions, [Revision::FIRST]);
    let mut rows = EraseOnFirstWrite { ledger: Some(cluster.ledger().await), bytes: Vec::new() };
    let mut proof = Vec::new();
    export(&ledger, late.time..END_OF_TIME, Format::Csv, (&mut rows, &mut proof), |_, _| {}).await.unwrap();
    let summary = verify(&cluster.policy(), &*rows.bytes, &*proof).unwrap();
    assert_eq!((summary.rows, summary.erased, summary.checkpoint.checkpoint().size), (1, 1, late.size));
}

/// An export writes its header after it has chosen its checkpoint, and before it reads any value.
struct EraseOnFirstWrite {
    ledger: Option<Ledger>,
    bytes: Vec<u8>,
}

impl Write for EraseOnFirstWrite {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(ledger) = self.ledger.take() {
            let erase = ledger.commit(Transaction::new().erase("late", Revision::FIRST));
            block_in_place(|| Handle::current().block_on(erase)).unwrap();
        }
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

//! Ranges of a trail, with a planted fault for each way of leaving something out.

use quorate_client::Transaction;
use quorate_range::{End, ExportError, Format};
use quorate_trail::{EventRef, Trail, complete_rotations};

use crate::support::END_OF_TIME;
use crate::trail_support::{Files, MONTHS, START, Sample, single_ledger};

#[tokio::test]
async fn a_range_has_the_ledgers_that_were_current_during_it() {
    let (sample, writes) = Sample::three_months().await;
    let time = |write: usize| writes[write].1;
    let after_all = time(5).next().unwrap();
    // Each later ledger also has the row of its link.
    for (times, ledgers, rows, end) in [
        (START..END_OF_TIME, &MONTHS[..], 8, End::Open),
        (START..after_all, &MONTHS[..], 8, End::Cosignatures),
        (START..time(1), &MONTHS[..1], 1, End::Leaf),
        (time(1)..time(3), &MONTHS[..2], 3, End::Cosignatures),
        (time(2)..time(3), &MONTHS[1..2], 1, End::Leaf),
        (after_all..END_OF_TIME, &MONTHS[2..], 0, End::Open),
    ] {
        let (_, summary) = sample.export("audit", times.clone()).await;
        assert_eq!((summary.rows, summary.end), (rows, end), "{times:?}");
        assert_eq!(summary.trail.unwrap().ledgers, ledgers);
    }
    let trail = sample.trail("audit").await;
    let (files, _) = sample.export_as(&trail, time(2)..time(3), Format::JsonLines).await.unwrap();
    assert!(files.rows.ends_with(",\"ledger\":\"audit.trail.000002\"}\n"), "{}", files.rows);
}

#[tokio::test]
async fn a_month_that_is_removed_moved_or_replaced_is_named() {
    let (sample, _) = Sample::three_months().await;
    let (files, _) = sample.export("audit", START..END_OF_TIME).await;
    for month in MONTHS {
        let without_rows = files.without_rows_of(month);
        sample.assert_refused(&without_rows, month, "row");
        sample.assert_refused(&without_rows.replacing(files.month(month), ""), month, "is missing");
        // Its rotation is still proven, as for a ledger before the range.
        let start = files.lines(month, "ledger", if month == MONTHS[2] { "current" } else { "freeze" });
        sample.assert_refused(
            &without_rows.replacing(files.month(month), &format!("{start}\nend")),
            month,
            "is missing",
        );
    }
    let [_, second, third] = MONTHS.map(|month| files.month(month));
    let swapped = files.replacing(&[second, third].concat(), &[third, second].concat());
    sample.assert_refused(&swapped, MONTHS[1], "ledger audit.trail.000003 is in its place");
    let relabelled =
        Files { rows: files.rows.replace(",audit\r\n", ",audit.trail.000002\r\n"), ..files.clone() };
    sample.assert_refused(&relabelled, MONTHS[0], "ledger is \"audit.trail.000002\"");

    sample.cluster.create_ledger("other");
    sample.rotate("other").await;
    let (other, _) = sample.export("other", START..END_OF_TIME).await;
    for (from, to, reason) in [
        ("ledger", "end", "ledger other is in its place"),
        ("freeze", "last", "not the next revision of its freeze record"),
        ("log", "last", "does not prove the log key"),
        ("checkpoint", "last", "of another ledger"),
    ] {
        let replaced = files.replacing(files.lines(MONTHS[1], from, to), other.lines("other", from, to));
        sample.assert_refused(&replaced, MONTHS[1], reason);
    }
}

#[tokio::test]
async fn a_rotated_ledger_cannot_pass_as_the_end_of_the_trail() {
    // Cosignatures follow the wall clock, so only a trail of the present has receipts that were made before a rotation.
    let sample = Sample::starting_ago(0);
    sample.rotate(MONTHS[0]).await;
    sample.cluster.freeze(MONTHS[1], "an incident");
    sample.cluster.thaw(MONTHS[1], "resolved");
    let (before, _) = sample.export("audit", START..END_OF_TIME).await;
    sample.rotate(MONTHS[1]).await;
    sample.put(MONTHS[2], "a").await;
    let (files, _) = sample.export("audit", START..END_OF_TIME).await;

    let rotation = files.lines(MONTHS[1], "freeze", "log").lines().nth(3).unwrap();
    let earlier = files.line(MONTHS[1], "freeze");
    sample.assert_refused(&files.replacing(earlier, ""), MONTHS[1], "not the next revision");
    let foreign = files.replacing(rotation, files.line(MONTHS[2], "current").trim_start());
    sample.assert_refused(&foreign, MONTHS[1], "freeze record");
    let hidden =
        before.replacing(before.lines(MONTHS[1], "freeze", "current"), before.line(MONTHS[1], "current"));
    sample.assert_refused(&hidden, MONTHS[1], "a revision of its freeze record is missing");
}

#[tokio::test]
async fn a_shortened_month_is_refused_or_leaves_the_range_open() {
    let sample = Sample::starting_ago(0);
    sample.rotate(MONTHS[0]).await;
    let (_, first) = sample.put(MONTHS[1], "a").await;
    let (early, _) = sample.export("audit", first..END_OF_TIME).await;
    let short =
        sample.ledger(MONTHS[1]).checkpoint(quorate_client::CheckpointOptions::latest()).await.unwrap();
    let (_, second) = sample.put(MONTHS[1], "b").await;

    sample.cluster.cut_over(MONTHS[1]);
    let trail = sample.trail("audit").await;
    let unlinked = sample.export_as(&trail, first..END_OF_TIME, Format::Csv).await;
    assert!(matches!(unlinked, Err(ExportError::Rotating(ledger)) if ledger == MONTHS[1]));
    // Any writer of the successor can link to an earlier checkpoint.
    let false_link = quorate_trail::Link::to(MONTHS[1], short.checkpoint()).encode();
    let false_link =
        sample.ledger(MONTHS[2]).commit(Transaction::new().put("trail/previous", false_link)).await.unwrap();
    complete_rotations(&trail).await.unwrap();
    let (files, summary) = sample.export("audit", first..END_OF_TIME).await;
    assert_eq!((summary.end, summary.complete_until), (End::Open, second));

    let shortened = files
        .replacing(files.lines(MONTHS[1], "checkpoint", "last"), early.lines(MONTHS[1], "checkpoint", "last"))
        .without_rows("000002/b");
    sample.assert_refused(&shortened, MONTHS[1], "not the final one in its successor's link");
    let link = files.line(MONTHS[1], "link");
    let last = shortened.line(MONTHS[1], "last");
    let unlinked = shortened.replacing(shortened.lines(MONTHS[1], "last", "link"), last);
    sample.assert_refused(&unlinked, MONTHS[1], "nothing shows that its checkpoint is its final one");

    let receipt = false_link.receipt().unwrap().to_string();
    let receipt = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, receipt);
    let summary = sample.verify(&shortened.replacing(link, &format!("\nlink {receipt}"))).unwrap();
    assert_eq!((summary.end, summary.complete_until), (End::Open, first));
    assert_eq!(summary.trail.unwrap().complete_until_ledger, MONTHS[1]);
}

#[tokio::test]
async fn values_are_left_out_exactly_if_their_erasure_is_proven() {
    let (sample, writes) = Sample::three_months().await;
    let stand_in = sample.put_stand_in(MONTHS[0], writes[0].0).await;
    let erased_at = sample.erase("audit.trail", stand_in).await;
    sample.erase(MONTHS[2], "a").await;
    // A writer can do this much, and it erases nothing.
    sample.put_stand_in(MONTHS[1], writes[2].0).await;
    let (files, summary) = sample.export("audit", START..END_OF_TIME).await;
    assert_eq!(summary.erased, 2);
    assert!(
        !files.rows.contains("audit/a")
            && !files.rows.contains("000003/a")
            && files.rows.contains("000002/a")
    );
    assert!(files.rows.contains(&format!(",audit.trail:{erased_at},")), "{}", files.rows);

    let stand_in: Vec<&str> = files.line(MONTHS[0], "stand-in").split(' ').collect();
    let eraser = files.line(MONTHS[0], "eraser");
    for month in &MONTHS[..2] {
        let value = files.line(month, "value");
        let put = value.split(' ').nth(1).unwrap();
        for withheld in [
            format!("\noperation {put}"),
            format!("{eraser}\nstand-in {put} {}", stand_in[2..].join(" ")),
            format!("{eraser}\nerased {put} 0 -"),
        ] {
            sample.assert_refused(&files.replacing(value, &withheld), month, "withheld without a proof");
        }
    }

    let single = Trail::single(&sample.ledger(MONTHS[0]));
    let (files, summary) =
        sample.export_scope(&single, &single_ledger(), START..END_OF_TIME, Format::Csv).await.unwrap();
    assert!(!files.rows.contains("audit/a") && summary.trail.unwrap().is_single_ledger);
    sample.verify(&files).map(drop).unwrap_err();
}

/// The stand-in is genuine, and the section is presented with a receipt from before the rotation.
#[tokio::test]
async fn a_stand_in_erases_nothing_in_the_current_ledger() {
    let sample = Sample::starting_ago(0);
    sample.rotate(MONTHS[0]).await;
    let (index, time) = sample.put(MONTHS[1], "a").await;
    let times = time..sample.put(MONTHS[1], "b").await.1;
    let (current, _) = sample.export("audit", times.clone()).await;
    sample.rotate(MONTHS[1]).await;
    sample.erase("audit.trail", sample.put_stand_in(MONTHS[1], index).await).await;
    let (files, summary) = sample.export("audit", times).await;
    assert_eq!(summary.erased, 1);
    let files = files.replacing(files.line(MONTHS[1], "freeze"), current.line(MONTHS[1], "current"));
    sample.assert_refused(&files, MONTHS[1], "the erasure is in another ledger");
}

#[tokio::test]
async fn the_proof_of_erasures_yields_only_erased_stand_ins_of_its_ledger() {
    use quorate_client::Signers;
    use quorate_trail::{ErasureProof, Erasures};

    let (sample, writes) = Sample::three_months().await;
    sample.put_stand_in(MONTHS[0], writes[0].0).await;
    let erased = sample.put_stand_in(MONTHS[0], writes[1].0).await;
    sample.erase("audit.trail", erased.clone()).await;
    let trail = sample.trail("audit").await;
    let erasures = Erasures::read(&trail).await.unwrap();
    let file = ErasureProof::fetch(&trail, &erasures, MONTHS[0]).await.unwrap().to_string();
    let signers = Signers::new(&sample.cluster.policy());
    let verify = |file: &str, ledger| {
        ErasureProof::parse(file.as_bytes())?.verify(&signers, ledger).map(Vec::from_iter)
    };
    assert_eq!(verify(&file, MONTHS[0]).unwrap(), [EventRef::of_stand_in(&erased).unwrap()]);
    assert_eq!(verify(&file, MONTHS[1]).unwrap(), []);
    verify(&file, "other").unwrap_err();

    // The same erasure in any other ledger proves nothing.
    sample.ledger("default").commit(Transaction::new().put(erased.clone(), "")).await.unwrap();
    let elsewhere =
        sample.ledger("default").receipt_for(sample.erase("default", erased).await).await.unwrap();
    verify(&format!("{file}\n--\n{elsewhere}"), MONTHS[0]).unwrap_err();
}

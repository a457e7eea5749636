//! A copy of an earlier format is converted by its next update.

use quorate_mirror::{Cell, Error, Source};
use rusqlite::Connection;

use crate::queries::result;
use crate::sample::{Sample, cases};
use crate::trails::{rotate, source};

const USER_OBJECTS: &str = "CREATE INDEX by_user ON operations (CAST(json ->> '$.user' AS TEXT)); \
    CREATE VIEW mine AS SELECT key FROM operations; CREATE TRIGGER notify AFTER INSERT ON log BEGIN SELECT 1; END";

#[tokio::test]
async fn a_copy_of_format_1_grows_into_that_of_a_trail() {
    let sample = Sample::new().await;
    sample.snapshot("copy.db").await;
    let old = Connection::open(sample.path("old.db")).unwrap();
    old.execute_batch(include_str!("../sample/format-1-sqlite.sql")).unwrap();
    old.execute("ATTACH ? AS current_format", [sample.path("copy.db").to_str().unwrap()]).unwrap();
    old.execute_batch(include_str!("../sample/format-1-rows.sql")).unwrap();
    old.execute_batch(&format!("DETACH current_format; {USER_OBJECTS}")).unwrap();

    let early = sample.open("old.db").await.verify(&Source::single(&sample.ledger)).await;
    assert!(matches!(&early, Err(Error::Settings(why)) if why.contains("update it")), "{early:?}");

    let mut source = source(&sample).await;
    rotate(&sample, &mut source).await;
    let snapshot = sample.open("old.db").await.snapshot_trail(&mut source, &|_, _| {}).await.unwrap();
    assert_eq!(snapshot.updated.operations, 1, "only the link is new");
    for (query, expected) in cases(include_str!("../sample/queries.txt")) {
        assert_eq!(result(&snapshot, query), Cell::Text(expected.to_owned()), "{query}");
    }
    assert_eq!(
        result(&snapshot, "SELECT key FROM mine WHERE key LIKE 'trail/%'"),
        Cell::Text("trail/previous".into())
    );
    let plan = "EXPLAIN QUERY PLAN SELECT * FROM events WHERE CAST(json ->> '$.user' AS TEXT) = '4711'";
    let plan = snapshot.query(plan, &[], |_, rows| format!("{:?}", rows.collect::<Vec<_>>())).unwrap();
    assert!(plan.contains("by_user"), "{plan}");
    let verified = sample.open("old.db").await.verify(&source).await.unwrap();
    assert_eq!((verified.coverage.ledgers.len(), verified.warnings.len()), (2, 1));
}

#[tokio::test]
async fn a_copy_of_format_2_verifies_and_gets_columns_that_cannot_be_taken_for_a_verdict() {
    let sample = Sample::new().await;
    sample.snapshot("copy.db").await;
    let old = Connection::open(sample.path("copy.db")).unwrap();
    old.execute_batch(include_str!("../sample/format-2-views.sql")).unwrap();
    old.execute_batch(
        "CREATE VIEW mine AS SELECT kind FROM artifacts; CREATE VIEW stale AS SELECT status FROM artifacts",
    )
    .unwrap();
    sample.open("copy.db").await.verify(&Source::single(&sample.ledger)).await.unwrap();

    let snapshot = sample.snapshot("copy.db").await;
    assert_eq!(snapshot.updated.operations, 0);
    let query = "SELECT kind || ' ' || artifact_recorded_status FROM mine, components";
    assert_eq!(result(&snapshot, query), Cell::Text("file trusted".to_owned()));
    let stale = snapshot.query("SELECT * FROM stale", &[], |_, rows| rows.count());
    assert!(
        matches!(&stale, Err(Error::Statement(why)) if why.contains("no such column: status")),
        "{stale:?}"
    );
    sample.open("copy.db").await.verify(&Source::single(&sample.ledger)).await.unwrap();
}

//! `make long NAME=hostile` for a few seconds. The test fails if a node ends, hoards memory, or refuses an honest client, whatever the speed.

use std::time::Duration;

use quorate_tests::hostile::{Plan, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_stand_hostile_input_while_honest_clients_write() {
    let report = run(Plan { lasts: Duration::from_secs(8), seed: 7 }).await;
    println!("{report}");
    assert_eq!(report.sent.len(), 8, "{report}");
    assert!(report.meanwhile.count > 0 && report.newcomers.count > 0, "{report}");
}

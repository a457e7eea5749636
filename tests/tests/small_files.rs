//! A node that takes a few writes between its snapshots, for months, does not run out of open files.

use std::{fs, time::Duration};

use quorate_client::{ReadOptions, Transaction};
use quorate_tests::{
    clock::now,
    cluster::{Cluster, small_logs},
};

/// How many files of rows the present database of node 1 has.
fn files(cluster: &Cluster) -> usize {
    let state = cluster.path().join("node-1/data/state");
    let database = state.join(fs::read_to_string(state.join("CURRENT")).unwrap().trim());
    let paths = fs::read_dir(database).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "sst")).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_files_that_snapshots_leave_are_merged() {
    let mut cluster = Cluster::start_with(1, small_logs);
    let ledger = cluster.client("trust").ledger("default");
    let mut written = 0;
    while files(&cluster) < 160 {
        assert!(written < 50_000, "no files pile up");
        ledger.commit(Transaction::new().put(written.to_string(), "value")).await.unwrap();
        written += 1;
    }
    // It looks for them once a minute, and when it starts.
    cluster.kill(1);
    cluster.start_node(1);
    cluster.wait_ready();
    let started = now();
    while files(&cluster) > 80 {
        assert!(now() - started < Duration::from_secs(90), "{} files are left", files(&cluster));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    for key in 0..written {
        assert_eq!(
            ledger.get(key.to_string(), ReadOptions::new()).await.unwrap().value.unwrap().value,
            "value"
        );
    }
}

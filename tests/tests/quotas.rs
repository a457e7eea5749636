//! A quota holds against many writers at once, after a crash of all nodes, and under a leader that got its state as a snapshot.

use std::time::Duration;

use quorate_client::{Error, Transaction};
use quorate_tests::{
    clock::now,
    cluster::{Cluster, small_logs},
    process,
    shell::{Shell, operate},
};

const QUOTA: &str = "[quota.principal.anonymous]\nkeys = 150\noperations_per_second = 40\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_quota_holds_whoever_leads_until_it_is_raised() {
    let mut cluster = Cluster::start_with(3, |config| small_logs(config) + QUOTA);
    cluster.terminate(3);
    let ledger = cluster.client("trust").ledger("default");
    let write = |number: u32| ledger.commit(Transaction::new().put(format!("key {number}"), "value"));
    for number in 0..100 {
        write(number).await.unwrap();
    }
    let answers = futures::future::join_all((100..200).map(write)).await;
    let refused: Vec<Error> = answers.into_iter().filter_map(Result::err).collect();
    let is_quota = |error: &Error| matches!(error, Error::Rejected(why) if why.reason == "quota_exceeded");
    assert!(refused.len() == 50 && refused.iter().all(is_quota), "{refused:?}");

    cluster.kill_all();
    cluster.start_all();
    let shell = Shell::of(&cluster);
    assert_eq!(shell.run(["put", "key 0", "it exists"]).code, 0);
    let begun = now();
    let pause = || {
        assert!(begun.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(50));
    };
    while cluster.metric_of_all(&["quorate_quota_used", "anonymous", "operations"]) != 3 * 151 {
        pause();
    }
    assert!(cluster.metric(3, &["quorate_snapshots_installed_total"]) > 0);
    operate(&cluster, &["member", "transfer", "3"]);
    let ran = shell.run(["put", "new", "value"]);
    assert!(ran.code == 1 && ran.stderr.contains("is 150 keys; 150 are used"), "{ran:?}");

    for id in 1..=3 {
        cluster.configure(id, |config| config.replace("keys = 150", "keys = 151"));
        process::send(cluster.pid(id), "HUP");
        while !cluster.log(id).contains("[quota] was read again") {
            pause();
        }
    }
    assert_eq!(["new", "newer"].map(|key| shell.run(["put", key, "value"]).code), [0, 1]);
}

//! What the tests of dropped ledgers share.

use std::{fs, sync::Arc, time::Duration};

use quorate_admin::backup::Archives;
use quorate_client::{Client, Committed, FileTrust, Micros, Policy, Transaction};
use quorate_tests::{
    clock,
    cluster::Cluster,
    shell::{Ran, Shell},
};

/// The ledger that the tests drop.
pub(super) const OLD: &str = "old";

/// Runs a command line without quotes, and checks its exit code and what it prints.
#[track_caller]
pub(super) fn ends(shell: &Shell, line: &str, code: i32, words: &str) -> Ran {
    let ran = shell.run(line.split(' '));
    let said = format!("{}{}", ran.stdout, ran.stderr);
    assert!(
        ran.code == code && said.contains(words),
        "{line}: expected {code} and {words:?}, got {}: {said}",
        ran.code
    );
    ran
}

#[track_caller]
pub(super) fn done(shell: &Shell, line: &str) -> Ran {
    ends(shell, line, 0, "")
}

pub(super) fn drop_line(archive: &str) -> String {
    format!("ledger drop {OLD} --archive {archive} --i-understand {OLD}")
}

/// A drop waits until no write can be retried, so these are valid only briefly.
pub(super) async fn commit(client: &Client, transaction: Transaction) -> Committed {
    let not_after = Micros::new(clock::micros_from_now(Duration::from_secs(4)));
    client.ledger(OLD).commit(transaction.not_after(not_after)).await.unwrap()
}

/// A client that may erase values.
pub(super) fn operator(cluster: &Cluster) -> Client {
    let read = |name: &str| fs::read(cluster.path().join("operator").join(name)).unwrap();
    let builder = Client::builder().endpoints(cluster.endpoints()).policy(cluster.policy());
    let builder = builder.ca_pem(cluster.authority_pem());
    builder.identity_pem(read("operator.crt"), read("operator.key")).build().unwrap()
}

/// A client that reads archives.
pub(super) fn reader(cluster: &Cluster, policy: Policy, trust: &str) -> Client {
    let trust = Arc::new(FileTrust::open(cluster.path().join(trust)).unwrap());
    let builder = Client::builder().endpoints(cluster.endpoints()).policy(policy).trust(trust);
    cluster.identified(builder).archives(Archives::default()).build().unwrap()
}

pub(super) fn wait_until_freed(cluster: &Cluster) {
    for id in cluster.nodes.keys().filter(|id| cluster.running(**id).is_some()) {
        clock::wait_until("the node has freed the dropped ledger", || {
            cluster.metric(*id, &["quorate_dropped_ledgers "]) == 1
                && cluster.metric(*id, &["quorate_dropped_ledgers_on_disk"]) == 0
        });
    }
}

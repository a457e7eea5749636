//! A stopped node as the source of `quorate backup reconcile`.

use std::fs;
use std::time::Duration;

use quorate_archive::Archive;
use quorate_core::policy::Policy;
use quorate_node::setup::Survivor;
use quorate_tests::cluster::{Cluster, binary};
use quorate_tests::shell::{Shell, operate};

use crate::artifacts::run;

/// Longer than a node needs to sign a checkpoint and store its cosignatures.
const STORED: Duration = Duration::from_secs(2);

#[test]
fn a_survivor_yields_what_the_first_policy_accepts() {
    let mut cluster = Cluster::start(3);
    let shell = Shell::of(&cluster).operator();
    let first = Policy::parse(fs::read(cluster.path().join("client/default.policy")).unwrap()).unwrap();
    run(&shell, 0, "quorate put secret 1 && quorate backup create --out ~/backup");
    run(
        &shell,
        0,
        "quorate ledger create old && quorate ledger freeze old && quorate ledger archive old --out ~/old",
    );
    run(&shell, 0, "quorate ledger drop old --archive ~/old --i-understand old");
    for old in [3, 2] {
        let new = cluster.new_node();
        operate(&cluster, &["member", "replace", &old.to_string(), "--by", &new.to_string()]);
        cluster.kill(old);
    }
    let shell = Shell::of(&cluster).operator();
    run(&shell, 0, "quorate erase secret --revision 1 --i-understand secret");
    std::thread::sleep(STORED);
    run(&shell, 0, "quorate put late 1");
    std::thread::sleep(STORED);
    cluster.kill(5);
    run(&shell, 0, "quorate erase late --revision 1 --i-understand late");
    std::thread::sleep(STORED);
    assert_eq!(cluster.terminate(4), Some(0));
    cluster.kill_all();

    let config = &cluster.nodes[&4].config;
    let uncertified_under = |policy: &Policy| {
        let work = tempfile::tempdir().unwrap();
        let backup = Survivor::open(config).unwrap().write_backup(policy, work.path()).unwrap();
        let archive = Archive::open(&backup.directory).unwrap();
        let verified = archive.verify_contents(&archive.policy_over(policy).unwrap(), |_| ()).unwrap();
        let default = verified.ledgers().iter().find(|ledger| ledger.name().as_str() == "default").unwrap();
        let tail = backup.uncertified.iter().find(|(name, _)| name == default.name());
        (tail.map(|(_, leaves)| *leaves), default.erased())
    };
    assert_eq!(uncertified_under(&first), (None, 2));
    // Only two nodes signed the last erasure. Without it, the backup cannot have the write of that value either.
    let keys: Vec<_> = first.witnesses().iter().map(|witness| witness.key().clone()).collect();
    assert_eq!(uncertified_under(&Policy::k_of_n(first.logs()[0].key(), &keys, 3).unwrap()), (Some(4), 1));

    let mut restored = Cluster::made_by(1, |out| {
        let mut restore = std::process::Command::new(binary());
        restore
            .args(["backup", "restore", "--policy", &cluster.policies()])
            .arg(cluster.path().join("backup"))
            .arg("--out")
            .arg(out);
        restore
    });
    restored.start_all();
    let after = Shell::of(&restored).operator().with("OLD", cluster.path()).with("NODE", config);
    run(&after, 0, "quorate get secret");
    let reconciled =
        after.script("quorate backup reconcile $NODE --old-policy $OLD/client/default.policy --yes");
    assert!(reconciled.stdout.contains("erase 1 value"), "{}{}", reconciled.stdout, reconciled.stderr);
    run(&after, 4, "quorate get secret");
}

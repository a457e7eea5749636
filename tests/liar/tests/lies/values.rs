//! An auditor and an SQL copy accept that a value is missing only with the proof that it was erased, and a backup misses none.

use std::time::Duration;

use quorate_liar::{
    lie::Lie,
    stage::{Stage, put},
};
use quorate_tests::clock::wait_until;
use quorate_tests::process;
use quorate_tests::shell::{Shell, operate};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_value_needs_its_erasure() {
    let stage = Stage::start(super::LIAR);
    let writer = stage.honest("writer").ledger("default");
    put(&writer, "k", "erased").await;
    put(&writer, "k", "withheld").await;
    operate(&stage.cluster, &["erase", "k", "--revision", "1", "--i-understand", "k"]);
    for (lie, code, words) in [
        (Lie::None, 0, "all checkpoints match the recomputed entries"),
        (Lie::WithheldValues, 10, "nothing proves that it was erased"),
    ] {
        let liar = stage.lie(lie, &[2]);
        let shell = Shell::of(&stage.cluster).with("QUORATE_ENDPOINTS", format!("https://{}", liar.address));
        let audit = shell.run(["audit", "--once", "--values", "--dir", lie.name()]);
        let said = format!("{}{}", audit.stdout, audit.stderr);
        assert!(audit.code == code && said.contains(words), "{}: {} {said}", lie.name(), audit.code);
        let sql =
            shell.run(["sql", "--database", &format!("{}.db", lie.name()), "SELECT value FROM history"]);
        assert!(sql.code == code && sql.stdout.contains("withheld") == (code == 0), "{}", sql.stderr);
    }
    a_backup_is_not_held_back(&stage).await;
}

async fn a_backup_is_not_held_back(stage: &Stage) {
    let liar = stage.lie(Lie::OldCheckpoint, &[2]);
    let [one, three] = [1, 3].map(|id| stage.cluster.nodes[&id].client);
    let endpoints = format!("https://{},https://{one},https://{three}", liar.address);
    let shell = Shell::of(&stage.cluster).with("QUORATE_ENDPOINTS", endpoints);
    let mut backup = shell.command(["backup", "create", "--follow", "--out", "followed"]).spawn().unwrap();
    wait_until("the first update", || shell.dir().join("followed/manifest.json").exists());
    put(&stage.honest("writer").ledger("default"), "k", "hidden-by-one-node").await;
    assert_eq!(process::signal(&mut backup, "TERM", Duration::from_secs(20)).code(), Some(0));
    assert_eq!(shell.script("grep -rqa hidden-by-one-node ~/followed").code, 0);
}

//! An auditor and an SQL copy accept that a value is missing only with the proof that it was erased.

use quorate_liar::{
    lie::Lie,
    stage::{Stage, put},
};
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
}

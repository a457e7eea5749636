//! What a node tells the administrator of a hardened cluster.

use quorate_client::{AccessChange, Error, Outcome};
use quorate_liar::{lie::Lie, stage::Stage};
use quorate_tests::cluster::Cluster;

#[tokio::test(flavor = "multi_thread")]
async fn a_discarded_change_is_not_reported_as_done() {
    let stage = Stage::with(Cluster::start_hardened(1), env!("CARGO_BIN_EXE_quorate-liar"));
    let revoke =
        |byte: u8| AccessChange { revoked_keys: vec![vec![byte; 32].into()], ..AccessChange::default() };
    stage.administrator(stage.cluster.nodes[&1].client, "direct").change_access(revoke(1)).await.unwrap();

    let liar = stage.lie(Lie::FalseSuccess, &[1]);
    let deceived = stage.administrator(liar.address, "deceived");
    let error = deceived.change_access(revoke(2)).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { outcome: Outcome::Unknown, .. }), "{error}");
    assert!(error.to_string().contains("withholds"), "{error}");
    // The liar's own listing is empty.
    assert_eq!(deceived.list_access().await.unwrap().revoked_keys, revoke(1).revoked_keys);
}

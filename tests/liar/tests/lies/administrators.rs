//! What a node tells the administrator of a hardened cluster.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use quorate_client::{AccessChange, Error, NodeId, Outcome};
use quorate_core::system::access::credential_id;
use quorate_liar::{leader::Leader, lie::Lie, stage::Stage};
use quorate_tests::{cluster::Cluster, http, shell::operate};
use tokio::{
    io::{self, AsyncReadExt as _, AsyncWriteExt as _, DuplexStream},
    net::TcpStream,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_discarded_change_is_not_reported_as_done() {
    let stage = Stage::with(Cluster::start(1), env!("CARGO_BIN_EXE_quorate-liar"));
    let revoke =
        |byte: u8| AccessChange { revoked_keys: vec![vec![byte; 32].into()], ..AccessChange::default() };
    stage.administrator(&[stage.cluster.nodes[&1].client], "direct").change_access(revoke(1)).await.unwrap();

    let liar = stage.lie(Lie::FalseSuccess, &[1]);
    let deceived = stage.administrator(&[liar.address], "deceived");
    let error = deceived.change_access(revoke(2)).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { outcome: Outcome::Unknown, .. }), "{error}");
    assert!(error.to_string().contains("withholds"), "{error}");
    let promoted = deceived.admin().promote(NodeId::new(2), 0).await;
    assert!(matches!(promoted, Err(Error::NotFound { .. })), "{promoted:?}");
    // The liar's own listing is empty.
    assert_eq!(deceived.list_access().await.unwrap().revoked_keys, revoke(1).revoked_keys);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_cannot_hide_the_hardening_or_feign_a_revocation() {
    let stage = Stage::with(Cluster::start(1), env!("CARGO_BIN_EXE_quorate-liar"));
    // The second endpoint reads truthfully. It discards changes too, so that it does not matter which endpoint gets them.
    let truthful = stage.lie(Lie::FalseSuccess, &[1]);
    let liar = stage.lie(Lie::HiddenHardening, &[1]);
    let client = stage.administrator(&[liar.address, truthful.address], "hidden");
    let change = AccessChange { revoked_keys: vec![vec![1; 32].into()], ..AccessChange::default() };
    let error = client.change_access(change).await.unwrap_err();
    assert!(error.to_string().contains("withholds"), "{error}");

    // Only the endpoint that receives the change starts to deny reads.
    let liars = [(); 2].map(|()| stage.lie(Lie::FeignedRevocation, &[1]));
    let read = |name| std::fs::read(stage.cluster.path().join("recovery").join(name)).unwrap();
    let builder =
        stage.connect(&[liars[0].address, liars[1].address], stage.cluster.policy(), "feigned", true);
    let recovery = builder.identity_pem(read("recovery.crt"), read("recovery.key")).build().unwrap();
    let mut wanted = recovery.hardening().await.unwrap().unwrap();
    wanted.signed_ledgers.push("default".to_owned());
    let stolen = credential_id(&client.public_key().unwrap());
    let reviewed = recovery.system_records().await.unwrap();
    let error = recovery.harden(&reviewed, &wanted, &[stolen]).await.unwrap_err();
    assert!(matches!(error, Error::Denied { .. } | Error::Unavailable { .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_node_cannot_keep_its_replacement_from_joining() {
    // Its peer port refuses every new node.
    let mut leader = Leader::start().await.unwrap();
    operate(&leader.cluster, &["member", "depose", "1"]);
    assert_eq!(leader.cluster.new_node(), 4);
    operate(&leader.cluster, &["member", "replace", "1", "--by", "4"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_whose_response_is_lost_reserves_one_id() {
    let stage = Stage::with(Cluster::start(1), env!("CARGO_BIN_EXE_quorate-liar"));
    let node = &stage.cluster.nodes[&1];
    let http_port = node.http;
    let system_size = move || {
        let note = String::from_utf8(http::get(http_port, "/_system/checkpoint").unwrap().body).unwrap();
        note.lines().nth(1).unwrap().to_owned()
    };
    stage.administrator(&[node.client], "direct").hardening().await.unwrap();
    let before = system_size();
    let was_cut = Arc::new(AtomicBool::new(false));
    let cut = Arc::clone(&was_cut);
    let is_response_lost = Arc::new(move || system_size() != before && !cut.swap(true, Ordering::Relaxed));
    let read = |name| std::fs::read(stage.cluster.path().join("operator").join(name)).unwrap();
    let client = stage
        .connect(&[node.client], stage.cluster.policy(), "cut", true)
        .connect_with(move |host: &str, port| lossy_link(format!("{host}:{port}"), is_response_lost.clone()))
        .identity_pem(read("operator.crt"), read("operator.key"))
        .build()
        .unwrap();

    assert_eq!(client.admin().invite([7; 32], Duration::ZERO).await.unwrap().node_id, 2);
    assert!(was_cut.load(Ordering::Relaxed));
    assert_eq!(client.admin().members().await.unwrap().invitations.len(), 1);
}

/// A connection that closes instead of delivering a response, if `is_lost` says so.
async fn lossy_link(
    address: String,
    is_lost: Arc<dyn Fn() -> bool + Send + Sync>,
) -> io::Result<DuplexStream> {
    let (mut from_node, mut to_node) = TcpStream::connect(address).await?.into_split();
    let (link, proxy) = io::duplex(1 << 16);
    let (mut from_client, mut to_client) = io::split(proxy);
    let responses = async move {
        let mut buffer = vec![0; 1 << 16];
        while let length @ 1.. = from_node.read(&mut buffer).await? {
            // Time for the node to certify what it has just acknowledged.
            tokio::time::sleep(Duration::from_millis(100)).await;
            if is_lost() {
                break;
            }
            to_client.write_all(&buffer[..length]).await?;
        }
        io::Result::Ok(())
    };
    tokio::spawn(async move {
        tokio::select! {
            _ = responses => {}
            _ = io::copy(&mut from_client, &mut to_node) => {}
        }
    });
    Ok(link)
}

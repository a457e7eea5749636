//! Certificates are renewed in place: same names, another key, and only where it is time.

use std::{fs, path::PathBuf, time::Duration};

use quorate_core::position::Micros;
use quorate_net::tls::{Authority, Credentials, PeerIdentity, PeerTls, Roots};

use super::{RenewError, Renewal};
use crate::{
    NodeConfig,
    cluster::{Cluster, ClusterFile, JoinedFile, PeerFile, SettingsFile},
    provision::{CONFIG_FILE, NodePlan, Plan, provision},
};

const DAY_S: u64 = 24 * 60 * 60;
const NOW_S: u64 = 1_790_000_000;

fn at(days: u64) -> Micros {
    Micros::from_secs(NOW_S + days * DAY_S).unwrap()
}

fn cluster() -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let node = |id: u64| NodePlan {
        id,
        host: format!("node-{id}.example"),
        listen: "127.0.0.1".parse().unwrap(),
        client_port: 7_400,
        peer_port: 7_401,
        http_port: 7_402,
    };
    let plan = Plan {
        name: "ledger.example/test".to_owned(),
        nodes: vec![node(1), node(2)],
        data_dir: "data".into(),
        settings: SettingsFile::default(),
        open: false,
    };
    let out = dir.path().join("cluster");
    provision(&plan, &out, at(0)).unwrap();
    (dir, out)
}

/// Renews everything that expires within so many days.
fn within(authority: &Authority, days: u64, now: Micros) -> Renewal<'_> {
    Renewal { authority, within: Duration::from_secs(days * DAY_S), hosts: &[], now }
}

#[test]
fn what_ends_soon_is_renewed_and_nothing_else() {
    let (_dir, out) = cluster();
    let authority = Authority::load(&out.join("authority")).unwrap();
    let config = out.join("node-1").join(CONFIG_FILE);
    let files =
        ["server.crt", "server.key", "peer.crt", "peer.key"].map(|name| out.join("node-1/tls").join(name));
    let read = || files.clone().map(|path| fs::read(path).unwrap());
    let before = read();
    let early = within(&authority, 90, at(700)).node(&config).unwrap();
    assert!(early.iter().all(|one| !one.renewed), "{early:?}");
    assert_eq!(read(), before);
    let late = within(&authority, 90, at(740)).node(&config).unwrap();
    assert!(late.iter().all(|one| one.renewed && one.ends > Some(at(1_500))), "{late:?}");
    let after = read();
    assert!(
        before.iter().zip(&after).all(|(before, after)| before != after),
        "certificates and keys are new"
    );
    assert_eq!(fs::read_dir(out.join("node-1/tls")).unwrap().count(), 5, "nothing is left over");

    let loaded = NodeConfig::load(&config).unwrap();
    let (tls, members) = (loaded.tls.unwrap(), Cluster::load(&loaded.node.cluster_file).unwrap());
    let roots = Roots::load(&tls.authority).unwrap();
    let server = Credentials::load(&tls.server_certificate, &tls.server_key).unwrap();
    for host in ["node-1.example", "localhost", "127.0.0.1", "::1"] {
        server.check_for_client(&roots, host, at(900)).unwrap();
    }
    assert!(server.check_for_client(&roots, "node-2.example", at(900)).is_err());
    let own = PeerIdentity { cluster: members.id, node: quorate_core::position::NodeId::new(1) };
    let peer = Credentials::load(&tls.peer_certificate, &tls.peer_key).unwrap();
    PeerTls::new(own, peer, roots, at(900)).unwrap();
}

#[test]
fn what_was_left_half_way_is_repaired_and_another_authority_is_refused() {
    let (_dir, out) = cluster();
    let authority = Authority::load(&out.join("authority")).unwrap();
    let config = out.join("node-2").join(CONFIG_FILE);
    // As after a crash between key and certificate, with a file of that attempt left over.
    fs::copy(out.join("node-1/tls/server.key"), out.join("node-2/tls/server.key")).unwrap();
    fs::write(out.join("node-2/tls/server.key.new"), "half").unwrap();
    let renewed = within(&authority, 1, at(1)).node(&config).unwrap();
    assert_eq!(renewed.iter().map(|one| one.renewed).collect::<Vec<_>>(), [true, false]);
    let (_other, stranger) = cluster();
    let stranger = Authority::load(&stranger.join("authority")).unwrap();
    let before = fs::read(out.join("node-2/tls/peer.crt")).unwrap();
    assert!(matches!(within(&stranger, 999, at(1)).node(&config), Err(RenewError::OtherAuthority(_))));
    assert_eq!(fs::read(out.join("node-2/tls/peer.crt")).unwrap(), before);
}

#[test]
fn a_node_that_joined_later_and_an_operator_are_renewed_like_a_founder() {
    let (_dir, out) = cluster();
    let authority = Authority::load(&out.join("authority")).unwrap();
    // What `quorate join` leaves on its machine: the founders' file, and who it is.
    let (config, file) = (out.join("node-2").join(CONFIG_FILE), out.join("node-2/cluster.toml"));
    let founders: ClusterFile = toml::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
    let peers = vec![PeerFile { id: 1, address: "node-1.example:7401".to_owned() }];
    let joined = ClusterFile { joined: Some(JoinedFile { id: 4, peers }), ..founders };
    fs::write(&file, toml::to_string(&joined).unwrap()).unwrap();
    let elsewhere = within(&authority, 900, at(1)).node(&config).unwrap_err();
    assert!(matches!(elsewhere, RenewError::OtherNode { id: 2 }), "{elsewhere}");
    let text = fs::read_to_string(&config).unwrap().replace("id = 2", "id = 4");
    fs::write(&config, text).unwrap();
    let renewed = within(&authority, 900, at(1)).node(&config).unwrap();
    assert!(renewed.iter().all(|one| one.renewed && one.node.is_some_and(|node| node.get() == 4)));

    // Its names are nowhere else, so they have to be given once they are lost.
    fs::write(out.join("node-2/tls/server.crt"), "lost").unwrap();
    let lost = within(&authority, 90, at(1)).node(&config).unwrap_err();
    assert!(matches!(lost, RenewError::NoNames(_)), "{lost}");
    let hosts = ["node-4.example".to_owned()];
    let named = Renewal { hosts: &hosts, ..within(&authority, 90, at(1)) };
    let renewed = |renewal: &Renewal<'_>| -> Vec<bool> {
        renewal.node(&config).unwrap().iter().map(|one| one.renewed).collect()
    };
    assert_eq!((renewed(&named), renewed(&named)), (vec![true, false], vec![false, false]));
    let tls = NodeConfig::load(&config).unwrap().tls.unwrap();
    let server = Credentials::load(&tls.server_certificate, &tls.server_key).unwrap();
    server.check_for_client(&Roots::load(&tls.authority).unwrap(), "node-4.example", at(2)).unwrap();

    let operator = out.join("operator");
    assert!(!within(&authority, 90, at(1)).operator(&operator).unwrap().renewed);
    let renewed = within(&authority, 90, at(800)).operator(&operator).unwrap();
    assert!(renewed.renewed && renewed.ends > Some(at(1_600)), "{renewed:?}");
    fs::copy(out.join("node-1/tls/peer.crt"), operator.join("operator.crt")).unwrap();
    let other = within(&authority, 90, at(800)).operator(&operator).unwrap_err();
    assert!(matches!(other, RenewError::NotAnOperator(_)), "{other}");
}

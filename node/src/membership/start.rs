//! Starts the membership tasks of a running node.

use super::{
    archive::Archive, driver, follow::Follower, known_peers::KnownPeers, service::MembershipService,
};
use crate::peer::Peers;

/// Starts the driver, the archive and the follower. `vkey` is this node's own.
pub(crate) fn start(membership: &MembershipService, vkey: String, known_peers: KnownPeers, peers: &Peers) {
    let (node, consensus) = (membership.node().clone(), membership.consensus().clone());
    tokio::spawn(driver::drive(membership.clone()));
    let signer = membership.signer().clone();
    let archive = Archive {
        node: node.clone(),
        signer: signer.clone(),
        peers: peers.clone(),
        known_peers: known_peers.clone(),
    };
    tokio::spawn(archive.run());
    tokio::spawn(Follower { node, vkey, known_peers, consensus, signer, peers: peers.clone() }.run());
}

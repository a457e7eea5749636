//! Invites a new node.

use std::time::Duration;

use quorate_client::{Client, Micros, NodeId, PeerAddress};
use quorate_config::cluster::Cluster;
use quorate_config::invitation::{Invitation, InvitationError, Terms};
use quorate_config::provision::NodePlan;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::system::nodes::{NodeRecord, NodeState};
use quorate_net::tls::Authority;
use quorate_runtime::clock::Clock;
use zeroize::Zeroizing;

use super::cluster_file;

/// An invitation that the cluster has registered.
pub struct Invited {
    /// The id that the cluster chose for the node.
    pub node: NodeId,
    pub expires_at: Micros,
    /// A secret: its holder can join as this node.
    pub invitation: Invitation,
}

/// Why no invitation was made.
#[derive(Debug, thiserror::Error)]
pub enum InviteError {
    #[error("the operating system gives no random bytes: {0}")]
    Random(getrandom::Error),
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    Invitation(#[from] InvitationError),
    #[error("the {0} in the leader's cluster file differ from the proven records")]
    ClusterFile(&'static str),
}

impl Diagnose for InviteError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::ClusterFile(_) => Kind::Unverified.advise(
                "no invitation was written; examine the leader, or move leadership with `quorate member transfer` and invite again",
            ),
            Self::Random(_) | Self::Invitation(_) => Kind::Failed.diagnosis(),
        }
    }
}

/// Invites a node with the addresses in `plan`, whose id is ignored. `authority` issues the node's certificates; a cluster without
/// TLS needs none.
pub async fn invite(
    client: &Client,
    plan: NodePlan,
    valid_for: Duration,
    authority: Option<&Authority>,
) -> Result<Invited, InviteError> {
    let mut secret = Zeroizing::new([0; 32]);
    getrandom::fill(secret.as_mut()).map_err(InviteError::Random)?;
    let invited = reserve(client, *secret, valid_for).await?;
    let expires_at = Micros::new(invited.expires_at);
    let terms = Terms {
        node: NodePlan { id: invited.node_id, ..plan },
        cluster_file: invited.cluster_file,
        peers: invited.peers.into_iter().map(|peer| (peer.node_id, peer.address)).collect(),
        expires_at,
    };
    let mut invitation = Invitation::new(terms, &secret, authority, Clock::system().now())?;
    invitation.hardened = invited.hardened;
    Ok(Invited { node: NodeId::new(invited.node_id), expires_at, invitation })
}

/// Reserves a node id for `secret`, and returns what the new node needs to join. In a hardened cluster, the peers are those of the
/// proven records, and the leader's cluster file is compared with them.
pub async fn reserve(
    client: &Client,
    secret: [u8; 32],
    valid_for: Duration,
) -> Result<quorate_client::Invited, InviteError> {
    let mut invited = client.admin().invite(secret, valid_for).await?;
    if !invited.hardened {
        return Ok(invited);
    }
    let records = Box::pin(client.system_records()).await?;
    let file = Cluster::parse(&invited.cluster_file).map_err(InvitationError::Malformed)?;
    if let Some(part) = cluster_file::difference(client, &records, &file).await? {
        return Err(InviteError::ClusterFile(part));
    }
    let nodes = records.view().nodes.values().filter(|node| node.standing() != NodeState::Removed);
    let peer = |node: &NodeRecord| PeerAddress { node_id: node.node_id, address: node.peer_address.clone() };
    invited.peers = nodes.map(peer).collect();
    Ok(invited)
}

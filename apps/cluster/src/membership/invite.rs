//! Invites a new node.

use std::time::Duration;

use quorate_client::{Client, Micros, NodeId};
use quorate_config::invitation::{Invitation, InvitationError, Terms};
use quorate_config::provision::NodePlan;
use quorate_core::nodes::NodeState;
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
    let invited = client.admin().invite(*secret, valid_for).await?;
    let expires_at = Micros::new(invited.expires_at);
    let records = if invited.hardened { Some(Box::pin(client.system_records()).await?) } else { None };
    let peers = match &records {
        Some(records) => {
            let nodes = records.view().nodes.values().filter(|node| node.standing() != NodeState::Removed);
            nodes.map(|node| (node.node_id, node.peer_address.clone())).collect()
        }
        None => invited.peers.into_iter().map(|peer| (peer.node_id, peer.address)).collect(),
    };
    let terms = Terms {
        node: NodePlan { id: invited.node_id, ..plan },
        cluster_file: invited.cluster_file,
        peers,
        expires_at,
    };
    let mut invitation = Invitation::new(terms, &secret, authority, Clock::system().now())?;
    invitation.hardened = invited.hardened;
    if let Some(records) = &records
        && let Some(part) = cluster_file::difference(client, records, &invitation.cluster()?).await?
    {
        return Err(InviteError::ClusterFile(part));
    }
    Ok(Invited { node: NodeId::new(invited.node_id), expires_at, invitation })
}

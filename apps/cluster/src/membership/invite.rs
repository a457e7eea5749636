//! Invites a new node.

use std::time::Duration;

use quorate_client::{Client, Micros, NodeId};
use quorate_config::invitation::{Invitation, InvitationError, Terms};
use quorate_config::provision::NodePlan;
use quorate_net::tls::Authority;
use quorate_runtime::clock::Clock;
use zeroize::Zeroizing;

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
    let terms = Terms {
        node: NodePlan { id: invited.node_id, ..plan },
        cluster_file: invited.cluster_file,
        peers: invited.peers.into_iter().map(|peer| (peer.node_id, peer.address)).collect(),
        expires_at,
    };
    let invitation = Invitation::new(terms, &secret, authority, Clock::system().now())?;
    Ok(Invited { node: NodeId::new(invited.node_id), expires_at, invitation })
}

//! Invites a new node.
//!
//! In a hardened cluster, the cluster file in an invitation is compared with the proven records.
//! The leader supplies that file, and the new node verifies the whole history against it.

use std::time::Duration;

use quorate_client::{Client, Error, Micros, NodeId, PeerAddress};
use quorate_config::cluster::Cluster;
use quorate_config::invitation::{Invitation, InvitationError, Terms};
use quorate_config::provision::NodePlan;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::name::LedgerName;
use quorate_core::system::hardening::{HARDENING_KEY, HardeningRecord, RecordWrite, SystemRecords};
use quorate_core::system::nodes::{NodeRecord, NodeState};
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
    if let Some(part) = difference(client, &records, &file).await? {
        return Err(InviteError::ClusterFile(part));
    }
    let nodes = records.view().nodes.values().filter(|node| node.standing() != NodeState::Removed);
    let peer = |node: &NodeRecord| PeerAddress { node_id: node.node_id, address: node.peer_address.clone() };
    invited.peers = nodes.map(peer).collect();
    Ok(invited)
}

/// Names the part of the file that differs, if any.
pub(super) async fn difference(
    client: &Client,
    records: &SystemRecords,
    file: &Cluster,
) -> Result<Option<&'static str>, Error> {
    // A key's name includes the cluster's origin, and its proof covers the cluster's ID.
    let keys =
        |node: &NodeRecord| (node.vkey.clone(), node.block_public_key.clone(), node.cosigner_proof.clone());
    let initial_members = records.view().nodes.values().filter(|node| node.invitation_secret.is_empty());
    if !initial_members.map(keys).eq(file.node_records().iter().map(keys)) {
        return Ok(Some("initial members"));
    }
    let first = first_hardening(client, file).await?;
    let is_same = first.is_some_and(|first| match &file.hardening {
        Some(keys) => keys.record(&file.id, first.signed_ledgers.clone()) == first,
        None => first.hardened_at != 0,
    });
    Ok((!is_same).then_some("initial administrator keys"))
}

/// The earliest record of this cluster. A restored history also has those of its predecessors.
async fn first_hardening(client: &Client, file: &Cluster) -> Result<Option<HardeningRecord>, Error> {
    let history = Box::pin(client.ledger(LedgerName::SYSTEM).history(HARDENING_KEY).all()).await?;
    let mut oldest_first = history.into_iter().rev().filter_map(|entry| {
        let mut records = SystemRecords::new(file.origin.clone());
        records
            .put(RecordWrite {
                key: HARDENING_KEY.into(),
                revision: entry.revision.get(),
                value: entry.value?.value,
            })
            .ok()?;
        records.view().hardening.cloned()
    });
    Ok(oldest_first.find(|record| *record.cluster_id == *file.id.as_bytes()))
}

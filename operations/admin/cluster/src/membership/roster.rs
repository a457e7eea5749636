//! The report of a cluster's members.

use quorate_base::time::rfc3339;
use quorate_client::{Client, Error, InvitationInfo, MemberInfo, Members, Micros, NodeId};
use quorate_core::report::Text;
use serde::Serialize;

/// The document `members`.
#[derive(Debug, Serialize)]
pub struct Roster {
    pub epoch: Text<u64>,
    pub leader: Option<Text<u64>>,
    /// What the leader is changing about the members; empty when nothing is in progress.
    pub change: String,
    pub members: Vec<Member>,
    pub invitations: Vec<OpenInvitation>,
}

#[derive(Debug, Serialize)]
pub struct Member {
    pub node: Text<u64>,
    /// `joining`, `member`, `leaving` or `removed`.
    pub state: String,
    pub voter: bool,
    pub leader: bool,
    pub client_address: String,
    pub peer_address: String,
    pub cosigner_vkey: String,
    /// Entries of the leader's log that it lacks; `null` for the leader, and where nothing is known.
    pub behind: Option<Text<u64>>,
    pub silent_ms: Option<Text<u64>>,
    pub removed_in_epoch: Option<Text<u64>>,
}

/// An invitation that can still be used.
#[derive(Debug, Serialize)]
pub struct OpenInvitation {
    pub node: Text<u64>,
    pub expires_at: String,
}

impl Roster {
    /// The members, with the leader that a majority follows: a node that is cut off may still say that it leads.
    pub async fn read(client: &Client) -> Result<Self, Error> {
        let admin = client.admin();
        let (members, health) = futures::future::join(admin.members(), client.health()).await;
        Ok(Members { leader: health.leader().map_or(0, NodeId::get), ..members? }.into())
    }
}

impl From<Members> for Roster {
    fn from(members: Members) -> Self {
        let leader = Some(members.leader).filter(|leader| *leader != 0);
        let member = |member: MemberInfo| Member {
            node: Text(member.node_id),
            removed_in_epoch: (member.state == "removed").then_some(Text(member.removed_in_epoch)),
            state: member.state,
            voter: member.voter,
            leader: leader == Some(member.node_id),
            client_address: member.client_address,
            peer_address: member.peer_address,
            cosigner_vkey: member.cosigner_vkey,
            behind: member.behind.map(Text),
            silent_ms: member.silent_ms.map(Text),
        };
        let invitation = |invitation: InvitationInfo| OpenInvitation {
            node: Text(invitation.node_id),
            expires_at: rfc3339(Micros::new(invitation.expires_at)),
        };
        Self {
            epoch: Text(members.epoch),
            leader: leader.map(Text),
            change: members.change,
            members: members.members.into_iter().map(member).collect(),
            invitations: members.invitations.into_iter().map(invitation).collect(),
        }
    }
}

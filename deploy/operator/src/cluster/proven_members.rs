//! Corrects the leader's list of members with proven records.
//!
//! The operator signs what the plan decides. A leader that could invent a member, or call one a learner, would have an honest
//! member's removal signed.

use quorate_client::quorate_core::system::epochs::COSIGNERS_KEY;
use quorate_client::quorate_core::system::hardening::SystemRecords;
use quorate_client::quorate_core::system::nodes::NodeRecord;
use quorate_client::{InvitationInfo, MemberInfo, Members};

/// Keeps only what cannot be proven: who leads and votes, and the progress of replication. `now` is in microseconds.
pub(super) fn correct(members: &mut Members, records: &SystemRecords, now: u64) {
    let view = records.view();
    let claimed = std::mem::take(&mut members.members);
    let member = |record: &NodeRecord| MemberInfo {
        node_id: record.node_id,
        state: record.standing().name().to_owned(),
        client_address: record.client_address.clone(),
        ..claimed.iter().find(|member| member.node_id == record.node_id).cloned().unwrap_or_default()
    };
    members.members = view.nodes.values().map(member).collect();
    members.epoch = records.revision(COSIGNERS_KEY);

    let last_void = view.hardening.map_or(0, |hardening| hardening.last_unsigned_node);
    let open = view.invitations.iter().filter(|(id, invitation)| {
        !view.nodes.contains_key(id) && id.get() > last_void && now < invitation.expires_at
    });
    members.invitations = open
        .map(|(id, invitation)| InvitationInfo { node_id: id.get(), expires_at: invitation.expires_at })
        .collect();
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use quorate_client::NodeId;
    use quorate_client::quorate_core::key::CosignerKey;
    use quorate_client::quorate_core::name::ClusterOrigin;
    use quorate_client::quorate_core::system::nodes::{
        InvitationRecord, NodeState, invitation_key, node_key,
    };

    use super::*;

    #[test]
    fn a_leader_cannot_invent_hide_or_demote_a_member() {
        let origin = ClusterOrigin::parse("test.example/01010101").unwrap();
        let mut records = SystemRecords::new(origin.clone());
        for id in [1, 2, 3].map(NodeId::new) {
            let vkey = CosignerKey::from_seed(&origin.node(id), &[1; 32]).unwrap().verifier().to_string();
            let node =
                NodeRecord { node_id: id.get(), vkey, ..NodeRecord::default() }.in_state(NodeState::Member);
            records.put(records.next_write(&node_key(id), node.encode_to_vec())).unwrap();
        }
        for (node_id, expires_at) in [(3, 20), (4, 10), (5, 20)] {
            let invitation = InvitationRecord { node_id, expires_at, ..InvitationRecord::default() };
            records
                .put(records.next_write(&invitation_key(NodeId::new(node_id)), invitation.encode_to_vec()))
                .unwrap();
        }
        let claim = |(node_id, state): (u64, &str)| MemberInfo {
            node_id,
            state: state.to_owned(),
            ..MemberInfo::default()
        };
        let mut members = Members {
            members: [(1, "member"), (2, "joining"), (9, "member")].map(claim).into(),
            ..Members::default()
        };
        correct(&mut members, &records, 10);
        assert_eq!(members.members, [(1, "member"), (2, "member"), (3, "member")].map(claim));
        assert_eq!(members.invitations, [InvitationInfo { node_id: 5, expires_at: 20 }]);
    }
}

//! Status: what this replica knows about itself and the cluster. Unproven, for people and dashboards;
//! answered even by a node that has stopped serving, because then it matters most.

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::{
    name::LedgerName,
    position::{Micros, NodeId, TreeSize},
    system::features::KNOWS_SIGNED_WRITES,
};
use quorate_proto::v1;

use super::resources;
use crate::{
    activity::WitnessStatus,
    activity::{RefusedPeers, Transfer},
    api::{
        auth::caller::Caller,
        errors::{Problem, Reason},
        interface::Api,
    },
    consensus::{Role, Status},
    health::Ailment,
    membership::MembershipService,
    peer::SPOKEN,
    store::state::{LedgerView, ReadView},
};

/// A node with more committed but unapplied entries than this does not count as caught up.
const BEHIND: u64 = 1_000;

impl Api {
    /// The status without the ledgers that the caller has nothing to do with.
    pub(in crate::api) fn status_for(&self, caller: &Caller) -> v1::StatusResponse {
        let view = self.view();
        let mut status = self.status_now();
        status.ledgers.retain(|ledger| {
            let name = LedgerName::new(&ledger.name);
            name.is_ok_and(|name| caller.sees(&view.cluster().access, &name))
        });
        status
    }

    pub(in crate::api) fn status_now(&self) -> v1::StatusResponse {
        let (parts, view) = (self.parts(), self.view());
        let consensus = self.backend().consensus();
        let index = |id: Option<crate::store::log::LogId>| id.map_or(0, |id| id.index);
        let fault = parts.node.health.fault().or_else(|| consensus.fault.clone()).unwrap_or_default();
        let used = resources::read(&parts.data_dir);
        let (scrub, (server, peer)) = (parts.activity.scrub.now(), parts.activity.certificates.now());
        v1::StatusResponse {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: crate::build_info::commit().to_owned(),
            cluster: parts.node.cluster.origin.as_str().to_owned(),
            cluster_id: parts.node.cluster.id.as_bytes().to_vec().into(),
            node_id: parts.node.id.get(),
            role: role(consensus.role).to_owned(),
            leader: consensus.leader.unwrap_or(0),
            term: consensus.term,
            last_log_index: consensus.last_log_index.unwrap_or(0),
            committed_index: index(consensus.committed),
            applied_index: index(view.applied().last),
            ledgers: view.ledgers().iter().map(|ledger| self.ledger_status(&view, ledger)).collect(),
            members: members(&view, &consensus),
            fault,
            leader_silence_ms: u64::try_from(self.backend().leader_silence().as_millis()).unwrap_or(u64::MAX),
            time: parts.node.clock.now().get(),
            limitation: self.limitation().unwrap_or_default(),
            trouble: self.trouble().into(),
            memory_bytes: used.memory_bytes,
            written_bytes: used.written_bytes,
            transfers: parts.activity.transfers.now().into_iter().map(transfer).collect(),
            scrubbed_at: scrub.passed_at.map_or(0, Micros::get),
            scrubbing: scrub.running,
            scrub_read_bytes: scrub.read,
            server_certificate_ends_at: server.map_or(0, Micros::get),
            peer_certificate_ends_at: peer.map_or(0, Micros::get),
            disk_free_bytes: parts.disk.free().unwrap_or(0),
            evidence_files: u64::try_from(parts.evidence.count()).unwrap_or(u64::MAX),
            convicted_nodes: self.convicted().keys().map(|node| node.get()).collect(),
            evidence_dir: parts.evidence.directory().display().to_string(),
            witnesses: parts.activity.witnesses.now().into_iter().map(witness).collect(),
            oldest_wire: SPOKEN.oldest,
            newest_wire: SPOKEN.newest,
            refused_peers: refused_peers(&parts.activity.refused),
            system_documents: KNOWS_SIGNED_WRITES,
            erasure: self.erasure(&view),
            closed: view.cluster().access.is_closed(),
        }
    }

    /// What is left of erased values here.
    pub(in crate::api) fn erasure(&self, view: &ReadView) -> Option<v1::ErasureStatus> {
        let found = view.erased_here().inspect_err(|fault| self.parts().node.health.fail(fault.to_string()));
        let (values, log) = found.ok()?;
        let mut waits_for = self.parts().activity.erasing.now();
        if waits_for.is_empty() && (values > 0 || log || !view.lists_erased()) {
            "its turn".clone_into(&mut waits_for);
        }
        Some(v1::ErasureStatus { values, waits_for })
    }

    /// What this node does not do at the moment although it serves, and why.
    pub(in crate::api) fn limitation(&self) -> Option<String> {
        let unwell =
            || self.parts().node.health.ailment().map(|ailment| format!("it should not lead: {ailment}"));
        let signer =
            self.parts().node.health.signer_problem().map(|why| format!("it does not cosign: {why}"));
        let stall = self.lack_of_progress();
        let all = self.parts().disk.low().or_else(unwell).into_iter().chain(signer).chain(stall);
        all.reduce(|one, other| format!("{one}; {other}"))
    }

    /// The most pressing cause of the [limitation](Self::limitation).
    fn trouble(&self) -> v1::Trouble {
        let health = &self.parts().node.health;
        match health.ailment() {
            _ if health.stall().is_some() => v1::Trouble::LeaderStalled,
            _ if health.stuck().is_some() => v1::Trouble::FollowerStuck,
            _ if self.parts().disk.low().is_some() => v1::Trouble::DiskNearlyFull,
            _ if health.signer_problem().is_some() => v1::Trouble::SignerFails,
            Some(Ailment::Clock { .. }) => v1::Trouble::ClockWrong,
            Some(Ailment::Slow { .. }) => v1::Trouble::Slow,
            None => v1::Trouble::Unspecified,
        }
    }

    fn lack_of_progress(&self) -> Option<String> {
        let health = &self.parts().node.health;
        health.stall().or_else(|| health.stuck())
    }

    /// Refuses a write that this node would have to lead while its disk is nearly full. Another leader may
    /// have space.
    pub(in crate::api) fn check_space(&self) -> Result<(), Problem> {
        match self.parts().disk.low() {
            Some(words) if self.backend().consensus().role == Role::Leader => {
                Err(Reason::DiskNearlyFull.refuse(format!("this call wrote nothing: {words}")).into())
            }
            _ => Ok(()),
        }
    }

    fn ledger_status(&self, view: &ReadView, ledger: &Arc<LedgerView>) -> v1::LedgerStatus {
        let head = ledger.head();
        v1::LedgerStatus {
            name: head.name.as_str().to_owned(),
            size: ledger.size().get(),
            log_root: head.frontier.root().as_bytes().to_vec().into(),
            state_root: head.state_root.as_bytes().to_vec().into(),
            certified_size: self.backend().certified_size(&head.name).get(),
            frozen: view.cluster().frozen.contains_key(&head.name),
            dropped: ledger.dropped().is_some(),
        }
    }

    /// Why requests should not be sent here now; `None` if they may be.
    #[must_use]
    pub fn unready(&self) -> Option<String> {
        if let Some(fault) = self.parts().node.health.fault() {
            return Some(fault);
        }
        if self.parts().node.health.is_stopping() {
            return Some("this node is stopping".to_owned());
        }
        let consensus = self.backend().consensus();
        if consensus.role == Role::Stopped {
            return Some(consensus.fault.unwrap_or_else(|| "consensus has stopped".to_owned()));
        }
        if self.parts().membership.as_ref().is_some_and(MembershipService::is_drained) {
            return Some(
                "this node is drained: `quorate member drain --undo` lets it serve again".to_owned(),
            );
        }
        // Only a leader can say which entries were committed, so this comes before waiting for them.
        if let Some(isolation) = consensus.isolation {
            return Some(isolation.to_string());
        }
        if let Some(stall) = self.lack_of_progress() {
            return Some(stall);
        }
        if !consensus.recovered {
            return Some("applying the entries that were committed before the start".to_owned());
        }
        if consensus.leader.is_none() {
            return Some("no leader is known".to_owned());
        }
        let view = self.view();
        // The founding transaction writes the first cosigner set and creates the ledger `default`. If the
        // cluster continues another, it records that, and writes new records for its ledgers.
        if view.cluster().registry.cosigners().is_none() || view.cluster().continues.is_some() {
            return Some(
                "the cluster is being founded, or its state has not reached this node yet".to_owned(),
            );
        }
        let (committed, applied) =
            (consensus.committed.map(|id| id.index), view.applied().last.map(|id| id.index));
        let behind = committed.unwrap_or(0).saturating_sub(applied.unwrap_or(0));
        (behind > BEHIND).then(|| format!("catching up: {behind} committed entries are not applied yet"))
    }
}

fn witness(((name, ledger), row): ((String, LedgerName), WitnessStatus)) -> v1::WitnessStatus {
    v1::WitnessStatus {
        name,
        ledger: ledger.as_str().to_owned(),
        size: row.size.get(),
        time_s: row.time_s,
        submitted: row.submitted,
        accepted: row.accepted,
        problem: row.problem.unwrap_or_default(),
    }
}

/// The peers that this node refuses to talk to.
pub(in crate::api) fn refused_peers(refused: &RefusedPeers) -> Vec<v1::RefusedPeer> {
    let peer = |(node, why): (NodeId, String)| v1::RefusedPeer { node_id: node.get(), why };
    refused.now().into_iter().map(peer).collect()
}

fn transfer(transfer: Transfer) -> v1::SnapshotTransfer {
    v1::SnapshotTransfer {
        direction: transfer.direction.name().to_owned(),
        peer: transfer.peer,
        done_bytes: transfer.done,
        total_bytes: transfer.total,
        checking: transfer.checking,
    }
}

fn role(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Stopped => "stopped",
    }
}

/// Current and former members, from the registry and from consensus, by id.
fn members(view: &ReadView, consensus: &Status) -> Vec<v1::Member> {
    let membership = &consensus.membership;
    let mut members: BTreeMap<u64, v1::Member> = BTreeMap::new();
    for (id, member) in &membership.members {
        let member = v1::Member {
            node_id: *id,
            client_address: member.client_address.clone(),
            peer_address: member.peer_address.clone(),
            cosigner_vkey: String::new(),
            voter: membership.is_voter(*id),
            state: String::new(),
        };
        members.insert(*id, member);
    }
    for (id, node) in view.cluster().registry.nodes() {
        let member = members.entry(id.get()).or_default();
        member.node_id = id.get();
        member.client_address = node.client_address.clone();
        member.peer_address = node.peer_address.clone();
        member.cosigner_vkey = node.vkey.clone();
        member.state = node.standing().name().to_owned();
    }
    members.into_values().collect()
}

/// How many leaves the newest certified checkpoint is behind.
pub(in crate::api) fn certification_lag(size: TreeSize, certified: TreeSize) -> u64 {
    size.since(certified).unwrap_or(0)
}

//! What one replica reports about itself, and what its checkpoint proves.

use quorate_client::{
    ClusterHealth, Comparison, Error, NodeHealth, NodeState, ReplicaCheckpoint, Standing, Status,
};
use serde::Serialize;

use super::activity::Activity;

/// A replica in the document `status`. All fields but `endpoint`, `error` and `state` are `null` if it did not answer.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Replica {
    pub(super) endpoint: String,
    /// Why it did not answer.
    pub(super) error: Option<String>,
    pub(super) node: Option<String>,
    pub(super) version: Option<String>,
    /// The commit that its binary was built from, if it reports one.
    pub(super) commit: Option<String>,
    /// Versions of the protocol between nodes that it speaks: `1`, or `1-3`.
    pub(super) wire: Option<String>,
    pub(super) role: Option<String>,
    pub(super) leader: Option<String>,
    pub(super) term: Option<String>,
    /// Raft entries that are committed and not applied here.
    pub(super) lag: Option<String>,
    pub(super) size: Option<String>,
    pub(super) certified_size: Option<String>,
    pub(super) log_root: Option<String>,
    pub(super) state_root: Option<String>,
    pub(super) memory_bytes: Option<String>,
    pub(super) written_bytes: Option<String>,
    /// Why it has stopped.
    pub(super) fault: Option<String>,
    /// What it does not do at present, although it serves.
    pub(super) limitation: Option<String>,
    pub(super) refused_peers: Vec<RefusedPeer>,
    /// Evidence against other nodes that it keeps.
    pub(super) kept_evidence: Option<KeptEvidence>,
    /// The nodes that it has convicted and that have not been removed.
    pub(super) convicted: Vec<String>,
    pub(super) upkeep: Option<Activity>,
    /// The log root at the size at which all are compared, proven by a certified checkpoint from this replica.
    pub(super) proven_log_root: Option<String>,
    /// Whether the replica's own signature is on that checkpoint.
    pub(super) signed_by_itself: Option<bool>,
    /// Why its checkpoint is not believed.
    pub(super) distrust: Option<String>,
    /// How its history compares to the others: `agrees`, `behind`, `silent` or `different`.
    pub(super) history: Option<&'static str>,
    /// Whether it reports that the ledger is frozen.
    pub(super) frozen: Option<bool>,
    /// Whether it reports that the ledger was dropped.
    pub(super) dropped: Option<bool>,
    /// What the node is to the cluster: `member`, `joining`, `leaving`, `removed` or `other_cluster`; `null` if no node
    /// of the cluster is known at this endpoint.
    pub(super) state: Option<&'static str>,
}

/// A node that the replica does not talk to.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct RefusedPeer {
    pub(super) node: String,
    pub(super) why: String,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct KeptEvidence {
    /// How many files.
    pub(super) files: String,
    /// On the replica's machine.
    pub(super) directory: String,
}

impl Replica {
    /// What a node reports, and what only the comparison with the other nodes shows.
    pub(super) fn among(health: &ClusterHealth, node: &NodeHealth, ledger: &str) -> Self {
        let mut replica = Self::of(node, ledger);
        if let Ok(status) = &node.answer
            && status.fault.is_empty()
        {
            replica.lag = Some(health.lag(status).to_string());
            if health.is_cut_off(status) {
                replica
                    .limitation
                    .get_or_insert_with(|| "it does not hear the leader: check its peer port".to_owned());
            }
        }
        replica
    }

    fn of(node: &NodeHealth, ledger: &str) -> Self {
        let endpoint = node.endpoint.clone();
        let state = Some(node.state).filter(|state| *state != NodeState::Unknown).map(NodeState::name);
        let status = match &node.answer {
            Ok(status) => status,
            // Without what was asked and how often.
            Err(Error::Unavailable { last, .. }) => {
                return Self { endpoint, state, error: Some(last.clone()), ..Self::default() };
            }
            Err(error) => return Self { endpoint, state, error: Some(error.to_string()), ..Self::default() },
        };
        let on_it = status.ledgers.iter().find(|one| one.name == ledger);
        let leader = Some(status.leader).filter(|leader| *leader != 0);
        let some = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let refused = status.refused_peers.iter();
        Self {
            endpoint,
            state,
            error: None,
            node: Some(status.node_id.to_string()),
            version: Some(status.version.clone()),
            commit: some(&status.commit),
            wire: Some(wire(status)),
            role: Some(status.role.clone()),
            leader: leader.map(|leader| leader.to_string()),
            term: Some(status.term.to_string()),
            lag: Some(status.committed_index.saturating_sub(status.applied_index).to_string()),
            size: on_it.map(|one| one.size.to_string()),
            certified_size: on_it.map(|one| one.certified_size.to_string()),
            log_root: on_it.map(|one| hex::encode(&one.log_root)),
            state_root: on_it.map(|one| hex::encode(&one.state_root)),
            frozen: on_it.map(|one| one.frozen),
            dropped: on_it.map(|one| one.dropped),
            memory_bytes: Some(status.memory_bytes.to_string()),
            written_bytes: Some(status.written_bytes.to_string()),
            fault: some(&status.fault),
            limitation: some(&status.limitation),
            refused_peers: refused
                .map(|peer| RefusedPeer { node: peer.node_id.to_string(), why: peer.why.clone() })
                .collect(),
            kept_evidence: (status.evidence_files > 0).then(|| KeptEvidence {
                files: status.evidence_files.to_string(),
                directory: status.evidence_dir.clone(),
            }),
            convicted: status.convicted_nodes.iter().map(ToString::to_string).collect(),
            upkeep: Some(Activity::of(status, ledger)),
            ..Self::default()
        }
    }

    pub(super) fn is_removed(&self) -> bool {
        self.state == Some(NodeState::Removed.name())
    }

    /// Its role, or why it has none, for a table.
    pub(super) fn shown_role(&self) -> &str {
        match &self.error {
            Some(_) if self.is_removed() => "removed",
            Some(_) => "no answer",
            None => self.role.as_deref().unwrap_or("-"),
        }
    }

    /// Adds what the replica's checkpoint proves.
    pub(super) fn prove(&mut self, shown: &ReplicaCheckpoint, compared: &Comparison, cluster: &str) {
        self.history = Some(match shown.standing {
            Standing::Agrees => "agrees",
            Standing::Behind => "behind",
            Standing::Silent => "silent",
            Standing::Different => "different",
        });
        let certified = match &shown.checkpoint {
            Ok(certified) => certified,
            Err(error) if error.is_untrusted() => {
                self.distrust = Some(error.to_string());
                return;
            }
            // Why it does not answer is shown already.
            Err(_) => return,
        };
        let checkpoint = certified.checkpoint();
        if checkpoint.size != compared.size {
            return;
        }
        self.proven_log_root = Some(hex::encode(checkpoint.root.as_bytes()));
        let own = self.node.as_ref().map(|node| format!("{cluster}/node/{node}"));
        let signed = |name: String| certified.cosigners().any(|(key, _)| key.name() == name);
        self.signed_by_itself = own.map(signed);
    }
}

impl KeptEvidence {
    /// What to do about it.
    pub(super) fn advice(&self) -> String {
        let Self { files, directory } = self;
        format!(
            "keeps evidence that a node lied ({files} in {directory} on its machine): copy it away, and `quorate evidence verify \
             FILE` says whom it names (docs/operations/runbook/kept-evidence.md)"
        )
    }
}

/// The versions of the protocol between nodes that a node speaks. One that does not say speaks the first.
fn wire(status: &Status) -> String {
    match (status.oldest_wire, status.newest_wire) {
        (0, _) => "1".to_owned(),
        (oldest, newest) if oldest == newest => newest.to_string(),
        (oldest, newest) => format!("{oldest}-{newest}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_versions_of_the_protocol_are_shown_as_a_range() {
        let speaks =
            |oldest_wire, newest_wire| wire(&Status { oldest_wire, newest_wire, ..Status::default() });
        assert_eq!((speaks(0, 0), speaks(2, 2), speaks(1, 3)), ("1".into(), "2".into(), "1-3".into()));
    }

    #[test]
    fn evidence_that_a_replica_keeps_is_shown_with_what_to_do() {
        let kept = |files| {
            let status =
                Status { evidence_files: files, evidence_dir: "/data/evidence".into(), ..Status::default() };
            let (endpoint, state) = ("https://a:1".to_owned(), NodeState::Member);
            Replica::of(&NodeHealth { endpoint, node: None, state, answer: Ok(status) }, "default")
                .kept_evidence
        };
        assert!(kept(0).is_none());
        let line = kept(2).unwrap().advice();
        assert!(line.contains("(2 in /data/evidence on its machine)"), "{line}");
        assert!(line.contains("quorate evidence verify"), "{line}");
    }
}

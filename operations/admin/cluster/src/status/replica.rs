//! What one replica reports about itself, and what its checkpoint proves.

use quorate_client::{
    ClusterHealth, Comparison, Error, NodeHealth, NodeState, ReplicaCheckpoint, Standing, Status,
};
use quorate_core::report::Text;
use serde::Serialize;

use super::activity::Activity;

/// A replica in the document `status`. All fields but `endpoint`, `error` and `state` are `null` if it did not answer.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Replica {
    pub endpoint: String,
    /// Why it did not answer.
    pub error: Option<String>,
    pub node: Option<Text<u64>>,
    pub version: Option<String>,
    /// The commit that its binary was built from, if it reports one.
    pub commit: Option<String>,
    /// Versions of the protocol between nodes that it speaks: `1`, or `1-3`.
    pub wire: Option<String>,
    pub role: Option<String>,
    pub leader: Option<Text<u64>>,
    pub term: Option<Text<u64>>,
    /// Raft entries that are committed and not applied here.
    pub lag: Option<Text<u64>>,
    pub size: Option<Text<u64>>,
    pub certified_size: Option<Text<u64>>,
    pub log_root: Option<String>,
    pub state_root: Option<String>,
    pub memory_bytes: Option<Text<u64>>,
    pub written_bytes: Option<Text<u64>>,
    /// Why it has stopped.
    pub fault: Option<String>,
    /// What it does not do at present, although it serves.
    pub limitation: Option<String>,
    pub refused_peers: Vec<RefusedPeer>,
    /// Evidence against other nodes that it keeps.
    pub kept_evidence: Option<KeptEvidence>,
    /// The nodes that it has convicted and that have not been removed.
    pub convicted: Vec<Text<u64>>,
    pub upkeep: Option<Activity>,
    /// The log root at the size at which all are compared, proven by a certified checkpoint from this replica.
    pub proven_log_root: Option<String>,
    /// Whether the replica's own signature is on that checkpoint.
    pub signed_by_itself: Option<bool>,
    /// Why its checkpoint is not believed.
    pub distrust: Option<String>,
    /// How its history compares to the others: `agrees`, `behind`, `silent` or `different`.
    pub history: Option<&'static str>,
    /// Whether it reports that the ledger is frozen.
    pub frozen: Option<bool>,
    /// Whether it reports that the ledger was dropped.
    pub dropped: Option<bool>,
    /// What the node is to the cluster: `member`, `joining`, `leaving`, `removed` or `other_cluster`; `null` if no node
    /// of the cluster is known at this endpoint.
    pub state: Option<&'static str>,
}

/// A node that the replica does not talk to.
#[derive(Debug, Clone, Default, Serialize)]
pub struct RefusedPeer {
    pub node: Text<u64>,
    pub why: String,
}

#[derive(Debug, Clone, Default, Serialize)]
pub struct KeptEvidence {
    /// How many files.
    pub files: Text<u64>,
    /// On the replica's machine.
    pub directory: String,
}

impl Replica {
    /// What a node reports, and what only the comparison with the other nodes shows.
    pub(super) fn among(health: &ClusterHealth, node: &NodeHealth, ledger: &str) -> Self {
        let mut replica = Self::of(node, ledger);
        if let Ok(status) = &node.answer
            && status.fault.is_empty()
        {
            replica.lag = Some(Text(health.lag(status)));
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
        let some = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let refused = status.refused_peers.iter();
        Self {
            endpoint,
            state,
            error: None,
            node: Some(Text(status.node_id)),
            version: Some(status.version.clone()),
            commit: some(&status.commit),
            wire: Some(wire(status)),
            role: Some(status.role.clone()),
            leader: (status.leader != 0).then_some(Text(status.leader)),
            term: Some(Text(status.term)),
            lag: Some(Text(status.committed_index.saturating_sub(status.applied_index))),
            size: on_it.map(|one| Text(one.size)),
            certified_size: on_it.map(|one| Text(one.certified_size)),
            log_root: on_it.map(|one| hex::encode(&one.log_root)),
            state_root: on_it.map(|one| hex::encode(&one.state_root)),
            frozen: on_it.map(|one| one.frozen),
            dropped: on_it.map(|one| one.dropped),
            memory_bytes: Some(Text(status.memory_bytes)),
            written_bytes: Some(Text(status.written_bytes)),
            fault: some(&status.fault),
            limitation: some(&status.limitation),
            refused_peers: refused
                .map(|peer| RefusedPeer { node: Text(peer.node_id), why: peer.why.clone() })
                .collect(),
            kept_evidence: (status.evidence_files > 0).then(|| KeptEvidence {
                files: Text(status.evidence_files),
                directory: status.evidence_dir.clone(),
            }),
            convicted: status.convicted_nodes.iter().copied().map(Text).collect(),
            upkeep: Some(Activity::of(status, ledger)),
            ..Self::default()
        }
    }

    fn is_removed(&self) -> bool {
        self.state == Some(NodeState::Removed.name())
    }

    /// Its role, or why it has none, for a table.
    pub fn shown_role(&self) -> &str {
        match &self.error {
            Some(_) if self.is_removed() => "removed",
            Some(_) => "no answer",
            None => self.role.as_deref().unwrap_or("-"),
        }
    }

    /// What an operator should know about it, besides its columns.
    pub(super) fn notes(&self) -> Vec<String> {
        if self.is_removed() && self.error.is_some() {
            return vec!["the node there was removed from the cluster: nothing is expected of it".to_owned()];
        }
        let mut notes: Vec<String> = self.kept_evidence.iter().map(KeptEvidence::advice).collect();
        notes.extend(self.convicted.iter().map(|node| {
        format!(
            "has convicted node {node}, which must be replaced (docs/operations/runbook/integrity.md#convicted-node)"
        )
    }));
        notes.extend(self.upkeep.iter().flat_map(Activity::lines));
        notes.extend(self.refused_peers.iter().map(|peer| format!("does not talk to {}", peer.why)));
        for (what, why) in [
            ("no answer", &self.error),
            ("stopped", &self.fault),
            ("limited", &self.limitation),
            ("not believed", &self.distrust),
        ] {
            if let Some(why) = why {
                let why = why.strip_prefix(&format!("{}: ", self.endpoint)).unwrap_or(why);
                notes.push(format!("{what}: {why}"));
            }
        }
        notes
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
    fn advice(&self) -> String {
        let Self { files, directory } = self;
        format!(
            "keeps evidence that a node lied ({files} in {directory} on its machine): copy it away, and `quorate evidence verify \
             FILE` says whom it names (docs/operations/runbook/integrity.md#evidence)"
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
    fn a_removed_node_is_no_trouble() {
        let removed = Replica { state: Some("removed"), error: Some("refused".into()), ..Replica::default() };
        assert!(removed.notes()[0].contains("nothing is expected of it"));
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

//! Checks of the cluster: what each replica reports about itself, and what they prove.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::time::clock;
use quorate_client::{
    Client, ClusterHealth, Comparison, Error, Member, NodeHealth, NodeId, NodeState, Status, Trouble,
};
pub use quorate_config::check::{Finding, Verdict};
use quorate_config::provision::DEVELOPMENT_NAME;
use quorate_config::{NodeConfig, cluster::Cluster};
use quorate_core::name::LedgerName;
use serde::Serialize;
use tokio::net::TcpStream;

use crate::node_client::{client_of_node, log_key_of_node};
use crate::{contents, expiry, signing_times};

const SECOND_US: u64 = 1_000_000;
const DAY_US: u64 = 24 * 60 * 60 * SECOND_US;

/// A clock that differs by more than this is a warning, or a failure: blocks dated 60 s ahead are refused.
const CLOCK_WARN_US: u64 = SECOND_US;
const CLOCK_FAIL_US: u64 = 30 * SECOND_US;

/// Certificates that expire sooner are a warning, and so is free space below this, bytes.
const CERTIFICATE_US: u64 = 30 * DAY_US;
const SPACE: u64 = 1 << 30;

const HARDENING_TIMEOUT: Duration = Duration::from_secs(3);

const NODE_DOWN: &str = "docs/operations/runbook/availability.md#node-down";

/// The document `doctor`. A check that cannot be made is a finding too.
#[derive(Debug, Default, Serialize)]
pub struct Diagnosis {
    /// The worst of all.
    pub verdict: Verdict,
    pub findings: Vec<Finding>,
    /// Whether the replicas contradict each other.
    #[serde(skip)]
    pub roots_differ: bool,
}

impl Diagnosis {
    pub fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            self.verdict = self.verdict.max(finding.verdict);
            self.findings.push(finding);
        }
    }

    /// Checks the cluster as a client sees it, and then what its ledgers hold, beginning with `ledger`.
    pub async fn examine(&mut self, client: &Client, ledger: &str) {
        self.examine_replicas(client, ledger, None).await;
        // Reads from a failing cluster would only delay the report.
        if self.verdict != Verdict::Fail {
            self.add(contents::restore(client).await);
            self.add(expiry::examine(client).await);
            self.add(contents::ledgers(client, ledger).await);
        }
    }

    /// Checks the cluster from the machine of one of its nodes, which must also reach the peer ports of the others.
    pub async fn examine_from_node(&mut self, config: &NodeConfig, cluster: &Cluster, timeout: Duration) {
        // In `_system`, the client finds the nodes that took the founders' places.
        let ledger = LedgerName::system();
        let log_key = log_key_of_node(config, cluster, &ledger);
        match log_key.and_then(|key| client_of_node(config, cluster, &ledger, &key, timeout)) {
            Ok(client) => {
                let own = OwnNode { id: NodeId::new(config.node.id), peers: cluster.peers(), limit: timeout };
                self.examine_replicas(&client, "default", Some(own)).await;
            }
            Err(error) => {
                let next = "fix what is reported above, then run this again";
                self.add([Finding::fail("cluster", cluster.origin.as_str(), error, next)]);
            }
        }
    }

    /// Checks every replica and the quorum, and compares the replicas' checkpoints of `ledger`.
    async fn examine_replicas(&mut self, client: &Client, ledger: &str, own: Option<OwnNode>) {
        let before = clock::now().get();
        let health = client.health().await;
        let asked = (before, clock::now().get());
        if let Some(own) = own {
            self.add(peer_ports(&health.members, own).await);
        }
        self.add(health.nodes.iter().flat_map(|node| replica(node, &health, asked)));
        self.add([quorum(&health), versions(&health)]);
        self.add(access(&health));
        self.add(expiry::of_connection(client));
        let selected = client.ledger(ledger);
        let future_dated = signing_times::examine(client, &health, ledger, clock::now().get());
        let (compared, future_dated, hardened) =
            futures::future::join3(selected.compare_replicas(), future_dated, hardening(client)).await;
        self.add(hardened);
        self.add(future_dated);
        let (finding, differ) = agreement(ledger, compared);
        self.add([finding]);
        self.roots_differ |= differ;
    }
}

/// The node on this machine.
struct OwnNode {
    id: NodeId,
    /// Peer addresses of the others in its cluster file, for when no node says which they are now.
    peers: BTreeMap<NodeId, String>,
    /// How long a peer port may take to answer.
    limit: Duration,
}

/// Whether the peer ports of the other nodes accept connections from here.
async fn peer_ports(members: &[Member], own: OwnNode) -> Vec<Finding> {
    let present = members.iter().filter(|member| member.state != NodeState::Removed.name());
    let mut peers: BTreeMap<NodeId, String> =
        present.map(|member| (NodeId::new(member.node_id), member.peer_address.clone())).collect();
    if peers.is_empty() {
        peers = own.peers;
    }
    peers.remove(&own.id);
    let limit = own.limit.min(Duration::from_secs(3));
    let dial = |address: String| async move {
        let connected = tokio::time::timeout(limit, TcpStream::connect(&address)).await;
        match connected {
            Ok(Ok(_)) => Finding::ok("peer port of others", address, "it accepts connections"),
            Ok(Err(error)) => unreachable(&address, &error.to_string()),
            Err(_) => unreachable(&address, "no answer"),
        }
    };
    futures::future::join_all(peers.into_values().map(dial)).await
}

fn unreachable(address: &str, why: &str) -> Finding {
    let next = "check that the node is running and that no firewall blocks its peer port";
    Finding::fail("peer port of others", address, why, next)
}

/// What was found at one endpoint.
fn replica(node: &NodeHealth, cluster: &ClusterHealth, asked: (u64, u64)) -> Vec<Finding> {
    match &node.answer {
        Ok(status) => match stranger(node, status, cluster) {
            Some(finding) => vec![finding],
            None => reported(&format!("node {} at {}", status.node_id, node.endpoint), status, asked),
        },
        Err(error) => vec![silent(node, cluster, error)],
    }
}

fn silent(node: &NodeHealth, cluster: &ClusterHealth, error: &Error) -> Finding {
    let at = &node.endpoint;
    let all_are_well = cluster.has_majority() && cluster.well().len() == cluster.voters().len();
    match (node.state, node.node) {
        (NodeState::Removed, Some(id)) => Finding::ok(
            "removed",
            at,
            format!("node {id} was removed from the cluster, and nothing responds at its address"),
        ),
        (NodeState::Joining, _) => {
            Finding::warn("reachable", at, error, "start it: it has joined but is not a member yet")
        }
        _ if error.denial().is_some() => {
            let next = "`quorate login` saves an API key; --cert and --cert-key give an operator certificate";
            Finding::fail("access", at, error, next)
        }
        (NodeState::Unknown, _) if all_are_well => {
            let next = "correct the endpoints: `quorate member list` shows the addresses of all nodes";
            Finding::warn("reachable", at, format!("no node of the cluster has this address: {error}"), next)
        }
        _ => Finding::fail("reachable", at, error, NODE_DOWN),
    }
}

/// A node that answers where it should not, or should not answer any more.
fn stranger(node: &NodeHealth, status: &Status, cluster: &ClusterHealth) -> Option<Finding> {
    let at = &node.endpoint;
    if node.state == NodeState::Removed {
        let found = format!("node {} still runs, and was removed from the cluster", status.node_id);
        return Some(Finding::warn("removed", at, found, "stop it, and destroy its keys"));
    }
    let is_here = |member: &&Member| {
        member.state != NodeState::Removed.name() && at.ends_with(&format!("//{}", member.client_address))
    };
    let here: Vec<&Member> = cluster.members.iter().filter(is_here).collect();
    let is_it = here.is_empty() || here.iter().any(|member| member.node_id == status.node_id);
    (node.state == NodeState::OtherCluster || !is_it).then(|| {
        let found = format!("node {} of cluster {} responds at this address", status.node_id, status.cluster);
        Finding::fail("identity", at, found, "correct the address, or stop what listens there")
    })
}

/// What a node of the cluster reports about itself.
fn reported(name: &str, status: &Status, asked: (u64, u64)) -> Vec<Finding> {
    let mut found =
        vec![Finding::ok("reachable", name, format!("{}, version {}", status.role, status.version))];
    if !status.fault.is_empty() {
        let next = match status.trouble() {
            Trouble::FileMissing => "put the file back on its machine",
            _ => "docs/operations/runbook/disks.md#damaged-node, or integrity.md#diverged-node if it says so",
        };
        found.push(Finding::fail("fault", name, &status.fault, next));
    }
    if !status.limitation.is_empty() {
        let (verdict, page) = judge_limitation(status);
        found.push(Finding::new(verdict, "limitation", name, &status.limitation, page));
    }
    for peer in &status.refused_peers {
        let next = "docs/operations/upgrade.md";
        found.push(Finding::fail("refused", name, format!("does not talk to {}", peer.why), next));
    }
    for node in &status.convicted_nodes {
        let next = "verify the evidence, then replace that node (docs/operations/runbook/integrity.md#convicted-node)";
        found.push(Finding::fail("conviction", name, format!("has convicted node {node}"), next));
    }
    if status.evidence_files > 0 {
        let kept = format!("{} files in {} on its machine", status.evidence_files, status.evidence_dir);
        let next = "copy them away, then `quorate evidence verify FILE` (docs/operations/runbook/integrity.md#evidence)";
        found.push(Finding::fail("evidence of a lie", name, kept, next));
    }
    found.push(clocks(name, status.time, asked));
    found.extend(certificates(name, status));
    if status.disk_free_bytes > 0 {
        let verdict = if status.disk_free_bytes < SPACE { Verdict::Warn } else { Verdict::Ok };
        let free = format!("{} MiB are free", status.disk_free_bytes >> 20);
        found.push(Finding::new(verdict, "space", name, free, "docs/operations/runbook/disks.md#full-disk"));
    }
    let behind = status.committed_index.saturating_sub(status.applied_index);
    if behind > 1_000 {
        let next = "wait; if the number grows, its disk or CPU is too slow";
        found.push(Finding::warn("catching up", name, format!("{behind} entries are not applied yet"), next));
    }
    found
}

/// How grave the limitation of a node is, and the page of the runbook about it.
fn judge_limitation(status: &Status) -> (Verdict, &'static str) {
    match status.trouble() {
        _ if status.role == "waiting" => (Verdict::Warn, NODE_DOWN),
        Trouble::LeaderStalled => (Verdict::Fail, "docs/operations/runbook/availability.md#stalled-leader"),
        Trouble::FollowerStuck => (Verdict::Fail, "docs/operations/runbook/availability.md#stuck-follower"),
        Trouble::DiskNearlyFull => (Verdict::Warn, "docs/operations/runbook/disks.md#full-disk"),
        Trouble::SignerFails => (Verdict::Warn, "docs/operations/keys.md"),
        Trouble::ClockWrong => (Verdict::Warn, "docs/operations/runbook/time.md#wrong-clock"),
        Trouble::Slow => (Verdict::Warn, "docs/operations/runbook/disks.md#slow-disk"),
        // The node is of another release, and may stand still.
        Trouble::Unspecified | Trouble::FileMissing => (Verdict::Fail, "docs/operations/runbook/README.md"),
    }
}

/// Compares a clock that was read at some time between two readings of this machine's clock.
fn clocks(name: &str, theirs: u64, (before, after): (u64, u64)) -> Finding {
    let off = before.saturating_sub(theirs).max(theirs.saturating_sub(after));
    let verdict = match off {
        CLOCK_FAIL_US.. => Verdict::Fail,
        CLOCK_WARN_US.. => Verdict::Warn,
        _ => Verdict::Ok,
    };
    let found = match off {
        0 => "no difference from this machine's clock".to_owned(),
        off => format!("{}.{:03} s off this machine's clock", off / SECOND_US, off / 1_000 % 1_000),
    };
    Finding::new(
        verdict,
        "clock",
        name,
        found,
        "run NTP on both machines (docs/operations/runbook/time.md#wrong-clock)",
    )
}

fn certificates(name: &str, status: &Status) -> Vec<Finding> {
    let next = "`quorate certificates renew` (docs/operations/runbook/time.md#expired-certificate)";
    let ends = [
        ("server certificate", status.server_certificate_ends_at),
        ("peer certificate", status.peer_certificate_ends_at),
    ];
    let judge = |(check, ends): (&'static str, u64)| {
        let left = ends.saturating_sub(status.time);
        let verdict = match left {
            0 => Verdict::Fail,
            left if left < CERTIFICATE_US => Verdict::Warn,
            _ => Verdict::Ok,
        };
        Finding::new(verdict, check, name, format!("expires in {} days", left / DAY_US), next)
    };
    ends.into_iter().filter(|(_, ends)| *ends > 0).map(judge).collect()
}

/// Whether a majority is well and follows one leader.
fn quorum(health: &ClusterHealth) -> Finding {
    let (well, all) = (health.well().len(), health.voters().len());
    let next = "check the unhealthy nodes (docs/operations/runbook/availability.md#node-down)";
    if all == 0 {
        let found = "no node responds at the known addresses: not a majority, as seen from this machine";
        return Finding::fail("quorum", "the cluster", found, next);
    }
    let count = format!("{well} of {all} nodes are healthy");
    if !health.has_majority() {
        let found = format!("{count}: not a majority, so nothing can be written");
        return Finding::fail("quorum", "the cluster", found, next);
    }
    let Some(leader) = health.leader() else {
        let next = "wait a few seconds, then look at docs/operations/runbook/availability.md#leader-changes";
        let found = format!("{count}, but no majority follows one leader");
        return Finding::fail("quorum", "the cluster", found, next);
    };
    let verdict = if well < all { Verdict::Warn } else { Verdict::Ok };
    Finding::new(verdict, "quorum", "the cluster", format!("{count}, node {leader} leads"), next)
}

fn versions(health: &ClusterHealth) -> Finding {
    let present = health.nodes.iter().filter(|node| node.state != NodeState::Removed);
    let versions: BTreeSet<&str> =
        present.filter_map(|node| Some(node.answer.as_ref().ok()?.version.as_str())).collect();
    let found = versions.iter().copied().collect::<Vec<_>>().join(", ");
    let verdict = if versions.len() > 1 { Verdict::Warn } else { Verdict::Ok };
    Finding::new(
        verdict,
        "versions",
        "the cluster",
        found,
        "finish the rolling upgrade, so that all run one version (docs/operations/upgrade.md)",
    )
}

/// Whom the cluster serves, if a node says it.
fn access(cluster: &ClusterHealth) -> Option<Finding> {
    let found = match cluster.is_closed()? {
        true => "access control is enabled: only known principals are served",
        false => "access control is disabled (`quorate access close` enables it)",
    };
    Some(Finding::ok("access", "the cluster", found))
}

/// Whether the cluster is hardened, if this client can obtain a proof. The other checks report why it cannot.
async fn hardening(client: &Client) -> Option<Finding> {
    let proven = tokio::time::timeout(HARDENING_TIMEOUT, Box::pin(client.hardening())).await.ok()?.ok()?;
    let is_for_development =
        client.cluster().as_str().rsplit_once('/').is_some_and(|(name, _)| name == DEVELOPMENT_NAME);
    let ok = |found: &str| Finding::ok("hardening", "the cluster", found);
    let warn = |found: &str| {
        let next = "upgrade every node, then run `quorate hardening enable` (docs/operations/upgrade.md)";
        Finding::warn("hardening", "the cluster", found, next)
    };
    Some(match proven {
        Some(record) if record.signed_writes => {
            ok("writes and administrative changes need their author's signature")
        }
        _ if is_for_development => ok("a development cluster needs no signed writes"),
        Some(_) => {
            warn("writes need no signature: one compromised node could forge them, and trust any artifact")
        }
        None => warn(
            "not hardened: one compromised node could forge writes, change members and access, and destroy data",
        ),
    })
}

/// Whether the replicas' certified checkpoints prove one history.
fn agreement(ledger: &str, compared: Result<Comparison, Error>) -> (Finding, bool) {
    let name = format!("ledger {ledger}");
    let next = "stop relying on this cluster until it is explained (docs/operations/runbook/integrity.md#diverged-node)";
    match compared {
        Err(error) => {
            let next = "docs/operations/runbook/availability.md#writes-fail";
            (Finding::fail("agreement", name, error, next), false)
        }
        Ok(compared) if !compared.agree => {
            let found = format!("their certified checkpoints at size {} differ", compared.size);
            (Finding::fail("agreement", name, found, next), true)
        }
        Ok(compared) => {
            let untrusted = compared
                .replicas
                .iter()
                .find_map(|replica| replica.checkpoint.as_ref().err().filter(|error| error.is_untrusted()));
            if let Some(error) = untrusted {
                return (Finding::fail("agreement", name, error, next), true);
            }
            let shown = compared.replicas.iter().filter(|replica| replica.checkpoint.is_ok()).count();
            let verdict = if shown == compared.replicas.len() { Verdict::Ok } else { Verdict::Warn };
            let found = format!("{shown} replicas prove one history at size {}", compared.size);
            (
                Finding::new(
                    verdict,
                    "agreement",
                    name,
                    found,
                    "`quorate status` shows which nodes are missing",
                ),
                false,
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(node_id: u64, state: &str) -> Member {
        let client_address = format!("node-{node_id}:1");
        Member { node_id, client_address, voter: state == "member", state: state.into(), ..Member::default() }
    }

    fn status(node_id: u64, leader: u64) -> Status {
        let (time, version) = (1_000 * DAY_US, "1".to_owned());
        Status { node_id, leader, time, version, ..Status::default() }
    }

    fn node(id: u64, state: NodeState, answer: Option<Status>) -> NodeHealth {
        let (last, outcome) = ("refused".to_owned(), quorate_client::Outcome::NotDone);
        NodeHealth {
            endpoint: format!("https://node-{id}:1"),
            node: Some(quorate_client::NodeId::new(id)),
            state,
            answer: answer.ok_or(Error::unavailable(outcome, 1, last)),
        }
    }

    /// Nodes 1, 2 and 3 as members; `None` is one that does not answer.
    fn cluster(answers: [Option<Status>; 3]) -> ClusterHealth {
        let nodes = (1..).zip(answers).map(|(id, answer)| node(id, NodeState::Member, answer)).collect();
        ClusterHealth { nodes, members: vec![member(1, "member"), member(2, "member"), member(3, "member")] }
    }

    #[test]
    fn a_clock_is_judged_by_what_can_be_told() {
        let judge = |theirs: u64| clocks("x", theirs, (100 * SECOND_US, 102 * SECOND_US)).verdict;
        assert_eq!(judge(101 * SECOND_US), Verdict::Ok);
        assert_eq!(judge(102 * SECOND_US + 900_000), Verdict::Ok);
        assert_eq!(judge(98 * SECOND_US), Verdict::Warn);
        assert_eq!(judge(140 * SECOND_US), Verdict::Fail);
        assert_eq!(judge(0), Verdict::Fail);
    }

    #[test]
    fn a_cluster_needs_a_majority_that_follows_one_leader() {
        let judge = |answers| quorum(&cluster(answers)).verdict;
        let all = |[a, b, c]: [u64; 3]| [(1, a), (2, b), (3, c)].map(|(id, leader)| Some(status(id, leader)));
        assert_eq!(judge(all([1, 1, 1])), Verdict::Ok);
        assert_eq!(judge([Some(status(1, 1)), Some(status(2, 1)), None]), Verdict::Warn);
        assert_eq!(judge([Some(status(1, 1)), None, None]), Verdict::Fail);
        assert_eq!(judge(all([1, 2, 3])), Verdict::Fail);
        assert_eq!(quorum(&ClusterHealth { nodes: vec![], members: vec![] }).verdict, Verdict::Fail);
    }

    #[test]
    fn nothing_is_expected_of_a_removed_node_and_a_stranger_is_named() {
        let mut health = cluster([1, 2, 3].map(|id| Some(status(id, 1))));
        health.members.push(member(4, "removed"));
        let judge = |node: &NodeHealth| {
            let found = replica(node, &health, (0, 0)).remove(0);
            (found.check, found.verdict)
        };
        assert_eq!(judge(&node(4, NodeState::Removed, None)), ("removed", Verdict::Ok));
        assert_eq!(judge(&node(4, NodeState::Removed, Some(status(4, 0)))), ("removed", Verdict::Warn));
        assert_eq!(judge(&node(9, NodeState::Unknown, None)), ("reachable", Verdict::Warn));
        assert_eq!(judge(&node(2, NodeState::Member, None)), ("reachable", Verdict::Fail));
        assert_eq!(judge(&node(2, NodeState::Member, Some(status(3, 1)))), ("identity", Verdict::Fail));
        assert_eq!(judge(&node(2, NodeState::OtherCluster, Some(status(2, 1)))), ("identity", Verdict::Fail));
        assert_eq!(judge(&node(2, NodeState::Member, Some(status(2, 1)))), ("reachable", Verdict::Ok));
    }

    #[test]
    fn what_a_replica_says_of_itself_is_judged() {
        let asked = (1_000 * DAY_US, 1_000 * DAY_US);
        let verdicts = |status: Status, check: &str| {
            let found = reported("x", &status, asked);
            found.into_iter().find(|finding| finding.check == check).map(|finding| finding.verdict)
        };
        let well = || status(1, 1);
        assert_eq!(verdicts(Status { fault: "x".into(), ..well() }, "fault"), Some(Verdict::Fail));
        assert_eq!(
            verdicts(Status { evidence_files: 1, ..well() }, "evidence of a lie"),
            Some(Verdict::Fail)
        );
        assert_eq!(verdicts(Status { disk_free_bytes: 5, ..well() }, "space"), Some(Verdict::Warn));
        assert_eq!(verdicts(Status { committed_index: 5_000, ..well() }, "catching up"), Some(Verdict::Warn));
        let ends = |days: u64| Status { peer_certificate_ends_at: days * DAY_US, ..well() };
        assert_eq!(verdicts(ends(1_029), "peer certificate"), Some(Verdict::Warn));
        assert_eq!(verdicts(ends(999), "peer certificate"), Some(Verdict::Fail));
        assert_eq!(verdicts(ends(1_031), "peer certificate"), Some(Verdict::Ok));
        assert_eq!(verdicts(well(), "fault"), None);
        let refused_peers = vec![quorate_client::RefusedPeer { node_id: 2, why: "node 2".into() }];
        assert_eq!(verdicts(Status { refused_peers, ..well() }, "refused"), Some(Verdict::Fail));
        let other = Status { version: "2".into(), ..status(2, 1) };
        assert_eq!(versions(&cluster([Some(well()), Some(other), None])).verdict, Verdict::Warn);
    }

    #[test]
    fn each_trouble_leads_to_its_page() {
        let first = |status: Status| reported("x", &status, (0, 0)).remove(1);
        for (trouble, verdict, page) in [
            (Trouble::Slow, Verdict::Warn, "disks.md#slow-disk"),
            (Trouble::ClockWrong, Verdict::Warn, "time.md#wrong-clock"),
            (Trouble::DiskNearlyFull, Verdict::Warn, "disks.md#full-disk"),
            (Trouble::LeaderStalled, Verdict::Fail, "availability.md#stalled-leader"),
            (Trouble::FollowerStuck, Verdict::Fail, "availability.md#stuck-follower"),
            (Trouble::Unspecified, Verdict::Fail, "README.md"),
        ] {
            let found = first(Status { limitation: "x".into(), trouble: trouble.into(), ..status(1, 1) });
            assert_eq!((found.check, found.verdict), ("limitation", verdict));
            assert!(format!("{:?}", found.next).contains(page), "{found:?}");
        }
        let found = first(Status { fault: "x".into(), trouble: Trouble::FileMissing.into(), ..status(1, 1) });
        assert!(format!("{:?}", found.next).contains("put the file back"), "{found:?}");
    }

    #[test]
    fn a_stuck_follower_does_not_count_as_healthy() {
        let stuck = Status { trouble: Trouble::FollowerStuck.into(), ..status(3, 1) };
        let unexplained = Status { limitation: "x".into(), ..status(3, 1) };
        for third in [stuck, unexplained] {
            let nodes = cluster([Some(status(1, 1)), Some(status(2, 1)), Some(third)]);
            assert_eq!(quorum(&nodes).verdict, Verdict::Warn);
        }
    }

    #[test]
    fn replicas_that_do_not_agree_are_the_worst_news() {
        let size = quorate_client::TreeSize::new(5);
        let compared =
            |agree| Ok(Comparison { size, replicas: Vec::new(), needed: 2, agree, evidence: None });
        let (finding, differ) = agreement("default", compared(false));
        assert!(finding.verdict == Verdict::Fail && differ);
        let (finding, differ) = agreement("default", compared(true));
        assert!(finding.verdict == Verdict::Ok && !differ);
    }
}

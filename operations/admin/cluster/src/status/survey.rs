//! Asks every replica once, and judges the cluster by the answers.
//!
//! Every replica is asked for its checkpoint over its own connection. A checkpoint counts when a quorum of the policy
//! signed it and it is consistent with earlier ones; those that count are compared at one size.
//!
//! Two surveys show how far each replica has come between them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use quorate_client::{Client, ClusterHealth, Comparison, Error, Ledger, NodeId, NodeState, Status, TreeSize};
use quorate_core::display;
use quorate_core::evidence::Evidence;
use quorate_core::report::Text;
use serde::Serialize;

use super::replica::Replica;

/// The document `status`. What the replicas report is unverified; `proven_log_root` and `distrust` are verified.
#[derive(Debug, Serialize)]
pub struct Survey {
    pub ledger: String,
    pub cluster: Option<String>,
    /// The leader that a majority follows.
    pub leader: Option<Text<NodeId>>,
    /// Whether it serves only those whom it knows; `null` if no node answers.
    pub closed: Option<bool>,
    pub roots: Roots,
    /// The size at which the replicas' certified checkpoints were compared.
    pub compared_size: Option<Text<TreeSize>>,
    /// Whether `roots` is proven; otherwise the replicas report it.
    pub verified: bool,
    /// The file with the evidence, if signed statements of the replicas contradict each other.
    pub evidence: Option<String>,
    /// In the order of `health.nodes`.
    pub replicas: Vec<Replica>,
    #[serde(skip)]
    pub health: ClusterHealth,
    /// Why no checkpoints were compared, unless that was asked for.
    #[serde(skip)]
    pub uncompared: Option<String>,
}

/// How the roots of replicas at one size compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Roots {
    Equal,
    Differ,
    /// There are no two to compare.
    Unknown,
}

/// The state of a cluster as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    Healthy,
    /// No majority is healthy and follows one leader.
    Unavailable,
    /// The replicas do not show one history.
    Diverged,
}

impl Survey {
    /// Without `verify`, no checkpoints are compared. `keep` stores the evidence of a contradiction, and returns its file.
    pub async fn take(
        client: &Client,
        ledger: &Ledger,
        verify: bool,
        keep: impl FnOnce(&Evidence) -> Option<PathBuf>,
    ) -> Result<Self, Error> {
        let compare = async { if verify { ledger.compare_replicas().await.map(Some) } else { Ok(None) } };
        let (health, compared) = futures::future::join(client.health(), compare).await;
        if let Some(denied) = health.denial() {
            return Err(denied.clone());
        }
        let uncompared = compared
            .as_ref()
            .err()
            .map(|error| format!("the replicas' checkpoints cannot be compared: {error}"));
        let compared = compared.unwrap_or_default();
        let replicas = health.nodes.iter().map(|node| Replica::among(&health, node, ledger.name())).collect();
        let evidence = compared.as_ref().and_then(|compared| keep(compared.evidence.as_ref()?));
        Ok(Self {
            evidence: evidence.map(|file| file.display().to_string()),
            uncompared,
            ..Self::new(ledger.name(), health, replicas, compared.as_ref())
        })
    }

    fn new(
        ledger: &str,
        health: ClusterHealth,
        mut replicas: Vec<Replica>,
        compared: Option<&Comparison>,
    ) -> Self {
        let cluster = health.nodes.iter().find_map(|node| Some(node.answer.as_ref().ok()?.cluster.clone()));
        if let Some(compared) = compared {
            for shown in &compared.replicas {
                if let Some(replica) = replicas.iter_mut().find(|replica| replica.endpoint == shown.endpoint)
                {
                    replica.prove(shown, compared, cluster.as_deref().unwrap_or_default());
                }
            }
        }
        let (roots, verified) = roots(&replicas, compared);
        Self {
            ledger: ledger.to_owned(),
            cluster,
            leader: health.leader().map(Text),
            closed: health.is_closed(),
            roots,
            compared_size: compared.filter(|_| verified).map(|compared| Text(compared.size)),
            verified,
            evidence: None,
            replicas,
            health,
            uncompared: None,
        }
    }

    /// The condition of the cluster, and a sentence that gives the reason.
    pub fn judge(&self) -> (Condition, String) {
        let health = &self.health;
        // Without any answer nobody says who the members are.
        let all = if health.members.is_empty() { health.nodes.len() } else { health.voters().len() };
        let well = health.well().len();
        if self.roots == Roots::Differ {
            let proven = if self.verified { "" } else { " (as they report it, not proven)" };
            let message = format!("the replicas do not show one history: one of them is wrong{proven}");
            return (Condition::Diverged, message);
        }
        if !health.has_majority() {
            return (Condition::Unavailable, format!("{well} of {all} replicas are healthy: not a majority"));
        }
        let Some(leader) = &self.leader else {
            let message = format!("{well} of {all} replicas are healthy, but no majority follows one leader");
            return (Condition::Unavailable, message);
        };
        let roots = match (self.roots, &self.compared_size) {
            (Roots::Equal, Some(size)) => format!("their certified roots at size {size} are equal"),
            (Roots::Equal, None) => "they report equal roots (not proven)".to_owned(),
            _ => "no two are at the same size, so their roots cannot be compared".to_owned(),
        };
        (Condition::Healthy, format!("{well} of {all} replicas are healthy, node {leader} leads, {roots}"))
    }

    /// A line for each node that is joining or leaving.
    pub fn changing(&self) -> String {
        let on_the_way = [NodeState::Joining.name(), NodeState::Leaving.name()];
        let members = self.health.members.iter().filter(|member| on_the_way.contains(&member.state.as_str()));
        let note = |(id, state)| format!("node {id} is {state}: `quorate member list` shows how far it is\n");
        members.map(|member| note((member.node_id, &member.state))).collect()
    }

    /// A line for each thing that an operator should know, safe for a terminal.
    pub fn notes(&self) -> String {
        let mut notes = String::new();
        for replica in &self.replicas {
            for note in replica.notes() {
                notes.push_str(&format!("{}: {}\n", replica.endpoint, display::line(&note)));
            }
        }
        if let Some(mixed) = mixed_versions(&self.replicas) {
            notes.push_str(&format!("{mixed}\n"));
        }
        let name = display::line(&self.ledger);
        if self.replicas.iter().any(|replica| replica.dropped == Some(true)) {
            notes.push_str(&format!(
                "ledger {name} was dropped: `quorate ledger show {name}` says where its archive is\n"
            ));
        } else if self.replicas.iter().any(|replica| replica.frozen == Some(true)) {
            notes.push_str(&format!(
                "ledger {name} is frozen and accepts no writes: `quorate ledger show {name}` says why\n"
            ));
        }
        if self.closed == Some(false) {
            notes.push_str("access control is disabled (`quorate access close` enables it)\n");
        }
        if let Some(file) = &self.evidence {
            notes.push_str(&format!("evidence: {}\n", display::line(file)));
        }
        notes
    }
}

/// A warning if not all nodes run the same version.
fn mixed_versions(replicas: &[Replica]) -> Option<String> {
    let versions: BTreeSet<&str> = replicas.iter().filter_map(|replica| replica.version.as_deref()).collect();
    let all = versions.iter().copied().collect::<Vec<_>>().join(" and ");
    (versions.len() > 1).then(|| {
        format!(
            "the nodes run the versions {}: finish the rolling upgrade (docs/operations/upgrade.md)",
            display::line(&all)
        )
    })
}

/// Whether the roots are equal, and whether that is proven: by certified checkpoints if there are two of one size, otherwise
/// by what the replicas report.
fn roots(replicas: &[Replica], compared: Option<&Comparison>) -> (Roots, bool) {
    let reported = reported_roots(replicas);
    let proven = replicas.iter().filter(|replica| replica.proven_log_root.is_some()).count();
    match compared {
        Some(compared) if !compared.agree => (Roots::Differ, true),
        // A replica may claim what it would not sign.
        _ if reported == Roots::Differ => (reported, false),
        Some(_) if proven > 1 => (Roots::Equal, true),
        _ => (reported, false),
    }
}

/// Compares replicas of the same size: between different sizes, different roots mean nothing.
fn reported_roots(replicas: &[Replica]) -> Roots {
    let mut by_size: BTreeMap<u64, Vec<(&str, &str)>> = BTreeMap::new();
    for replica in replicas {
        if let (Some(size), Some(log), Some(state)) = (&replica.size, &replica.log_root, &replica.state_root)
        {
            by_size.entry(size.0).or_default().push((log, state));
        }
    }
    let groups: Vec<_> = by_size.values().filter(|roots| roots.len() > 1).collect();
    if groups.iter().any(|roots| roots.windows(2).any(|pair| pair[0] != pair[1])) {
        return Roots::Differ;
    }
    if groups.is_empty() { Roots::Unknown } else { Roots::Equal }
}

/// The rates and backlogs of a replica, as it reports them.
#[derive(Debug, Serialize)]
pub struct Progress {
    pub endpoint: String,
    pub leaves_per_second: Option<Text<u64>>,
    pub blocks_per_second: Option<Text<u64>>,
    pub lag: Option<Text<u64>>,
    pub uncertified: Option<Text<u64>>,
}

impl Progress {
    /// The progress of each replica of `survey`, in the same order. Rates need an `earlier` survey.
    pub fn since(earlier: Option<&Survey>, survey: &Survey) -> Vec<Self> {
        let nodes = &survey.health.nodes;
        // A node that is cut off does not know how far it is behind.
        let committed =
            nodes.iter().filter_map(|node| Some(node.answer.as_ref().ok()?.committed_index)).max();
        let sizes = |status: &Status| {
            let ledger = status.ledgers.iter().find(|ledger| ledger.name == survey.ledger)?;
            Some((ledger.size, ledger.certified_size))
        };
        let each = nodes.iter().map(|node| {
            let now = node.answer.as_ref().ok();
            let before =
                earlier.and_then(|it| it.health.nodes.iter().find(|it| it.endpoint == node.endpoint));
            let both = before.and_then(|before| before.answer.as_ref().ok()).zip(now);
            Self {
                endpoint: node.endpoint.clone(),
                leaves_per_second: both
                    .and_then(|both| rate(both, |status| Some(sizes(status)?.0)))
                    .map(Text),
                blocks_per_second: both
                    .and_then(|both| rate(both, |status| Some(status.applied_index)))
                    .map(Text),
                lag: now.zip(committed).map(|(now, all)| Text(all.saturating_sub(now.applied_index))),
                uncertified: now
                    .and_then(sizes)
                    .map(|(size, certified)| Text(size.saturating_sub(certified))),
            }
        });
        each.collect()
    }
}

/// Growth per second, rounded up so that 0 means none. It goes by the node's clock, because a view may have waited for another
/// node. `None` if the count or the clock went back, as after a restart.
fn rate((before, now): (&Status, &Status), count: impl Fn(&Status) -> Option<u64>) -> Option<u64> {
    let micros = now.time.checked_sub(before.time).filter(|micros| *micros > 0)?;
    let grown = count(now)?.checked_sub(count(before)?)?;
    Some(grown.saturating_mul(1_000_000).div_ceil(micros))
}

#[cfg(test)]
mod tests {
    use quorate_client::{Member, NodeHealth, Outcome};

    use super::*;

    /// A replica that reports this size and log root.
    fn at(size: u64, root: &str) -> Replica {
        Replica {
            size: Some(Text(size)),
            log_root: Some(root.to_owned()),
            state_root: Some("s".to_owned()),
            ..Replica::default()
        }
    }

    /// Nodes 1, 2, ... each with the leader that it follows; `None` is one that does not answer.
    fn health(leaders: &[Option<u64>]) -> ClusterHealth {
        let member = |id| Member { node_id: id, voter: true, state: "member".into(), ..Member::default() };
        let gone = Error::unavailable(Outcome::NotDone, 1, "gone".into());
        let node = |(id, leader): (u64, &Option<u64>)| NodeHealth {
            endpoint: format!("https://node-{id}:1"),
            node: Some(NodeId::new(id)),
            state: NodeState::Member,
            answer: leader.map(|leader| Status { leader, ..Status::default() }).ok_or(gone.clone()),
        };
        let nodes = (1..).zip(leaders).map(node).collect();
        ClusterHealth { nodes, members: (1..).zip(leaders).map(|(id, _)| member(id)).collect() }
    }

    fn judged(replicas: Vec<Replica>, health: &ClusterHealth) -> Condition {
        Survey::new("default", health.clone(), replicas, None).judge().0
    }

    fn proven(agree: bool) -> Comparison {
        let size = TreeSize::new(5);
        Comparison { size, replicas: Vec::new(), agree, needed: 2, evidence: None }
    }

    #[test]
    fn a_rolling_upgrade_that_is_not_finished_is_seen() {
        let of = |version: &str| Replica { version: Some(version.to_owned()), ..at(5, "a") };
        assert_eq!(mixed_versions(&[of("1.0.0"), of("1.0.0"), Replica::default()]), None);
        let said = mixed_versions(&[of("1.1.0"), of("1.0.0")]).unwrap();
        assert!(said.contains("1.0.0 and 1.1.0"), "{said}");
    }

    #[test]
    fn a_proof_goes_before_the_replicas_own_word() {
        let both = |root: &str| {
            let one = Replica { proven_log_root: Some(root.to_owned()), ..at(5, "a") };
            vec![one.clone(), one]
        };
        assert_eq!(roots(&both("a"), Some(&proven(true))), (Roots::Equal, true));
        assert_eq!(roots(&both("a"), Some(&proven(false))), (Roots::Differ, true));
        assert_eq!(roots(&[at(5, "a"), at(6, "b")], Some(&proven(true))), (Roots::Unknown, false));
        let mut lying = both("a");
        lying[1].log_root = Some("claimed".to_owned());
        assert_eq!(roots(&lying, Some(&proven(true))), (Roots::Differ, false));
    }

    #[test]
    fn a_node_that_joins_is_named() {
        let mut survey = Survey::new("default", health(&[Some(1)]), Vec::new(), None);
        assert_eq!(survey.changing(), "");
        survey.health.members[0].state = "joining".into();
        assert!(survey.changing().starts_with("node 1 is joining: "));
    }

    #[test]
    fn a_healthy_cluster_is_done_whatever_sizes_it_is_at() {
        let all = health(&[Some(1); 3]);
        assert_eq!(judged(vec![at(5, "a"), at(5, "a"), at(5, "a")], &all), Condition::Healthy);
        assert_eq!(judged(vec![at(5, "a"), at(6, "b"), at(7, "c")], &all), Condition::Healthy);
        assert_eq!(
            judged(vec![at(5, "a"), at(5, "a")], &health(&[Some(1), Some(1), None])),
            Condition::Healthy
        );
    }

    #[test]
    fn different_roots_at_one_size_are_the_worst_news() {
        let all = health(&[Some(1); 3]);
        assert_eq!(judged(vec![at(5, "a"), at(5, "b"), at(6, "c")], &all), Condition::Diverged);
    }

    #[test]
    fn without_majority_or_leader_it_is_unavailable() {
        for cluster in [[Some(1), None, None], [None; 3], [Some(1), Some(2), Some(3)]] {
            assert_eq!(judged(vec![at(5, "a")], &health(&cluster)), Condition::Unavailable, "{cluster:?}");
        }
    }

    #[test]
    fn a_rate_goes_by_the_clock_of_the_node_and_is_unknown_after_a_step_back() {
        let at = |time, applied_index| Status { time, applied_index, ..Status::default() };
        let until = |now| rate((&at(1_000_000, 100), &now), |status| Some(status.applied_index));
        assert_eq!(until(at(1_500_000, 150)).unwrap(), 100);
        assert_eq!(until(at(9_000_000, 101)).unwrap(), 1);
        assert_eq!(until(at(9_000_000, 100)).unwrap(), 0);
        assert_eq!([at(2_000_000, 99), at(1_000_000, 101), at(0, 101)].map(until), [None, None, None]);
    }
}

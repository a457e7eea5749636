//! `quorate status`: what each replica reports, side by side, and what of it is proven.
//!
//! Every replica is asked for its checkpoint over its own connection. A checkpoint counts when a quorum of the policy
//! signed it and it is consistent with earlier ones; those that count are compared at one size.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quorate_client::{ClusterHealth, Comparison, NodeState};
use quorate_config::check::{Finding, Verdict};
use quorate_runtime::clock::Clock;
use serde::Serialize;

use super::doctor;
use crate::args::Global;
use crate::error::{CliError, Exit, evidence_advice};
use crate::evidence;
use crate::output::{Table, text};
use crate::session::{Session, online};

mod activity;
mod replica;
pub(crate) mod top;

use activity::Activity;
use replica::{KeptEvidence, Replica};

/// Show each replica's state and roots side by side
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Exits with code 0 if a majority of the replicas are healthy, follow the same leader and have the
same history. Exits with code 3 if there is no such majority, or 10 if the replicas' histories
differ.

  quorate status
  quorate status --ledger builds -o json")]
pub(crate) struct Args {}

/// The document `status`. What the replicas report is unverified; `proven_log_root` and `distrust` are verified.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    cluster: Option<String>,
    /// The leader that a majority follows.
    leader: Option<String>,
    /// Whether it serves only those whom it knows; `null` if no node answers.
    closed: Option<bool>,
    /// `equal`, `differ`, or `unknown` if there are no two to compare.
    roots: &'static str,
    /// The size at which the replicas' certified checkpoints were compared.
    compared_size: Option<String>,
    /// Whether `roots` is proven; otherwise the replicas report it.
    verified: bool,
    /// The file with the evidence, if signed statements of the replicas contradict each other.
    evidence: Option<String>,
    replicas: Vec<Replica>,
}

/// What was found by asking every replica once.
struct Survey {
    document: Document,
    health: ClusterHealth,
    /// Why no checkpoints were compared, unless that was asked for.
    uncompared: Option<String>,
}

/// An exit code, what it means, and what to try next.
type Judgement = (Exit, String, String);

pub(crate) fn run(global: &Global, _: &Args) -> Result<Exit, CliError> {
    conclude(global, async |session| {
        let survey = survey(global, session).await?;
        if let Some(why) = &survey.uncompared {
            session.output.warn(why);
        }
        let changing = changing(&survey.health);
        session.output.result("status", &survey.document, |status| format!("{}{changing}", table(status)))?;
        Ok(Some(judgement(global, &survey)))
    })
}

/// Runs `show`, and ends as it judges.
fn conclude(
    global: &Global,
    show: impl AsyncFnOnce(&Session) -> Result<Option<Judgement>, CliError>,
) -> Result<Exit, CliError> {
    let mut judged = None;
    let ended = online(global, async |session| {
        judged = show(session).await?;
        Ok(())
    });
    // Said after all remarks, so that the last line is an error, and also if the session then ended with another one.
    let Some((exit, message, next)) = judged else { return ended.map(|()| Exit::Done) };
    match exit {
        Exit::Done => global.output().hint(&message),
        exit => global.output().error(exit, &message, Some(&next)),
    }
    ended.map(|()| exit)
}

async fn survey(global: &Global, session: &Session) -> Result<Survey, CliError> {
    let (health, (compared, uncompared)) = tokio::join!(session.client.health(), compare(session));
    if let Some(denied) = health.denial() {
        return Err(denied.clone().into());
    }
    let mut replicas: Vec<Replica> =
        health.nodes.iter().map(|node| Replica::among(&health, node, &session.ledger_name)).collect();
    let cluster = health.nodes.iter().find_map(|node| Some(node.answer.as_ref().ok()?.cluster.clone()));
    if let Some(compared) = &compared {
        for shown in &compared.replicas {
            if let Some(replica) = replicas.iter_mut().find(|replica| replica.endpoint == shown.endpoint) {
                replica.prove(shown, compared, cluster.as_deref().unwrap_or_default());
            }
        }
    }
    let evidence = compared.as_ref().and_then(|compared| compared.evidence.as_ref());
    let kept = evidence.and_then(|evidence| evidence::keep_or_print(global, evidence));
    let (roots, verified) = roots(&replicas, compared.as_ref());
    let document = Document {
        ledger: session.ledger_name.clone(),
        cluster,
        leader: health.leader().map(|leader| leader.to_string()),
        closed: health.is_closed(),
        roots,
        compared_size: compared.as_ref().filter(|_| verified).map(|compared| compared.size.to_string()),
        verified,
        evidence: kept.as_ref().map(|file| file.display().to_string()),
        replicas,
    };
    Ok(Survey { document, health, uncompared })
}

fn judgement(global: &Global, Survey { document, health, .. }: &Survey) -> Judgement {
    let (exit, message) = judge(document, health);
    if exit == Exit::Unavailable
        && let Some(refused) = doctor::operator(global, &Clock::system())
        && refused.verdict == Verdict::Fail
    {
        let Finding { check, subject, found, next, .. } = refused;
        return (exit, format!("{message}; {check} {subject}: {found}"), next);
    }
    let kept = document.evidence.as_ref().map(Path::new);
    (exit, message, kept.map_or_else(|| advice(exit).to_owned(), evidence_advice))
}

/// The certified checkpoints of all replicas, or why none can be had; neither with --no-verify.
async fn compare(session: &Session) -> (Option<Comparison>, Option<String>) {
    if !session.verify {
        return (None, None);
    }
    match session.ledger.compare_replicas().await {
        Ok(compared) => (Some(compared), None),
        Err(error) => (None, Some(format!("the replicas' checkpoints cannot be compared: {error}"))),
    }
}

/// A warning if not all nodes run the same version.
fn mixed_versions(replicas: &[Replica]) -> Option<String> {
    let versions: BTreeSet<&str> = replicas.iter().filter_map(|replica| replica.version.as_deref()).collect();
    let all = versions.iter().copied().collect::<Vec<_>>().join(" and ");
    (versions.len() > 1).then(|| {
        format!(
            "the nodes run the versions {}: finish the rolling upgrade (docs/operations/upgrade.md)",
            text::line(&all)
        )
    })
}

/// Notes on nodes that are joining or leaving.
fn changing(health: &ClusterHealth) -> String {
    let on_the_way = [NodeState::Joining.name(), NodeState::Leaving.name()];
    let members = health.members.iter().filter(|member| on_the_way.contains(&member.state.as_str()));
    let note = |(id, state)| format!("node {id} is {state}: `quorate member list` shows how far it is\n");
    members.map(|member| note((member.node_id, &member.state))).collect()
}

/// Whether the roots are equal, and whether that is proven: by certified checkpoints if there are two of one size, otherwise
/// by what the replicas report.
fn roots(replicas: &[Replica], compared: Option<&Comparison>) -> (&'static str, bool) {
    let reported = reported_roots(replicas);
    let proven = replicas.iter().filter(|replica| replica.proven_log_root.is_some()).count();
    match compared {
        Some(compared) if !compared.agree => ("differ", true),
        // A replica may claim what it would not sign.
        _ if reported == "differ" => (reported, false),
        Some(_) if proven > 1 => ("equal", true),
        _ => (reported, false),
    }
}

/// Compares replicas of the same size: between different sizes, different roots mean nothing.
fn reported_roots(replicas: &[Replica]) -> &'static str {
    let mut by_size: BTreeMap<&str, Vec<(&str, &str)>> = BTreeMap::new();
    for replica in replicas {
        if let (Some(size), Some(log), Some(state)) = (&replica.size, &replica.log_root, &replica.state_root)
        {
            by_size.entry(size).or_default().push((log, state));
        }
    }
    let groups: Vec<_> = by_size.values().filter(|roots| roots.len() > 1).collect();
    if groups.iter().any(|roots| roots.windows(2).any(|pair| pair[0] != pair[1])) {
        return "differ";
    }
    if groups.is_empty() { "unknown" } else { "equal" }
}

fn judge(status: &Document, health: &ClusterHealth) -> (Exit, String) {
    // Without any answer nobody says who the members are.
    let all = if health.members.is_empty() { health.nodes.len() } else { health.voters().len() };
    let well = health.well().len();
    if status.roots == "differ" {
        let proven = if status.verified { "" } else { " (as they report it, not proven)" };
        let message = format!("the replicas do not show one history: one of them is wrong{proven}");
        return (Exit::Unverified, message);
    }
    if !health.has_majority() {
        return (Exit::Unavailable, format!("{well} of {all} replicas are healthy: not a majority"));
    }
    let Some(leader) = &status.leader else {
        let message = format!("{well} of {all} replicas are healthy, but no majority follows one leader");
        return (Exit::Unavailable, message);
    };
    let roots = match (status.roots, &status.compared_size) {
        ("equal", Some(size)) => format!("their certified roots at size {size} are equal"),
        ("equal", None) => "they report equal roots (not proven)".to_owned(),
        _ => "no two are at the same size, so their roots cannot be compared".to_owned(),
    };
    (Exit::Done, format!("{well} of {all} replicas are healthy, node {leader} leads, {roots}"))
}

const fn advice(exit: Exit) -> &'static str {
    match exit {
        Exit::Unverified => {
            "stop relying on this cluster until it is explained; compare `quorate checkpoint --single-node --endpoints URL` of each replica"
        }
        _ => "check the log of each unhealthy node; a majority of the nodes elects a leader within seconds",
    }
}

fn table(status: &Document) -> String {
    let short =
        |root: &Option<String>| root.as_deref().map(|root| text::shorten(root, 13)).unwrap_or_default();
    let mut table = Table::new([
        "NODE",
        "ENDPOINT",
        "VERSION",
        "WIRE",
        "ROLE",
        "TERM",
        "SIZE",
        "CERTIFIED",
        "LAG",
        "HISTORY",
        "LOG ROOT",
        "STATE ROOT",
        "COMMIT",
    ]);
    for replica in &status.replicas {
        table.row([
            replica.node.as_deref().unwrap_or("-"),
            &replica.endpoint,
            replica.version.as_deref().unwrap_or("-"),
            replica.wire.as_deref().unwrap_or("-"),
            replica.shown_role(),
            replica.term.as_deref().unwrap_or("-"),
            replica.size.as_deref().unwrap_or("-"),
            replica.certified_size.as_deref().unwrap_or("-"),
            replica.lag.as_deref().unwrap_or("-"),
            replica.history.unwrap_or("-"),
            &short(&replica.log_root),
            &short(&replica.state_root),
            replica.commit.as_deref().unwrap_or("-"),
        ]);
    }
    format!("{}\n{table}{}", heading(status), all_notes(status))
}

fn heading(status: &Document) -> String {
    let cluster = status.cluster.as_deref().map(text::line).unwrap_or_default();
    format!("ledger {} of {cluster}", status.ledger)
}

/// The lines under the table.
fn all_notes(status: &Document) -> String {
    let mut notes = String::new();
    for replica in &status.replicas {
        for note in self::notes(replica) {
            notes.push_str(&format!("{}: {}\n", replica.endpoint, text::line(&note)));
        }
    }
    if let Some(mixed) = mixed_versions(&status.replicas) {
        notes.push_str(&format!("{mixed}\n"));
    }
    let name = text::line(&status.ledger);
    if status.replicas.iter().any(|replica| replica.dropped == Some(true)) {
        notes.push_str(&format!(
            "ledger {name} was dropped: `quorate ledger show {name}` says where its archive is\n"
        ));
    } else if status.replicas.iter().any(|replica| replica.frozen == Some(true)) {
        notes.push_str(&format!(
            "ledger {name} is frozen and accepts no writes: `quorate ledger show {name}` says why\n"
        ));
    }
    if status.closed == Some(false) {
        notes.push_str("access control is disabled (`quorate access close` enables it)\n");
    }
    if let Some(file) = &status.evidence {
        notes.push_str(&format!("evidence: {}\n", text::line(file)));
    }
    notes
}

/// What is to be said about a replica under the table.
fn notes(replica: &Replica) -> Vec<String> {
    if replica.is_removed() && replica.error.is_some() {
        return vec!["the node there was removed from the cluster: nothing is expected of it".to_owned()];
    }
    let mut notes: Vec<String> = replica.kept_evidence.iter().map(KeptEvidence::advice).collect();
    notes.extend(replica.convicted.iter().map(|node| {
        format!(
            "has convicted node {node}, which must be replaced (docs/operations/runbook/convicted-node.md)"
        )
    }));
    notes.extend(replica.upkeep.iter().flat_map(Activity::lines));
    notes.extend(replica.refused_peers.iter().map(|peer| format!("does not talk to {}", peer.why)));
    for (what, why) in [
        ("no answer", &replica.error),
        ("stopped", &replica.fault),
        ("limited", &replica.limitation),
        ("not believed", &replica.distrust),
    ] {
        if let Some(why) = why {
            let why = why.strip_prefix(&format!("{}: ", replica.endpoint)).unwrap_or(why);
            notes.push(format!("{what}: {why}"));
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use quorate_client::{Error, Member, NodeHealth, NodeId, Outcome, Status};

    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let silent = Replica { endpoint: "https://b:1".into(), error: some("refused"), ..Replica::default() };
        let document = Document {
            ledger: "default".into(),
            cluster: some("acme/0a1b2c3d"),
            leader: some("1"),
            closed: Some(true),
            roots: "unknown",
            compared_size: some("26"),
            verified: false,
            evidence: None,
            replicas: vec![silent],
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "status","ledger": "default","cluster": "acme/0a1b2c3d","leader": "1","closed": true,"#,
            r#""roots": "unknown","compared_size": "26","verified": false,"evidence": null,"replicas": [{"endpoint": "https://b:1","error": "refused","node": null,"#,
            r#""version": null,"commit": null,"wire": null,"role": null,"leader": null,"term": null,"lag": null,"size": null,"#,
            r#""certified_size": null,"log_root": null,"state_root": null,"memory_bytes": null,"written_bytes": null,"#,
            r#""fault": null,"limitation": null,"refused_peers": [],"kept_evidence": null,"convicted": [],"upkeep": null,"proven_log_root": null,"signed_by_itself": null,"distrust": null,"history": null,"frozen": null,"dropped": null,"state": null}]}"#
        );
        assert_eq!(compact("status", &document), expected);
    }

    /// A replica that reports this size and log root.
    fn at(size: &str, root: &str) -> Replica {
        Replica {
            size: Some(size.to_owned()),
            log_root: Some(root.to_owned()),
            state_root: Some("s".to_owned()),
            ..Replica::default()
        }
    }

    /// Nodes 1, 2, ... each with the leader that it follows; `None` is one that does not answer.
    fn health(leaders: &[Option<u64>]) -> ClusterHealth {
        let member = |id| Member { node_id: id, voter: true, state: "member".into(), ..Member::default() };
        let gone = Error::Unavailable { outcome: Outcome::NotDone, attempts: 1, last: "gone".into() };
        let node = |(id, leader): (u64, &Option<u64>)| NodeHealth {
            endpoint: format!("https://node-{id}:1"),
            node: Some(NodeId::new(id)),
            state: NodeState::Member,
            answer: leader.map(|leader| Status { leader, ..Status::default() }).ok_or(gone.clone()),
        };
        let nodes = (1..).zip(leaders).map(node).collect();
        ClusterHealth { nodes, members: (1..).zip(leaders).map(|(id, _)| member(id)).collect() }
    }

    fn judged(replicas: Vec<Replica>, health: &ClusterHealth) -> Exit {
        let (roots, verified) = roots(&replicas, None);
        let status = Document {
            ledger: "default".into(),
            cluster: None,
            leader: health.leader().map(|leader| leader.to_string()),
            closed: None,
            roots,
            compared_size: None,
            verified,
            evidence: None,
            replicas,
        };
        judge(&status, health).0
    }

    fn proven(agree: bool) -> Comparison {
        let size = quorate_client::TreeSize::new(5);
        Comparison { size, replicas: Vec::new(), agree, needed: 2, evidence: None }
    }

    #[test]
    fn a_rolling_upgrade_that_is_not_finished_is_seen() {
        let of = |version: &str| Replica { version: Some(version.to_owned()), ..at("5", "a") };
        assert_eq!(mixed_versions(&[of("1.0.0"), of("1.0.0"), Replica::default()]), None);
        let said = mixed_versions(&[of("1.1.0"), of("1.0.0")]).unwrap();
        assert!(said.contains("1.0.0 and 1.1.0"), "{said}");
    }

    #[test]
    fn a_proof_goes_before_the_replicas_own_word() {
        let both = |root: &str| {
            let one = Replica { proven_log_root: Some(root.to_owned()), ..at("5", "a") };
            vec![one.clone(), one]
        };
        assert_eq!(roots(&both("a"), Some(&proven(true))), ("equal", true));
        assert_eq!(roots(&both("a"), Some(&proven(false))), ("differ", true));
        assert_eq!(roots(&[at("5", "a"), at("6", "b")], Some(&proven(true))), ("unknown", false));
        let mut lying = both("a");
        lying[1].log_root = Some("claimed".to_owned());
        assert_eq!(roots(&lying, Some(&proven(true))), ("differ", false));
    }

    #[test]
    fn a_removed_node_is_no_trouble_and_one_that_joins_is_named() {
        let removed = Replica { state: Some("removed"), error: some("refused"), ..Replica::default() };
        assert!(notes(&removed)[0].contains("nothing is expected of it"));
        let mut health = health(&[Some(1)]);
        assert_eq!(changing(&health), "");
        health.members[0].state = "joining".into();
        assert!(changing(&health).starts_with("node 1 is joining: "));
    }

    #[test]
    fn a_healthy_cluster_is_done_whatever_sizes_it_is_at() {
        let all = health(&[Some(1); 3]);
        assert_eq!(judged(vec![at("5", "a"), at("5", "a"), at("5", "a")], &all), Exit::Done);
        assert_eq!(judged(vec![at("5", "a"), at("6", "b"), at("7", "c")], &all), Exit::Done);
        assert_eq!(judged(vec![at("5", "a"), at("5", "a")], &health(&[Some(1), Some(1), None])), Exit::Done);
    }

    #[test]
    fn different_roots_at_one_size_are_the_worst_news() {
        let all = health(&[Some(1); 3]);
        assert_eq!(judged(vec![at("5", "a"), at("5", "b"), at("6", "c")], &all), Exit::Unverified);
    }

    #[test]
    fn without_majority_or_leader_it_is_unavailable() {
        for cluster in [[Some(1), None, None], [None; 3], [Some(1), Some(2), Some(3)]] {
            assert_eq!(judged(vec![at("5", "a")], &health(&cluster)), Exit::Unavailable, "{cluster:?}");
        }
    }
}

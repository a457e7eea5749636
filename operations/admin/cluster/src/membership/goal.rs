//! Waiting until the cluster has carried out a change of its members.

use std::time::Duration;

use quorate_base::time::seconds;
use quorate_client::{Client, Error, MemberInfo, Members, NodeId};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::system::nodes::{NodeRecord, NodeState};
use quorate_runtime::clock::Clock;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A node has caught up when it has at most this many entries yet to apply. The leader allows more, so that it still accepts
/// the node a moment later.
const CLOSE: u64 = 50;

/// What a change leads to.
#[derive(Debug, Clone, Copy)]
pub enum Goal {
    /// The node has joined, and is close enough to the leader to be promoted.
    CaughtUp(u64),
    /// The node votes and cosigns.
    Member(u64),
    /// The node has left permanently.
    Removed(u64),
    /// `new` is a member, and `old` is removed.
    Replaced { old: u64, new: u64 },
    /// The others are in contact with it.
    Reached(u64),
}

/// Why [`wait_for`] ended before the goal was reached.
#[derive(Debug, thiserror::Error)]
pub enum WaitError {
    #[error("the cluster has no node {0}, and no open invitation for it")]
    UnknownNode(u64),
    /// The node is leaving or was removed, so it will never catch up.
    #[error("node {node} is {state}")]
    Departed { node: u64, state: String },
    #[error("not done after {}: {missing}; the change continues in the background", seconds(*after))]
    Timeout { after: Duration, missing: String },
    #[error(transparent)]
    Client(#[from] Error),
}

impl Diagnose for WaitError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::UnknownNode(_) => Kind::NotFound.advise("`quorate member invite` creates an invitation; `quorate member list` shows nodes and invitations"),
            Self::Departed { .. } => Kind::Invalid.advise("a removed node never comes back; `quorate member invite` lets its machine join as a new node"),
            Self::Timeout { .. } => Kind::Failed.advise("`quorate member list` shows its progress; repeat the command to keep waiting"),
            Self::Client(error) => error.diagnose(),
        }
    }
}

/// Polls the cluster until the goal is reached, and returns the members at that time. After each poll, `progress` is told what is
/// still missing. An unavailable cluster is polled again, because a change may cause an election.
pub async fn wait_for(
    client: &Client,
    goal: Goal,
    timeout: Duration,
    mut progress: impl FnMut(&str),
) -> Result<Members, WaitError> {
    let clock = Clock::system();
    let deadline = clock.monotonic().saturating_add(timeout);
    loop {
        let missing = match client.admin().members().await {
            Ok(members) => match goal.missing(&members)? {
                None => match unproven_removal(client, goal).await? {
                    None => return Ok(members),
                    Some(missing) => missing,
                },
                Some(missing) => missing,
            },
            Err(Error::Unavailable { last, .. }) => format!("no answer: {last}"),
            Err(error) => return Err(error.into()),
        };
        progress(&missing);
        if clock.monotonic() > deadline {
            return Err(WaitError::Timeout { after: timeout, missing });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// A signed change proves only that the node is leaving. The leader could claim the rest, and let the node keep cosigning.
async fn unproven_removal(client: &Client, goal: Goal) -> Result<Option<String>, Error> {
    let id = match goal {
        Goal::Removed(id) | Goal::Replaced { old: id, .. } if client.is_known_hardened() => id,
        _ => return Ok(None),
    };
    let state = match client.system_records().await {
        Ok(records) => records.view().nodes.get(&NodeId::new(id)).map(NodeRecord::standing),
        Err(Error::Unavailable { .. }) => None,
        Err(error) => return Err(error),
    };
    Ok((state != Some(NodeState::Removed))
        .then(|| format!("the leader has not proven that node {id} is removed")))
}

impl Goal {
    /// What is still missing; `None` when the goal is reached.
    fn missing(self, members: &Members) -> Result<Option<String>, WaitError> {
        if members.leader != members.node_id {
            // A node that does not lead may give an old answer.
            return Ok(Some("no leader responds".to_owned()));
        }
        let rest = || (!members.change.is_empty()).then(|| members.change.clone());
        let find = |id: u64| members.members.iter().find(|member| member.node_id == id);
        Ok(match self {
            Self::CaughtUp(id) => caught_up(id, find(id), members)?,
            Self::Member(id) => promoted(id, find(id)).or_else(rest),
            Self::Removed(id) => removed(id, find(id)).or_else(rest),
            Self::Reached(id) => reached(id, find(id), members).or_else(rest),
            Self::Replaced { old, new } => {
                promoted(new, find(new)).or_else(|| removed(old, find(old))).or_else(rest)
            }
        })
    }
}

fn caught_up(id: u64, member: Option<&MemberInfo>, members: &Members) -> Result<Option<String>, WaitError> {
    let Some(member) = member else {
        if members.invitations.iter().any(|invitation| invitation.node_id == id) {
            return Ok(Some(format!("node {id} has not joined yet: run `quorate join` on its machine")));
        }
        return Err(WaitError::UnknownNode(id));
    };
    match member.state.as_str() {
        "member" => return Ok(None),
        "joining" => {}
        state => return Err(WaitError::Departed { node: id, state: state.to_owned() }),
    }
    Ok(match (member.behind, member.silent_ms) {
        (_, None) => {
            Some(format!("node {id} is registered but has not responded yet: check that it is running"))
        }
        (Some(behind), Some(silent)) if behind <= CLOSE && silent < 3_000 => None,
        (behind, Some(silent)) if silent < 3_000 => {
            Some(format!("node {id} has yet to apply {} entries", behind.unwrap_or_default()))
        }
        (_, Some(silent)) => Some(format!("node {id} has not responded for {} s", silent / 1_000)),
    })
}

fn reached(id: u64, member: Option<&MemberInfo>, members: &Members) -> Option<String> {
    let answers = member.and_then(|member| member.silent_ms).is_some_and(|silent| silent < 3_000);
    (id != members.leader && !answers)
        .then(|| format!("node {id} does not respond at its new address yet: check that it is running there"))
}

fn promoted(id: u64, member: Option<&MemberInfo>) -> Option<String> {
    let done = member.is_some_and(|member| member.state == "member" && member.voter);
    (!done).then(|| format!("node {id} does not vote yet"))
}

fn removed(id: u64, member: Option<&MemberInfo>) -> Option<String> {
    let done = member.is_some_and(|member| member.state == "removed" && !member.voter);
    (!done).then(|| format!("node {id} is leaving"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, state: &str, voter: bool) -> MemberInfo {
        MemberInfo { node_id: id, state: state.into(), voter, ..MemberInfo::default() }
    }

    fn with(member: MemberInfo) -> Members {
        Members { members: vec![member], ..Members::default() }
    }

    #[test]
    fn a_change_is_done_when_the_records_and_the_votes_say_so() {
        let goal = Goal::Member(4);
        assert!(goal.missing(&with(member(4, "member", false))).unwrap().is_some());
        assert!(goal.missing(&with(member(4, "member", true))).unwrap().is_none());
        let busy = Members { change: "something".into(), ..with(member(4, "member", true)) };
        assert_eq!(goal.missing(&busy).unwrap().unwrap(), "something");
        assert!(Goal::Removed(4).missing(&with(member(4, "leaving", false))).unwrap().is_some());
        assert!(Goal::Removed(4).missing(&with(member(4, "removed", false))).unwrap().is_none());
        let here = |silent_ms| with(MemberInfo { silent_ms, ..member(4, "member", true) });
        assert!(Goal::Reached(4).missing(&here(Some(9_000))).unwrap().unwrap().contains("running there"));
        assert!(Goal::Reached(4).missing(&here(Some(20))).unwrap().is_none());
        let replaced = Goal::Replaced { old: 3, new: 4 };
        let mut both = with(member(4, "member", true));
        both.members.push(member(3, "leaving", true));
        assert_eq!(replaced.missing(&both).unwrap().unwrap(), "node 3 is leaving");
    }

    #[test]
    fn who_waits_for_a_node_hears_what_it_lacks() {
        let goal = Goal::CaughtUp(4);
        let said = |member: MemberInfo| goal.missing(&with(member)).unwrap().unwrap_or_default();
        assert!(said(member(4, "joining", false)).contains("check that it is running"));
        let near = MemberInfo { silent_ms: Some(20), ..member(4, "joining", false) };
        assert!(said(MemberInfo { behind: Some(5_000), ..near.clone() }).contains("5000 entries"));
        assert_eq!(said(MemberInfo { behind: Some(7), ..near.clone() }), "");
        let away = MemberInfo { silent_ms: Some(9_000), behind: Some(7), ..near };
        assert!(said(away).contains("9 s"));
        let elected = Members { leader: 0, node_id: 3, ..with(member(4, "member", true)) };
        assert_eq!(goal.missing(&elected).unwrap().unwrap(), "no leader responds");
        assert!(goal.missing(&Members::default()).unwrap_err().to_string().contains("no open invitation"));
        assert!(goal.missing(&with(member(4, "removed", false))).is_err());
        let invitations = vec![quorate_client::InvitationInfo { node_id: 4, expires_at: 1 }];
        let invited = Members { invitations, ..Members::default() };
        assert!(goal.missing(&invited).unwrap().unwrap().contains("quorate join"));
    }
}

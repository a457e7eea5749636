//! Whether the members show one history, and who does not.
//!
//! Three things are looked at: whether a member stopped itself because a majority signed another root; the roots that members
//! report for every ledger; and their certified checkpoints of the ledgers that the specification knows. Only the last are
//! proven, and only they make the roots *equal*. Silence never makes them different.

use std::collections::BTreeMap;

use quorate_client::{Client, Error, Status};

use crate::plan::state::{Id, Roots, quorum};

#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) roots: Roots,
    pub(super) message: String,
    /// The members to fence.
    pub(super) suspects: Vec<Id>,
}

impl Verdict {
    pub(super) const fn unknown(message: String) -> Self {
        Self { roots: Roots::Unknown, message, suspects: Vec::new() }
    }

    const fn different(message: String, suspects: Vec<Id>) -> Self {
        Self { roots: Roots::Different, message, suspects }
    }
}

/// A difference in what the members of a cluster with so many voters say of themselves.
pub(super) fn reported(answers: &BTreeMap<Id, &Status>, voters: usize) -> Option<Verdict> {
    if let Some((id, status)) = answers.iter().find(|(_, status)| status.fault.starts_with("diverged:")) {
        return Some(Verdict::different(format!("member {id} {}", status.fault), vec![*id]));
    }
    let mut shown = BTreeMap::<_, BTreeMap<_, Vec<Id>>>::new();
    for (id, status) in answers {
        for ledger in &status.ledgers {
            shown
                .entry((&ledger.name, ledger.size))
                .or_default()
                .entry(&ledger.log_root)
                .or_default()
                .push(*id);
        }
    }
    let ((ledger, size), sides) = shown.into_iter().find(|(_, sides)| sides.len() > 1)?;
    let told: Vec<_> =
        sides.iter().map(|(root, ids)| format!("{} on members {ids:?}", hex::encode(root))).collect();
    let (majority, others): (Vec<_>, Vec<_>) =
        sides.into_values().partition(|ids| ids.len() >= quorum(voters));
    // One member's word against another's must not take the honest one out of service.
    let suspects = if majority.is_empty() { Vec::new() } else { others.concat() };
    Some(Verdict::different(
        format!("ledger {ledger} at size {size} has the root {}", told.join(" and ")),
        suspects,
    ))
}

/// Compares the certified checkpoints of `members`, which are given by their recorded addresses.
pub(super) async fn certified(client: &Client, ledgers: &[&str], members: &BTreeMap<String, Id>) -> Verdict {
    for ledger in ledgers {
        let comparison = match client.ledger(*ledger).compare_replicas().await {
            Ok(comparison) => comparison,
            Err(error) => return failed(ledger, &error, None),
        };
        let mut unknown = None;
        for (address, id) in members {
            let replica =
                comparison.replicas.iter().find(|replica| replica.endpoint == format!("https://{address}"));
            match replica.map(|replica| &replica.checkpoint) {
                Some(Ok(_)) => {}
                Some(Err(error)) if error.evidence().is_some() => return failed(ledger, error, Some(*id)),
                Some(Err(error)) => unknown = Some(failed(ledger, error, None)),
                None => unknown = Some(Verdict::unknown(format!("member {id} is not yet proven to be one"))),
            }
        }
        if let Some(unknown) = unknown {
            return unknown;
        }
    }
    let message =
        format!("the certified roots of {} are consistent on {} members", ledgers.join(", "), members.len());
    Verdict { roots: Roots::Equal, message, suspects: Vec::new() }
}

fn failed(ledger: &str, error: &Error, member: Option<Id>) -> Verdict {
    let Some(evidence) = error.evidence() else {
        return Verdict::unknown(format!("ledger {ledger}: {error}"));
    };
    tracing::error!(evidence = evidence.to_json(), "signed checkpoints contradict each other");
    let checkpoints = evidence.notes().iter().map(|note| note.checkpoint());
    let roots: Vec<_> = checkpoints.map(|at| format!("root {} at size {}", at.root, at.size)).collect();
    Verdict::different(
        format!("ledger {ledger}: {error}: {}", roots.join(" and ")),
        member.into_iter().collect(),
    )
}

#[cfg(test)]
mod tests {
    use quorate_client::LedgerStatus;

    use super::*;

    fn judge(shown: [(u64, u8); 3]) -> Option<Verdict> {
        let statuses = shown.map(|(size, root)| {
            let ledger = LedgerStatus {
                name: "a".into(),
                size,
                log_root: vec![root].into(),
                ..LedgerStatus::default()
            };
            Status { ledgers: vec![ledger], ..Status::default() }
        });
        reported(&(1..).zip(&statuses).collect(), 3)
    }

    #[test]
    fn only_a_majority_makes_a_member_a_suspect() {
        assert!(judge([(7, 0xaa), (8, 0xbb), (7, 0xaa)]).is_none());
        let outvoted = judge([(7, 0xaa), (7, 0xbb), (7, 0xaa)]).unwrap();
        assert_eq!(outvoted.suspects, [2]);
        assert_eq!(
            outvoted.message,
            "ledger a at size 7 has the root aa on members [1, 3] and bb on members [2]"
        );
        let tied = judge([(7, 0xaa), (7, 0xbb), (8, 0xcc)]).unwrap();
        assert_eq!((tied.roots, tied.suspects), (Roots::Different, Vec::new()));
    }
}

//! Ordinary conditions under which a cluster must make progress.
//!
//! A fault that heals after a few seconds hides a cluster that is stuck for as long as the fault lasts. A scenario therefore
//! keeps its condition in place until its checkers have passed or failed. It starts from a healthy cluster.

use std::time::Duration;

use quorate_tests::clock::now;

use super::{
    checks::{self, LogBound, RESUME_WITHIN},
    testbed::{Checked, Retention, Testbed},
    writes,
};
use crate::{
    history::Recorder,
    link::Link,
    schedule::{Kind, Step},
};

/// Long enough for nodes to notice that a peer has gone or has come back.
pub const SETTLE: Duration = Duration::from_secs(4);
/// This link needs three seconds for this value, which is longer than any of Raft's timeouts.
const SLOW_LINK: Link = Link::new(20, 2);
const SLOW_VALUE_BYTES: usize = 750_000;
/// The least time between two entries that fill the log.
const FILL_INTERVAL: Duration = Duration::from_millis(40);

/// Runs the scenario of a step, and describes what happened.
///
/// # Errors
/// The first finding.
pub fn run<T: Testbed>(bed: &mut T, step: &Step, recorder: &Recorder) -> Checked<String> {
    let kind = step.kinds[0];
    let result = match kind {
        Kind::LargestTransaction => large_write(bed, T::SCALE.message_bytes, Duration::ZERO),
        Kind::SlowLinks => {
            bed.shape(Some((&step.order, SLOW_LINK)));
            large_write(bed, SLOW_VALUE_BYTES, SLOW_LINK.transmission(SLOW_VALUE_BYTES))
        }
        Kind::Idle => {
            let link = Link::new(70 + u64::from(step.strength) * 180 / 100, 100);
            recorder.set_idle(true);
            let kept = idle(bed, link, step.lasts).and_then(checks::leader_kept);
            recorder.set_idle(false);
            kept.map(|()| link.to_string()).map_err(|finding| format!("{link}: {finding}"))
        }
        Kind::SlowFollower => slow_follower(bed, &step.order),
        Kind::ChangeWhileDown => change_while_down(bed, &step.order),
        _ => Err("this kind of fault is not a scenario".to_owned()),
    };
    bed.shape(None);
    result.map(|what| format!("{kind}: {what}")).map_err(|finding| format!("{kind}: {finding}"))
}

fn large_write(bed: &mut impl Testbed, max_bytes: usize, transmission: Duration) -> Checked<String> {
    let outcome = writes::largest(bed, max_bytes, transmission);
    // Reported first, because a cluster that takes no more writes is the worse finding.
    writes::small(bed, RESUME_WITHIN).and(outcome)
}

/// Connects all nodes by `link` and leaves them idle. Returns the terms at the start and at the end of that time.
///
/// # Errors
/// The cluster does not certify writes on such links.
pub fn idle(bed: &mut impl Testbed, link: Link, time: Duration) -> Checked<(u64, u64)> {
    bed.shape(Some((&bed.machines(), link)));
    // An established leader would keep using the connections and streams that it opened on the fast network.
    if let Some(leader) = bed.leader() {
        bed.kill(leader);
        bed.start(leader);
    }
    writes::small(bed, RESUME_WITHIN)?;
    bed.pass(SETTLE)?;
    let before = bed.term();
    bed.pass(time)?;
    Ok((before, bed.term()))
}

/// Writes faster than one follower can receive, and more than the leader's log may hold.
fn slow_follower<T: Testbed>(bed: &mut T, order: &[u64]) -> Checked<String> {
    let entry = T::SCALE.entry_bytes as u64;
    let retention = Retention {
        snapshot_entries: 20,
        kept_entries: 5,
        kept_bytes: 16 * entry,
        held_log_bytes: 32 * entry,
    };
    // A purge reaches only the snapshot before the one that is being made.
    let unpurged = 2 * retention.snapshot_entries * entry + T::SCALE.purged_bytes;
    let max_bytes = retention.kept_bytes + retention.held_log_bytes + unpurged;
    restart_with(bed, Some(retention))?;
    let slow = order[usize::from(bed.leader() == Some(order[0]))];
    bed.shape(Some((&[slow], T::SCALE.follower_link)));
    let (mut bound, mut is_bounded, mut written, mut peak) = (LogBound::new(max_bytes), true, 0, 0);
    while written < max_bytes * 3 / 2 || !is_bounded {
        for _ in 0..8 {
            let took = writes::filler(bed, T::SCALE.entry_bytes)?;
            bed.pass(FILL_INTERVAL.saturating_sub(took))?;
            written += entry;
        }
        if let Some(leader) = bed.leader() {
            let bytes = bed.log_bytes(leader)?;
            (is_bounded, peak) = (bound.observe(bytes, now())?, peak.max(bytes));
        }
    }
    writes::small(bed, RESUME_WITHIN)?;
    bed.shape(None);
    restart_with(bed, None)?;
    Ok(format!("{slow} is slow; the leader's log held at most {} of {} KiB", peak >> 10, written >> 10))
}

fn restart_with(bed: &mut impl Testbed, retention: Option<Retention>) -> Checked {
    bed.retain(retention);
    for machine in bed.machines() {
        bed.kill(machine);
        bed.start(machine);
    }
    writes::small(bed, RESUME_WITHIN).map(drop)
}

/// Removes up to two members while another one is down, and adds new ones before it returns. From four members to three, the
/// old majority needs the node that leaves. From three to two, the cluster has to refuse.
fn change_while_down(bed: &mut impl Testbed, order: &[u64]) -> Checked<String> {
    let (down, mut removed) = (order[0], Vec::new());
    bed.kill(down);
    writes::small(bed, RESUME_WITHIN)?;
    bed.pass(SETTLE)?;
    for &machine in &order[1..3] {
        let members = order.len() - removed.len();
        let context =
            |finding| format!("removing {machine} of {members} members while {down} is down: {finding}");
        bed.request_removal(machine)?;
        writes::small(bed, RESUME_WITHIN).map_err(context)?;
        if members > 3 {
            bed.remove(machine).and_then(|()| writes::small(bed, RESUME_WITHIN)).map_err(context)?;
            removed.push(machine);
        }
    }
    for machine in &removed {
        bed.add(*machine)?;
        writes::small(bed, RESUME_WITHIN)?;
    }
    bed.start(down);
    Ok(format!("replaced {removed:?} while {down} was down"))
}

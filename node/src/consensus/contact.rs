//! Who hears whom: whether this node is in contact with enough others to agree on anything with them.
//!
//! A leader is in contact while a majority answers it, any other node while it hears a leader. A node that has been
//! without contact for longer than an election takes is *isolated*: it is cut off, or too many others are down. It
//! refuses at once what it could not answer anyway, and says whom to ask.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use openraft::{Instant as _, RaftMetrics, ServerState};
use tokio::sync::Notify;

use crate::clock::Clock;

use super::{
    membership::{Membership, NodeId},
    openraft_types::TypeConfig,
};

/// When this node was last known to be in contact. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Contact {
    clock: Clock,
    /// Monotonic milliseconds.
    heard_ms: Arc<AtomicU64>,
    stream_ended: Arc<Notify>,
}

impl Contact {
    /// Starts as if a leader had just been heard.
    pub(crate) fn new() -> Self {
        let contact = Self { clock: Clock::system(), heard_ms: Arc::default(), stream_ended: Arc::default() };
        contact.heard();
        contact
    }

    /// A leader was heard, or a majority has elected this node.
    pub(crate) fn heard(&self) {
        self.heard_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    /// When that last was, monotonic milliseconds.
    pub(crate) fn last_heard(&self) -> u64 {
        self.heard_ms.load(Ordering::Relaxed)
    }

    /// Completes when a [`LeaderStream`] was dropped since this last completed.
    pub(crate) async fn stream_ended(&self) {
        self.stream_ended.notified().await;
    }

    /// Time without contact.
    pub(crate) fn silence(&self, metrics: &RaftMetrics<TypeConfig>) -> Duration {
        if metrics.state == ServerState::Leader {
            let mut voters = metrics.membership_config.membership().voter_ids();
            if voters.all(|voter| voter == metrics.id) {
                return Duration::ZERO;
            }
            // A majority answered what this leader sent then. A node that leads no longer counts from there, too.
            if let Some(answered) = metrics.last_quorum_acked {
                let then = self.now().saturating_sub(answered.elapsed());
                self.heard_ms.fetch_max(millis(then), Ordering::Relaxed);
            }
        }
        Duration::from_millis(self.now_ms().saturating_sub(self.last_heard()))
    }

    /// Monotonic time.
    pub(crate) fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    fn now_ms(&self) -> u64 {
        millis(self.now())
    }
}

/// The contact by one append stream, which lives as long as the stream.
pub(crate) struct LeaderStream(pub(crate) Contact);

impl LeaderStream {
    pub(crate) fn heard(&self) {
        self.0.heard();
    }
}

impl Drop for LeaderStream {
    fn drop(&mut self) {
        self.0.stream_ended.notify_one();
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Why nothing can be agreed on here, and whom to ask.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Isolation {
    /// Whether this node led when it lost contact.
    pub led: bool,
    /// The other voters, and where clients reach them.
    pub others: Vec<(NodeId, String)>,
}

impl Isolation {
    pub(crate) fn of(own: NodeId, led: bool, membership: &Membership) -> Self {
        let others = membership.members.iter().filter(|(id, _)| **id != own && membership.is_voter(**id));
        Self { led, others: others.map(|(id, member)| (*id, member.client_address.clone())).collect() }
    }
}

impl fmt::Display for Isolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.led {
            true => "this node leads, but a majority no longer answers it",
            false => "this node no longer hears a leader",
        })?;
        f.write_str(": it is cut off, or too many nodes are down")?;
        for (place, (node, address)) in self.others.iter().enumerate() {
            write!(f, "{}node {node}", if place == 0 { "; ask " } else { " or " })?;
            if !address.is_empty() {
                write!(f, " ({address})")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use openraft::type_config::TypeConfigExt as _;
    use quorate_core::position::Micros;

    use super::*;
    use crate::consensus::{
        Member,
        openraft_types::{RaftStored, to_raft_membership},
    };

    #[test]
    fn a_node_that_no_longer_leads_was_in_contact_until_then() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let contact = Contact { clock, heard_ms: Arc::default(), ..Contact::new() };
        let members = [1, 2, 3].map(|id| (id, Member::default()));
        let membership = Membership { configs: vec![[1, 2, 3].into()], members: members.into() };
        let mut metrics = RaftMetrics::<TypeConfig>::new_initial(1);
        metrics.membership_config = Arc::new(RaftStored::new(None, to_raft_membership(membership).unwrap()));
        hand.advance(Duration::from_secs(90));
        assert_eq!(contact.silence(&metrics), Duration::from_secs(90));
        metrics.last_quorum_acked = Some(TypeConfig::now().into());
        for state in [ServerState::Leader, ServerState::Follower] {
            metrics.state = state;
            let silence = contact.silence(&metrics);
            assert!(silence < Duration::from_secs(60), "{state:?}: {silence:?}");
        }
    }

    #[test]
    fn an_isolated_node_says_whom_to_ask() {
        let member = |address: &str| Member { client_address: address.to_owned(), ..Member::default() };
        let members = [(1, member("https://a:7400")), (2, member("https://b:7400")), (3, member(""))];
        let membership = Membership { configs: vec![[1, 2, 3].into()], members: members.into() };
        let text = Isolation::of(1, true, &membership).to_string();
        assert!(text.ends_with("; ask node 2 (https://b:7400) or node 3"), "{text}");
        let learner = Membership { configs: vec![[1].into()], ..membership };
        let text = Isolation::of(2, false, &learner).to_string();
        assert!(text.ends_with("; ask node 1 (https://a:7400)"), "{text}");
    }
}

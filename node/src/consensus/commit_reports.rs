//! Limits a leader's report of the commit position to entries that this node has.
//!
//! openraft remembers the reported position even if it rejects the request, and commits it when the log is long enough. If the
//! leader has sent a different entry for that position in the meantime, consensus stops. So the report is kept here instead, and
//! Raft is given only an entry of this node's log or of the same request.

use std::sync::{Arc, Mutex};

use super::{
    codec::{CheckedAppend, fit},
    refusal::Refusal,
};
use crate::{
    store::log::{LogId, next_index},
    sync::lock,
};

/// Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct CommitReports(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The term of the latest leader, and the highest position that it has reported.
    reported: (u64, Option<LogId>),
    /// The highest position that was passed to Raft. The log store learns of it a little later.
    passed: Option<LogId>,
}

impl CommitReports {
    /// Replaces the commit position of a request that is about to be given to Raft. `holds` says whether the log will contain an
    /// entry when Raft receives the request.
    pub(super) fn limit(
        &self,
        mut request: CheckedAppend,
        holds: impl Fn(LogId) -> bool,
    ) -> Result<CheckedAppend, Refusal> {
        let mut state = lock(&self.0);
        if let Some(ours) = state.passed
            && let Some(theirs) = request.ids().find(|id| !fit(*id, ours))
        {
            return Err(Refusal::Contradiction { ours, theirs });
        }
        state.reported = state.reported.max((request.vote.term, request.commit));
        let (term, reported) = state.reported;
        let reported = reported.filter(|_| term == request.vote.term);
        request.commit = reported.and_then(|reported| committed_here(&request, reported, holds));
        state.passed = state.passed.max(request.commit);
        Ok(request)
    }

    /// The position that the latest leader has reported, which this node may not have reached.
    pub(super) fn reported(&self) -> Option<LogId> {
        lock(&self.0).reported.1
    }

    /// The highest position that was passed to Raft.
    pub(super) fn passed(&self) -> Option<LogId> {
        lock(&self.0).passed
    }
}

/// The last entry that is committed according to `reported`, and that the log contains once Raft has accepted the request.
fn committed_here(request: &CheckedAppend, reported: LogId, holds: impl Fn(LogId) -> bool) -> Option<LogId> {
    if !request.prev.is_none_or(&holds) {
        return None;
    }
    if reported.index < next_index(request.prev) {
        return Some(reported).filter(|id| holds(*id));
    }
    if let Some(entry) = request.entries.iter().find(|entry| entry.id.index == reported.index) {
        return Some(reported).filter(|id| *id == entry.id);
    }
    // A heartbeat names only what the leader knows to have arrived, and a linearizable read may be waiting for a later entry.
    if request.entries.is_empty() && reported.term == request.vote.term && holds(reported) {
        return Some(reported);
    }
    request.ids().last().filter(|last| fit(*last, reported))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::log::{LogEntry, Payload, Vote};

    fn id((term, index): (u64, u64)) -> LogId {
        LogId { term, index }
    }

    fn request(prev: (u64, u64), entries: &[(u64, u64)], commit: Option<(u64, u64)>) -> CheckedAppend {
        CheckedAppend {
            vote: Vote { term: 3, node_id: 1, committed: true },
            prev: Some(id(prev)),
            entries: entries
                .iter()
                .map(|entry| LogEntry { id: id(*entry), payload: Payload::Blank })
                .collect(),
            commit: commit.map(id),
        }
    }

    fn holds(entry: LogId) -> bool {
        [(1, 1), (1, 2), (3, 3), (3, 4)].map(id).contains(&entry)
    }

    #[test]
    fn raft_learns_only_of_entries_that_the_log_will_contain() {
        for (request, expected) in [
            (request((3, 4), &[], Some((1, 2))), Some((1, 2))),
            (request((3, 4), &[(3, 5), (3, 6)], Some((3, 5))), Some((3, 5))),
            (request((3, 4), &[(3, 5)], Some((3, 900))), Some((3, 5))),
            (request((3, 3), &[], Some((3, 4))), Some((3, 4))),
            (request((1, 1), &[], Some((1, 2))), Some((1, 1))),
            (request((3, 900), &[], Some((3, 900))), None),
            (request((3, 4), &[], Some((2, 2))), None),
            (request((3, 4), &[(3, 5)], Some((1, 900))), None),
        ] {
            let limited = CommitReports::default().limit(request.clone(), holds).unwrap();
            assert_eq!(limited.commit, expected.map(id), "{request:?}");
        }
    }

    #[test]
    fn a_report_takes_effect_when_the_entries_arrive_but_only_in_its_term() {
        let reports = CommitReports::default();
        reports.limit(request((3, 4), &[], Some((3, 6))), holds).unwrap();
        assert_eq!(reports.limit(request((3, 4), &[(3, 5)], None), holds).unwrap().commit, Some(id((3, 5))));

        let vote = Vote { term: 4, node_id: 2, committed: true };
        let later = CheckedAppend { vote, ..request((3, 4), &[(3, 5), (4, 6)], None) };
        assert_eq!(reports.limit(later, holds).unwrap().commit, None);
        assert_eq!(reports.reported(), None);
    }

    #[test]
    fn an_entry_cannot_be_replaced_while_raft_is_committing_it() {
        let reports = CommitReports::default();
        reports.limit(request((1, 1), &[(1, 2)], Some((1, 2))), holds).unwrap();
        let refused = reports.limit(request((1, 1), &[(3, 2)], None), holds);
        assert!(matches!(refused, Err(Refusal::Contradiction { .. })), "{refused:?}");
    }
}

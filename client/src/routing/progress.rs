//! What the attempts of one call have come to so far, and which replica is next.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::service::Backoff;
use quorate_core::position::NodeId;

use crate::error::{ConnectionFault, Error, Outcome};
use crate::random;
use crate::transport::{Failure, Replica, Route};

/// The pauses after all replicas were tried.
const ROUND_PAUSES: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(500));
/// The pauses after a leader said that it is overloaded.
const BUSY_PAUSES: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
/// With less time than this, an attempt may fail for that alone.
const HURRIED: Duration = Duration::from_millis(250);
/// The reason if a write was held back until its deadline.
const HELD_BACK: &str = "this client makes more writes than the leader accepts; the write waited for earlier ones until \
                         its deadline and was not sent";
/// Added to the reason if other replicas respond, but the leader that they name does not.
const MOVE_LEADERSHIP: &str = "; other nodes respond, but their leader is unavailable to this client: if that lasts, an \
                               administrator can move leadership with `quorate member transfer`";

/// The next attempt.
#[derive(Debug, Clone, Copy)]
pub(super) struct Next {
    pub(super) position: usize,
    pub(super) pause: Duration,
}

impl Next {
    pub(super) const fn now(position: usize) -> Self {
        Self { position, pause: Duration::ZERO }
    }
}

/// A replica that has not answered yet.
#[derive(Debug)]
struct Asked {
    position: usize,
    replica: Arc<Replica>,
    /// How many answers it had given to this client before.
    answers: usize,
}

#[derive(Debug)]
pub(super) struct Progress {
    attempts: u32,
    /// In the order in which they were asked.
    asked: Vec<Asked>,
    /// Positions that failed since the last pause. A hint that leads back to one of them is out of date.
    tried: Vec<usize>,
    rounds: u32,
    round_pauses: Backoff,
    busy_pauses: Backoff,
    /// How many replicas in a row are broken.
    broken: usize,
    outcome: Outcome,
    last: String,
    /// What was wrong with the connection of the attempt that `last` describes.
    fault: Option<ConnectionFault>,
    /// Whose cosignatures were missing, as reported by a replica. More useful than the last failure.
    uncertified: Option<String>,
    /// The position of the leader that a replica last named.
    named_leader: Option<usize>,
    /// Positions that were unavailable when they were last asked.
    unavailable: Vec<usize>,
}

impl Progress {
    pub(super) const fn new() -> Self {
        Self {
            attempts: 0,
            asked: Vec::new(),
            tried: Vec::new(),
            rounds: 0,
            round_pauses: ROUND_PAUSES,
            busy_pauses: BUSY_PAUSES,
            broken: 0,
            outcome: Outcome::NotDone,
            last: String::new(),
            fault: None,
            uncertified: None,
            named_leader: None,
            unavailable: Vec::new(),
        }
    }

    /// An attempt begins.
    pub(super) fn begin(&mut self, position: usize, replica: &Arc<Replica>) {
        let (replica, answers) = (Arc::clone(replica), replica.answers());
        self.asked.push(Asked { position, replica, answers });
    }

    /// An attempt is over.
    pub(super) fn end(&mut self, position: usize) {
        self.attempts = self.attempts.saturating_add(1);
        self.asked.retain(|asked| asked.position != position);
    }

    /// A write is no longer waited for where it was sent: another replica leads by now.
    pub(super) fn leave(&mut self, position: usize) {
        let endpoint = self.asked.last().map_or("", |asked| asked.replica.endpoint().as_ref());
        self.report(format!("{endpoint}: no answer, and another node leads by now"), None);
        self.outcome = Outcome::Unknown;
        self.tried.push(position);
        self.end(position);
    }

    /// A write was never sent.
    pub(super) fn held_back(&mut self) {
        if self.last.is_empty() {
            HELD_BACK.clone_into(&mut self.last);
        }
    }

    /// How many replicas are being asked.
    pub(super) fn asked(&self) -> u32 {
        u32::try_from(self.asked.len()).unwrap_or(u32::MAX)
    }

    pub(super) fn last_asked(&self) -> Option<usize> {
        self.asked.last().map(|asked| asked.position)
    }

    pub(super) fn is_asked(&self, position: usize) -> bool {
        self.asked.iter().any(|asked| asked.position == position)
    }

    /// Whether none of the replicas that are being asked has answered anything since, not even another call.
    pub(super) fn is_silence(&self) -> bool {
        self.asked.iter().all(|asked| asked.replica.answers() == asked.answers)
    }

    /// The first position that was not tried yet.
    pub(super) fn first_new(&self, positions: impl IntoIterator<Item = usize>) -> Option<usize> {
        positions.into_iter().find(|position| !self.tried.contains(position) && !self.is_asked(*position))
    }

    /// Whether a failure may only show that the call's time was nearly over, with `left` of it when the attempt was sent.
    /// Why the same replica failed in the round before says more then.
    pub(super) fn was_hurried(&self, failure: &Failure, left: Duration) -> bool {
        self.rounds > 0 && left < HURRIED && matches!(failure, Failure::TryAgain { .. })
    }

    /// Records whether the replica at a position was unavailable, or refused for another reason.
    pub(super) fn note_availability(&mut self, position: usize, failure: &Failure) {
        self.unavailable.retain(|other| *other != position);
        if matches!(failure, Failure::TryAgain { .. }) {
            self.unavailable.push(position);
        }
    }

    /// Whether a write found its ledger dropped after an attempt that may have been executed. Nodes recognise no request of a dropped
    /// ledger, so that refusal leaves the outcome unknown.
    pub(super) fn note_drop_in_doubt(&mut self, failure: &Failure) -> bool {
        match failure {
            Failure::Final(error) if error.is_dropped() && self.outcome == Outcome::Unknown => {
                self.report(error.to_string(), None);
                true
            }
            _ => false,
        }
    }

    /// Takes note of a failure. Returns the leader that the replica named. Unless it `is_telling`, the failure is reported
    /// only if there is no other.
    ///
    /// # Errors
    /// The error that ends the call: no other attempt will change it.
    pub(super) fn note(
        &mut self,
        failure: Failure,
        replicas: usize,
        is_telling: bool,
    ) -> Result<Option<NodeId>, Error> {
        let (message, has_no_effect, fault) = match failure {
            Failure::Final(error) => return Err(error),
            Failure::Broken(error) => {
                self.broken = self.broken.saturating_add(1);
                if self.broken >= replicas {
                    return Err(error);
                }
                (error.to_string(), false, None)
            }
            Failure::Busy { message } => (message, true, None),
            Failure::TryAgain { message, no_effect, fault } => (message, no_effect, fault),
            Failure::Uncertified { message, no_effect, .. } => {
                self.uncertified = Some(message.clone());
                (message, no_effect, None)
            }
            Failure::NotLeader { leader, message } => {
                // Why the leader refused, or cannot be reached, says more.
                if self.last.is_empty() {
                    self.last = message;
                }
                return Ok(leader);
            }
        };
        if is_telling || self.last.is_empty() {
            self.report(message, fault);
        }
        if !has_no_effect {
            self.outcome = Outcome::Unknown;
        }
        Ok(None)
    }

    /// Which replica is next after the one at `position` failed: the one that was named as the leader, or one that was not
    /// tried yet; after a pause if every replica was.
    pub(super) fn next(&mut self, position: usize, hint: Option<usize>, others: Vec<usize>) -> Next {
        self.tried.push(position);
        self.named_leader = hint.or(self.named_leader);
        if let Some(new) = self.first_new(hint.into_iter().chain(others.iter().copied())) {
            return Next::now(new);
        }
        self.tried.clear();
        let pause = with_jitter(self.round_pauses.next_delay());
        self.rounds = self.rounds.saturating_add(1);
        Next { position: self.first_new(others).unwrap_or(position), pause }
    }

    /// The same leader again: nobody else takes writes.
    pub(super) fn after_busy_leader(&mut self, position: usize, message: String) -> Next {
        self.report(message, None);
        Next { position, pause: with_jitter(self.busy_pauses.next_delay()) }
    }

    /// This is what the caller is told, unless a later attempt says more.
    fn report(&mut self, last: String, fault: Option<ConnectionFault>) {
        self.last = last;
        self.fault = fault;
    }

    pub(super) fn give_up(self, route: Route) -> Error {
        let outcome = match route {
            Route::Leader => self.outcome,
            Route::Any => Outcome::NotDone,
        };
        let is_leader_unavailable =
            self.named_leader.is_some_and(|leader| self.unavailable.contains(&leader));
        let advice = if is_leader_unavailable { MOVE_LEADERSHIP } else { "" };
        let fault = self.fault.filter(|_| self.uncertified.is_none());
        let last = self.uncertified.unwrap_or(self.last + advice);
        let last = if last.is_empty() { "there was no time left to ask".to_owned() } else { last };
        Error::Unavailable { outcome, attempts: self.attempts, last, fault }
    }
}

/// Makes half of a pause random, so that callers that failed together do not come back together.
fn with_jitter(pause: Duration) -> Duration {
    let half = u64::try_from(pause.as_millis() / 2).unwrap_or_default();
    Duration::from_millis(half.saturating_add(random::below(half)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_and_end_at_half_a_second() {
        let mut progress = Progress::new();
        for rounds in 0..40 {
            let full = (20_u128 << rounds).min(500);
            let pause = progress.next(0, None, Vec::new()).pause.as_millis();
            assert!((full / 2..=full).contains(&pause), "{rounds}: {pause}");
        }
    }

    #[test]
    fn a_refusal_by_the_leader_is_reported_and_not_who_leads() {
        let not_leader = || Failure::NotLeader { leader: None, message: "does not lead".to_owned() };
        let mut progress = Progress::new();
        progress.note(not_leader(), 3, true).unwrap();
        assert_eq!(progress.last, "does not lead");
        progress.note(Failure::Busy { message: "read-only".to_owned() }, 3, true).unwrap();
        progress.note(not_leader(), 3, true).unwrap();
        assert_eq!(progress.last, "read-only");
        progress.note(Failure::Busy { message: "of a replica found later".to_owned() }, 3, false).unwrap();
        assert_eq!(progress.last, "read-only");
    }

    #[test]
    fn only_a_repeated_attempt_with_hardly_any_time_is_hurried() {
        let silence = Failure::try_again("no answer within 0 ms".to_owned(), false);
        let mut progress = Progress::new();
        assert!(!progress.was_hurried(&silence, Duration::ZERO), "nothing else is known of this replica");
        progress.next(0, None, Vec::new());
        assert!(progress.was_hurried(&silence, Duration::ZERO));
        assert!(!progress.was_hurried(&silence, HURRIED));
        assert!(!progress.was_hurried(&Failure::Busy { message: "read-only".to_owned() }, Duration::ZERO));
    }

    #[test]
    fn every_replica_is_tried_before_the_first_is_tried_again() {
        let mut progress = Progress::new();
        assert_eq!(progress.next(0, None, vec![1, 2]).position, 1);
        // A hint is followed, unless it leads back.
        assert_eq!(progress.next(1, Some(0), vec![2, 0]).position, 2);
        let next = progress.next(2, None, vec![0, 1]);
        assert!(next.position == 0 && !next.pause.is_zero());
        assert_eq!(progress.next(0, Some(2), vec![1, 2]).position, 2);
    }
}

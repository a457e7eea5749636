//! Age limits for reads of the present.
//!
//! A proof stays valid for ever, so one node can replay an old one to a client that has seen nothing newer. Only the times of
//! the cosignatures reveal that. Reads of the past have no age limit.

use std::time::Duration;

use quorate_base::time::clock;
use quorate_core::policy::{CertifiedCheckpoint, Policy, Stale};

use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::options::{Consistency, ReadOptions};
use crate::session::{Accepted, Session};
use crate::transport::Replica;

const DEFAULT_MAX_AGE: Duration = Duration::from_secs(300);

/// The pauses between requests for newer cosignatures, in milliseconds.
const RENEWAL_PAUSES_MS: [u64; 5] = [10, 100, 300, 600, 1_000];

impl Ledger {
    /// Returns a handle for reads on which a security decision depends. It has the age limit of
    /// [`ClientBuilder::max_age`](crate::ClientBuilder::max_age), unless this handle already has one.
    #[must_use]
    pub fn for_verdicts(&self) -> Self {
        let settings = &self.client().shared.settings;
        let configured = self.limits.max_age.or(settings.max_age).or(settings.freshness);
        self.with_max_age(configured.unwrap_or(DEFAULT_MAX_AGE))
    }

    /// Returns a handle whose verified gets, scans and histories of the present fail with [`Error::Untrusted`] unless a
    /// quorum cosigned their checkpoint within `limit`, by this machine's clock.
    #[must_use]
    pub fn with_max_age(&self, limit: Duration) -> Self {
        let mut ledger = self.clone();
        ledger.limits.max_age = Some(limit);
        ledger
    }

    /// Returns a handle whose reads have this consistency unless they choose their own.
    #[must_use]
    pub fn with_consistency(&self, consistency: Consistency) -> Self {
        let mut ledger = self.clone();
        ledger.limits.consistency = Some(consistency);
        ledger
    }
}

impl Session {
    /// Checks that the answer to a read is as fresh as requested.
    fn check_age(&self, certified: &CertifiedCheckpoint, options: ReadOptions) -> Result<(), Distrust> {
        if options.at.is_some() {
            return Ok(());
        }
        let bound = match self.consistency(options) {
            Consistency::MaxStaleness(bound) => Some(bound),
            Consistency::Linearizable => {
                let (trusted, got) = (self.least_size(), certified.checkpoint().size);
                if got < trusted {
                    return Err(Distrust::OlderThanTrusted { trusted, got });
                }
                self.state.shared.settings.freshness.filter(|_| !self.limits.ignores_freshness)
            }
        };
        let strictest = bound.into_iter().chain(self.limits.max_age).min();
        strictest.map_or(Ok(()), |bound| check_fresh(&self.state.policy, certified, bound))
    }

    /// Checks the age of the checkpoint of a read. The result is the same checkpoint, possibly with newer cosignatures.
    pub(super) async fn require_fresh(
        &self,
        replica: &Replica,
        accepted: Accepted,
        options: ReadOptions,
    ) -> Result<Accepted, Error> {
        let Err(problem) = self.check_age(&accepted.checkpoint.certified, options) else {
            return Ok(accepted);
        };
        if problem.is_stale() && self.limits.max_age.is_some() {
            self.state.shared.replicas.avoid(replica);
            // Boxed to keep the future of every read small.
            if let Some(renewed) = Box::pin(self.renewed(&accepted, options)).await {
                return Ok(renewed);
            }
        }
        self.or_reject(replica, Err(problem))
    }

    /// An honest node can send a stale note too: a renewal may still be on its way, or one of the first cosigners may have a
    /// wrong clock. Fresh cosignatures on the same tree make the response fresh, whichever node provides them.
    async fn renewed(&self, stale: &Accepted, options: ReadOptions) -> Option<Accepted> {
        let tree = stale.checkpoint.certified.checkpoint();
        let request = self.checkpoint_request(Some(tree.size), options.min_cosigners, Duration::ZERO);
        for pause in RENEWAL_PAUSES_MS.map(Duration::from_millis) {
            tokio::time::sleep(pause.min(self.deadline.remaining()?)).await;
            let answered = self.call(&request).await.ok()?;
            if let Ok(mut accepted) =
                self.accept(&answered.replica, answered.response.checkpoint, options.min_cosigners)
                && accepted.checkpoint.certified.checkpoint() == tree
                && self.check_age(&accepted.checkpoint.certified, options).is_ok()
            {
                // The first replica is blamed if the proofs fail, so all of them must be its own.
                accepted.checkpoint.commit.clone_from(&stale.checkpoint.commit);
                return Some(accepted);
            }
        }
        None
    }
}

/// Checks that a quorum has cosigned at most `bound` ago, by this machine's clock. Future-dated cosignatures do not count.
pub(super) fn check_fresh(
    policy: &Policy,
    certified: &CertifiedCheckpoint,
    bound: Duration,
) -> Result<(), Distrust> {
    if certified.kth_newest_time().is_none() {
        return Ok(());
    }
    policy.check_age(certified, clock::now().as_secs(), bound.as_secs()).map_err(|stale| match stale {
        Stale::Undated => Distrust::FUTURE_DATED,
        Stale::TooOld { age_secs, allowed_secs, .. } => Distrust::NotFresh { age_secs, allowed_secs },
    })
}

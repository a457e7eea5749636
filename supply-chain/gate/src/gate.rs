//! Finds the newest proven state of a ledger, evaluates a policy against it, and decides what happens when that is impossible.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use futures::future::try_join_all;
use quorate_base::time::clock;
use quorate_client::{
    CertifiedCheckpoint, Client, Consistency, Distrust, Error as ClientError, Hash, Ledger, ReadOptions,
};
use quorate_core::hash::sha256;
use quorate_notary::{Artifact, Artifacts, awaits_acceptance};
use quorate_verdict::gate::{Decision, Enforcement, GatePolicy, Refusal, Rule};
use tokio::time::Instant;

use crate::cache::{Cache, LIFETIME, RENEWAL_AGE};
use crate::deadline::Deadline;
use crate::error::Error;
use crate::failover::on_any_node;
use crate::gathering::Gathering;
use crate::results::Results;

/// How long the nodes that still respond during an outage have to prove a refusal.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// One policy, applied to one ledger.
#[derive(Debug)]
pub struct Gate {
    policy: GatePolicy,
    pub(crate) client: Client,
    ledger: Ledger,
    log: Option<Ledger>,
    results: Option<Results>,
    cache: Cache,
}

/// The result of [`Gate::check`].
#[derive(Debug)]
#[must_use]
#[non_exhaustive]
pub struct Report {
    /// One for each artifact in order, followed by those for the subjects of SBOMs and for entries that were not hashed.
    pub decisions: Vec<Decision>,
    /// The decisions hold at least as of this checkpoint; `None` if the policy could not be evaluated.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
    /// Why the policy could not be evaluated. The decisions already reflect it.
    pub failure: Option<Error>,
    /// Why the results could not be saved for an outage.
    pub unsaved: Option<io::Error>,
}

impl Gate {
    /// `default_ledger` applies if the policy names none. Without a `directory` for results, none is reused during an outage.
    pub fn new(client: &Client, policy: GatePolicy, default_ledger: &str, directory: Option<&Path>) -> Self {
        let ledger = client.ledger(policy.ledger().unwrap_or(default_ledger)).with_max_age(policy.max_age);
        let scope = sha256(&[format!("{}\n{}\n{policy:?}", client.cluster(), ledger.name()).as_bytes()]);
        let results = directory.map(|it| Results::new(it.join(scope.to_string()), policy.max_age));
        let log = policy.needs_log().then(|| client.ledger(&policy.log).with_max_age(policy.max_age));
        let cache = Cache::new([&ledger].into_iter().chain(&log).cloned().collect());
        Self { policy, client: client.clone(), ledger, log, results, cache }
    }

    /// The policy.
    pub const fn policy(&self) -> &GatePolicy {
        &self.policy
    }

    /// The name of the ledger.
    pub fn ledger(&self) -> &str {
        self.ledger.name()
    }

    /// Decides on each artifact. Every call asks the cluster, so an untrust takes effect as soon as it is certified.
    pub async fn check(&self, artifacts: &Artifacts) -> Report {
        self.report(artifacts, Deadline::NEVER).await
    }

    /// Like [`Self::check`], but returns by `deadline`, with the refusals that are proven by then.
    ///
    /// A cluster that proves no current checkpoint in time counts as unreachable. If only the evaluation is too slow, no result is
    /// reused, because the ledger may hold a refusal that was not reached.
    pub async fn check_until(&self, artifacts: &Artifacts, deadline: Instant) -> Report {
        self.report(artifacts, Deadline::at(deadline)).await
    }

    async fn report(&self, artifacts: &Artifacts, deadline: Deadline) -> Report {
        let all = [artifacts.all(), artifacts.subjects()].concat();
        let fingerprints: Vec<Hash> = all.iter().map(fingerprint).collect();
        let mut decisions: Vec<_> = all.iter().map(Decision::new).collect();
        let (head, mut failure) = match self.decide(&all, &fingerprints, &mut decisions, deadline).await {
            Ok(head) => (Some(head), None),
            Err(error) => (None, Some(error)),
        };
        let mut may_reuse =
            failure.as_ref().is_some_and(|it| it.rule() == Rule::Unavailable) && !deadline.has_passed();
        // Break-glass must still stop what the first ledger of a trail refuses.
        let is_rotated = matches!(&failure, Some(Error::Client(error)) if error.is_rotated());
        if (may_reuse || is_rotated)
            && let Err(contradiction) = self.recheck(&all, &fingerprints, &mut decisions, deadline).await
        {
            failure = Some(contradiction);
            may_reuse = false;
        }
        let unsaved = self.save(&fingerprints, &decisions, head.as_ref()).err();
        if let Some(error) = &failure {
            for (decision, fingerprint) in decisions.iter_mut().zip(fingerprints) {
                decision.is_reused =
                    may_reuse && decision.refusals.is_empty() && self.has_saved_result(fingerprint);
                if !decision.is_reused {
                    decision.refusals.push(error.refusal(&decision.name));
                }
            }
        }
        decisions.extend(refuse_unchecked(artifacts));
        Report { decisions, checkpoint: head.map(|head| head.checkpoint), failure, unsaved }
    }

    /// The policy is evaluated after a restore too, so that break-glass still stops what is proven to be untrusted.
    async fn decide(
        &self,
        artifacts: &[Artifact],
        fingerprints: &[Hash],
        decisions: &mut [Decision],
        deadline: Deadline,
    ) -> Result<Head, Error> {
        let ledgers: Vec<_> = [&self.ledger].into_iter().chain(&self.log).collect();
        // An outage must be recognised early enough to recheck the saved results.
        let contact = deadline.leaving(RECHECK_TIMEOUT);
        let evaluation = async {
            // The client refuses any later response that is older than these, so a node cannot hide a write before them.
            let heads = try_join_all(ledgers.iter().map(|it| Head::read(&self.client, it, contact))).await?;
            self.evaluate(artifacts, fingerprints, decisions, heads, deadline).await
        };
        let restore = async { Ok(contact.limit(async { Ok(awaits_acceptance(&self.client).await?) }).await) };
        let (head, is_pending) = futures::try_join!(evaluation, restore)?;
        if is_pending? {
            decisions.iter_mut().for_each(Decision::await_acceptance);
        }
        Ok(head)
    }

    /// `heads` has that of the ledger, followed by that of the log if the policy needs it.
    async fn evaluate(
        &self,
        artifacts: &[Artifact],
        fingerprints: &[Hash],
        decisions: &mut [Decision],
        mut heads: Vec<Head>,
        deadline: Deadline,
    ) -> Result<Head, Error> {
        let ends: Vec<_> = heads.iter().map(|head| head.checkpoint.checkpoint().size.next_index()).collect();
        let mut head = heads.remove(0);
        head.proven_at = heads.iter().map(|log| log.proven_at).fold(head.proven_at, SystemTime::min);

        let keys: Vec<_> = fingerprints
            .iter()
            .zip(artifacts)
            .map(|(fingerprint, it)| (*fingerprint, it.name.clone()))
            .collect();
        let max_age = if deadline == Deadline::NEVER { RENEWAL_AGE } else { LIFETIME };
        let cached = deadline.limit(async { Ok(self.cache.get(&keys, &ends, max_age).await) }).await?;
        let mut missing = Vec::new();
        for (position, cached) in cached.into_iter().enumerate() {
            match cached {
                Some(decision) => decisions[position] = decision,
                None => missing.push(position),
            }
        }
        // Concurrent responses are proven consistent with each other only by this.
        let flush = deadline.limit(async { Ok(self.client.flush().await?) });
        if missing.is_empty() {
            return flush.await.map(|()| head);
        }
        let (evaluation, ledgers) = self.cache.begin(&ends);
        let new: Vec<_> = missing.iter().map(|position| artifacts[*position].clone()).collect();
        let mut decided: Vec<_> = new.iter().map(Decision::new).collect();
        let gathering = Gathering { policy: &self.policy, ledger: &ledgers[0], log: ledgers.get(1) };
        let result = self.run(&gathering, &new, &mut decided, deadline).await;
        for (position, decision) in missing.iter().zip(decided) {
            decisions[*position] = decision;
        }
        result?;
        flush.await?;
        let decided = missing.iter().map(|position| (keys[*position].clone(), decisions[*position].clone()));
        self.cache.insert(evaluation, decided);
        Ok(head)
    }

    /// Runs an evaluation, on other nodes if necessary. A proven refusal stands even if a later attempt fails sooner.
    async fn run(
        &self,
        gathering: &Gathering<'_>,
        artifacts: &[Artifact],
        decisions: &mut [Decision],
        deadline: Deadline,
    ) -> Result<(), Error> {
        let decisions = Mutex::new(decisions);
        on_any_node(&self.client, || async {
            let mut attempt: Vec<_> = artifacts.iter().map(Decision::new).collect();
            let result = deadline.limit(gathering.run(artifacts, &mut attempt)).await;
            let mut decisions = decisions.lock().unwrap_or_else(PoisonError::into_inner);
            for (decision, attempted) in decisions.iter_mut().zip(attempt) {
                if result.is_ok() || decision.refusals.is_empty() {
                    *decision = attempted;
                }
            }
            result
        })
        .await
    }

    /// A leader can cause an outage to hide an untrust. Before results are reused or break-glass overrides the outage, this looks for
    /// refusals in the newest state that any node can prove without a leader. It fails only if certified checkpoints are inconsistent.
    async fn recheck(
        &self,
        artifacts: &[Artifact],
        fingerprints: &[Hash],
        decisions: &mut [Decision],
        deadline: Deadline,
    ) -> Result<(), Error> {
        let open: Vec<usize> = (0..artifacts.len()).filter(|at| decisions[*at].refusals.is_empty()).collect();
        if open.is_empty() {
            return Ok(());
        }
        let artifacts: Vec<_> = open.iter().map(|at| artifacts[*at].clone()).collect();
        let mut decided: Vec<_> = artifacts.iter().map(Decision::new).collect();
        // Only refusals count here, and a node must not be able to hide one by failing the check for a rotation.
        let of_any_age = |ledger: &Ledger| {
            ledger
                .single_ledger()
                .with_max_age(Duration::MAX)
                .with_consistency(Consistency::MaxStaleness(Duration::MAX))
        };
        let ledger = of_any_age(&self.ledger);
        let log = self.log.as_ref().map(of_any_age);
        let deadline = deadline.within(RECHECK_TIMEOUT);
        let newest = try_join_all([&ledger].into_iter().chain(&log).map(|it| it.newest_of_all(None)));
        match deadline.limit(async { Ok(newest.await?) }).await {
            Ok(newest) if newest.iter().any(Option::is_some) => {
                let gathering = Gathering { policy: &self.policy, ledger: &ledger, log: log.as_ref() };
                self.run(&gathering, &artifacts, &mut decided, deadline).await.ok();
            }
            Err(error) if error.rule() == Rule::Unverified => return Err(error),
            _ => {}
        }
        for (at, mut decision) in open.into_iter().zip(decided) {
            // The outage refuses an artifact without a saved result anyway, and an old state may lack its record or approvals.
            if !self.has_saved_result(fingerprints[at]) {
                decision.refusals.retain(|refusal| refusal.stops(Enforcement::BreakGlass));
            }
            decisions[at].refusals = decision.refusals;
        }
        Ok(())
    }

    fn has_saved_result(&self, fingerprint: Hash) -> bool {
        self.results.as_ref().is_some_and(|it| it.is_allowed(fingerprint, clock::system_time()))
    }

    /// A proven refusal removes an earlier result even if the evaluation failed afterwards.
    fn save(&self, fingerprints: &[Hash], decisions: &[Decision], head: Option<&Head>) -> io::Result<()> {
        let Some(results) = &self.results else { return Ok(()) };
        results.prune(clock::system_time());
        let mut saved = Ok(());
        for (fingerprint, decision) in fingerprints.iter().zip(decisions) {
            saved = saved.and(match head {
                _ if !decision.refusals.is_empty() => results.forget(*fingerprint),
                Some(head) => results.allow(*fingerprint, head.proven_at),
                None => Ok(()),
            });
        }
        saved
    }
}

/// The decisions on the entries of directories that were not hashed.
pub(crate) fn refuse_unchecked(artifacts: &Artifacts) -> impl Iterator<Item = Decision> {
    artifacts.unchecked().iter().map(|entry| {
        let (name, next) = (entry.path.to_string_lossy(), "name its target, or leave it out with --exclude");
        Decision::refused(Refusal::new(Rule::Unreadable, &name, &entry.reason, next))
    })
}

/// Covers everything about an artifact that a decision depends on.
fn fingerprint(artifact: &Artifact) -> Hash {
    let Artifact { kind, sha256: digest, aliases, manifests, metadata, .. } = artifact;
    sha256(&[format!("{kind:?} {digest} {aliases:?} {manifests:?} {metadata:?}").as_bytes()])
}

/// Any key will do: only the checkpoint of the read is used.
const PROBE: &str = "gate";

/// The newest certified checkpoint of a ledger, and when a quorum last signed it or an earlier one.
pub(crate) struct Head {
    pub(crate) checkpoint: Arc<CertifiedCheckpoint>,
    pub(crate) proven_at: SystemTime,
}

impl Head {
    /// Makes a linearizable read within the age limit of `ledger`, and then asks all nodes whether they have a newer state.
    pub(crate) async fn read(client: &Client, ledger: &Ledger, deadline: Deadline) -> Result<Self, Error> {
        // Each attempt is limited, so that the deadline does not turn an earlier false response into an outage.
        let head = on_any_node(client, || deadline.limit(Self::read_once(ledger))).await;
        head.map_err(|error| name_ledger_if_stale(error, ledger))
    }

    async fn read_once(ledger: &Ledger) -> Result<Self, Error> {
        // On a busy ledger each response has a newer checkpoint. The gate flushes the client before it allows anything.
        let ledger = ledger.until_flush();
        let options = ReadOptions::new().linearizable();
        let fresh = match ledger.get(PROBE, options).await?.checkpoint {
            Some(checkpoint) => checkpoint,
            None => ledger.current_checkpoint(options).await?,
        };
        // The time is that of the read: a newer state is at least as fresh, whichever cosignatures a node sends with it.
        // A trust policy that requires no cosignature proves no time, and then only the time of the response is known.
        let signed = fresh.effective_time().map(Duration::from_secs);
        let signed = signed.and_then(|since| SystemTime::UNIX_EPOCH.checked_add(since));
        let proven_at = signed.into_iter().fold(clock::system_time(), SystemTime::min);
        let newer =
            ledger.newest_of_all(None).await?.filter(|it| it.checkpoint().size > fresh.checkpoint().size);
        Ok(Self { checkpoint: newer.unwrap_or(fresh), proven_at })
    }
}

fn name_ledger_if_stale(error: Error, ledger: &Ledger) -> Error {
    if let Error::Client(ClientError::Untrusted { what, .. }) = &error
        && let Distrust::NotFresh { age_secs, .. } = **what
    {
        return Error::Stale { ledger: ledger.name().to_owned(), age: Duration::from_secs(age_secs) };
    }
    error
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the test writes a key as another client would")]
mod tests {
    use quorate_client::{MemoryTrust, Transaction, TrustStore as _};
    use quorate_memory::MemoryCluster;

    use super::*;

    #[tokio::test]
    async fn the_head_is_stored_only_by_the_flush() {
        let cluster = MemoryCluster::new();
        cluster.ledger().await.commit(Transaction::new().put("key", "value")).await.unwrap();
        let store = Arc::new(MemoryTrust::default());
        let client = cluster.builder().trust(store.clone()).build().unwrap();
        let head = Head::read(&client, &client.ledger("default"), Deadline::NEVER).await.unwrap();
        let head = head.checkpoint.checkpoint();
        let stored = || store.load(&head.origin).unwrap().map(|note| note.checkpoint().size);
        assert_eq!(stored(), None);
        client.flush().await.unwrap();
        assert_eq!(stored(), Some(head.size));
    }
}

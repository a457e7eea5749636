//! Evaluates a policy against the newest proven state of a ledger, and decides what happens when that is impossible.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use futures::FutureExt as _;
use futures::future::{OptionFuture, try_join_all};
use quorate_client::{CertifiedCheckpoint, Checkpoint, Client, Consistency, Hash, Ledger};
use quorate_core::hash::sha256;
use quorate_notary::{Artifact, Artifacts};
use quorate_time::clock;
use tokio::time::Instant;

use crate::decision::{Decision, Refusal, Rule};
use crate::error::Error;
use crate::failover::on_any_node;
use crate::gathering::Gathering;
use crate::head::Head;
use crate::policy::GatePolicy;
use crate::restore::UnacceptedRestore;
use crate::results::Results;

/// How long the nodes that still respond during an outage have to prove a refusal.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// A decision stands while its ledgers are unchanged. A record can also expire without a write, which this limit covers.
const MEMO_LIFETIME: Duration = Duration::from_secs(60);

/// One policy, applied to one ledger.
#[derive(Debug)]
pub struct Gate {
    policy: GatePolicy,
    client: Client,
    ledger: Ledger,
    log: Option<Ledger>,
    results: Option<Results>,
    memo: Mutex<Memo>,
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

/// The decisions for one state of the ledgers, by fingerprint and name.
#[derive(Debug, Default)]
struct Memo {
    heads: Vec<Checkpoint>,
    since: Option<Instant>,
    decisions: BTreeMap<(Hash, String), Decision>,
}

impl Gate {
    /// `default_ledger` applies if the policy names none. Without a `directory` for results, none is reused during an outage.
    pub fn new(client: &Client, policy: GatePolicy, default_ledger: &str, directory: Option<&Path>) -> Self {
        let ledger = client.ledger(policy.ledger().unwrap_or(default_ledger)).with_max_age(policy.max_age);
        let scope = sha256(&[format!("{}\n{}\n{policy:?}", client.cluster(), ledger.name()).as_bytes()]);
        let results =
            directory.map(|it| Results { directory: it.join(scope.to_string()), max_age: policy.max_age });
        let log = policy.needs_log().then(|| client.ledger(&policy.log).with_max_age(policy.max_age));
        Self { policy, client: client.clone(), ledger, log, results, memo: Mutex::default() }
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
        let all = [artifacts.all(), artifacts.subjects()].concat();
        let fingerprints: Vec<Hash> = all.iter().map(fingerprint).collect();
        let mut decisions: Vec<_> = all.iter().map(Decision::new).collect();
        let (head, mut failure) = match self.decide(&all, &fingerprints, &mut decisions).await {
            Ok(head) => (Some(head), None),
            Err(error) => (None, Some(error)),
        };
        if failure.as_ref().is_some_and(|error| error.rule() == Rule::Unavailable)
            && let Err(contradiction) = self.recheck_results(&all, &fingerprints, &mut decisions).await
        {
            failure = Some(contradiction);
        }
        let unsaved = self.save(&fingerprints, &decisions, head.as_ref()).err();
        if let Some(error) = &failure {
            for (decision, fingerprint) in decisions.iter_mut().zip(fingerprints) {
                decision.is_reused = error.rule() == Rule::Unavailable
                    && decision.refusals.is_empty()
                    && self
                        .results
                        .as_ref()
                        .is_some_and(|it| it.is_allowed(fingerprint, clock::system_time()));
                if !decision.is_reused {
                    decision.refusals.push(error.refusal(&decision.name));
                }
            }
        }
        decisions.extend(artifacts.unchecked().iter().map(|entry| {
            let (name, next) =
                (entry.path.to_string_lossy(), "name its target, or leave it out with --exclude");
            Decision::refused(Refusal::new(Rule::Unreadable, &name, &entry.reason, next))
        }));
        Report { decisions, checkpoint: head.map(|head| head.checkpoint), failure, unsaved }
    }

    /// The policy is evaluated after a restore too, so that break-glass still stops what is proven to be untrusted.
    async fn decide(
        &self,
        artifacts: &[Artifact],
        fingerprints: &[Hash],
        decisions: &mut [Decision],
    ) -> Result<Head, Error> {
        let ledgers: Vec<_> = [&self.ledger].into_iter().chain(&self.log).collect();
        let restore = UnacceptedRestore::find(&self.client, &ledgers).map(Ok);
        let (head, restore) = futures::try_join!(self.evaluate(artifacts, fingerprints, decisions), restore)?;
        if let Some(restore) = restore? {
            for decision in decisions {
                decision.refusals.push(restore.refusal(&decision.name));
            }
        }
        Ok(head)
    }

    async fn evaluate(
        &self,
        artifacts: &[Artifact],
        fingerprints: &[Hash],
        decisions: &mut [Decision],
    ) -> Result<Head, Error> {
        // The client refuses any later response that is older than these, so a node cannot hide a write before them.
        let log = OptionFuture::from(self.log.as_ref().map(|it| Head::read(&self.client, it)))
            .map(Option::transpose);
        let (mut head, log) = futures::try_join!(Head::read(&self.client, &self.ledger), log)?;
        let heads: Vec<_> =
            [&head].into_iter().chain(&log).map(|it| it.checkpoint.checkpoint().clone()).collect();
        head.proven_at = log.iter().map(|log| log.proven_at).fold(head.proven_at, SystemTime::min);

        let key = |position: usize| (fingerprints[position], artifacts[position].name.clone());
        let mut missing = Vec::new();
        {
            let memo = self.memo(&heads);
            for (position, decision) in decisions.iter_mut().enumerate() {
                match memo.decisions.get(&key(position)) {
                    Some(known) => decision.clone_from(known),
                    None => missing.push(position),
                }
            }
        }
        if missing.is_empty() {
            return Ok(head);
        }
        let new: Vec<_> = missing.iter().map(|position| artifacts[*position].clone()).collect();
        let mut decided: Vec<_> = new.iter().map(Decision::new).collect();
        let gathering = Gathering { policy: &self.policy, ledger: &self.ledger, log: self.log.as_ref() };
        let result = self.run(&gathering, &new, &mut decided).await;
        for (position, decision) in missing.iter().zip(decided) {
            decisions[*position] = decision;
        }
        result?;
        // Concurrent responses are proven consistent with each other only now.
        self.client.flush().await?;
        let decided = missing.iter().map(|position| (key(*position), decisions[*position].clone()));
        self.memo(&heads).decisions.extend(decided);
        Ok(head)
    }

    /// Runs an evaluation, on other nodes if necessary. A proven refusal stands even if a later attempt fails sooner.
    async fn run(
        &self,
        gathering: &Gathering<'_>,
        artifacts: &[Artifact],
        decisions: &mut [Decision],
    ) -> Result<(), Error> {
        let decisions = Mutex::new(decisions);
        on_any_node(&self.client, || async {
            let mut attempt: Vec<_> = artifacts.iter().map(Decision::new).collect();
            let result = gathering.run(artifacts, &mut attempt).await;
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

    /// A leader can cause an outage to hide an untrust. Before results are reused, this looks for refusals in the newest state
    /// that any node can prove without a leader. It fails only if certified checkpoints are inconsistent.
    async fn recheck_results(
        &self,
        artifacts: &[Artifact],
        fingerprints: &[Hash],
        decisions: &mut [Decision],
    ) -> Result<(), Error> {
        let Some(results) = &self.results else { return Ok(()) };
        let reusable: Vec<usize> = (0..artifacts.len())
            .filter(|at| {
                decisions[*at].refusals.is_empty()
                    && results.is_allowed(fingerprints[*at], clock::system_time())
            })
            .collect();
        if reusable.is_empty() {
            return Ok(());
        }
        let artifacts: Vec<_> = reusable.iter().map(|at| artifacts[*at].clone()).collect();
        let mut decided: Vec<_> = artifacts.iter().map(Decision::new).collect();
        let of_any_age = |ledger: &Ledger| {
            ledger.with_max_age(Duration::MAX).with_consistency(Consistency::MaxStaleness(Duration::MAX))
        };
        let ledger = of_any_age(&self.ledger);
        let log = self.log.as_ref().map(of_any_age);
        let recheck = async {
            let newest =
                try_join_all([&ledger].into_iter().chain(&log).map(|it| it.newest_of_all(None))).await?;
            if newest.iter().any(Option::is_some) {
                let gathering = Gathering { policy: &self.policy, ledger: &ledger, log: log.as_ref() };
                self.run(&gathering, &artifacts, &mut decided).await.ok();
            }
            Ok::<(), Error>(())
        };
        let rechecked = tokio::time::timeout(RECHECK_TIMEOUT, recheck).await;
        for (at, decision) in reusable.into_iter().zip(decided) {
            decisions[at].refusals = decision.refusals;
        }
        match rechecked {
            Ok(Err(error)) if error.rule() == Rule::Unverified => Err(error),
            _ => Ok(()),
        }
    }

    /// The memo for these checkpoints. It is emptied if it belongs to others, or is too old.
    fn memo(&self, heads: &[Checkpoint]) -> MutexGuard<'_, Memo> {
        let mut memo = self.memo.lock().unwrap_or_else(PoisonError::into_inner);
        if memo.since.is_none_or(|since| since.elapsed() >= MEMO_LIFETIME) {
            *memo = Memo { since: Some(Instant::now()), ..Memo::default() };
            self.results.iter().for_each(|results| results.prune(clock::system_time()));
        }
        if memo.heads != heads {
            (memo.heads, memo.decisions) = (heads.to_vec(), BTreeMap::new());
        }
        memo
    }

    /// A proven refusal removes an earlier result even if the evaluation failed afterwards.
    fn save(&self, fingerprints: &[Hash], decisions: &[Decision], head: Option<&Head>) -> io::Result<()> {
        let Some(results) = &self.results else { return Ok(()) };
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

/// Covers everything about an artifact that a decision depends on.
fn fingerprint(artifact: &Artifact) -> Hash {
    let Artifact { kind, sha256: digest, aliases, manifests, metadata, .. } = artifact;
    sha256(&[format!("{kind:?} {digest} {aliases:?} {manifests:?} {metadata:?}").as_bytes()])
}

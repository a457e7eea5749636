//! Evaluates a policy against the newest proven state of a ledger, and decides what happens when that is impossible.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use futures::FutureExt as _;
use futures::future::OptionFuture;
use quorate_client::{CertifiedCheckpoint, Checkpoint, CheckpointOptions, Client, Hash, Ledger, ReadOptions};
use quorate_core::hash::sha256;
use quorate_notary::{Artifact, Artifacts};
use tokio::time::Instant;

use crate::clock::now;
use crate::decision::{Decision, Refusal, Rule};
use crate::error::Error;
use crate::evaluation::Evaluation;
use crate::policy::GatePolicy;
use crate::results::Results;

/// Any key will do: a linearizable read returns the newest checkpoint, whereas asking for one can reach a lagging replica.
const PROBE: &str = "gate";
/// Nodes sign a checkpoint again on request once their signatures are this old.
const RESIGN_AFTER: Duration = Duration::from_secs(11);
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

/// The newest checkpoint of a ledger, and when a quorum last signed it.
struct Head {
    checkpoint: Arc<CertifiedCheckpoint>,
    proven_at: SystemTime,
}

impl Gate {
    /// `default_ledger` applies if the policy names none. Without a `directory` for results, none is reused during an outage.
    pub fn new(client: &Client, policy: GatePolicy, default_ledger: &str, directory: Option<&Path>) -> Self {
        let ledger = client.ledger(policy.ledger().unwrap_or(default_ledger));
        let scope = sha256(&[format!("{}\n{}\n{policy:?}", client.cluster(), ledger.name()).as_bytes()]);
        let results =
            directory.map(|it| Results { directory: it.join(scope.to_string()), max_age: policy.max_age });
        let log = policy.needs_log().then(|| client.ledger(&policy.log));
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
        let (head, failure) = match self.evaluate(&all, &fingerprints, &mut decisions).await {
            Ok(head) => (Some(head), None),
            Err(error) => (None, Some(error)),
        };
        let unsaved = self.save(&fingerprints, &decisions, head.as_ref()).err();
        if let Some(error) = &failure {
            for (decision, fingerprint) in decisions.iter_mut().zip(fingerprints) {
                decision.is_reused = error.rule() == Rule::Unavailable
                    && decision.refusals.is_empty()
                    && self.results.as_ref().is_some_and(|it| it.is_allowed(fingerprint, now()));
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

    async fn evaluate(
        &self,
        artifacts: &[Artifact],
        fingerprints: &[Hash],
        decisions: &mut [Decision],
    ) -> Result<Head, Error> {
        // The client refuses any later response that is older than these, so a node cannot hide a write before them.
        let log = OptionFuture::from(self.log.as_ref().map(|it| self.head(it))).map(Option::transpose);
        let (mut head, log) = futures::try_join!(self.head(&self.ledger), log)?;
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
        let evaluation = Evaluation { policy: &self.policy, ledger: &self.ledger, log: self.log.as_ref() };
        let result = evaluation.run(&new, &mut decided).await;
        for (position, mut decision) in missing.iter().zip(decided) {
            decision.refusals.sort_by_key(|refusal| (Reverse(refusal.outcome), refusal.rule));
            decisions[*position] = decision;
        }
        result?;
        // Concurrent responses are proven consistent with each other only now.
        self.client.flush().await?;
        let decided = missing.iter().map(|position| (key(*position), decisions[*position].clone()));
        self.memo(&heads).decisions.extend(decided);
        Ok(head)
    }

    async fn head(&self, ledger: &Ledger) -> Result<Head, Error> {
        let read = ledger.get(PROBE, ReadOptions::new().linearizable()).await?;
        let head = match read.checkpoint.map(Head::new).filter(|head| head.age() < RESIGN_AFTER) {
            Some(head) => head,
            None => Head::new(ledger.checkpoint(CheckpointOptions::latest()).await?),
        };
        match head.age() {
            age if age > self.policy.max_age => Err(Error::Stale { ledger: ledger.name().to_owned(), age }),
            _ => Ok(head),
        }
    }

    /// The memo for these checkpoints. It is emptied if it belongs to others, or is too old.
    fn memo(&self, heads: &[Checkpoint]) -> MutexGuard<'_, Memo> {
        let mut memo = self.memo.lock().unwrap_or_else(PoisonError::into_inner);
        if memo.since.is_none_or(|since| since.elapsed() >= MEMO_LIFETIME) {
            *memo = Memo { since: Some(Instant::now()), ..Memo::default() };
            self.results.iter().for_each(|results| results.prune(now()));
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

impl Head {
    /// A trust policy that requires no cosignature proves no time, and then only the time of the response is known.
    fn new(checkpoint: Arc<CertifiedCheckpoint>) -> Self {
        let signed = checkpoint.kth_newest_time().map(Duration::from_secs);
        let signed = signed.and_then(|since| SystemTime::UNIX_EPOCH.checked_add(since));
        Self { proven_at: signed.into_iter().fold(now(), SystemTime::min), checkpoint }
    }

    fn age(&self) -> Duration {
        now().duration_since(self.proven_at).unwrap_or_default()
    }
}

/// Covers everything about an artifact that a decision depends on.
fn fingerprint(artifact: &Artifact) -> Hash {
    let Artifact { kind, sha256: digest, aliases, manifests, metadata, .. } = artifact;
    sha256(&[format!("{kind:?} {digest} {aliases:?} {manifests:?} {metadata:?}").as_bytes()])
}

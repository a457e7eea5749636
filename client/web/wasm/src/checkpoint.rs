//! Which checkpoint a read asks for, and whether the one in the answer is accepted.

use std::sync::Arc;

use quorate_core::agreement::{Advance, advance};
use quorate_core::hash::Hash;
use quorate_core::name::{LedgerName, Origin};
use quorate_core::note::{NoteSignature, SignedNote};
use quorate_core::policy::{CertifiedCheckpoint, MAX_CLOCK_SKEW_S, Policy, PolicyError, Witness};
use quorate_proto::convert::CheckpointParts;
use quorate_proto::v1;
use quorate_verifier::{AnswerCheckpoint, Distrust, cluster_of};

use crate::exchange::{Exchange, Outcome, Question, Stop};

/// How many notes are requested to replace one that needs a convicted node.
const MAX_REPLACEMENTS: usize = 10;

/// What the checkpoint of an answer has to meet.
pub(crate) struct Requirement<'a> {
    exchange: &'a Exchange,
    question: &'a Question,
    pub(crate) policy: Policy,
    pub(crate) origin: Origin,
    trusted: Option<SignedNote>,
}

impl<'a> Requirement<'a> {
    pub(crate) fn of(exchange: &'a Exchange) -> Outcome<Self> {
        let question = &exchange.question;
        let policy = question.policy()?;
        let ledger = LedgerName::new(&question.ledger).map_err(Stop::input)?;
        let origin = cluster_of(&policy).map_err(Stop::cluster_policy)?.ledger(&ledger);
        let trusted = Some(question.trusted.as_str()).filter(|note| !note.is_empty()).map(SignedNote::parse);
        let damaged = |error| {
            Stop::input(format!("the stored checkpoint is damaged ({error}): clear this site's data"))
        };
        Ok(Self { exchange, question, policy, origin, trusted: trusted.transpose().map_err(damaged)? })
    }

    fn is_replica(&self, key_name: &str) -> bool {
        self.origin.cluster().node_of(key_name).is_some()
    }

    pub(crate) fn options(&self) -> Option<v1::ReadOptions> {
        let is_outside = |witness: &Witness| !self.is_replica(witness.key().name());
        let outside = self.policy.counted_witnesses().filter(|witness| is_outside(witness));
        Some(v1::ReadOptions {
            prove: true,
            trusted_size: self.trusted.as_ref().map_or(0, |note| note.checkpoint().size.get()),
            min_cosigners: u32::try_from(self.policy.threshold()).unwrap_or(u32::MAX),
            witnesses: outside.map(|witness| u32::from_be_bytes(*witness.key().id().as_bytes())).collect(),
            min_witnesses: u32::try_from(self.policy.least_of(is_outside)).unwrap_or(u32::MAX),
            ..v1::ReadOptions::default()
        })
    }

    /// Reads a checkpoint of this ledger. Its signatures are not verified yet.
    pub(crate) fn parse(&self, wire: Option<v1::CheckpointProof>) -> Outcome<(SignedNote, CheckpointParts)> {
        let parts = CheckpointParts::try_from(wire.ok_or(Distrust::Missing { part: "the checkpoint" })?)?;
        let note = SignedNote::parse(&parts.note).map_err(PolicyError::from)?;
        let (wanted, got) =
            (&self.origin, Origin::parse(&note.checkpoint().origin).map_err(Stop::unverified)?);
        if got.cluster() != wanted.cluster() {
            let (wanted, got) = (wanted.cluster().to_string(), got.cluster().to_string());
            return Err(Distrust::OtherCluster { wanted, got }.into());
        }
        if got != *wanted {
            return Err(Distrust::OtherLedger { wanted: wanted.to_string(), got: got.to_string() }.into());
        }
        Ok((note, parts))
    }

    /// Accepts a checkpoint that satisfies the policy and is consistent with the trusted one: enough for what never changes.
    pub(crate) fn accept(&self, wire: Option<v1::CheckpointProof>) -> Outcome<(AnswerCheckpoint, Advance)> {
        let (note, parts) = self.parse(wire)?;
        let certified = self.certify(note, &parts.consistency)?;
        let certified =
            Arc::new(self.policy.discount_future_times(&certified, self.question.now).unwrap_or(certified));
        let step = match &self.trusted {
            Some(trusted) => advance(trusted, &certified, &parts.consistency, self.policy.keys())?,
            None => Advance::Forward,
        };
        Ok((AnswerCheckpoint::new(certified, parts.commit), step))
    }

    /// The same for an answer about the present, which must not be old.
    pub(crate) fn accept_present(&self, wire: Option<v1::CheckpointProof>) -> Outcome<AnswerCheckpoint> {
        let (accepted, step) = self.accept(wire)?;
        if let (Advance::Stale, Some(trusted)) = (step, &self.trusted) {
            let (trusted, got) = (trusted.checkpoint().size, accepted.certified.checkpoint().size);
            return Err(Distrust::OlderThanTrusted { trusted, got }.into());
        }
        let age = self.signed_at(&accepted.certified).map(|time| self.question.now.saturating_sub(time));
        if age.is_none() && accepted.certified.kth_newest_time().is_some() {
            return Err(Distrust::FUTURE_DATED.into());
        }
        match age.filter(|age| *age > self.question.max_age) {
            Some(age_secs) => {
                Err(Distrust::NotFresh { age_secs, allowed_secs: self.question.max_age }.into())
            }
            None => Ok(accepted),
        }
    }

    /// Checks a note against the policy, without counting convicted nodes.
    fn certify(&self, note: SignedNote, consistency: &[Hash]) -> Outcome<CertifiedCheckpoint> {
        let unmet = match self.policy.certify(self.without_convicted(&note)) {
            Ok(certified) => return Ok(certified),
            Err(error) => error,
        };
        let Ok(with_convicted) = self.policy.certify(note) else { return Err(unmet.into()) };
        // A fork remains a fork after one of its signers is convicted, because this client may be on the wrong side of it.
        if let Some(trusted) = &self.trusted {
            advance(trusted, &with_convicted, consistency, self.policy.keys())?;
        }
        self.replacement(&with_convicted)?.ok_or_else(|| {
            let signers = with_convicted.cosigners().map(|(key, _)| key.name());
            let convicted: Vec<_> = signers.filter(|name| self.is_convicted(name)).collect();
            Stop::unverified(format!("{unmet}; convicted, and not counted: {}", convicted.join(", ")))
        })
    }

    /// Asks for a note of the same checkpoint that needs no convicted node. A replica responds with the first signatures that
    /// suffice, so the others usually arrive a moment later.
    fn replacement(&self, wanted: &CertifiedCheckpoint) -> Outcome<Option<CertifiedCheckpoint>> {
        let options = self.options().unwrap_or_default();
        let request = v1::GetCheckpointRequest {
            ledger: self.question.ledger.clone(),
            size: wanted.checkpoint().size.get(),
            min_cosigners: options.min_cosigners,
            witnesses: options.witnesses,
            min_witnesses: options.min_witnesses,
            ..Default::default()
        };
        for _ in 0..MAX_REPLACEMENTS {
            let offered = match self.exchange.call::<v1::GetCheckpointResponse>("GetCheckpoint", &request) {
                Err(need @ Stop::Need { .. }) => return Err(need),
                // It may come from another replica, so a bad response is not held against the one that is being read.
                response => response.and_then(|response| self.parse(response.checkpoint)).ok(),
            };
            let certified =
                offered.and_then(|(note, _)| self.policy.certify(self.without_convicted(&note)).ok());
            if certified.as_ref().is_some_and(|certified| certified.checkpoint() == wanted.checkpoint()) {
                return Ok(certified);
            }
        }
        Ok(None)
    }

    fn is_convicted(&self, key_name: &str) -> bool {
        let node = self.origin.cluster().node_of(key_name);
        node.is_some_and(|node| self.question.convicted.contains(&node.into()))
    }

    pub(crate) fn without_convicted(&self, note: &SignedNote) -> SignedNote {
        let counts = |line: &NoteSignature| !self.is_convicted(line.name());
        if note.signatures().iter().all(counts) {
            return note.clone();
        }
        let mut stripped = SignedNote::new(note.checkpoint().clone());
        note.signatures().iter().filter(|line| counts(line)).for_each(|line| stripped.add(line.clone()));
        stripped
    }

    /// Since when as many replicas have signed as the policy needs. Outside witnesses do not sign again while a ledger stands
    /// still, so their times count only if it needs no replica. Future-dated cosignatures never count.
    fn signed_at(&self, certified: &CertifiedCheckpoint) -> Option<u64> {
        let latest = self.question.now.saturating_add(self.question.max_age.max(MAX_CLOCK_SKEW_S));
        let quorum_time = self.policy.quorum_time_until(certified, latest);
        let needed = self.policy.least_of(|witness| self.is_replica(witness.key().name()));
        if needed == 0 {
            return quorum_time;
        }
        let times = || {
            certified
                .cosigners()
                .filter(|(key, time)| self.is_replica(key.name()) && *time <= latest)
                .map(|(_, time)| time)
        };
        let is_met = |since: &u64| times().filter(|time| time >= since).count() >= needed;
        times().filter(is_met).max().or(quorum_time)
    }
}

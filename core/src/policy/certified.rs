//! Checkpoints that a policy accepts.

use std::cmp::Reverse;

use super::error::PolicyError;
use super::rules::{Member, OtherSigner, Policy};
use crate::checkpoint::Checkpoint;
use crate::key::{KeyError, OtherKey, VerifierKey};
use crate::name::{ClusterOrigin, LedgerName};
use crate::note::{NoteError, OpenedNote, SignedNote, Signer};

/// A cosignature is *future-dated* if its time is more than this many seconds ahead of the verifier's clock. It then counts
/// for certification, but not for freshness or expiry.
pub const MAX_CLOCK_SKEW_S: u64 = 300;

/// Why a certified checkpoint is not proven to be recent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stale {
    /// No quorum dates it: the policy requires no cosignature, or too many of them are in the future.
    Undated,
    /// A quorum dates it, but too long ago.
    TooOld {
        /// The time of the quorum, in seconds since the Unix epoch.
        signed: u64,
        /// The seconds since then.
        age_secs: u64,
        /// The greatest age that would have been accepted.
        allowed_secs: u64,
    },
}

/// A checkpoint that is signed by its log and cosigned by a quorum of the policy it was opened with.
///
/// ```compile_fail,E0451
/// use quorate_core::{note::OpenedNote, policy::CertifiedCheckpoint};
/// // Only `Policy::open` and `Policy::certify` make one.
/// fn forge(opened: OpenedNote) -> CertifiedCheckpoint {
///     CertifiedCheckpoint { opened, others: Vec::new(), quorum_time: None, effective_time: None }
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertifiedCheckpoint {
    opened: OpenedNote,
    others: Vec<(OtherKey, u64)>,
    quorum_time: Option<u64>,
    effective_time: Option<u64>,
}

impl CertifiedCheckpoint {
    /// The checkpoint.
    #[must_use]
    pub const fn checkpoint(&self) -> &Checkpoint {
        self.opened.checkpoint()
    }

    /// The note with everything in it; prints as the text that was opened.
    #[must_use]
    pub const fn note(&self) -> &SignedNote {
        self.opened.note()
    }

    /// The note with its verified signers.
    #[must_use]
    pub const fn opened(&self) -> &OpenedNote {
        &self.opened
    }

    /// The keys of the policy that signed, the log's among them.
    #[must_use]
    pub fn signers(&self) -> &[Signer] {
        self.opened.signers()
    }

    /// The cosigners of the policy with Ed25519 keys that signed, and when, in seconds since the Unix epoch.
    pub fn cosigners(&self) -> impl Iterator<Item = (&VerifierKey, u64)> {
        self.opened.cosigners()
    }

    /// The same for those whose keys have another signature type.
    pub fn other_cosigners(&self) -> impl Iterator<Item = (&OtherKey, u64)> {
        self.others.iter().map(|(key, time)| (key, *time))
    }

    /// The k-th newest cosignature time, in seconds since the Unix epoch: the latest time since which a whole
    /// quorum has cosigned. To make it seem later, as many cosigners must lie as would meet the policy without
    /// any honest one. `None` if the policy asks for no cosignature.
    #[must_use]
    pub const fn kth_newest_time(&self) -> Option<u64> {
        self.quorum_time
    }

    /// The time by which values expire: [`Self::kth_newest_time`], unless [`Policy::discount_future_times`] has lowered it.
    #[must_use]
    pub const fn effective_time(&self) -> Option<u64> {
        self.effective_time
    }

    fn is_signed_after(&self, latest: u64) -> bool {
        self.cosigners().any(|(_, time)| time > latest)
            || self.other_cosigners().any(|(_, time)| time > latest)
    }
}

impl Policy {
    /// Reads the text of a note and checks it against the policy.
    ///
    /// # Errors
    /// [`PolicyError`] says which check failed, and what is missing.
    pub fn open(&self, note: &str) -> Result<CertifiedCheckpoint, PolicyError> {
        self.certify(SignedNote::parse(note)?)
    }

    /// The same for a note that was read before.
    ///
    /// # Errors
    /// [`PolicyError`].
    pub fn certify(&self, note: SignedNote) -> Result<CertifiedCheckpoint, PolicyError> {
        let origin = note.checkpoint().origin.clone();
        self.check_origin(&origin)?;
        // A backup has a note and a log for each ledger, so searching all keys for each note would take quadratic time.
        let positions = note.signatures().iter().filter_map(|line| self.position_of(line.name(), line.id()));
        let named: Vec<_> = positions.filter_map(|position| self.keys.get(position)).cloned().collect();
        let opened = note.open(&named)?;
        let is_log = |key: &VerifierKey| {
            key.name() == origin
                && self.position_of(&origin, key.id()).is_some_and(|position| position < self.logs.len())
        };
        if !opened.signers().iter().any(|signer| is_log(signer.key())) {
            return Err(PolicyError::NotSignedByLog { origin });
        }
        self.require_quorum(opened)
    }

    /// Checks a note of a cluster's `_system`. If the policy does not list that log, only the cosignatures are checked, which gives
    /// up little because every replica holds the log keys.
    ///
    /// # Errors
    /// [`PolicyError`].
    pub fn certify_system(
        &self,
        cluster: &ClusterOrigin,
        note: SignedNote,
    ) -> Result<CertifiedCheckpoint, PolicyError> {
        let system = cluster.ledger(&LedgerName::system());
        let origin = &note.checkpoint().origin;
        if origin != system.as_str() {
            return Err(PolicyError::UnknownOrigin { origin: origin.clone(), logs: system.to_string() });
        }
        match self.log(system.as_str()) {
            Some(_) => self.certify(note),
            None => self.require_quorum(note.open(&self.keys)?),
        }
    }

    fn require_quorum(&self, opened: OpenedNote) -> Result<CertifiedCheckpoint, PolicyError> {
        let other_times = self.other_times(opened.note())?;
        let quorum_time = self.quorum_time(&opened, &other_times, u64::MAX)?;
        let others = self.other_witnesses.iter().zip(other_times);
        let others = others.filter_map(|(witness, time)| Some((witness.key.clone(), time?))).collect();
        Ok(CertifiedCheckpoint { opened, others, quorum_time, effective_time: quorum_time })
    }

    /// The k-th newest time among the cosignatures that are dated no later than `latest`, for a checkpoint that this policy
    /// certified. `None` if those are not a quorum, or if the policy requires no cosignature.
    #[must_use]
    pub fn quorum_time_until(&self, certified: &CertifiedCheckpoint, latest: u64) -> Option<u64> {
        if !certified.is_signed_after(latest) {
            return certified.quorum_time;
        }
        let time_of = |witness: &OtherSigner| {
            certified.other_cosigners().find_map(|(key, time)| (*key == witness.key).then_some(time))
        };
        let others: Vec<_> = self.other_witnesses.iter().map(time_of).collect();
        self.quorum_time(&certified.opened, &others, latest).ok().flatten()
    }

    /// Checks that a quorum has cosigned a checkpoint at most `limit_secs` before `now`, which is the verifier's clock in seconds since
    /// the Unix epoch. Future-dated cosignatures do not count.
    pub fn check_age(&self, certified: &CertifiedCheckpoint, now: u64, limit_secs: u64) -> Result<(), Stale> {
        // A longer limit is how users allow for a wrong clock, which may be wrong in either direction.
        let latest = now.saturating_add(limit_secs.max(MAX_CLOCK_SKEW_S));
        let signed = self.quorum_time_until(certified, latest).ok_or(Stale::Undated)?;
        let age_secs = now.saturating_sub(signed);
        // Cosignatures carry whole seconds: one made within this second may look a second old.
        let allowed_secs = limit_secs.saturating_add(1);
        if age_secs > allowed_secs {
            return Err(Stale::TooOld { signed, age_secs, allowed_secs });
        }
        Ok(())
    }

    /// Returns a copy of a checkpoint in which future-dated cosignatures cannot make values expire, or `None` if it needs no
    /// change. `now` is the verifier's clock, in seconds since the Unix epoch.
    #[must_use]
    pub fn discount_future_times(
        &self,
        certified: &CertifiedCheckpoint,
        now: u64,
    ) -> Option<CertifiedCheckpoint> {
        let signed = certified.quorum_time?;
        // If no quorum remains, the verifier's clock may be the wrong one. What has expired even by that clock stays expired.
        let time = self
            .quorum_time_until(certified, now.saturating_add(MAX_CLOCK_SKEW_S))
            .unwrap_or(signed.min(now));
        (time != signed).then(|| CertifiedCheckpoint { effective_time: Some(time), ..certified.clone() })
    }

    fn check_origin(&self, origin: &str) -> Result<(), PolicyError> {
        if self.logs.is_empty() {
            return Err(PolicyError::NoLog);
        }
        if self.log(origin).is_none() {
            let logs: Vec<&str> = self.logs.iter().map(|log| log.key.name()).collect();
            return Err(PolicyError::UnknownOrigin { origin: origin.to_owned(), logs: logs.join(", ") });
        }
        Ok(())
    }

    /// When the quorum was met, counting cosignatures from `latest` backwards.
    fn quorum_time(
        &self,
        opened: &OpenedNote,
        others: &[Option<u64>],
        latest: u64,
    ) -> Result<Option<u64>, PolicyError> {
        let time_of = |member: Member| match member {
            Member::Witness(index) => {
                let witness = self.witnesses.get(index)?;
                let mut cosigners = opened.cosigners();
                cosigners.find_map(|(key, time)| (*key == witness.key).then_some(time))
            }
            Member::Other(index) => others.get(index).copied().flatten(),
            Member::Group(_) => None,
        };
        if self.is_met_by(|_| false) {
            return Ok(None);
        }
        let times = opened.cosigners().map(|(_, time)| time);
        let mut times: Vec<u64> = times.chain(others.iter().copied().flatten()).collect();
        times.sort_unstable_by_key(|time| Reverse(*time));
        let met_since = |since: u64| {
            self.is_met_by(|witness| time_of(witness).is_some_and(|time| (since..=latest).contains(&time)))
        };
        if let Some(time) = times.into_iter().find(|since| met_since(*since)) {
            return Ok(Some(time));
        }
        let counted = self.counted();
        let missing = counted.iter().filter(|witness| time_of(**witness).is_none());
        let missing: Vec<String> = missing.map(|witness| self.describe(*witness)).collect();
        Err(PolicyError::NotMet {
            have: counted.len().saturating_sub(missing.len()),
            need: self.threshold(),
            missing,
        })
    }

    fn describe(&self, witness: Member) -> String {
        let name = match witness {
            Member::Witness(index) => self.witnesses.get(index).map(|witness| witness.name.to_string()),
            Member::Other(index) => self.other_witnesses.get(index).map(OtherSigner::described),
            Member::Group(_) => None,
        };
        name.unwrap_or_default()
    }

    /// When each of [`Policy::other_witnesses`] cosigned a note, in seconds; the newest time if it did so more than once.
    fn other_times(&self, note: &SignedNote) -> Result<Vec<Option<u64>>, PolicyError> {
        let time_of = |key: &OtherKey| {
            let lines = note.signatures().iter().filter(|line| key.is_named_by(line));
            let mut times = lines.map(|line| key.verify(line, note.checkpoint()));
            times.try_fold(None, |newest, time| Ok::<_, KeyError>(newest.max(time?)))
        };
        let times = self.other_witnesses.iter().map(|witness| time_of(&witness.key));
        times.collect::<Result<_, _>>().map_err(|error| PolicyError::Note(NoteError::Signature(error)))
    }
}

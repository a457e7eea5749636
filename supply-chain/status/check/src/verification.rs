//! The customer's check.

use core::time::Duration;
use std::fmt;

use quorate_core::hash::{Hash, sha256};
use quorate_core::policy::{MAX_CLOCK_SKEW_S, Policy};
use quorate_core::position::Micros;
use quorate_core::receipt::{Receipt, ReceiptError, VerifiedReceipt};

use crate::document::{Document, Entry, NodeChange, Signed, State};
use crate::file::StatusFile;
use crate::refusal::Refusal;
use crate::trust::Trust;

/// The latest status of a [series](Trust::series) that a customer has seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seen {
    /// Its time of issue.
    pub issued: Micros,
    /// The SHA-256 of its signed text.
    pub sha256: Hash,
}

impl Seen {
    /// Reads what [`Display`](fmt::Display) writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (issued, sha256) = text.trim_end().split_once(' ')?;
        Some(Self { issued: Micros::new(issued.parse().ok()?), sha256: Hash::from_hex(sha256).ok()? })
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.issued.get(), self.sha256)
    }
}

/// What a status is compared with to decide whether it is current.
#[derive(Debug, Clone, Copy)]
pub struct Freshness {
    /// The customer's clock.
    pub now: Micros,
    /// The greatest age, if the customer demands less than the expiry allows.
    pub max_age: Option<Duration>,
    /// Without it, a server can replay any status that has not expired.
    pub seen: Option<Seen>,
}

/// A status that is genuine and current.
#[derive(Debug)]
pub struct Verified {
    document: Document,
    expires: Micros,
}

/// What a status says about one artifact.
#[derive(Debug, Clone, Copy)]
pub struct Answer<'a> {
    /// Only [`State::Published`] allows its use.
    pub status: State,
    /// The release that decides this, unless the artifact is unknown.
    pub entry: Option<&'a Entry>,
}

/// Verifies a status file. The caller must keep [`Verified::seen`], whatever the answers are.
pub fn verify(trust: &Trust, file: &[u8], freshness: Freshness) -> Result<Verified, Refusal> {
    let Freshness { now, max_age, seen } = freshness;
    let file = StatusFile::parse(file)?;
    let document: Document = certified(trust, &follow(trust, &file.changes)?, &file.status)?;
    let longest = trust.max_lifetime_secs.saturating_mul(Micros::PER_SECOND);
    let expires = Micros::new(document.expires.min(document.issued.saturating_add(longest)));
    let verified = Verified { document, expires };

    let this = verified.seen();
    let between = |from: Micros, to: Micros| Duration::from_micros(to.since(from).unwrap_or(0));
    let (age, lead) = (between(this.issued, now), between(now, this.issued));
    if lead.as_secs() > MAX_CLOCK_SKEW_S {
        return Err(Refusal::Future(lead.as_secs()));
    }
    if now >= expires {
        return Err(Refusal::Expired(between(expires, now).as_secs()));
    }
    if max_age.is_some_and(|limit| age > limit) {
        return Err(Refusal::TooOld(age.as_secs()));
    }
    if seen.is_some_and(|seen| seen.issued >= this.issued && seen != this) {
        return Err(Refusal::Superseded);
    }
    Ok(verified)
}

/// The policy after these changes of nodes. Each needs the publisher and a quorum of the nodes before it, as a status does.
pub fn follow(trust: &Trust, changes: &[Receipt]) -> Result<Policy, Refusal> {
    changes.iter().try_fold(trust.policy.clone(), |policy, receipt| {
        let change: NodeChange = certified(trust, &policy, receipt)?;
        let next = Policy::parse(&change.policy).ok();
        next.filter(|next| next.logs() == policy.logs() && next.threshold() > 0)
            .ok_or_else(|| Refusal::Malformed("a change of nodes has an invalid policy".to_owned()))
    })
}

/// The value that a receipt proves to be committed, if the publisher has signed it. The policy lists only the status ledger.
pub fn certified<T: Signed>(trust: &Trust, policy: &Policy, receipt: &Receipt) -> Result<T, Refusal> {
    let verified = receipt.verify(policy).map_err(|error| match error {
        ReceiptError::Policy(error) => Refusal::NotCertified(error.to_string()),
        error => Refusal::Malformed(error.to_string()),
    })?;
    let VerifiedReceipt::Transaction(receipt) = verified else {
        return Err(Refusal::Malformed("it is not the receipt of a transaction".to_owned()));
    };
    let operation = receipt.transaction().operation_on(T::key(&trust.product).as_ref());
    let operation = operation.ok_or_else(|| Refusal::OtherProduct(trust.product.clone()))?;
    let contents =
        operation.contents().ok_or_else(|| Refusal::Malformed("its value is left out".to_owned()))?;
    T::open(&contents.value, &trust.publisher, &trust.product)
}

impl Verified {
    /// What the publisher signed.
    pub const fn document(&self) -> &Document {
        &self.document
    }

    /// Its expiry, or the end of the longest lifetime that the trust file allows.
    pub const fn expires(&self) -> Micros {
        self.expires
    }

    /// What to remember of it.
    pub fn seen(&self) -> Seen {
        Seen { issued: Micros::new(self.document.issued), sha256: sha256(&[self.document.text().as_bytes()]) }
    }

    /// What it says about the artifact with this SHA-256. With `release`, only that release can make it published. A withdrawal of
    /// any release that lists the artifact prevails.
    pub fn answer(&self, digest: &Hash, release: Option<&str>) -> Answer<'_> {
        let digest = digest.to_string();
        let newest_first = self.document.releases.iter().rev().filter(|it| it.digests.contains(&digest));
        let is_wanted = |entry: &&Entry| release.is_none_or(|release| entry.release == release);
        let having = |status| newest_first.clone().filter(move |entry| entry.status == status);
        let entry = having(State::Withdrawn)
            .find(is_wanted)
            .or_else(|| having(State::Withdrawn).next())
            .or_else(|| having(State::Published).find(is_wanted));
        Answer { status: entry.map_or(State::Unknown, |entry| entry.status), entry }
    }
}

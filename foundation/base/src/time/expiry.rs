//! When to warn that a credential expires. Nodes, clients, the gateway and `quorate doctor` share these rules.
//!
//! A credential is *due* in the last quarter of its lifetime, and at most 30 days before its end. Tools that renew certificates
//! do so after half or two thirds of the lifetime, so their certificates are never due.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use quorate_core::position::Micros;

const DAY_US: u64 = 24 * 60 * 60 * Micros::PER_SECOND;
const LONGEST_NOTICE_US: u64 = 30 * DAY_US;

/// The period in which a credential is accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// When it was issued or registered.
    pub from: Micros,
    /// When it expires.
    pub until: Micros,
}

impl Validity {
    /// A period whose start is unknown. It is due whenever one with the same end could be.
    #[must_use]
    pub const fn ending_at(until: Micros) -> Self {
        Self { from: Micros::new(0), until }
    }

    /// Whether the credential should be replaced now. This stays true after it has expired.
    #[must_use]
    pub fn is_due(self, now: Micros) -> bool {
        let notice = LONGEST_NOTICE_US.min(self.lifetime_us() / 4);
        self.until.get().saturating_sub(now.get()) <= notice
    }

    /// Whether it was issued for at most a day, and so is meant to expire.
    #[must_use]
    pub const fn is_short_lived(self) -> bool {
        self.lifetime_us() <= DAY_US
    }

    const fn lifetime_us(self) -> u64 {
        self.until.get().saturating_sub(self.from.get())
    }
}

/// Whether less than a day has passed since `time`.
#[must_use]
pub const fn is_within_a_day(time: Micros, now: Micros) -> bool {
    now.get().saturating_sub(time.get()) < DAY_US
}

/// The latest expiry among the credentials of each owner, such as a principal or the subject of a certificate.
#[derive(Debug)]
pub struct Successors<Owner>(BTreeMap<Owner, u64>);

impl<Owner: Ord> Successors<Owner> {
    /// Takes the owner and the expiry time of each credential. As in the records of keys, 0 means that it never expires.
    pub fn among(credentials: impl IntoIterator<Item = (Owner, u64)>) -> Self {
        let mut latest = BTreeMap::new();
        for (owner, expires_at) in credentials {
            let end = if expires_at == 0 { u64::MAX } else { expires_at };
            let known: &mut u64 = latest.entry(owner).or_default();
            *known = end.max(*known);
        }
        Self(latest)
    }

    /// Whether the owner has a credential that is valid for longer than `until`.
    pub fn replace(&self, owner: &Owner, until: Micros) -> bool {
        self.0.get(owner).is_some_and(|latest| *latest > until.get())
    }
}

/// Limits the warnings about each subject to one a day.
#[derive(Debug)]
pub struct Reminders<Subject>(Mutex<BTreeMap<Subject, Micros>>);

impl<Subject> Default for Reminders<Subject> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Subject: Ord> Reminders<Subject> {
    /// Returns whether to warn now, and if so, records that as done.
    pub fn take(&self, subject: Subject, now: Micros) -> bool {
        let mut sent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if sent.get(&subject).is_some_and(|time| is_within_a_day(*time, now)) {
            return false;
        }
        sent.retain(|_, time| is_within_a_day(*time, now));
        sent.insert(subject, now);
        true
    }
}

/// A kind of credential on which a client's connection depends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum CredentialKind {
    /// An API key, a signing key, or the registered key of a certificate.
    Key,
    /// An operator certificate or one that an issuer's CA vouches for, including its intermediate certificates.
    Certificate,
    /// The root or an intermediate CA of the nodes' certificates.
    Authority,
}

impl CredentialKind {
    /// Every kind.
    pub const ALL: &[Self] = &[Self::Key, Self::Certificate, Self::Authority];

    /// The gRPC response header that a node sets while the credential is due. Its value is the expiry time, in microseconds since
    /// the Unix epoch.
    #[must_use]
    pub const fn header(self) -> &'static str {
        match self {
            Self::Key => "quorate-key-expires-at",
            Self::Certificate => "quorate-certificate-expires-at",
            Self::Authority => "quorate-authority-expires-at",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn day(number: u64) -> Micros {
        Micros::new(number * DAY_US)
    }

    #[test]
    fn a_credential_is_due_in_its_last_quarter_and_at_most_for_thirty_days() {
        let short = Validity { from: day(100), until: day(108) };
        assert_eq!([105, 106, 200].map(|now| short.is_due(day(now))), [false, true, true]);
        let long = Validity { from: day(100), until: day(900) };
        assert_eq!([869, 870].map(|now| long.is_due(day(now))), [false, true]);
        assert!(!short.is_short_lived());
        assert!(Validity { from: day(100), until: day(101) }.is_short_lived());
    }

    #[test]
    fn only_a_later_credential_of_the_same_owner_is_a_successor() {
        let successors = Successors::among([("a", day(9).get()), ("a", day(5).get()), ("b", 0)]);
        assert!(successors.replace(&"a", day(5)));
        assert!(!successors.replace(&"a", day(9)));
        assert!(successors.replace(&"b", day(9)));
        assert!(!successors.replace(&"c", day(1)));
    }

    #[test]
    fn each_subject_has_one_reminder_a_day() {
        let reminders = Reminders::default();
        assert!(reminders.take("a", day(1)));
        assert!(reminders.take("b", day(1)));
        assert!(!reminders.take("a", Micros::new(day(2).get() - 1)));
        assert!(reminders.take("a", day(2)));
    }
}

//! Who held which registered key of one cluster when, and with which roles.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use quorate_core::hash::Hash;
use quorate_core::system::access::{CredentialRecord, Grant, OPERATOR};
use quorate_core::system::hardening::{HardeningError, SystemView};

use crate::authored::AuthoredTransaction;
use crate::signing_keys::LEEWAY;

/// The principal for which a key signs.
#[derive(Debug, PartialEq)]
pub(super) struct Holder {
    pub(super) principal: String,
    pub(super) expires_at: u64,
}

impl Holder {
    pub(super) fn operator() -> Self {
        Self { principal: OPERATOR.to_owned(), expires_at: u64::MAX }
    }

    /// Returns `None` if the key is revoked or not registered. Expiry is checked later, at the time of each transaction.
    pub(super) fn registered(view: &SystemView<'_>, key: &Hash) -> Option<Self> {
        let CredentialRecord { principal, expires_at, .. } =
            view.credentials.get(key).filter(|_| !view.is_revoked(key))?;
        Some(Self {
            principal: principal.clone(),
            expires_at: if *expires_at == 0 { u64::MAX } else { *expires_at },
        })
    }

    /// Checks that the key had not expired, and that the transaction is attributed to this principal.
    pub(super) fn check_author(
        &self,
        key: Hash,
        transaction: &AuthoredTransaction<'_>,
    ) -> Result<(), HardeningError> {
        if transaction.time() >= self.expires_at {
            return Err(HardeningError::InvalidKey { key, principal: self.principal.clone() });
        }
        if self.principal != transaction.author {
            return Err(HardeningError::OtherAuthor {
                author: transaction.shown_author(),
                principal: self.principal.clone(),
            });
        }
        Ok(())
    }
}

/// The history of the registered keys and the roles.
#[derive(Debug, Default)]
pub(super) struct Registrations {
    keys: Timeline<Hash, Holder>,
    grants: Timeline<String, Vec<Grant>>,
    /// When each key was first registered or revoked. From then on, replicas ignore its logins.
    known_since: BTreeMap<Hash, u64>,
}

impl Registrations {
    /// Records the state that begins at `time`.
    pub(super) fn update(&mut self, view: &SystemView<'_>, time: u64) {
        for key in view.credentials.keys().chain(view.revocations) {
            self.keys.set(*key, Holder::registered(view, key), time);
            self.known_since.entry(*key).or_insert(time);
        }
        for (name, principal) in view.principals {
            self.grants.set(name.clone(), Some(principal.grants.clone()), time);
        }
    }

    /// The holders of a key in the states near `time`.
    pub(super) fn holders(&self, key: &Hash, time: u64) -> impl Iterator<Item = &Holder> {
        self.keys.near(key, time)
    }

    /// Whether a login of this key could write in a state near `time`.
    pub(super) fn allows_login(&self, key: &Hash, time: u64) -> bool {
        self.known_since.get(key).is_none_or(|since| time <= since.saturating_add(LEEWAY))
    }

    /// Whether the author is `operator`, or had such a grant in a state near the time of the transaction.
    pub(super) fn grants(
        &self,
        transaction: &AuthoredTransaction<'_>,
        allows: impl Fn(&Grant) -> bool,
    ) -> bool {
        transaction.author == OPERATOR
            || self.grants.near(transaction.author.as_str(), transaction.time()).flatten().any(allows)
    }
}

/// A cluster can have many keys and principals, so they are not copied into each of its states.
#[derive(Debug)]
pub(super) struct Timeline<K, V>(BTreeMap<K, Vec<Span<V>>>);

#[derive(Debug)]
struct Span<V> {
    value: V,
    from: u64,
    /// `None` while it is in force.
    until: Option<u64>,
}

impl<K, V> Default for Timeline<K, V> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord, V: PartialEq> Timeline<K, V> {
    /// Records the value that a key has from `time` on.
    pub(super) fn set(&mut self, key: K, value: Option<V>, time: u64) {
        let spans = self.0.entry(key).or_default();
        if let Some(current) = spans.last_mut().filter(|span| span.until.is_none()) {
            if value.as_ref() == Some(&current.value) {
                return;
            }
            current.until = Some(time);
        }
        spans.extend(value.map(|value| Span { value, from: time, until: None }));
    }

    /// The values of a key in the states near `time`.
    pub(super) fn near<Q: Ord + ?Sized>(&self, key: &Q, time: u64) -> impl Iterator<Item = &V>
    where
        K: Borrow<Q>,
    {
        let is_near = move |span: &&Span<V>| {
            span.from <= time.saturating_add(LEEWAY)
                && span.until.is_none_or(|until| time <= until.saturating_add(LEEWAY))
        };
        self.0.get(key).into_iter().flatten().filter(is_near).map(|span| &span.value)
    }
}

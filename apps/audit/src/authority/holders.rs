//! Who held which registered key of one cluster when, and with which roles.

use std::collections::BTreeMap;

use quorate_core::access::{Grant, OPERATOR};
use quorate_core::hardening::{HardeningError, SystemView};
use quorate_core::hash::Hash;
use quorate_core::name::LedgerName;
use quorate_core::position::Micros;
use quorate_core::seal;

use crate::signing_keys::{AuthoredTransaction, LEEWAY};

/// The principal for which a key signs.
#[derive(Debug, PartialEq)]
pub(super) struct Holder {
    pub(super) principal: String,
    pub(super) grants: Vec<Grant>,
    /// 0 if the key never expires.
    expires_at: u64,
}

impl Holder {
    pub(super) fn new(view: &SystemView<'_>, key: &Hash, principal: &str) -> Self {
        let credential = view.credentials.get(key).filter(|_| principal != OPERATOR);
        Self {
            principal: principal.to_owned(),
            grants: view.grants(principal).to_vec(),
            expires_at: credential.map_or(0, |credential| credential.expires_at),
        }
    }

    /// Checks that the key had not expired, and that the transaction is attributed to this principal.
    pub(super) fn check_author(
        &self,
        key: Hash,
        transaction: &AuthoredTransaction<'_>,
    ) -> Result<(), HardeningError> {
        if self.expires_at != 0 && transaction.leaf.time.get() >= self.expires_at {
            return Err(HardeningError::InvalidKey { key, principal: self.principal.clone() });
        }
        if self.principal != transaction.meta.author {
            return Err(HardeningError::OtherAuthor {
                author: transaction.meta.author.escape_debug().to_string(),
                principal: self.principal.clone(),
            });
        }
        Ok(())
    }

    pub(super) fn check_replaces(&self, ledger: &LedgerName, keys: &[&[u8]]) -> Result<(), HardeningError> {
        match keys.iter().find(|key| !seal::may_replace(&self.grants, ledger, key)) {
            Some(key) if self.principal != OPERATOR => Err(HardeningError::NotGranted {
                principal: self.principal.clone(),
                action: format!("changing key \"{}\"", key.escape_ascii()),
            }),
            _ => Ok(()),
        }
    }
}

/// The history of each registered key. A cluster can have many, so they are not copied into each of its states.
#[derive(Debug, Default)]
pub(super) struct RegisteredKeys(BTreeMap<Hash, Vec<Span>>);

#[derive(Debug)]
struct Span {
    holder: Holder,
    from: u64,
    /// `None` while it is in force.
    until: Option<u64>,
}

impl RegisteredKeys {
    /// Records the state that begins at `time`.
    pub(super) fn update(&mut self, view: &SystemView<'_>, time: u64) {
        for key in view.credentials.keys() {
            // Expiry is checked later, at the time of each transaction.
            let principal = view.signer(key, Micros::default()).ok();
            let holder = principal.map(|principal| Holder::new(view, key, principal));
            let spans = self.0.entry(*key).or_default();
            if let Some(current) = spans.last_mut().filter(|span| span.until.is_none()) {
                if holder.as_ref() == Some(&current.holder) {
                    continue;
                }
                current.until = Some(time);
            }
            spans.extend(holder.map(|holder| Span { holder, from: time, until: None }));
        }
    }

    /// The holders of a key in the states near `time`.
    pub(super) fn holders(&self, key: &Hash, time: u64) -> impl Iterator<Item = &Holder> {
        let is_near = move |span: &&Span| {
            span.from <= time.saturating_add(LEEWAY)
                && span.until.is_none_or(|until| time <= until.saturating_add(LEEWAY))
        };
        self.0.get(key).into_iter().flatten().filter(is_near).map(|span| &span.holder)
    }
}

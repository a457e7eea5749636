//! Features: what a block or `_system` can hold that earlier releases do not know.
//!
//! An older replica reads a condition, a write or a field that it does not know as missing. It would reject what the newer ones
//! commit, and its roots would be others. So a request that needs a feature is put into a block only when an earlier one has
//! recorded the feature in `_system` ([`FeaturesRecord`]). A release that does not know the feature stops at that record, before
//! anything that it would misread.
//!
//! The leader writes the record when a feature is needed for the first time, and refuses the request while a node has yet to
//! say that it knows the feature (`node/src/sequencer/features.rs`, `docs/design/consensus.md`).
//!
//! **A new feature** is a new last entry of [`Features::KNOWN`].

use prost::Message as _;
pub use quorate_core::system::features::{FEATURES_KEY, FeaturesRecord, SIGNED_WRITES};
use quorate_core::{
    name::LedgerName,
    system::{
        dropped::DROPPED_PREFIX,
        hardening::{ADMIN_SIGNATURE_KEY, HARDENING_KEY, HardeningRecord},
        restore::RESTORE_KEY,
    },
};

use crate::{
    access,
    block::{Request, Write},
    registry::has_moved_node,
    signatures,
};

/// Something that requests can hold since some release.
#[derive(Debug, Clone, Copy)]
pub struct Feature {
    /// What users know it as, for messages.
    pub name: &'static str,
    /// Whether a request holds anything of it.
    pub is_in: fn(&Request) -> bool,
}

/// Number of the feature `access`: from then on requests are judged by who sends them.
pub const ACCESS: u32 = 1;

/// Number of the feature `single sign-on`: logins of people, long-lived tokens, certificate authorities, issuers that share a URL,
/// and the revocation of operator certificates.
pub const SINGLE_SIGN_ON: u32 = 5;

/// Number of the feature that brings hardening, the role `builder`, [seals](quorate_core::seal), the
/// [acceptance of restores](quorate_core::system::restore), and an issuer's client secret and choice of principal. In a hardened cluster,
/// recording a later feature requires an administrator's signature, because the record stops every node that does not know the feature.
pub const HARDENING: u32 = 7;

/// The features that a release knows. Each has a number, the same in every release: its place in the list, from 1.
#[derive(Debug, Clone, Copy)]
pub struct Features(&'static [Feature]);

impl Features {
    /// Those of this release. None is ever removed, or moved.
    pub const KNOWN: Self = Self::new(&[
        Feature { name: "access", is_in: access::is_in },
        Feature { name: "nodes that move", is_in: has_moved_node },
        Feature { name: "signing keys", is_in: signatures::is_in },
        Feature { name: "signed removal", is_in: |_| false },
        Feature { name: "single sign-on", is_in: access::needs_single_sign_on },
        Feature { name: "dropped ledgers", is_in: drops_a_ledger },
        Feature { name: "hardening and the role builder", is_in: needs_hardening },
        Feature { name: "signed writes", is_in: needs_signed_writes },
    ]);

    /// The features of another release, to see how that one and this one get along.
    #[must_use]
    pub const fn new(features: &'static [Feature]) -> Self {
        Self(features)
    }

    /// Number of the newest feature; 0 if there is none.
    #[must_use]
    pub fn newest(self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    /// Number and name of the newest feature that a request needs; `None` if every release knows all that it holds.
    #[must_use]
    pub fn needed_by(self, request: &Request) -> Option<(u32, &'static str)> {
        let needed = self.0.iter().zip(1..).filter(|(feature, _)| (feature.is_in)(request));
        needed.last().map(|(feature, number)| (number, feature.name))
    }
}

fn drops_a_ledger(request: &Request) -> bool {
    request.ledger == LedgerName::SYSTEM
        && request.writes.iter().any(|write| write.key.starts_with(DROPPED_PREFIX))
}

fn needs_hardening(request: &Request) -> bool {
    let is_new = |key: &[u8]| [HARDENING_KEY, ADMIN_SIGNATURE_KEY, RESTORE_KEY].contains(&key);
    let writes_new_record =
        request.ledger == LedgerName::SYSTEM && request.writes.iter().any(|write| is_new(&write.key));
    writes_new_record || access::grants_builder(request) || access::has_client_options(request)
}

fn needs_signed_writes(request: &Request) -> bool {
    let enables = |write: &Write| {
        let record = write.put.as_ref().filter(|_| write.key == HARDENING_KEY);
        record.is_some_and(|put| HardeningRecord::decode(put.value.clone()).is_ok_and(|it| it.signed_writes))
    };
    request.ledger == LedgerName::SYSTEM && request.writes.iter().any(enables)
}

//! The administrators whose signature lets a client [follow to a weaker set of replicas](crate::system::epochs).
//!
//! A policy file names them in comment lines, so other parsers still read it. The fingerprint does not cover them.

use std::collections::BTreeSet;

use super::rules::Policy;
use crate::hash::Hash;

/// The first word of a comment that names an administrator.
pub(super) const ADMINISTRATOR: &[u8] = b"quorate-administrator";

impl Policy {
    /// The [IDs](crate::system::access::credential_id) of the administrators' keys.
    #[must_use]
    pub const fn administrators(&self) -> &BTreeSet<Hash> {
        &self.administrators
    }

    /// The same policy with exactly these administrators.
    #[must_use]
    pub fn with_administrators(&self, key_ids: impl IntoIterator<Item = Hash>) -> Self {
        Self { administrators: key_ids.into_iter().collect(), ..self.clone() }
    }
}

/// A line with anything but a key ID remains an ordinary comment.
pub(super) fn parse_key_id(digits: &[u8]) -> Option<Hash> {
    let mut id = [0; Hash::LEN];
    hex::decode_to_slice(digits, &mut id).ok()?;
    Some(Hash::new(id))
}

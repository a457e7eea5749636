//! The numbers under which identities are indexed.

use quorate_client::Hash;
use quorate_core::hash::sha256;
use quorate_notary::Identity;
use quorate_notary::rule::Slot;

/// The start of the hash in a ledger key that can bear on an identity. A collision only adds a candidate, which the rule rejects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Term(pub(super) i64);

impl Term {
    pub(crate) fn of_hash(hash: Hash) -> Self {
        let [a, b, c, d, e, f, g, h, ..] = *hash.as_bytes();
        Self(i64::from_be_bytes([a, b, c, d, e, f, g, h]))
    }

    /// The term of a ledger key that ends with a hash.
    pub(crate) fn of_key(key: &str) -> Option<Self> {
        let hex = key.get(key.len().checked_sub(64)?..)?.get(..16)?;
        u64::from_str_radix(hex, 16).ok().map(|number| Self(number.cast_signed()))
    }

    /// Names that differ only in case and punctuation share a term, whatever their ecosystem.
    pub(crate) fn of_name(name: &str) -> Self {
        let letters: Vec<u8> =
            name.bytes().filter(u8::is_ascii_alphanumeric).map(|it| it.to_ascii_lowercase()).collect();
        Self::of_hash(sha256(&[&letters]))
    }

    /// The terms of an identity's record, alias entry and ranges, and those of a digest or commit id in its version.
    pub(crate) fn of(identity: &Identity) -> Vec<Self> {
        let (Slot::Record(entry) | Slot::Digest(entry) | Slot::Name(entry)) = Slot::aliases_of(identity);
        let mut terms = vec![Self::of_hash(entry)];
        if let Identity::Package(package) = identity {
            terms.extend([package.key()].into_iter().chain(package.digest()).map(Self::of_hash));
            terms.extend(package.commit_id().and_then(Identity::commit).iter().flat_map(Self::of));
        }
        terms
    }

    /// Like [`Term::of`], with the term of a package's name.
    pub(crate) fn with_name(identity: &Identity) -> Vec<Self> {
        let mut terms = Self::of(identity);
        if let Identity::Package(package) = identity {
            terms.push(Self::of_name(package.name()));
        }
        terms
    }
}

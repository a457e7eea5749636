//! Marks and stamps: how a reader learns whether the author of a put was entitled to approve something or to lift a refusal
//! (`docs/reference/formats.md`, "Marks").
//!
//! * An author adds a [`Mark`] to a put's attributes, and the leader accepts it only from a role that has the matching right.
//! * The leader adds a [`Stamp`] to each transaction. It decides the [`Authority`] of the puts that have no mark.
//!
//! Neither depends on a key or a value, so they hold for any application.

use crate::{entry::Salt, seal::AMENDMENT};

/// What a put can do beyond storing its value, from least to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Authority {
    /// It is ordinary data.
    None,
    /// It can confer trust.
    Approve,
    /// It can also lift a refusal.
    Lift,
}

/// The authority that an author claims for a put.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// The put confers trust, or withdraws it.
    Approval,
    /// The put lifts a refusal on purpose.
    Lift,
}

/// What the leader states about the author of a transaction.
///
/// It takes the last 5 bytes of the salt of the transaction's metadata, and leaves 88 random bits. It cannot be a field of the
/// metadata, which replicas of every release compare with a signed request byte for byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stamp {
    /// The author may not approve in this ledger.
    Ordinary,
    /// The author may approve in this ledger.
    Approver,
}

impl Mark {
    /// Protocol Buffers field 14. It ends the encoded attributes, or precedes the [amendment](AMENDMENT) that ends them. The bytes
    /// are not valid UTF-8, so an attribute's text cannot end with them.
    pub const fn bytes(self) -> [u8; 3] {
        match self {
            Self::Approval => [0x70, 0x81, 0x01],
            Self::Lift => [0x70, 0x82, 0x01],
        }
    }

    /// The mark of a put with these encoded attributes.
    pub fn of(attributes: &[u8]) -> Option<Self> {
        let rest = attributes.strip_suffix(&AMENDMENT).unwrap_or(attributes);
        [Self::Approval, Self::Lift].into_iter().find(|mark| rest.ends_with(&mark.bytes()))
    }

    /// The authority of a put with this mark.
    pub const fn authority(self) -> Authority {
        match self {
            Self::Approval => Authority::Approve,
            Self::Lift => Authority::Lift,
        }
    }
}

impl Stamp {
    const fn bytes(self) -> [u8; 5] {
        match self {
            Self::Ordinary => *b"qmrk\x01",
            Self::Approver => *b"qmrk\x02",
        }
    }

    /// Replaces the end of a random salt.
    pub fn apply(self, mut salt: Salt) -> Salt {
        salt.iter_mut().rev().zip(self.bytes().into_iter().rev()).for_each(|(byte, stamp)| *byte = stamp);
        salt
    }

    /// The stamp of a transaction, given the verified salt of its metadata; `None` if its leader did not know marks.
    pub fn of(meta_salt: &Salt) -> Option<Self> {
        [Self::Ordinary, Self::Approver].into_iter().find(|stamp| meta_salt.ends_with(&stamp.bytes()))
    }
}

impl Authority {
    /// The authority of the puts without a mark in a transaction, given the verified salt of its metadata. Before marks existed,
    /// every put had full authority, and stored data keeps its meaning.
    pub fn of_unmarked(meta_salt: &Salt) -> Self {
        match Stamp::of(meta_salt) {
            None => Self::Lift,
            Some(Stamp::Approver) => Self::Approve,
            Some(Stamp::Ordinary) => Self::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_found_with_and_without_an_amendment() {
        assert_eq!(Mark::of(b"\x0a\x01x\x70\x81\x01"), Some(Mark::Approval));
        assert_eq!(Mark::of(b"\x70\x82\x01\x78\x01"), Some(Mark::Lift));
        for unmarked in [&b""[..], b"\x78\x01", b"\x70\x02", b"\x70\x82\x01x", b"\x70\x83\x01"] {
            assert_eq!(Mark::of(unmarked), None, "{unmarked:?}");
        }
    }

    #[test]
    fn only_a_transaction_without_a_stamp_can_lift_without_a_mark() {
        let salt = [7; 16];
        assert_eq!(Stamp::Approver.apply(salt), *b"\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07qmrk\x02");
        let salts = [salt, Stamp::Approver.apply(salt), Stamp::Ordinary.apply(salt)];
        let authorities = salts.map(|salt| Authority::of_unmarked(&salt));
        assert_eq!(authorities, [Authority::Lift, Authority::Approve, Authority::None]);
    }
}

//! Trails: the names of their ledgers, the freeze reason that joins them, and erasures in rotated ledgers (`docs/reference/formats.md` §9).
//!
//! A rotated ledger takes no more transactions. A value in it is erased by writing an empty [stand-in](StandIn) key to the trail's
//! control ledger, and erasing that. Only the erase operation counts, so it needs the same role and signature as any erasure, and
//! neither a writer nor a leader can hide an event.

use crate::entry::{OpKind, Operation};
use crate::hash::Hash;
use crate::name::LedgerName;
use crate::position::LogIndex;

const CONTROL_SUFFIX: &str = ".trail";
const DIGITS: usize = 6;
const LAST_NUMBER: u32 = 999_999;
const REASON_PREFIX: &str = "rotated to ";

/// The part of a key that fits into its stand-in beside the other fields.
const KEY_BYTES: usize = 768;

/// The prefix of all stand-ins in a control ledger.
pub const STAND_IN_PREFIX: &str = "trail/erased/";

/// A rotation skips names that are taken, but no single freeze may use up all numbers.
pub const MAX_STEP: u32 = 100;

/// The longest name that leaves room for the suffix of later ledgers.
pub const MAX_LEN: usize = 64 - CONTROL_SUFFIX.len() - 1 - DIGITS;

/// Whether a ledger of this name can start a trail.
#[must_use]
pub fn is_name(name: &str) -> bool {
    LedgerName::new(name).is_ok_and(|name| !name.is_system())
        && name.len() <= MAX_LEN
        && !name.ends_with(CONTROL_SUFFIX)
        && !name.contains(&format!("{CONTROL_SUFFIX}."))
}

/// The name of the control ledger, which is never rotated.
#[must_use]
pub fn control(trail: &str) -> String {
    format!("{trail}{CONTROL_SUFFIX}")
}

/// The inverse of [`control`].
#[must_use]
pub fn of_control(ledger: &str) -> Option<&str> {
    ledger.strip_suffix(CONTROL_SUFFIX).filter(|trail| is_name(trail))
}

/// The control ledger that can record erasures for `ledger`. `None` if that cannot belong to a trail.
#[must_use]
pub fn control_for(ledger: &str) -> Option<String> {
    let (trail, _) = split(ledger);
    is_name(trail).then(|| control(trail))
}

/// The pattern for grants that covers every ledger after the first, and not the control ledger.
#[must_use]
pub fn later_ledgers(trail: &str) -> String {
    format!("{trail}{CONTROL_SUFFIX}.*")
}

/// The name of a trail's ledger. The first has the number 1, and the name of the trail. `None` if the numbers are used up.
#[must_use]
pub fn member(trail: &str, number: u32) -> Option<String> {
    match number {
        0 | 1 => Some(trail.to_owned()),
        2..=LAST_NUMBER => Some(format!("{trail}{CONTROL_SUFFIX}.{number:0DIGITS$}")),
        _ => None,
    }
}

/// The trail that a ledger's name refers to, and its number there. Any other name is the first ledger of its own trail.
#[must_use]
pub fn split(ledger: &str) -> (&str, u32) {
    let later = ledger.rsplit_once('.').and_then(|(control, digits)| {
        let is_number = digits.len() == DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit());
        let number = digits.parse().ok().filter(|number| is_number && *number > 1)?;
        Some((control.strip_suffix(CONTROL_SUFFIX)?, number))
    });
    later.unwrap_or((ledger, 1))
}

/// The reason with which a ledger is frozen to rotate it.
#[must_use]
pub fn rotation_reason(successor: &str) -> String {
    format!("{REASON_PREFIX}{successor}")
}

/// The successor that the reason for freezing `ledger` names. Only a later ledger of the same trail counts, so a trail has no cycles.
#[must_use]
pub fn successor<'a>(ledger: &str, reason: &'a str) -> Option<&'a str> {
    let successor = reason.strip_prefix(REASON_PREFIX)?;
    let (trail, number) = split(ledger);
    let (named_trail, named_number) = split(successor);
    let is_near = named_number.checked_sub(number).is_some_and(|step| (1..=MAX_STEP).contains(&step));
    (named_trail == trail && is_near).then_some(successor)
}

/// Names a put in one of a trail's ledgers. Its digest distinguishes it from a put that takes the same place after a restore, and its
/// key lets a grant confine an eraser to a prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct StandIn {
    /// The ledger of the put.
    pub ledger: String,
    /// The log index of its transaction.
    pub index: LogIndex,
    /// Its position in that transaction.
    pub position: u32,
    digest: Hash,
    key: Vec<u8>,
}

impl StandIn {
    /// The stand-in of the put at this place.
    #[must_use]
    pub fn new(ledger: &str, index: LogIndex, position: u32, key: &[u8], value_digest: &Hash) -> Self {
        Self {
            ledger: ledger.to_owned(),
            index,
            position,
            digest: *value_digest,
            key: shortened(key).to_vec(),
        }
    }

    /// The stand-in that an operation of the ledger `control` erases. An eraser of one trail cannot reach the ledgers of another.
    #[must_use]
    pub fn erased_by(control: &str, operation: &Operation) -> Option<Self> {
        if operation.kind != OpKind::Erase {
            return None;
        }
        Self::parse(&operation.key).filter(|it| control_for(&it.ledger).as_deref() == Some(control))
    }

    /// Whether the put that was found at this place is the one that is meant.
    #[must_use]
    pub fn matches(&self, key: &[u8], value_digest: &Hash) -> bool {
        self.key == shortened(key) && self.digest == *value_digest
    }

    /// The same for an operation of any kind.
    #[must_use]
    pub fn stands_for(&self, operation: &Operation) -> bool {
        operation.kind == OpKind::Put && self.matches(&operation.key, &operation.value_digest)
    }

    /// The key of the put, or its first 768 bytes.
    #[must_use]
    pub fn put_key(&self) -> &[u8] {
        &self.key
    }

    /// Its key in the control ledger.
    #[must_use]
    pub fn to_key(&self) -> Vec<u8> {
        let mut key = Self::prefix(&self.ledger, self.index, &self.key);
        key.extend(format!("{}/{}", self.position, self.digest).into_bytes());
        key
    }

    /// How the stand-in of a put begins, for a reader that does not know the put's position.
    #[must_use]
    pub fn prefix(ledger: &str, index: LogIndex, key: &[u8]) -> Vec<u8> {
        [STAND_IN_PREFIX.as_bytes(), shortened(key), format!("/{ledger}/{}/", index.get()).as_bytes()]
            .concat()
    }

    /// The inverse of [`StandIn::to_key`]. It accepts no other spelling.
    #[must_use]
    pub fn parse(key: &[u8]) -> Option<Self> {
        let mut parts = key.strip_prefix(STAND_IN_PREFIX.as_bytes())?.rsplitn(5, |byte| *byte == b'/');
        let mut text = || str::from_utf8(parts.next()?).ok();
        let digest = Hash::from_hex(text()?).ok()?;
        let position = text()?.parse().ok()?;
        let index = LogIndex::new(text()?.parse().ok()?);
        let ledger = text()?;
        let stand_in = Self::new(ledger, index, position, parts.next()?, &digest);
        (stand_in.to_key() == key).then_some(stand_in)
    }
}

fn shortened(key: &[u8]) -> &[u8] {
    key.get(..KEY_BYTES).unwrap_or(key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::position::Revision;

    #[test]
    fn only_an_erase_in_the_control_ledger_of_the_same_trail_counts() {
        let stand_in =
            StandIn::new("audit.trail.000002", LogIndex::new(7), 2, b"a/b", &Hash::new([0xab; 32]));
        let key = format!("trail/erased/a/b/audit.trail.000002/7/2/{}", "ab".repeat(32)).into_bytes();
        assert_eq!(stand_in.to_key(), key);
        let on_key = |kind| Operation {
            kind,
            revision: Revision::FIRST,
            prev_index: Some(LogIndex::new(1)),
            expires_at: None,
            value_len: 0,
            value_digest: Hash::ZERO,
            key: key.clone(),
        };
        assert_eq!(StandIn::erased_by("audit.trail", &on_key(OpKind::Erase)), Some(stand_in));
        assert_eq!(StandIn::erased_by("audit.trail", &on_key(OpKind::Put)), None);
        assert_eq!(StandIn::erased_by("audit.trail", &on_key(OpKind::Delete)), None);
        assert_eq!(StandIn::erased_by("other.trail", &on_key(OpKind::Erase)), None);
        assert_eq!(StandIn::erased_by("audit", &on_key(OpKind::Erase)), None);
        assert_eq!(control_for("_system"), None);
        assert_eq!(control_for("audit.trail"), None);
    }
}

//! The ledgers that an erasure covers.

use quorate_client::{Error, Ledger};
use quorate_trail::{Member, Trail, names};

/// A trail, or one ledger of it. Unlike [`Trail::single`], it knows whether that ledger was rotated, which decides how it is erased.
#[derive(Debug, Clone)]
pub struct Scope {
    trail: Trail,
    only: Option<String>,
}

impl Scope {
    /// The trail that starts with `ledger`. With `is_single`, or for a later ledger of a trail, that ledger alone.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn open(ledger: &Ledger, is_single: bool) -> Result<Self, Error> {
        let first = names::split(ledger.name()).0;
        let trail = Box::pin(Trail::open(&ledger.client().ledger(first))).await?;
        if !trail.members().iter().any(|member| member.ledger.name() == ledger.name()) {
            return Ok(Self { trail: Trail::single(ledger), only: None });
        }
        let only = (is_single || first != ledger.name()).then(|| ledger.name().to_owned());
        Ok(Self { trail, only })
    }

    /// The whole trail.
    #[must_use]
    pub const fn trail(&self) -> &Trail {
        &self.trail
    }

    /// Whether any of its ledgers was rotated.
    #[must_use]
    pub fn has_rotated(&self) -> bool {
        self.members().iter().any(|member| member.rotation.is_some())
    }

    /// Whether it has more than one ledger.
    #[must_use]
    pub fn has_several(&self) -> bool {
        self.only.is_none() && self.trail.is_rotated()
    }

    pub(super) fn members(&self) -> Vec<&Member> {
        let is_covered =
            |member: &&Member| self.only.as_ref().is_none_or(|only| only == member.ledger.name());
        self.trail.members().iter().filter(is_covered).collect()
    }
}

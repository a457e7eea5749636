//! Applies the rules of [seals and amendments](quorate_core::seal) to a request. Pure.
//!
//! They restrict an author without the right to replace if access control is enabled, and require signatures if the cluster is
//! hardened. Any other request is unaffected, and costs no lookup of a seal. Releases without these rules know neither the role
//! `builder` nor hardening, so they reach the same outcomes for every block that they accept.

use std::collections::BTreeSet;

use quorate_core::{
    name::LedgerName,
    seal::{self, Change, SealError},
    system::hardening::HardeningError,
};

use crate::{
    access::{Access, Denial},
    block::Request,
    hardening::Signed,
    judge::Facts,
};

/// The puts and deletes of one request that the rules may forbid.
pub(crate) struct SealCheck<'a> {
    author: &'a str,
    signed: Signed,
    writes: Vec<CheckedWrite<'a>>,
}

struct CheckedWrite<'a> {
    key: &'a [u8],
    change: Change,
    was_written: bool,
    /// Whether the author may only add. Otherwise, the write is checked because the cluster is hardened.
    must_add: bool,
}

impl<'a> SealCheck<'a> {
    /// The author's grants must already have been found to cover the request.
    pub(crate) fn new(
        access: &Access,
        ledger: &LedgerName,
        request: &'a Request,
        facts: &Facts,
        signed: Signed,
    ) -> Self {
        let mut check = Self { author: &request.author, signed, writes: Vec::new() };
        let is_hardened = access.hardening().is_some();
        if ledger.is_system() || !(access.is_closed() || is_hardened) {
            return check;
        }
        for (write, facts) in request.writes.iter().zip(&facts.writes) {
            let may_replace = access.may_replace(check.author, ledger, &write.key);
            let has_authority = may_replace && (!is_hardened || signed == Signed::Yes);
            if has_authority || write.erase.is_some() {
                continue;
            }
            let was_written = facts.newest.is_some();
            let change = match &write.put {
                Some(put) => Change::of_put(&put.attributes, put.expires_at != 0, was_written),
                None => Change::Remove,
            };
            let must_add = access.is_closed() && !may_replace;
            check.writes.push(CheckedWrite { key: &write.key, change, was_written, must_add });
        }
        check
    }

    /// The keys whose seals can affect the outcome.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &'a [u8]> {
        let depends_on_seal =
            |write: &&CheckedWrite<'a>| write.was_written && (write.must_add || !write.change.adds());
        self.writes.iter().filter(depends_on_seal).map(|write| write.key)
    }

    /// `sealed` holds those of [`Self::keys`] that have a seal.
    pub(crate) fn check(&self, sealed: &BTreeSet<&[u8]>) -> Result<(), Denial> {
        // A client can correct a missing mark, so that is reported only if nothing else is wrong.
        let mut unmarked = None;
        for write in &self.writes {
            let is_sealed = sealed.contains(write.key);
            if write.must_add {
                match write.change.check_without_replace(write.key, is_sealed) {
                    Err(why @ SealError::AmendmentRequired { .. }) => unmarked = unmarked.or(Some(why)),
                    checked => checked.map_err(|why| self.denial(why))?,
                }
            } else if write.change.needs_signature(write.key, is_sealed) {
                return Err(self.lacks_authority(write.key));
            }
        }
        if let Signed::ByUnregistered(key) = self.signed {
            return Err(HardeningError::NotListed { key }.into());
        }
        unmarked.map_or(Ok(()), |why| Err(self.denial(why)))
    }

    /// Why a hardened cluster refuses a write that needs a signature.
    fn lacks_authority(&self, key: &[u8]) -> Denial {
        let is_reserved = seal::is_reserved(key);
        let key = key.escape_ascii().to_string();
        match self.signed {
            Signed::No => HardeningError::UnsignedReplacement { key }.into(),
            Signed::ByUnregistered(_) => HardeningError::UnregisteredSigner { key }.into(),
            Signed::Yes if is_reserved => self.denial(SealError::Reserved { key }),
            Signed::Yes => self.denial(SealError::Sealed { key }),
        }
    }

    fn denial(&self, why: SealError) -> Denial {
        Denial::Seal { principal: self.author.to_owned(), why }
    }
}

//! Which credentials must sign their writes, and which are declared unsigned. Pure.
//!
//! The leader and the replicas use the same rules, so that the leader can refuse a request before it enters a block.

use quorate_core::{
    hash::Hash,
    name::LedgerName,
    system::{
        access::ANONYMOUS,
        hardening::HardeningError,
        login::{IssuerRecord, LoginRecord},
    },
};

use crate::{access::Access, block::Request};

/// The login by which the author of a request is known.
pub(crate) fn login_of<'a>(access: &'a Access, request: &Request) -> Option<&'a LoginRecord> {
    access.author_login(&Hash::try_from(&*request.credential).ok()?)
}

/// Whether the author of a request writes without a signature.
#[must_use]
pub fn is_unsigned(access: &Access, request: &Request) -> bool {
    request.author == ANONYMOUS || is_declared_unsigned(access, request)
}

/// Whether an administrator has declared the credential of a request unsigned. The holder of a signing key always signs.
pub(crate) fn is_declared_unsigned(access: &Access, request: &Request) -> bool {
    let Some(hardening) = access.hardening().filter(|_| !access.must_use_signing_key(&request.author)) else {
        return false;
    };
    let Ok(key) = Hash::try_from(&*request.credential) else {
        let names_author = |issuer: &IssuerRecord| issuer.is_ca() && issuer.has_rule_for(&request.author);
        return hardening
            .unsigned_issuers
            .iter()
            .filter_map(|name| access.issuers().get(name))
            .any(names_author);
    };
    match access.author_login(&key) {
        Some(login) => hardening.is_unsigned_issuer(&login.issuer),
        None => hardening.is_unsigned_key(&key),
    }
}

/// Whether a request has the full authority of its author's roles. Until a cluster has signed writes, every request has.
///
/// # Errors
/// [`HardeningError`] if the request needs a signature and has none, or its login cannot write.
pub(crate) fn proves_author(
    access: &Access,
    request: &Request,
    ledger: &LedgerName,
    is_signed: bool,
) -> Result<bool, HardeningError> {
    let Some(hardening) = access.hardening().filter(|it| it.signed_writes && !ledger.is_system()) else {
        return Ok(true);
    };
    let author = || request.author.clone();
    if let Some(login) = login_of(access, request) {
        let has_rule = access.issuers().get(&login.issuer).is_some_and(|it| it.has_rule_for(&request.author));
        // The attestations were verified when the record was written.
        if login.attestations.is_empty() || !has_rule {
            return Err(HardeningError::StaleLogin { author: author() });
        }
    }
    match (is_signed, is_unsigned(access, request)) {
        (true, is_unsigned) => Ok(!is_unsigned),
        (false, false) => Err(HardeningError::UnsignedWrite { author: author() }),
        (false, true) if hardening.requires_signatures(ledger) => {
            Err(HardeningError::SignedLedger { ledger: ledger.to_string() })
        }
        (false, true) => Ok(false),
    }
}

//! The check of [marks](quorate_core::mark), and the leader's stamp. Pure.
//!
//! A leader calls [`admit`] for every transaction of a client before it enters a block. Replicas repeat the check only with
//! [signed writes](crate::signed_writes): blocks from before marks existed must replay with the same outcomes, and replicas of
//! earlier releases must agree with this one.

use quorate_core::{
    entry::Salt,
    mark::{Authority, Mark, Stamp},
    name::LedgerName,
    seal::{PRIVILEGED_PREFIX, SEAL_PREFIX, SealError},
    system::{access::Right, hardening::HardeningError},
};

use crate::{
    access::{Access, Denial},
    block::{Request, Write},
    credentials,
};

/// The most that a principal can claim for its writes to a ledger.
#[must_use]
pub fn authority_of(access: &Access, principal: &str, ledger: &LedgerName) -> Authority {
    // The roles that have these rights cannot be restricted to a key prefix.
    if !access.is_closed() {
        Authority::Lift
    } else if !access.may(principal, Right::Approve, ledger) {
        Authority::None
    } else if access.may(principal, Right::Lift, ledger) {
        Authority::Lift
    } else {
        Authority::Approve
    }
}

/// Checks that an author with this authority may make a put with these encoded attributes.
///
/// # Errors
/// [`SealError`] with the role that the put requires.
pub fn check_put(held: Authority, key: &[u8], attributes: &[u8], expires: bool) -> Result<(), SealError> {
    check_key(held, key, expires)?;
    match Mark::of(attributes).filter(|mark| mark.authority() > held) {
        None => Ok(()),
        Some(Mark::Approval) => Err(SealError::ApprovalMark { key: shown(key) }),
        Some(Mark::Lift) => Err(SealError::LiftMark { key: shown(key) }),
    }
}

/// Checks that an author with this authority may delete a key.
///
/// # Errors
/// [`SealError`] with the role that the delete requires.
pub fn check_delete(held: Authority, key: &[u8]) -> Result<(), SealError> {
    check_key(held, key, true)
}

fn check_key(held: Authority, key: &[u8], removes: bool) -> Result<(), SealError> {
    if held == Authority::Lift {
        Ok(())
    } else if key.starts_with(PRIVILEGED_PREFIX.as_bytes()) {
        Err(SealError::Privileged { key: shown(key) })
    } else if removes && key.starts_with(SEAL_PREFIX.as_bytes()) {
        Err(SealError::Unsealing { key: shown(key) })
    } else {
        Ok(())
    }
}

/// Checks the writes of a request, and returns the salt of its metadata: `random`, with the stamp of its author.
///
/// # Errors
/// [`Denial`] for the first write that needs a right which the author lacks, or a signature which the request lacks.
pub fn admit(
    access: &Access,
    request: &Request,
    ledger: &LedgerName,
    is_signed: bool,
    random: Salt,
) -> Result<Salt, Denial> {
    Ok(stamp_for(access, request, ledger, is_signed)?.apply(random))
}

/// Checks the writes and the stamp of a request in a block. The roles may have grown since the leader stamped it, so a lower stamp
/// is valid.
pub(crate) fn verify(
    access: &Access,
    request: &Request,
    ledger: &LedgerName,
    is_signed: bool,
) -> Result<(), Denial> {
    let allowed = stamp_for(access, request, ledger, is_signed)?;
    match Salt::try_from(&*request.meta_salt).ok().and_then(|salt| Stamp::of(&salt)) {
        Some(stamp) if stamp == allowed || stamp == Stamp::Ordinary => Ok(()),
        _ => Err(Denial::NotGranted {
            principal: request.author.clone(),
            what: format!("approve in ledger {ledger}, as the stamp of this request would allow"),
        }),
    }
}

fn stamp_for(
    access: &Access,
    request: &Request,
    ledger: &LedgerName,
    is_signed: bool,
) -> Result<Stamp, Denial> {
    let author = || request.author.clone();
    let is_proven = credentials::proves_author(access, request, ledger, is_signed)?;
    let by_roles = authority_of(access, &request.author, ledger);
    check_writes(by_roles, &request.writes).map_err(|why| Denial::Seal { principal: author(), why })?;
    // Without access control, anybody could make the same write under the name `anonymous`.
    let held = if is_proven || !access.is_closed() { by_roles } else { Authority::None };
    if held < by_roles && check_writes(held, &request.writes).is_err() {
        return Err(HardeningError::UnsignedAuthority { author: author() }.into());
    }
    Ok(if held == Authority::None { Stamp::Ordinary } else { Stamp::Approver })
}

fn check_writes(held: Authority, writes: &[Write]) -> Result<(), SealError> {
    writes.iter().try_for_each(|write| match (&write.put, write.erase) {
        (Some(put), _) => check_put(held, &write.key, &put.attributes, put.expires_at != 0),
        (None, None) => check_delete(held, &write.key),
        // An erasure has a right of its own, and leaves a seal in place.
        (None, Some(_)) => Ok(()),
    })
}

fn shown(key: &[u8]) -> String {
    key.escape_ascii().to_string()
}

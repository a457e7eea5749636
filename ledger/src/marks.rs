//! The leader's check of [marks](quorate_core::mark), and its stamp. Pure.
//!
//! A leader calls [`admit`] for every transaction of a client before it enters a block. That is not part of the transition function:
//! blocks from before marks existed must replay with the same outcomes, and replicas of earlier releases must agree with this one.

use quorate_core::{
    access::Right,
    entry::Salt,
    mark::{Authority, Mark, Stamp},
    name::LedgerName,
    seal::{PRIVILEGED_PREFIX, SEAL_PREFIX, SealError},
};

use crate::{
    access::{Access, Denial},
    block::Write,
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
/// [`Denial::Seal`] for the first write that needs a right which the author lacks.
pub fn admit(
    access: &Access,
    author: &str,
    ledger: &LedgerName,
    writes: &[Write],
    random: Salt,
) -> Result<Salt, Denial> {
    let held = authority_of(access, author, ledger);
    for write in writes {
        let checked = match (&write.put, write.erase) {
            (Some(put), _) => check_put(held, &write.key, &put.attributes, put.expires_at != 0),
            (None, None) => check_delete(held, &write.key),
            // An erasure has a right of its own, and leaves a seal in place.
            (None, Some(_)) => Ok(()),
        };
        checked.map_err(|why| Denial::Seal { principal: author.to_owned(), why })?;
    }
    let stamp = if held == Authority::None { Stamp::Ordinary } else { Stamp::Approver };
    Ok(stamp.apply(random))
}

fn shown(key: &[u8]) -> String {
    key.escape_ascii().to_string()
}

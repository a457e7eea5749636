//! The names of a trail's ledgers, and the freeze reason that joins them. Pure.

use quorate_core::name::LedgerName;

use crate::error::Error;

const CONTROL_SUFFIX: &str = ".trail";
const DIGITS: usize = 6;
const LAST_NUMBER: u32 = 999_999;
const REASON_PREFIX: &str = "rotated to ";

/// A rotation skips names that are taken, but no single freeze may use up all numbers.
pub const MAX_STEP: u32 = 100;

/// The longest name that leaves room for the suffix of later ledgers.
pub const MAX_LEN: usize = 64 - CONTROL_SUFFIX.len() - 1 - DIGITS;

/// Checks that a ledger of this name can start a trail.
///
/// # Errors
/// [`Error::Name`].
pub fn check(name: &str) -> Result<(), Error> {
    let is_valid = LedgerName::new(name).is_ok_and(|name| !name.is_system())
        && name.len() <= MAX_LEN
        && !name.ends_with(CONTROL_SUFFIX)
        && !name.contains(&format!("{CONTROL_SUFFIX}."));
    is_valid.then_some(()).ok_or_else(|| Error::Name { name: name.to_owned(), max: MAX_LEN })
}

/// The name of the control ledger, which is never rotated.
#[must_use]
pub fn control(trail: &str) -> String {
    format!("{trail}{CONTROL_SUFFIX}")
}

/// The inverse of [`control`].
#[must_use]
pub fn of_control(ledger: &str) -> Option<&str> {
    ledger.strip_suffix(CONTROL_SUFFIX).filter(|trail| check(trail).is_ok())
}

/// The pattern for grants that covers every ledger after the first, and not the control ledger.
#[must_use]
pub fn later_ledgers(trail: &str) -> String {
    format!("{trail}{CONTROL_SUFFIX}.*")
}

/// The name of a trail's ledger. The first has the number 1, and the name of the trail.
///
/// # Errors
/// [`Error::Exhausted`].
pub fn member(trail: &str, number: u32) -> Result<String, Error> {
    match number {
        0 | 1 => Ok(trail.to_owned()),
        2..=LAST_NUMBER => Ok(format!("{trail}{CONTROL_SUFFIX}.{number:0DIGITS$}")),
        _ => Err(Error::Exhausted(trail.to_owned())),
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
    (named_trail == trail && (number + 1..=number + MAX_STEP).contains(&named_number)).then_some(successor)
}

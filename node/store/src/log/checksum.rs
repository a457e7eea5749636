//! Checksums that bind stored bytes to their place, so that they are also found wrong where they were moved intact.

use quorate_core::hash::sha256;
use quorate_ledger::lanes::{Lanes, hash_all};

pub(super) const CHECKSUM: usize = 8;

/// SHA-256 over a key and a value, with the key's length in front so that no two pairs collide.
pub(super) fn pair_digest(key: &[u8], value: &[u8]) -> [u8; 32] {
    sha256(&[&length(key), key, value]).into()
}

fn length(key: &[u8]) -> [u8; 4] {
    u32::try_from(key.len()).unwrap_or(u32::MAX).to_be_bytes()
}

pub(super) fn checksum(place: &[u8], value: &[u8]) -> [u8; CHECKSUM] {
    let mut out = [0; CHECKSUM];
    out.copy_from_slice(&pair_digest(place, value)[..CHECKSUM]);
    out
}

/// `stored` without the checksum at its end, if that is right.
pub(super) fn checked<'a>(place: &[u8], stored: &'a [u8]) -> Option<&'a [u8]> {
    let (value, sum) = stored.split_last_chunk()?;
    (*sum == checksum(place, value)).then_some(value)
}

/// How many of these places and stored bytes pass [`checked`], up to the first that does not. They are hashed together.
pub(super) fn count_checked(stored: &[(Vec<u8>, Vec<u8>)]) -> usize {
    let parted = stored.iter().map_while(|(place, stored)| {
        let (value, sum) = stored.split_last_chunk::<CHECKSUM>()?;
        Some((length(place), place, value, sum))
    });
    let parted: Vec<_> = parted.collect();
    let digests = hash_all(Lanes::if_quicker(), &parted, |(length, place, value, _)| [length, place, value]);
    parted.iter().zip(digests).take_while(|((.., sum), digest)| digest.as_bytes().starts_with(*sum)).count()
}

//! Checksums that bind stored bytes to their place, so that they are also found wrong where they were moved intact.

use quorate_core::hash::sha256;

pub(super) const CHECKSUM: usize = 8;

/// SHA-256 over a key and a value, with the key's length in front so that no two pairs collide.
pub(super) fn pair_digest(key: &[u8], value: &[u8]) -> [u8; 32] {
    let key_len = u32::try_from(key.len()).unwrap_or(u32::MAX);
    sha256(&[&key_len.to_be_bytes(), key, value]).into()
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

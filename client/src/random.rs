//! The only place where this crate gets random numbers, from the operating system.

use quorate_core::entry::Salt;

use crate::error::{ConfigError, Error};

/// This many salts, and an idempotency key that nobody else uses: 16 random bytes each, from one call to the system. None are kept
/// in stock, since a forked process or a cloned machine would use the same.
///
/// # Errors
/// [`ConfigError::Random`] if the operating system provides none. Nothing must be sent then: with a predictable salt,
/// an erased value could be guessed from its digest.
pub(crate) fn salts_and_key(count: usize) -> Result<(Vec<Salt>, Vec<u8>), Error> {
    let mut drawn = vec![Salt::default(); count.saturating_add(1)];
    fill(drawn.as_flattened_mut())?;
    let key = drawn.drain(count..).flatten().collect();
    Ok((drawn, key))
}

pub(crate) fn idempotency_key() -> Result<Vec<u8>, Error> {
    salts_and_key(0).map(|(_, key)| key)
}

/// A number below `bound`, or 0 if that is 0. Only for spreading retries: nothing depends on its quality.
pub(crate) fn below(bound: u64) -> u64 {
    let random = getrandom::u64().unwrap_or_default();
    random.checked_rem(bound).unwrap_or_default()
}

pub(crate) fn fill(bytes: &mut [u8]) -> Result<(), Error> {
    getrandom::fill(bytes).map_err(|error| Error::Config(ConfigError::Random { reason: error.to_string() }))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Whoever knows the key of a request must learn nothing about its salts.
    #[test]
    fn a_key_is_none_of_its_salts() {
        for count in 0..4 {
            let (salts, key) = salts_and_key(count).unwrap();
            assert_eq!((salts.len(), key.len()), (count, 16));
            let all: BTreeSet<&[u8]> =
                salts.iter().map(Salt::as_slice).chain([key.as_slice(), &[0; 16]]).collect();
            assert_eq!(all.len(), count + 2);
        }
    }
}

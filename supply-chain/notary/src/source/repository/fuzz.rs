//! The fuzz target of the readers of repository metadata.

use super::{apt, openpgp, release, yum};

/// Returns whether any reader accepts `input`.
///
/// # Panics
/// If signatures or a signed text change when they are read again, if an index would be read without a checksum, or if a package's
/// URL cannot be read back.
pub fn fuzz_repository_metadata(input: &[u8]) -> bool {
    let mut is_accepted = openpgp::public_keys(input).is_ok();
    if let Ok(packets) = openpgp::signatures(input) {
        assert_eq!(openpgp::signatures(&packets.concat()), Ok(packets));
        is_accepted = true;
    }
    if let Ok((text, signatures)) = openpgp::split_cleartext(input) {
        let mut again = b"-----BEGIN PGP SIGNED MESSAGE-----\n\n".to_vec();
        for line in text.split(|byte| *byte == b'\n') {
            let escape = if line.starts_with(b"-") { &b"- "[..] } else { b"" };
            again.extend([escape, line, b"\n"].concat());
        }
        again.extend(signatures);
        assert_eq!(openpgp::split_cleartext(&again), Ok((text, signatures)));
        is_accepted = true;
    }
    let text = String::from_utf8_lossy(input);
    let indexes = release::listed_indexes(&text);
    assert!(indexes.values().flatten().all(|(_, checksum)| checksum.is_some()));
    is_accepted |= release::check_expiry(&text, 0).is_ok() && !indexes.is_empty();
    is_accepted |= yum::primary(&mut &*input).is_ok();
    for listed in [apt::packages(&mut &*input), yum::packages(&mut &*input)].into_iter().flatten().flatten() {
        assert!(crate::Package::parse(&listed.package.to_string()).is_some(), "{listed:?}");
        is_accepted = true;
    }
    is_accepted
}

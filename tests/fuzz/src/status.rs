//! The status of releases, which any web server may send, and the trust file that a customer was given.

use quorate_core::position::Micros;
use quorate_status::check::{Freshness, Trust, verify};

use crate::target::Target;

const TRUST: &[u8] = include_bytes!("../../../supply-chain/status/tests/vectors/shop.trust");
const STATUS: &[u8] = include_bytes!("../../../supply-chain/status/tests/vectors/shop.status");
/// A time at which that status is current.
const NOW_SECS: u64 = 1_799_511_240;

pub(crate) fn targets() -> [Target; 2] {
    [status_files(), trust_files()]
}

/// An accepted file says exactly what the publisher signed.
fn status_files() -> Target {
    let trust = Trust::parse(TRUST).unwrap();
    let freshness = Freshness { now: Micros::from_secs(NOW_SECS).unwrap(), max_age: None, seen: None };
    let genuine = verify(&trust, STATUS, freshness).unwrap();
    Target::new("release-status", [STATUS], move |input| {
        let Ok(verified) = verify(&trust, input, freshness) else { return false };
        assert_eq!(verified.document(), genuine.document());
        true
    })
}

/// The product of an accepted file cannot lead out of a directory.
fn trust_files() -> Target {
    Target::new("release-trust", [TRUST], |input| {
        let Ok(trust) = Trust::parse(input) else { return false };
        assert!(!trust.product().starts_with('.') && !trust.product().contains(['/', '?', '#', '%']));
        true
    })
}

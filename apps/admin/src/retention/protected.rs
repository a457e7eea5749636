//! The keys whose values Quorate's own applications depend on.

/// Alias entries and settings of the notary, attached SBOMs, attestations, Sigstore logs, and the cursors of imports and appends.
const PREFIXES: [&str; 6] =
    ["notary/", "sbom/", "attestation-document/", "sigstore/", "_import/", "events.positions/"];

/// Whether erasing a value of this key would change a verdict, damage a log, or make an import or an append lose its place.
pub(super) fn is_protected(key: &[u8]) -> bool {
    // Records and untrusts are stored under the SHA-256 of their artifact.
    let is_record = key.len() == 64 && key.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_record || PREFIXES.iter().any(|prefix| key.starts_with(prefix.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_keys_of_applications_are_protected() {
        for key in [
            "_import/orders",
            "events.positions/default/a",
            "notary/migrated",
            "sigstore/head",
            &"ab".repeat(32),
        ] {
            assert!(is_protected(key.as_bytes()), "{key}");
        }
        for key in ["_id", "_mine/a", "notary", "events/default/1", &format!("person/{}", "ab".repeat(32))] {
            assert!(!is_protected(key.as_bytes()), "{key}");
        }
    }
}

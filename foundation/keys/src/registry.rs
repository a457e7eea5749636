//! Every reserved family of keys. The formats are frozen, and `docs/reference/reserved-keys.md` lists them for users.

use crate::family::Erasure::{Protected, Routine};
use crate::family::Family;

/// Defines each family together with its entry in [`ALL`], so that none can be left out.
macro_rules! families {
    ($($name:ident: $prefix:literal $suffix:literal, $owner:literal, $erasure:expr;)*) => {
        $(
            #[doc = concat!("`", $prefix, $suffix, "`")]
            pub const $name: Family = Family { prefix: $prefix, suffix: $suffix, owner: $owner, erasure: $erasure };
        )*

        /// All families.
        pub const ALL: &[Family] = &[$($name),*];
    };
}

const ALIAS_LOST: &str = "the artifacts that depend on the alias entry become invalid";
const DOCUMENT_LOST: &str = "checks that need the document fail";
const LOG_DAMAGED: &str = "the Sigstore log is damaged";

families! {
    RECORD: "" "SHA256", "notary", Protected("an artifact whose latest record is erased counts as untrusted");
    DIGEST_ALIAS: "notary/digest/" "SHA256", "notary", Protected(ALIAS_LOST);
    NAME_ALIAS: "notary/name/" "HASH", "notary", Protected(ALIAS_LOST);
    RANGE: "notary/range/" "HASH", "notary", Protected("every version of the package is invalid until that transaction is retracted");
    MIGRATED: "notary/migrated" "", "notary", Protected("the ledger counts as not migrated");
    INDEXED: "notary/indexed" "", "notary", Protected("checks are slower until the next record is written");
    EXPLICIT_RETRUST: "notary/explicit-retrust" "", "notary", Protected("none, because a lift always needs --retrust");
    SEAL: "_seal/" "KEY", "nodes", Protected("none, because the key stays sealed");
    RETRACTIONS: "_privileged/notary/retractions" "", "notary", Protected("every trusted artifact becomes invalid until that transaction is retracted");
    RETRACTION_REASON: "_privileged/notary/reason" "", "notary", Protected("the reason is lost, and the retraction stays in force");
    MIGRATED_AND_SEALED: "_privileged/notary/migrated" "", "notary", Protected("the ledger counts as not migrated");
    ADVISORY: "_privileged/notary/advisory/" "HASH", "notary", Protected("the ranges that it lifted count again");
    SELECTION: "_privileged/notary/selection" "", "notary", Protected("imports stop following the vulnerabilities that it selected");
    EXCEPTION: "_privileged/notary/exception/" "SHA256/HASH", "notary", Protected("the exception ends");
    RELEASE: "_privileged/notary/release/" "HASH/HASH", "notary", Protected("the release loses its approval or its public reason");
    SBOM: "sbom/" "SHA256/PART", "notary", Protected(DOCUMENT_LOST);
    ATTESTATION: "attestation/" "SUBJECT/SHA256", "sigstore", Protected("gates refuse the artifact until the attestation is stored again or retracted");
    ATTESTATION_DOCUMENT: "attestation-document/" "SHA256/PART", "sigstore", Protected(DOCUMENT_LOST);
    SIGSTORE_LOG: "sigstore/log" "", "sigstore", Protected(LOG_DAMAGED);
    SIGSTORE_SUCCESSORS: "_privileged/sigstore/successors" "", "sigstore", Protected(LOG_DAMAGED);
    SIGSTORE_SIGNERS: "sigstore/signers" "", "sigstore", Protected(LOG_DAMAGED);
    SIGSTORE_HEAD: "sigstore/head" "", "sigstore", Protected(LOG_DAMAGED);
    SIGSTORE_TURN: "sigstore/turn" "", "sigstore", Protected("none, because the value is empty");
    SIGSTORE_ENTRY: "sigstore/entry/" "INDEX", "sigstore", Protected(LOG_DAMAGED);
    SIGSTORE_SUBTREE: "sigstore/subtree/" "LEVEL/INDEX", "sigstore", Protected(LOG_DAMAGED);
    SIGSTORE_BY_DIGEST: "sigstore/digest/" "DIGEST/LEAF_HASH", "sigstore", Protected(LOG_DAMAGED);
    SIGSTORE_BY_SIGNER: "sigstore/signer/" "HASH/INDEX", "sigstore", Protected(LOG_DAMAGED);
    RELEASE_STATUS: "status/" "FEED", "status", Routine;
    IMPORT: "_import/" "SOURCE", "import", Protected("the import loses its cursor, and cannot resume");
    EVENT: "events/" "STREAM/ID", "events", Routine;
    EVENT_POSITION: "events.positions/" "STREAM/FILE", "events", Protected("the append loses its position, and cannot resume");
    TABLE_ROW: "_tables/row/" "UNIT/NUMBER/KIND/TABLE", "tables", Protected("a finding, unless `quorate table erase` erased it");
    TABLE_LOG: "_tables/log/" "BATCH", "tables", Protected("the history of the captured tables has a gap");
    TABLE_DECISION: "_privileged/tables/decision/" "NUMBER", "tables", Protected("what it accepted or erased is a finding again");
    TRAIL_LINK: "trail/previous" "", "trail", Protected("the ledger no longer commits to its predecessor");
    TRAIL_ROTATED: "trail/rotated/" "LEDGER", "trail", Protected("none, because only the key counts");
    TRAIL_ERASED: "trail/erased/" "KEY/LEDGER/INDEX/POSITION/DIGEST", "trail", Protected("that value of a rotated ledger counts as erased");
}

/// Whether bulk erasure must leave out the values of this key, because an application depends on them.
pub fn is_protected(key: &[u8]) -> bool {
    ALL.iter().any(|family| family.erasure != Routine && family.reserves(key))
}

/// Whether a verdict on an artifact can depend on this key.
pub fn is_about_artifacts(key: &[u8]) -> bool {
    [RECORD, DIGEST_ALIAS, SBOM, ATTESTATION, ATTESTATION_DOCUMENT].iter().any(|family| family.reserves(key))
        || key.starts_with(b"_privileged/notary/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_keys_that_applications_depend_on_are_protected() {
        let digest = "ab".repeat(32);
        for key in [
            "_import/orders",
            "events.positions/default/a",
            "notary/migrated",
            "notary/from-a-later-release",
            "sigstore/head",
            &format!("attestation/{digest}/{digest}"),
            &digest,
        ] {
            assert!(is_protected(key.as_bytes()), "{key}");
        }
        for key in ["_id", "_mine/a", "notary", "sboms/a", "events/default/1", &format!("person/{digest}")] {
            assert!(!is_protected(key.as_bytes()), "{key}");
        }
    }

    #[test]
    fn the_keys_about_artifacts_are_those_of_the_notary_and_of_attestations() {
        for family in ALL {
            let expected = family.owner == "notary" || family.prefix.starts_with("attestation");
            let key = format!("{}{}", family.prefix, "ab".repeat(32));
            assert_eq!(is_about_artifacts(key.as_bytes()), expected, "{key}");
        }
        assert!(!is_about_artifacts(b"person/1"));
    }

    #[test]
    fn families_do_not_overlap() {
        for (position, a) in ALL.iter().enumerate() {
            for b in &ALL[..position] {
                if a.directory() == b.directory() {
                    // The nodes give `_privileged` its meaning, and each application has a directory within it.
                    let is_own = |it: &Family| it.prefix.starts_with(&format!("_privileged/{}/", it.owner));
                    assert!(a.owner == b.owner || (is_own(a) && is_own(b)), "{a:?} {b:?}");
                    assert_eq!(a.erasure == Routine, b.erasure == Routine, "{a:?} {b:?}");
                    assert!(
                        !a.prefix.starts_with(b.prefix) && !b.prefix.starts_with(a.prefix),
                        "{a:?} {b:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn the_manual_lists_every_family() {
        let row = |family: &Family| {
            let effect = match family.erasure {
                Routine => "not protected",
                Protected(effect) => effect,
            };
            format!("| `{}{}` | {} | {effect} |\n", family.prefix, family.suffix, family.owner)
        };
        let table: String = ALL.iter().map(row).collect();
        let page = include_str!("../../../docs/reference/reserved-keys.md");
        assert!(
            page.contains(&format!("---|\n{table}\n")),
            "docs/reference/reserved-keys.md needs this table:\n{table}"
        );
    }
}

//! What `notarize` reads: SBOMs and lists of hashes.

use std::collections::BTreeSet;

use quorate_core::{hash::sha256, text::restore};
use quorate_notary::{Sbom, hash_list};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 2] {
    [sboms(), hash_lists()]
}

/// Each component is listed once, and known by a digest of its name or by one that the document gives.
fn sboms() -> Target {
    let seeds = [
        r#"{"bomFormat":"CycloneDX","components":[{"name":"a","version":"1","purl":"pkg:pypi/A_b@1?x=y#z","components":[
            {"name":"c","hashes":[{"alg":"SHA-256","content":"HEX"}]}]}]}"#,
        r#"{"spdxVersion":"2","documentDescribes":["a"],"packages":[{"SPDXID":"a","name":"a"},{"name":"b","versionInfo":"1"}]}"#,
        r#"{"@graph":[{"type":"software_File","name":"c","verifiedUsing":[{"type":"Hash","algorithm":"sha1","hashValue":"ab"}]}]}"#,
        r#"<bom><components><component><name>a&amp;b</name><hashes><hash alg="SHA-256">HEX</hash></hashes></component></components></bom>"#,
        "SPDXVersion: 2\nPackageName: a\nPackageComment: <text>\n</text>\nExternalRef: x purl pkg:npm/%40a/b@1\nFileName: c\n\
         FileChecksum: SHA256: HEX\nRelationship: SPDXRef-DOCUMENT DESCRIBES a",
        "spdxVersion: SPDX-2.3\npackages:\n- name: a\n  checksums:\n  - {algorithm: SHA256, checksumValue: 'HEX'}\n",
        "pkg:deb/debian/a@1:2?epoch=1\npkg:oci/a@sha256:HEX\n",
        r#"{"linux/amd64":{"SPDX":{"spdxVersion":"2","packages":[{"name":"a"}]}}}"#,
    ];
    Target::new("sbom", seeds.map(|seed| seed.replace("HEX", &sha256(&[]).to_string())), |input| {
        let Ok(Sbom { components, .. }) = Sbom::parse(input) else { return false };
        let text = String::from_utf8_lossy(&restore(input)).to_lowercase();
        let mut seen = BTreeSet::new();
        for component in &components {
            assert!(seen.insert((component.sha256, &component.name)));
            let is_of_name =
                component.sha256 == sha256(&[b"quorate package v1\n", component.name.as_bytes()]);
            // Escapes and markup can hide digits, and split them.
            let is_given = || text.contains(&component.key()) || text.contains(['\\', '<']);
            assert!(is_of_name || is_given(), "{component:?}");
        }
        true
    })
}

/// No line is passed over, and each gives the hash that is in it.
fn hash_lists() -> Target {
    let hex = sha256(&[]);
    let seed = format!("# sums\n{hex}  a\r\n\\{hex} *b\\n\nSHA256 (c) = {hex}\n\n{hex}");
    Target::new("hash-list", [seed], |input| {
        let Ok(artifacts) = hash_list::parse(input) else { return false };
        let text = String::from_utf8_lossy(&restore(input)).to_lowercase();
        let lines: Vec<_> =
            text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')).collect();
        assert_eq!(lines.len(), artifacts.len());
        assert!(lines.iter().zip(&artifacts).all(|(line, artifact)| line.contains(&artifact.key())));
        true
    })
}

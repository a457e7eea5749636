//! What `notarize` reads: SBOMs, lists of hashes and version ranges.

use std::collections::BTreeSet;

use quorate_core::{hash::sha256, text::restore};
use quorate_notary::{Package, PackageRange, Sbom, hash_list};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 3] {
    [sboms(), hash_lists(), version_ranges()]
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

/// A range can be stored and typed again, and it covers its package if the version is not known. The input is a type and a range.
fn version_ranges() -> Target {
    let seeds = [
        "npm ^1.2 || >=3.0.0-rc.1 <4,!=3.1.x",
        "golang go1.21rc2 - v2.0.0+incompatible",
        "pypi ~=1!1.4.post1,!=1!1.5+local",
        "maven (,1.0.RC1],[2.0,2.15)",
        "deb >>1:2.3~rc1+dfsg-4,<<2:1",
        "rpm vers:rpm/1.0^1|>=0:2-1|<3",
        "apk <=1.0a_p1-r2",
        "gem 1.0,1.1",
    ];
    Target::new("version-range", seeds, |input| {
        let text = String::from_utf8_lossy(input);
        let is_type = |kind: &str| !kind.is_empty() && kind.bytes().all(|byte| byte.is_ascii_lowercase());
        let Some((kind, versions)) = text.split_once(' ').filter(|(kind, _)| is_type(kind)) else {
            return false;
        };
        let package = Package::parse(&format!("pkg:{kind}/a")).unwrap();
        let Ok(range) = PackageRange::new(&package, versions) else { return false };
        let stored = serde_json::to_string(&range).unwrap();
        assert_eq!(serde_json::from_str::<PackageRange>(&stored).unwrap(), range);
        assert!(range.coverage(&package).is_covered(), "{range}");
        assert_eq!(PackageRange::parse(&range.to_string()), Ok(Some(range)));
        true
    })
}

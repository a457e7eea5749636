//! What `notarize` reads: SBOMs, lists of hashes, package URLs and version ranges.

use std::collections::BTreeSet;

use quorate_core::{hash::sha256, text::restore};
use quorate_mirror::Subject;
use quorate_notary::{Dependencies, Package, PackageRange, Sbom, hash_list};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 5] {
    [sboms(), dependency_graphs(), hash_lists(), package_urls(), version_ranges()]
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

/// The path from a component to the top of its SBOM ends, even if the document has cycles.
fn dependency_graphs() -> Target {
    let cyclonedx = r#"{"bomFormat":"CycloneDX","metadata":{"component":{"bom-ref":"r","name":"r"}},"components":[
        {"bom-ref":"a","name":"a","purl":"pkg:npm/a@1","components":[{"name":"c"}]},{"bom-ref":"b","name":"b"}],
        "dependencies":[{"ref":"r","dependsOn":["a"]},{"ref":"a","dependsOn":["b"]},{"ref":"b","dependsOn":["a"]}]}"#;
    let spdx = r#"{"spdxVersion":"SPDX-2.3","packages":[{"SPDXID":"a","name":"a"},{"SPDXID":"b","name":"b"}],
        "relationships":[{"spdxElementId":"a","relationshipType":"DEPENDS_ON","relatedSpdxElement":"b"}]}"#;
    let statement = format!(
        r#"{{"_type":"https://in-toto.io/Statement/v1","predicateType":"https://cyclonedx.org/bom","predicate":{cyclonedx}}}"#
    );
    Target::new("sbom-dependencies", [cyclonedx, spdx, statement.as_str()], |input| {
        let graph = Dependencies::read(input);
        for (node, (_, parent)) in (0..).map_while(|node| graph.node(node)).enumerate() {
            assert!(parent.is_none_or(|parent| parent < node));
        }
        let components = Sbom::parse(input).map(|sbom| sbom.components).unwrap_or_default();
        let parents: Vec<_> = components.iter().filter_map(|it| graph.parent_of(it)).collect();
        assert!(parents.iter().all(|parent| graph.node(*parent).is_some()));
        !parents.is_empty()
    })
}

/// A package and its source package are the same when they are stored and read again, and an impact query can name the package.
/// The input is a URL, and a line that names the source package.
fn package_urls() -> Target {
    let seeds = [
        "pkg:npm/%40a/b@1.0%2Bc?x=y#z\n",
        "pkg:deb/debian/liba@2-3?epoch=1\na (1:2-3)",
        "pkg:rpm/fedora/a-libs@2-3\na-2-3.src.rpm",
    ];
    Target::new("package-url", seeds, |input| {
        let text = String::from_utf8_lossy(input);
        let (url, source) = text.split_once('\n').unwrap_or((&text, ""));
        let subject = Subject::parse(url);
        let Some(package) = Package::parse(url) else { return false };
        if let Ok(Subject::Package(named)) = subject {
            assert_eq!(named, package);
        }
        for package in package.source(source).into_iter().chain([package]).filter(has_unambiguous_spelling) {
            assert_eq!(Package::parse(&package.qualified_url()), Some(package));
        }
        true
    })
}

/// The spelling is frozen, because keys are derived from it. It does not preserve an escape in the type, a slash at the end of the
/// name, or white space at the end of the URL.
fn has_unambiguous_spelling(package: &Package) -> bool {
    let url = package.to_string();
    let kind = url.split('/').next().unwrap_or_default();
    !kind.contains('%') && !url.contains("/@") && !url.ends_with(char::is_whitespace)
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

//! Tests of the parsers through [`Sbom::parse`].

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::json;

use super::document::Sbom;
use crate::artifact::Artifact;
use crate::identity::Identity;
use crate::package::Package;

/// What Syft 1.44 wrote about one folder.
const BY_SYFT: [&str; 4] = [
    include_str!("../../tests/sboms/app.cdx.json"),
    include_str!("../../tests/sboms/app.cdx.xml"),
    include_str!("../../tests/sboms/app.spdx.json"),
    include_str!("../../tests/sboms/app.spdx"),
];

fn names(text: &str) -> Vec<String> {
    Sbom::parse(text.as_bytes()).unwrap().components.into_iter().map(|component| component.name).collect()
}

#[test]
fn every_format_gives_the_same_components_however_it_was_saved() {
    let keys = |bytes: &[u8]| {
        Sbom::parse(bytes).unwrap().components.iter().map(Artifact::key).collect::<BTreeSet<_>>()
    };
    let expected = keys(BY_SYFT[0].as_bytes());
    assert_eq!(expected.len(), 6);
    assert_eq!(
        names(BY_SYFT[0])[..3],
        ["pkg:maven/greet/greet@1.2", "pkg:cargo/hex@0.4.3", "pkg:pypi/six@1.16.0"]
    );
    for text in BY_SYFT {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [text.as_bytes(), windows.as_bytes(), &utf16] {
            assert_eq!(keys(saved), expected);
        }
    }
}

#[test]
fn nested_components_count_and_what_only_looks_like_one_does_not() {
    for text in [
        r#"{"predicate": {"bomFormat": "CycloneDX", "components": [{"name": "a&b", "version": "1", "hashes": null,
            "components": [{"name": "c", "hashes": [{"alg": "SHA-1", "content": "AB"}]}]}]}}"#,
        r#"<bom><components><component><supplier><name>no</name></supplier><name>a&amp;b</name><version>1</version>
            <pedigree><ancestors><component><name>no</name></component></ancestors></pedigree>
            <components><component><name><![CDATA[c]]></name><hashes><hash alg="SHA-1">ab</hash></hashes></component>
            </components></component></components></bom>"#,
        "SPDXVersion: SPDX-2.3\nPackageName: a&b\nPackageComment: <text>\nPackageName: no\n</text>\n\
         PackageVersion: 1\nFileName: c\nFileChecksum: SHA1: ab",
        r#"{"@graph": [{"type": "software_Sbom", "rootElement": ["app"]}, {"type": "Person", "name": "no"},
            {"type": "software_Package", "spdxId": "app", "name": "no"},
            {"type": "software_Package", "name": "a&b", "software_packageVersion": "1"},
            {"type": "software_File", "name": "c", "verifiedUsing": [{"type": "Hash", "algorithm": "sha1", "hashValue": "ab"}]}]}"#,
    ] {
        assert_eq!(names(text), ["pkg:generic/a&b@1", "pkg:generic/c@sha1:ab"], "{text}");
    }
}

#[test]
fn what_is_cut_off_or_no_sbom_is_refused() {
    for (text, problem) in [
        (&BY_SYFT[0][..2_000], "EOF"),
        (BY_SYFT[1].trim_end().trim_end_matches("</bom>"), "before </bom>"),
        (&"<bom>".repeat(100_000), "before </bom>"),
        ("SPDXVersion: 2\nPackageComment: <text>\nPackageName: a", "line 2 has no end"),
        ("SPDXVersion: 2\nPackageName: a\nPackageChecksum: SHA256: 12", "SHA-256 of a"),
        (r#"{"bomFormat": "CycloneDX", "components": [], "components": []}"#, "duplicate"),
        ("{}", "bomFormat"),
        ("NAME  VERSION  TYPE\nsix   1.16.0   python", "syft -o cyclonedx-json"),
        (r#"{"version": "2.1.0", "runs": []}"#, "SARIF"),
        (
            r#"{"SchemaVersion": 2, "ArtifactType": "filesystem", "Results": [{"Class": "lang-pkgs"}]}"#,
            "--list-all-pkgs",
        ),
        ("pkg:npm/a@1\n\nb@1", "line 3 is not"),
        ("pkg:npm/a@1 pkg:npm/b@1", "line 1 is not"),
        (&envelope(PROVENANCE), "none of its attestations"),
        (&format!("{}\n{}", attest(&cyclonedx("a")), attest("{}")), "in an attestation: it is JSON without"),
        (&format!("{}\n{}", attest(&cyclonedx("a")), envelope("{")), "in an attestation: EOF"),
        (&attest(&cyclonedx("a")).replace("\"ey", "\"!y"), "not base64"),
        (
            &format!(r#"{{"linux/amd64": {{"SPDX": {}}}, "linux/arm64": {{}}}}"#, spdx("a")),
            "without bomFormat",
        ),
        (&format!("{}1{}", r#"{"sbom":"#.repeat(10_000), "}".repeat(10_000)), "levels"),
        ("spdxVersion: 2\npackages: [\n", "line 3"),
        ("spdxVersion: 2\n\npackages:\n- name: [a]", "line 4"),
        ("spdxVersion: 2\npackages:\n- <<: {name: a}", "merge keys"),
        (
            &(1..40).fold("spdxVersion: &0 a\n".to_owned(), |text, n| {
                format!("{text}k{n}: &{n} [*{0}, *{0}]\n", n - 1)
            }),
            "too large",
        ),
        ("<html/>", "<bom>"),
        ("", "empty"),
    ] {
        let said = Sbom::parse(text.as_bytes()).unwrap_err().to_string();
        assert!(said.contains(problem), "{problem}: {said}");
    }
}

/// What Syft 1.44 and Trivy 0.70 wrote about one image; `tests/sboms/image/README.md` describes it.
const OF_IMAGE: [&str; 13] = [
    include_str!("../../tests/sboms/image/syft.cdx.json"),
    include_str!("../../tests/sboms/image/syft.cdx.xml"),
    include_str!("../../tests/sboms/image/syft.spdx.json"),
    include_str!("../../tests/sboms/image/syft.spdx"),
    include_str!("../../tests/sboms/image/syft.json"),
    include_str!("../../tests/sboms/image/syft.github.json"),
    include_str!("../../tests/sboms/image/syft.purls"),
    include_str!("../../tests/sboms/image/trivy.cdx.json"),
    include_str!("../../tests/sboms/image/trivy.spdx.json"),
    include_str!("../../tests/sboms/image/trivy.spdx"),
    include_str!("../../tests/sboms/image/trivy.json"),
    include_str!("../../tests/sboms/image/trivy.github.json"),
    include_str!("../../tests/sboms/image/trivy.cosign-vuln.json"),
];

const PROVENANCE: &str =
    r#"{"predicateType": "https://slsa.dev/provenance/v1", "predicate": {"metadata": 1, "result": "ok"}}"#;

fn cyclonedx(name: &str) -> String {
    json!({"bomFormat": "CycloneDX", "components": [{"purl": format!("pkg:npm/{name}@1")}]}).to_string()
}

fn spdx(name: &str) -> String {
    let package = json!({"externalRefs": [{"referenceLocator": format!("pkg:npm/{name}@1")}]});
    json!({"spdxVersion": "SPDX-2.3", "packages": [package]}).to_string()
}

fn envelope(statement: &str) -> String {
    json!({"payloadType": "application/vnd.in-toto+json", "payload": STANDARD.encode(statement)}).to_string()
}

fn attest(sbom: &str) -> String {
    envelope(&format!(r#"{{"predicateType": "https://cyclonedx.org/bom", "predicate": {sbom}}}"#))
}

/// Parses `text` after expanding `<a>` to a SHA-256 of that digit, and `[a]` to a commit id.
fn parse(text: &str) -> Sbom {
    let text = "0123456789abcdef".chars().map(String::from).fold(text.to_owned(), |text, digit| {
        text.replace(&format!("<{digit}>"), &digit.repeat(64))
            .replace(&format!("[{digit}]"), &digit.repeat(40))
    });
    Sbom::parse(text.as_bytes()).unwrap()
}

/// The identities in sorted order, with digests and commit ids cut to their first digit.
fn abbreviated(identities: &[Identity]) -> String {
    let abbreviate = |identity: &Identity| match identity {
        Identity::Package(package) => package.to_string().chars().take(24).collect(),
        Identity::Digest(digest) => format!("<{}>", &digest.to_string()[..1]),
        Identity::Commit(id) => format!("[{}]", &id[..1]),
    };
    let mut all: Vec<String> = identities.iter().map(abbreviate).collect();
    all.sort();
    all.join(" ")
}

fn aliases(text: &str) -> Vec<String> {
    parse(text).components.iter().map(|component| abbreviated(&component.aliases)).collect()
}

#[test]
fn untrusting_any_spelling_of_a_package_fails_every_format_of_both_scanners() {
    let packages = |text: &str| -> Vec<Package> {
        let aliases = parse(text).components.into_iter().flat_map(|component| component.aliases);
        let packages =
            aliases.filter_map(|alias| if let Identity::Package(it) = alias { Some(it) } else { None });
        // The formats differ in whether they list files and the operating system.
        packages.filter(|package| !package.to_string().starts_with("pkg:generic/")).collect()
    };
    let documents = OF_IMAGE.map(packages);
    let spellings: BTreeSet<_> = documents.iter().flatten().map(Package::to_string).collect();
    assert!(spellings.len() > 10, "the scanners no longer disagree: {spellings:?}");
    for (number, document) in documents.iter().enumerate() {
        assert!(matches!(document.len(), 8 | 9), "document {number}");
        for spelling in &spellings {
            let untrusted = Package::parse(spelling).unwrap();
            let is_hit = |it: &&Package| it.index_name() == untrusted.index_name() && it.matches(&untrusted);
            let hits: BTreeSet<_> =
                document.iter().filter(is_hit).map(|it| it.to_string().to_lowercase()).collect();
            assert_eq!(hits.len(), 1, "{spelling} in document {number}");
        }
    }
}

#[test]
fn every_url_and_digest_of_a_component_is_an_alias() {
    for text in [
        r#"{"bomFormat": "CycloneDX", "components": [{"purl": "pkg:npm/a@1?checksum=sha1:[9],sha256:<4>",
            "hashes": [{"alg": "SHA-256", "content": "<2>"}, {"alg": "SHA-256", "content": "<1>"}],
            "evidence": {"identity": {"field": "purl", "concludedValue": "pkg:gem/b@2"}},
            "externalReferences": [{"type": "distribution", "hashes": [{"alg": "SHA-256", "content": "<3>"}]},
                {"type": "website", "hashes": [{"alg": "SHA-256", "content": "<9>"}]}, 7]}]}"#,
        r#"<bom><components><component><purl>pkg:npm/a@1?checksum=sha256%3A<4></purl>
            <hashes><hash alg="SHA-256"><2></hash><hash alg="SHA-256"><1></hash></hashes>
            <evidence><identity><field>purl</field><concludedValue>pkg:gem/b@2</concludedValue></identity></evidence>
            <externalReferences><reference type="distribution"><hashes><hash alg="SHA-256"><3></hash></hashes></reference>
                <reference type="website"><hashes><hash alg="SHA-256"><9></hash></hashes></reference>
            </externalReferences></component></components></bom>"#,
        "SPDXVersion: SPDX-2.3\nPackageName: a\nPackageVersion: 2\nPackageChecksum: SHA256: <1>\nPackageChecksum: SHA256: <2>\n\
         ExternalRef: PACKAGE-MANAGER purl pkg:npm/a@1?checksum=sha256:<3>,sha256:<4>\n\
         ExternalRef: PACKAGE-MANAGER purl pkg:gem/b",
        r#"{"@graph": [{"type": "software_Package", "software_packageUrl": "pkg:npm/a@1?checksum=sha256:<4>",
            "externalIdentifier": [{"identifier": "pkg:gem/b@2"}],
            "software_contentIdentifier": [{"software_contentIdentifierValue": "gitoid:blob:sha256:<3>"}],
            "verifiedUsing": [{"algorithm": "sha256", "hashValue": "<1>"}, {"algorithm": "sha256", "hashValue": "<2>"}]}]}"#,
        // The same component is listed twice, with other aliases.
        r#"{"spdxVersion": "SPDX-2.3", "packages": [
            {"externalRefs": [{"referenceLocator": "pkg:npm/a@1"}, {"referenceLocator": "pkg:gem/b@2"}],
             "checksums": [{"algorithm": "SHA256", "checksumValue": "<1>"}, {"algorithm": "SHA256", "checksumValue": "<2>"}]},
            {"externalRefs": [{"referenceLocator": "pkg:npm/a@1?checksum=sha256:<2>,sha256:<3>,sha256:<4>,sha256:<0>"}],
             "checksums": [{"algorithm": "SHA256", "checksumValue": "<1>"}]}]}"#,
    ] {
        assert_eq!(aliases(text), ["<2> <3> <4> pkg:gem/b@2 pkg:npm/a@1"], "{text}");
        let component = &parse(text).components[0];
        assert_eq!((component.key(), component.name.as_str()), ("1".repeat(64), "pkg:npm/a@1"));
    }
}

#[test]
fn images_commits_and_names_are_aliases_where_they_name_the_component() {
    let image = r#""properties": [{"name": "aquasecurity:trivy:ImageID", "value": "sha256:<1>"},
        {"name": "aquasecurity:trivy:RepoDigest", "value": "a.org/a@sha256:<2>"},
        {"name": "aquasecurity:trivy:DiffID", "value": "sha256:<9>"}]"#;
    let repository = r#""externalReferences": [{"type": "vcs", "url": "https://a.org/a.git@[a]"}]"#;
    for (fields, expected) in [
        (&*format!(r#""type": "container", "name": "a", {image}"#), "<1> <2> pkg:generic/a"),
        (&format!(r#""type": "library", "name": "a", {image}"#), "pkg:generic/a"),
        (r#""type": "container", "name": "a", "version": "sha256:<1>""#, "<1> pkg:generic/a@sha256:111"),
        (r#""purl": "pkg:oci/a@sha256%3A<1>""#, "<1> pkg:oci/a@sha256:1111111"),
        (r#""purl": "pkg:github/a/b@[a]""#, "[a] pkg:github/a/b@aaaaaaaaa"),
        (r#""purl": "pkg:pypi/a@1?vcs_url=git%2Bhttps://a.org/a%40[a]""#, "[a] pkg:pypi/a@1"),
        (&format!(r#""name": "a", "version": "aaaaaaa", {repository}"#), "[a] pkg:generic/a@aaaaaaa"),
        (&format!(r#""name": "a", "version": "1", {repository}"#), "pkg:generic/a@1"),
        (
            r#""name": "a", "version": "1", "hashes": [{"alg": "SHA-256", "content": "<1>"}]"#,
            "pkg:generic/a@1",
        ),
        (r#""name": "a", "purl": "PKG:npm/a@1""#, "pkg:generic/a pkg:npm/a@1"),
    ] {
        assert_eq!(
            aliases(&format!(r#"{{"bomFormat": "CycloneDX", "components": [{{{fields}}}]}}"#)),
            [expected]
        );
    }
    for text in [
        r#"{"spdxVersion": "2", "packages": [{"name": "a", "primaryPackagePurpose": "CONTAINER",
            "annotations": [{"comment": "ImageID: sha256:<1>"}]}]}"#,
        "SPDXVersion: 2\nPackageName: a\nPrimaryPackagePurpose: CONTAINER\nPackageAttributionText: ImageID: sha256:<1>",
        r#"<bom><components><component type="container"><name>a</name><properties>
            <property name="aquasecurity:trivy:ImageID">sha256:<1></property></properties></component></components></bom>"#,
    ] {
        assert_eq!(aliases(text), ["<1> pkg:generic/a"], "{text}");
    }
}

#[test]
fn a_source_package_is_an_alias_and_changes_no_key() {
    let sources = |text: &str| -> Vec<String> {
        let components = parse(text).components;
        let sources =
            components.iter().flat_map(|it| it.aliases.iter().filter(|alias| it.is_built_from(alias)));
        sources.map(Identity::to_string).collect()
    };
    for (binary, source) in [
        ("deb/debian/a@1-1?upstream=S", "deb/debian/s@1-1"),
        ("deb/debian/a@1-1?epoch=2&upstream=s", "deb/debian/s@2:1-1"),
        ("deb/debian/a@2:1-1+b1?upstream=a%401-1", "deb/debian/a@1-1"),
        ("deb/debian/a@1-1+b1?source=s&sourceversion=1-1", "deb/debian/s@1-1"),
        ("rpm/rhel/a@1-1.el9?epoch=2&upstream=S-x-1-1.el9.src.rpm", "rpm/rhel/S-x@1-1.el9"),
        ("rpm/rhel/a@7-1.el9?epoch=2&sourcerpm=s-1-1.el9.nosrc.rpm", "rpm/rhel/s@1-1.el9"),
        ("apk/alpine/a@1-r1?upstream=s", "apk/alpine/s@1-r1"),
        ("rpm/rhel/a@1-1?epoch=2&upstream=a-1-1.src.rpm", ""),
        ("rpm/rhel/a@1-1?upstream=(none)", ""),
        ("npm/a@1?upstream=s", ""),
    ] {
        let expected = Vec::from_iter((!source.is_empty()).then(|| format!("pkg:{source}")));
        assert_eq!(sources(&format!("pkg:{binary}")), expected, "{binary}");
    }
    // Trivy states the source of every package. Here, it is renamed for one of them.
    let rename = |text: &str| {
        let before = [r#"SrcName","value":""#, r#""SrcName":""#, "built package from: "];
        before
            .iter()
            .fold(text.to_owned(), |text, it| text.replace(&format!("{it}libdemo1"), &format!("{it}demo")))
    };
    let xml = r#"<bom><components><component><purl>pkg:deb/debian/a@1:2.3-4+b1</purl><properties>
        <property name="aquasecurity:trivy:SrcName">demo</property></properties></component></components></bom>"#;
    let spdx3 = r#"{"@graph": [{"software_packageUrl": "pkg:deb/debian/a@1",
        "software_sourceInfo": "built package from: demo 1:2.3-4+b1"}]}"#;
    for text in [7, 8, 9, 10, 12].map(|number| OF_IMAGE[number]).into_iter().chain([xml, spdx3]) {
        assert_eq!(sources(&rename(text)), ["pkg:deb/debian/demo@1:2.3-4+b1"], "{text}");
        assert_eq!(names(&rename(text)), names(text));
    }
}

#[test]
fn the_subject_is_not_a_component_but_its_identities_are_kept() {
    let image_id = parse(OF_IMAGE[10]).subject;
    assert!(matches!(image_id[..], [Identity::Digest(_)]));
    for number in [4, 7, 8, 12] {
        assert!(parse(OF_IMAGE[number]).subject.contains(&image_id[0]), "document {number}");
    }
    for text in [
        "<bom><metadata><component><purl>pkg:npm/a@1</purl><components><component><name>b</name></component></components>\
         </component></metadata></bom>",
        "SPDXVersion: 2\nPackageName: a\nSPDXID: a\nExternalRef: x purl pkg:npm/a@1\nFileName: b\n\
         Relationship: SPDXRef-DOCUMENT DESCRIBES a",
    ] {
        assert_eq!(abbreviated(&parse(text).subject), "pkg:npm/a@1");
        assert_eq!(names(text), ["pkg:generic/b"]);
    }
    let without_id = r#"{"spdxVersion": "2", "documentDescribes": [""], "packages": [{"name": "a"}, {"SPDXID": "b", "name": "b"}]}"#;
    assert_eq!(names(without_id).len(), 2);
}

#[test]
fn inline_elements_wrappers_and_yaml_give_all_their_components() {
    let package =
        |name| json!({"type": "software_Package", "software_packageUrl": format!("pkg:npm/{name}@1")});
    let (a, b) = (package("a"), package("b"));
    let root = json!({"type": "software_Package", "spdxId": "app", "name": "app"});
    let bundle = |name| format!(r#"{{"mediaType": "bundle", "dsseEnvelope": {}}}"#, attest(&cyclonedx(name)));
    let tag_value = "SPDXVersion: SPDX-2.3\nPackageName: b\nExternalRef: PACKAGE-MANAGER purl pkg:npm/b@1";
    let custom =
        |data: &str| envelope(&json!({"predicateType": "custom", "predicate": {"Data": data}}).to_string());
    let bare =
        json!({"payloadType": "application/spdx+json", "payload": URL_SAFE_NO_PAD.encode(spdx("b") + " ")});
    for text in [
        json!({"@graph": [{"type": "software_Sbom", "rootElement": [root], "element": [a, "id"]},
            {"type": "Relationship", "from": "app", "to": [b]}]})
        .to_string(),
        json!({"@context": "https://spdx.org/rdf/3.0.1/spdx-context.jsonld", "type": "SpdxDocument",
            "element": [{"type": "Relationship", "from": a, "to": b}]})
        .to_string(),
        format!("{}\n{}\n{bare}\n", attest(&cyclonedx("a")), envelope(PROVENANCE)),
        format!("{}\n{{\"messageSignature\": {{}}}}\n{}", bundle("a"), bundle("b")),
        format!(r#"[{{"attestation": {{"bundle": {}}}}}, {{"attestation": {{"bundle": {}}}}}]"#, bundle("a"), bundle("b")),
        [custom(&cyclonedx("a")), custom("reviewed"), custom(tag_value)].join("\n"),
        attest(&format!(r#"{{"Data": {}}}"#, cyclonedx("a"))) + &attest(&json!(tag_value).to_string()),
        format!(r#"{{"linux/amd64": {{"SPDX": {}}}, "linux/arm/v7": {{"SPDX": {}}}}}"#, spdx("a"), spdx("b")),
        format!(r#"{{"scanner": "syft", "sbom": {}}} {}"#, spdx("a"), spdx("b")),
        "---\npackages:\n- name: a\n  versionInfo: &v 1\n  checksums:\n  externalRefs:\n  - referenceLocator: pkg:npm/a\n\
         - {versionInfo: *v, externalRefs: [{referenceLocator: 'pkg:npm/b'}]}\nspdxVersion: SPDX-2.3\n---\n"
            .to_owned(),
        "# packages\npkg:npm/a@1\n\npkg:npm/b@1\n".to_owned(),
    ] {
        assert_eq!(names(&text), ["pkg:npm/a@1", "pkg:npm/b@1"], "{text}");
    }
    assert_eq!(
        names("spdxVersion: SPDX-2.3\npackages:\n- name: a\n  versionInfo: 1.10"),
        ["pkg:generic/a@1.10"]
    );
}

#[test]
fn a_component_without_a_name_is_identified_by_what_it_has() {
    let text = r#"{"bomFormat": "CycloneDX", "components": [{"name": "a"}, {"bom-ref": "jar-1", "name": " "}, {},
        {"bom-ref": "jar-2", "hashes": [{"alg": "SHA-1", "content": "ab"}]},
        {"evidence": {"identity": [{"concludedValue": "pkg:npm/b@1"}]}}]}"#;
    assert_eq!(names(text)[1..3], ["pkg:generic/unnamed@jar-1", "pkg:generic/unnamed@sha1:ab"]);
    assert!(aliases(text)[3].ends_with("pkg:npm/b@1"));
    assert_eq!(
        parse(text).unnamed[..3],
        [
            "component 2 (jar-1; identified as pkg:generic/unnamed@jar-1)",
            "component 3 (no id; left out)",
            "component 4 (jar-2; identified as pkg:generic/unnamed@sha1:ab)"
        ]
    );
    for text in [
        "SPDXVersion: 2\nPackageName:\nSPDXID: x",
        r#"<bom><components><component bom-ref="x"/></components></bom>"#,
    ] {
        assert_eq!(names(text), ["pkg:generic/unnamed@x"]);
    }
}

const PACKAGE: &str =
    r#"{"type": "software_Package", "spdxId": "urn:a", "software_packageUrl": "pkg:npm/a@1"}"#;

fn graph(nodes: &str) -> String {
    format!(r#"{{"@context": "https://spdx.org/rdf/3.0.1/spdx-context.jsonld", "@graph": [{nodes}]}}"#)
}

#[test]
fn an_spdx_3_element_is_found_in_any_property() {
    for holder in [
        r#"{"type": "security_VexAffectedVulnAssessmentRelationship", "security_assessedElement": HERE}"#,
        r#"{"type": "Person", "name": "no", "extension": [{"acme_parts": {"@list": [[HERE]]}}]}"#,
        r#"{"type": "CreationInfo", "createdUsing": {"@set": HERE}}"#,
        r#"{"@included": [HERE], "@reverse": {"element": {"type": "Bom"}}}"#,
        r#"{"type": "Bom", "element": HERE, "element": "urn:b"}"#,
        r#"HERE, {"type": "Bom", "element": [HERE, {"@id": "urn:a"}]}"#,
    ] {
        assert_eq!(names(&graph(&holder.replace("HERE", PACKAGE))), ["pkg:npm/a@1"], "{holder}");
    }
    for document in [
        r#"{"spdxVersion": "SPDX-3.0", "@graph": HERE}"#,
        r#"{"@graph": [], "@included": HERE}"#,
        r#"[{"@id": "_:c", "type": "CreationInfo"}, HERE]"#,
    ] {
        assert_eq!(names(&document.replace("HERE", PACKAGE)), ["pkg:npm/a@1"], "{document}");
    }
    // Tools reuse ids by mistake.
    let both = graph(&format!("{PACKAGE}, {}", PACKAGE.replace("npm/a", "npm/b")));
    assert_eq!(names(&both), ["pkg:npm/a@1", "pkg:npm/b@1"]);
}

#[test]
fn every_json_ld_form_of_a_package_gives_the_same_identities() {
    let hash = r#""type": "Hash", "algorithm": "sha256", "hashValue": "<1>""#;
    let gitoid = r#""type": "software_ContentIdentifier", "software_contentIdentifierValue": "gitoid:blob:sha256:<2>""#;
    let purl = r#""software_packageUrl": "pkg:npm/a@1""#;
    for text in [
        graph(&format!(
            r#"{{"type": "software_Package", {purl}, "verifiedUsing": [{{{gitoid}}}, {{"type": "acme_Signature"}},
                {{"@type": "PackageVerificationCode", "algorithm": "sha256", "hashValue": "<9>"}}, {{{hash}}}]}}"#
        )),
        graph(&format!(
            r#"{{"type": ["ai_AIPackage"], "verifiedUsing": "_:h", "externalIdentifier": {{"@id": "_:e"}},
                "software_contentIdentifier": ["_:g"]}},
            {{"@id": "_:h", {hash}}}, {{"@id": "_:g", {gitoid}}}, {{"@id": "_:e", "identifier": "pkg:npm/a@1"}}"#
        )),
        graph(&format!(
            r#"{{"spdxId": "urn:a", "verifiedUsing": {{{hash}}}}}, {{"type": "software_Package", "spdxId": "urn:a"}},
            {{"type": "Bom", "element": {{"@id": "urn:a", "@nest": {{{purl}, "verifiedUsing": {{{gitoid}}}}}}}}}"#
        )),
        format!(
            r#"{{"@graph": {{"type": "acme_Library", "url": "pkg:npm/a@1", "core:verifiedUsing": [{{{hash}}}, {{{gitoid}}}]}},
            "@context": [{{"url": {{"@id": "spdx:Software/packageUrl"}}, "core": "https://spdx.org/rdf/3.0.1/terms/Core/"}}]}}"#
        ),
        r#"[{"@id": "urn:a", "@type": ["~Software/Package"], "~Software/packageUrl": [{"@value": "pkg:npm/a@1"}],
            "~Software/contentIdentifier": [{"~Software/contentIdentifierValue": [{"@value": "gitoid:blob:sha256:<2>"}]}],
            "~Core/verifiedUsing": [{"@id": "_:h"}]},
            {"@id": "_:h", "@type": ["~Core/Hash"], "~Core/algorithm": [{"@id": "~Core/HashAlgorithm/sha256"}],
            "~Core/hashValue": [{"@value": "<1>"}]}]"#
            .replace('~', "https://spdx.org/rdf/3.0.1/terms/"),
    ] {
        assert_eq!(aliases(&text), ["<2> pkg:npm/a@1"], "{text}");
        assert_eq!(parse(&text).components[0].key(), "1".repeat(64), "{text}");
    }
}

#[test]
fn an_spdx_3_component_that_cannot_be_identified_is_refused() {
    let package = |fields: &str| format!(r#"{{"type": "software_Package", "spdxId": "urn:a", {fields}}}"#);
    let shared = format!(r#"{{"@id": "_:e", "identifier": "{}"}}"#, "a".repeat(10_000));
    for (nodes, problem) in [
        (package(r#""verifiedUsing": ["_:absent"]"#), "urn:a: a value of verifiedUsing"),
        (package(r#""verifiedUsing": {"type": "Hash", "algorithm": "sha256"}"#), "no hashValue"),
        (package(r#""software_packageVersion": 1.10"#), "is not a string"),
        (package(r#""name": "a", "name": "b""#), "several values"),
        (r#"{"type": "Hash", "@reverse": {"verifiedUsing": "urn:a"}}"#.to_owned(), "@reverse"),
        ("[".repeat(200) + PACKAGE + &"]".repeat(200), "levels deep"),
        (shared + &r#", {"type": "software_File", "externalIdentifier": "_:e"}"#.repeat(100), "too many"),
    ] {
        let error = Sbom::parse(graph(&nodes).as_bytes()).unwrap_err().to_string();
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
fn the_rest_of_an_sbom_completes_a_package() {
    let system = r#"{"type": "operating-system", "name": "alma", "version": "9.4"}"#;
    for (fields, expected) in [
        (r#""group": "org.a", "name": "b", "version": "1""#, "maven/org.a/b@1"),
        (r#""name": "@a/b", "version": "1""#, "npm/%40a/b@1"),
        (r#""name": "maven:org.a:b""#, "maven/org.a/b"),
        (r#""name": "JSONStream", "purl": "pkg:npm/jsonstream@1""#, "npm/JSONStream@1"),
        (r#""name": "b", "purl": "pkg:maven/b/b@1""#, "maven/b@1"),
        (r#""group": "b", "name": "b", "purl": "pkg:maven/b/b@1""#, "maven/b/b@1"),
        (r#""name": "a.org/b/c", "purl": "pkg:golang/a.org/b@v1#c""#, "golang/a.org/b@v1?type=module#c"),
        (r#""purl": "pkg:rpm/alma/a@1-1?distro=alma-8""#, "rpm/alma/a@1-1?distro=almalinux-8"),
        (
            r#""purl": "pkg:rpm/alma/a@1-1?upstream=s-1-1.src.rpm",
               "properties": [{"name": "syft:metadata:modularityLabel", "value": "s:1:90:ab"}]"#,
            "rpm/alma/s@1-1?distro=almalinux-9&epoch=unknown&stream=s:1",
        ),
    ] {
        let sbom = parse(&format!(r#"{{"bomFormat": "CycloneDX", "components": [{{{fields}}}, {system}]}}"#));
        let Some(Identity::Package(last)) = sbom.components[0].aliases.last() else { panic!("{fields}") };
        assert_eq!(last.qualified_url(), format!("pkg:{expected}"));
    }
}

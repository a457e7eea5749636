//! An SBOM as a whole. Its format is told from its content, never from its name.

use std::collections::BTreeSet;

use quorate_core::text;

use super::component::Component;
use super::error::SbomError;
use super::{json, tag_value, xml};
use crate::artifact::Artifact;

/// The components of a software bill of materials.
#[derive(Debug)]
pub struct Sbom {
    /// `CycloneDX` or `SPDX`.
    pub format: &'static str,
    /// In the order of the document, each once.
    pub components: Vec<Artifact>,
}

impl Sbom {
    /// Parses CycloneDX as JSON or XML, SPDX 2 as JSON or tag-value, or SPDX 3 as JSON.
    pub fn parse(bytes: &[u8]) -> Result<Self, SbomError> {
        let text = text::read(bytes)?;
        let (format, listed) = match text.trim_start().chars().next() {
            None => return Err(SbomError::Empty),
            Some('{') => json::read(text.trim_end())?,
            Some('<') => ("CycloneDX", xml::read(&text)?),
            _ if text.lines().any(|line| line.trim_start().starts_with("SPDXVersion")) => {
                ("SPDX", tag_value::read(&text)?)
            }
            _ => return Err(SbomError::UnknownFormat),
        };
        let mut components = listed.iter().map(Component::artifact).collect::<Result<Vec<_>, _>>()?;
        let mut seen = BTreeSet::new();
        components.retain(|component| seen.insert((component.sha256, component.name.clone())));
        Ok(Self { format, components })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            (r#"{"bomFormat": "CycloneDX", "components": [{}]}"#, "no name"),
            (r#"{"bomFormat": "CycloneDX", "components": [], "components": []}"#, "duplicate"),
            ("{}", "bomFormat"),
            ("<html/>", "<bom>"),
            ("", "empty"),
        ] {
            let said = Sbom::parse(text.as_bytes()).unwrap_err().to_string();
            assert!(said.contains(problem), "{problem}: {said}");
        }
    }
}

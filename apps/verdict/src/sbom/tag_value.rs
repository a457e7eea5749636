//! SPDX 2 as lines of `Tag: value`. A package or a file begins with its name; `<text>…</text>` may span lines.

use std::collections::BTreeSet;

use super::component::Component;
use super::error::SbomError;
use super::listing::{Listing, described_in};

pub(super) fn read(text: &str) -> Result<Listing, SbomError> {
    let (mut components, mut described) = (Vec::<Component>::new(), BTreeSet::new());
    let mut lines = (1..).zip(text.lines().map(str::trim));
    while let Some((number, line)) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (tag, value) = line.split_once(':').ok_or(SbomError::MissingTag(number))?;
        let is_open = value.contains("<text>") && !value.contains("</text>");
        if is_open && !lines.any(|(_, line)| line.contains("</text>")) {
            return Err(SbomError::UnclosedText(number));
        }
        let value = value.trim().trim_start_matches("<text>").trim_end_matches("</text>").to_owned();
        let words: Vec<&str> = value.split_whitespace().collect();
        match (tag.trim(), words.as_slice(), components.last_mut()) {
            ("PackageName" | "FileName", ..) => {
                components.push(Component { name: value, ..Component::default() })
            }
            ("Relationship", [from, relationship, to], _) => {
                described.extend(described_in(from, relationship, to))
            }
            ("SPDXID", _, Some(last)) => last.id = value,
            ("PackageVersion", _, Some(last)) => last.version = value,
            ("ExternalRef", [_, "purl", purl], Some(last)) if last.purl.is_empty() => {
                last.purl.push_str(purl)
            }
            ("ExternalRef", [_, _, locator, ..], Some(last)) => last.references.push((*locator).to_owned()),
            ("PackageDownloadLocation", _, Some(last)) => last.downloads.push(value),
            ("PackageSourceInfo", _, Some(last)) => last.source_info.push(value),
            ("PrimaryPackagePurpose", _, Some(last)) => last.add_type(&value),
            ("PackageAttributionText", _, Some(last)) => last.properties.push(value),
            ("PackageChecksum" | "FileChecksum", _, Some(last)) => {
                let (algorithm, hex) = value.split_once(':').ok_or(SbomError::MissingAlgorithm(number))?;
                last.hashes.push((algorithm.to_owned(), hex.to_owned()));
            }
            _ => {}
        }
    }
    Ok(Listing::spdx(components, &described))
}

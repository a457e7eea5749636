//! SPDX 2 as lines of `Tag: value`. A package or a file begins with its name; `<text>…</text>` may span lines.

use std::collections::BTreeSet;

use super::component::{self, Component, is_cpe};
use super::error::SbomError;
use super::listing::{Listing, described_in, insert_id};
use crate::allowance::{own, push};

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
        let value = value.trim().trim_start_matches("<text>").trim_end_matches("</text>");
        let words = first_words(value);
        match (tag.trim(), words.as_slice(), components.last_mut()) {
            ("PackageName" | "FileName", ..) => {
                component::add(&mut components, Component { name: own(value)?, ..Component::default() })?;
            }
            ("Relationship", [from, relationship, to], _) => {
                described_in(from, relationship, to).map_or(Ok(()), |id| insert_id(&mut described, id))?;
            }
            ("SPDXID", _, Some(last)) => last.id = own(value)?,
            ("PackageVersion", _, Some(last)) => last.version = own(value)?,
            ("ExternalRef", [_, "purl", purl], Some(last)) if last.purl.is_empty() => last.purl = own(purl)?,
            ("ExternalRef", [_, _, locator, ..], Some(last)) if !is_cpe(locator) => {
                push(&mut last.references, own(locator)?)?;
            }
            ("PackageDownloadLocation", _, Some(last)) => push(&mut last.downloads, own(value)?)?,
            ("PackageSourceInfo", _, Some(last)) => push(&mut last.source_info, own(value)?)?,
            ("PrimaryPackagePurpose", _, Some(last)) => last.add_type(value),
            ("PackageAttributionText", _, Some(last)) => push(&mut last.properties, own(value)?)?,
            ("PackageChecksum" | "FileChecksum", _, Some(last)) => {
                let (algorithm, hex) = value.split_once(':').ok_or(SbomError::MissingAlgorithm(number))?;
                push(&mut last.hashes, (own(algorithm)?, own(hex)?))?;
            }
            _ => {}
        }
    }
    Ok(Listing::spdx(components, &described))
}

/// No value that is read has more than three words, and a fourth shows that there are more.
pub(super) fn first_words(value: &str) -> Vec<&str> {
    value.split_whitespace().take(4).collect()
}

//! The `repomd.xml` and the primary index of a yum repository.

use std::io::{self, BufRead};

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use quorate_verdict::Artifact;

use super::checksum::Checksum;
use super::keyring::Keyring;
use super::listed::{Fields, Listed, artifacts};
use super::location::Location;
use crate::error::Error;

pub(super) const SIGNATURE: &str = "repodata/repomd.xml.asc";

pub(super) fn read(place: &Location, keyring: Option<&Keyring>) -> Result<Vec<Artifact>, Error> {
    let repomd = place.join("repodata/repomd.xml")?;
    let stored = repomd.read()?;
    let stored = stored
        .ok_or_else(|| repomd.error("it does not exist or may not be read; name the repository's baseurl"))?;
    if let Some(keyring) = keyring {
        let file = place.join(SIGNATURE)?;
        let signatures =
            file.read()?.ok_or_else(|| file.unverified("it does not exist or may not be read"))?;
        keyring.verify(&file, &signatures, &stored)?;
    }
    let (path, checksum) = repomd.parse_with(&stored, None, primary)?;
    let index = place.join(&path)?;
    let stored = index.read()?.ok_or_else(|| index.error("it does not exist or may not be read"))?;
    artifacts(index.parse_with(&stored, Some(checksum), packages)?, |path| place.join(path))
}

/// The path and the checksum of the primary index.
pub(super) fn primary(repomd: &mut dyn BufRead) -> io::Result<(String, Checksum)> {
    let Some(Fields { file, sha256, sha512, .. }) = entries(repomd, "data", "primary")?.into_iter().next()
    else {
        return Err(io::Error::other("it lists no primary index"));
    };
    let Some(checksum) = Checksum::parse(&sha256, &sha512) else {
        return Err(io::Error::other("it lists the primary index without a SHA-256 or SHA-512"));
    };
    Ok((file, checksum))
}

pub(super) fn packages(index: &mut dyn BufRead) -> io::Result<Vec<Listed>> {
    entries(index, "package", "rpm")?.into_iter().map(|fields| fields.validate("rpm")).collect()
}

/// The children of the root element that have this name and `type`. Both documents describe a file with the same elements.
fn entries(xml: &mut dyn BufRead, name: &str, kind: &str) -> io::Result<Vec<Fields>> {
    let mut reader = Reader::from_reader(xml);
    reader.config_mut().expand_empty_elements = true;
    let (mut found, mut open, mut depth) = (Vec::new(), None::<Fields>, 0_usize);
    let (mut buffer, mut text, mut algorithm) = (Vec::new(), String::new(), String::new());
    loop {
        buffer.clear();
        match reader.read_event_into(&mut buffer).map_err(io::Error::other)? {
            Event::Start(element) => {
                depth += 1;
                text.clear();
                match (depth, element.name().as_ref(), &mut open) {
                    (2, own, _) if own == name && attribute(&element, "type")? == kind => {
                        open = Some(Fields::default());
                    }
                    (3, "version", Some(listed)) => listed.version = version(&element)?,
                    (3, "location", Some(listed)) => listed.file = attribute(&element, "href")?,
                    (3, "size", Some(listed)) => listed.size = attribute(&element, "package")?,
                    (3, "checksum", _) => algorithm = attribute(&element, "type")?,
                    _ => {}
                }
            }
            Event::Text(part) if matches!(depth, 3 | 4) => text.push_str(&part),
            Event::End(element) => {
                match (depth, element.name().as_ref(), &mut open) {
                    (1, ..) => return Ok(found),
                    (2, ..) => found.extend(open.take()),
                    (3, "name", Some(listed)) => text.trim().clone_into(&mut listed.name),
                    (3, "checksum", Some(listed)) => match algorithm.as_str() {
                        "sha256" => text.trim().clone_into(&mut listed.sha256),
                        "sha512" => text.trim().clone_into(&mut listed.sha512),
                        _ => {}
                    },
                    (4, "rpm:sourcerpm", Some(listed)) => text.trim().clone_into(&mut listed.source),
                    _ => {}
                }
                depth = depth.saturating_sub(1);
            }
            Event::Eof => return Err(io::Error::other("it is not a complete XML document")),
            _ => {}
        }
    }
}

fn version(element: &BytesStart<'_>) -> io::Result<String> {
    let (epoch, version) = (attribute(element, "epoch")?, attribute(element, "ver")?);
    let epoch = if matches!(epoch.as_str(), "" | "0") { String::new() } else { format!("{epoch}:") };
    Ok(format!("{epoch}{version}-{}", attribute(element, "rel")?))
}

/// Empty if the attribute is absent.
fn attribute(element: &BytesStart<'_>, name: &str) -> io::Result<String> {
    let value = element.try_get_attribute(name).map_err(io::Error::other)?.map(|it| it.value);
    let value = value.unwrap_or_default();
    Ok(unescape(&value).map_err(io::Error::other)?.into_owned())
}

//! The `repomd.xml` and the primary index of a yum repository.

use std::io::{self, BufRead};

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use quorate_core::hash::Hash;

use super::listed::Listed;
use super::location::Location;
use crate::artifact::Artifact;
use crate::error::Error;

pub(super) fn read(place: &Location) -> Result<Vec<Artifact>, Error> {
    let repomd = place.join("repodata/repomd.xml")?;
    let stored = repomd.read()?;
    let stored = stored.ok_or_else(|| repomd.error("it does not exist; name the repository's baseurl"))?;
    let listed = repomd.parse_with(&stored, None, |xml| entries(xml, b"data", "primary"))?;
    let Some(Listed { file, sha256, .. }) = listed.first() else {
        return Err(repomd.error("it lists no primary index"));
    };
    let checksum = Hash::from_hex(&sha256.to_ascii_lowercase());
    let checksum = checksum.map_err(|_| repomd.error("it lists the primary index without a SHA-256"))?;
    let index = place.join(file)?;
    let stored = index.read()?.ok_or_else(|| index.error("it does not exist"))?;
    index.parse_with(&stored, Some(checksum), packages)
}

pub(super) fn packages(index: &mut dyn BufRead) -> io::Result<Vec<Artifact>> {
    entries(index, b"package", "rpm")?.into_iter().map(|listed| listed.into_artifact("rpm")).collect()
}

/// The children of the root element that have this name and `type`. Both documents describe a file with the same elements.
fn entries(xml: &mut dyn BufRead, name: &[u8], kind: &str) -> io::Result<Vec<Listed>> {
    let mut reader = Reader::from_reader(xml);
    reader.config_mut().expand_empty_elements = true;
    let (mut found, mut open, mut depth) = (Vec::new(), None::<Listed>, 0_usize);
    let (mut buffer, mut text, mut is_sha256) = (Vec::new(), String::new(), false);
    loop {
        buffer.clear();
        match reader.read_event_into(&mut buffer).map_err(io::Error::other)? {
            Event::Start(element) => {
                depth += 1;
                text.clear();
                match (depth, element.name().as_ref(), &mut open) {
                    (2, own, _) if own == name && attribute(&element, "type")? == kind => {
                        open = Some(Listed::default());
                    }
                    (3, b"version", Some(listed)) => listed.version = version(&element)?,
                    (3, b"location", Some(listed)) => listed.file = attribute(&element, "href")?,
                    (3, b"size", Some(listed)) => listed.size = attribute(&element, "package")?,
                    (3, b"checksum", _) => is_sha256 = attribute(&element, "type")? == "sha256",
                    _ => {}
                }
            }
            Event::Text(part) if matches!(depth, 3 | 4) => text.push_str(&String::from_utf8_lossy(&part)),
            Event::End(element) => {
                match (depth, element.name().as_ref(), &mut open) {
                    (1, ..) => return Ok(found),
                    (2, ..) => found.extend(open.take()),
                    (3, b"name", Some(listed)) => text.trim().clone_into(&mut listed.name),
                    (3, b"checksum", Some(listed)) if is_sha256 => text.trim().clone_into(&mut listed.sha256),
                    (4, b"rpm:sourcerpm", Some(listed)) => text.trim().clone_into(&mut listed.source),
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
    Ok(unescape(&String::from_utf8_lossy(&value)).map_err(io::Error::other)?.into_owned())
}

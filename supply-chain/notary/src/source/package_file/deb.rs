//! Debian packages, as deb(5) and deb-old(5) describe them. Only the control archive is unpacked.

use std::io::{self, Read};

use quorate_verdict::Package;

use super::input::{Input, array, text, within};
use super::metadata::{MAX_FIELDS_BYTES, debian_control};
use super::walk::{End, Next, walk};

/// How every `ar` archive begins, a static library too.
pub(super) const MAGIC: &[u8] = b"!<arch>\n";
const MEMBER_HEADER_BYTES: u64 = 60;
/// Only members whose names begin with an underscore may precede the control archive, and no tool writes many.
const MAX_MEMBERS: usize = 64;
/// Most of a control archive is the list of checksums, with about 100 bytes for each file.
const MAX_CONTROL_ARCHIVE_BYTES: u64 = 1 << 30;

pub(super) fn read(file: Input<'_>) -> io::Result<Vec<Package>> {
    let mut position = MAGIC.len() as u64;
    if !array(file.rest(position)).is_ok_and(|name| name == *b"debian-binary") {
        return Ok(Vec::new());
    }
    for _ in 0..MAX_MEMBERS {
        let (name, size) = member(file.rest(position)).map_err(within("the ar archive of the deb"))?;
        position += MEMBER_HEADER_BYTES;
        if name.starts_with(b"control.tar") {
            return control_archive(file.part(position, size));
        }
        position += size.next_multiple_of(2);
    }
    Err(io::Error::other("the deb has no control archive"))
}

/// The name and the size of a member.
fn member(from: impl Read) -> io::Result<([u8; 16], u64)> {
    let header: [u8; 60] = array(from)?;
    let size = number(&header[48..58]).filter(|_| header.ends_with(b"`\n"));
    Ok((array(&header[..])?, size.ok_or_else(|| io::Error::other("the header of a member is damaged"))?))
}

fn number(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.trim().parse().ok()
}

/// The position and the length of the control archive if `head` begins a package in the old format, which dpkg still installs.
pub(super) fn old_control_archive(head: &[u8]) -> Option<(u64, u64)> {
    let mut lines = head.strip_prefix(b"0.93")?.splitn(3, |byte| *byte == b'\n');
    let (len, archive) = (number(lines.nth(1)?)?, lines.next()?);
    // A list of measurements can begin with the same two lines.
    archive.starts_with(b"\x1f\x8b").then_some(((head.len() - archive.len()) as u64, len))
}

pub(super) fn control_archive(archive: impl Read) -> io::Result<Vec<Package>> {
    let mut found = None;
    let end = walk(archive, MAX_CONTROL_ARCHIVE_BYTES, |path, contents| {
        // dpkg unpacks the whole archive, so the last of several files counts.
        if matches!(path, ["control"] | ["DEBIAN", "control"]) && (path.len() == 1 || found.is_none()) {
            found = Some(text(contents, MAX_FIELDS_BYTES)?);
        }
        Ok(Next::Within(MAX_CONTROL_ARCHIVE_BYTES))
    });
    let control = end.and_then(|end| match end {
        End::Complete => found.ok_or_else(|| io::Error::other("it has no control file")),
        End::Early => Err(io::Error::other(format!(
            "it has a sparse file or more than {MAX_CONTROL_ARCHIVE_BYTES} bytes"
        ))),
    });
    debian_control(&control.map_err(within("the control archive of the deb"))?)
        .map_err(within("the control file of the deb"))
}

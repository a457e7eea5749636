//! RPM packages. Only the index of the header and five of its values are read.
//!
//! The command `rpm` is not used, because it expands macros in file names, and a repository chooses those.

use std::io::{self, BufRead as _, BufReader, Read};

use quorate_verdict::Package;

use super::input::{Input, array, within};
use super::metadata::{MAX_VALUE_BYTES, built};

pub(super) const MAGIC: &[u8] = b"\xed\xab\xee\xdb";
const LEAD_BYTES: u64 = 96;
const HEADER_MAGIC: u32 = 0x8ead_e801;
/// The length of the start of a header, and of each entry of its index.
const ENTRY_BYTES: u64 = 16;
/// The limit of rpm itself.
const MAX_ENTRIES: u32 = 0xffff;
/// The name, the version, the release, the epoch and the source RPM.
const TAGS: [u32; 5] = [1000, 1001, 1002, 1003, 1044];

pub(super) fn read(file: Input<'_>) -> io::Result<Vec<Package>> {
    header(file).map_err(within("the RPM header"))
}

fn header(file: Input<'_>) -> io::Result<Vec<Package>> {
    // The signatures come first, in a header that is padded to a multiple of eight bytes.
    let (entries, size) = header_start(file.rest(LEAD_BYTES))?;
    let start = LEAD_BYTES + (ENTRY_BYTES * (1 + entries) + size).next_multiple_of(8);
    let mut index = BufReader::new(file.rest(start));
    let (entries, size) = header_start(&mut index)?;
    let mut offsets = [None; TAGS.len()];
    for _ in 0..entries {
        let [tag, _, offset, _] = words(&mut index)?;
        if let Some(place) = TAGS.iter().position(|wanted| *wanted == tag)
            && (offsets[place].replace(u64::from(offset)).is_some() || u64::from(offset) >= size)
        {
            return Err(io::Error::other(format!("the tag {tag} is repeated or points outside of it")));
        }
    }
    let data = start + ENTRY_BYTES * (1 + entries);
    let [name, version, release, epoch, source] =
        offsets.map(|offset| offset.map(|offset| file.part(data + offset, size - offset)));
    let (version, release) = (string(version)?, string(release)?);
    // The metadata of a repository omits the epoch 0 too.
    let epoch = epoch.map(array).transpose()?.map(u32::from_be_bytes).filter(|epoch| *epoch != 0);
    let version = match epoch {
        _ if version.is_empty() => version,
        Some(epoch) => format!("{epoch}:{version}-{release}"),
        None => format!("{version}-{release}"),
    };
    built("rpm", &string(name)?, &version, &string(source)?)
}

/// Returns the number of entries and the size of their data.
fn header_start(from: impl Read) -> io::Result<(u64, u64)> {
    let [magic, _, entries, size] = words(from)?;
    if magic != HEADER_MAGIC || entries > MAX_ENTRIES {
        return Err(io::Error::other("its magic number or its number of entries is wrong"));
    }
    Ok((entries.into(), size.into()))
}

fn words(mut from: impl Read) -> io::Result<[u32; 4]> {
    let mut bytes = [[0; 4]; 4];
    from.read_exact(bytes.as_flattened_mut())?;
    Ok(bytes.map(u32::from_be_bytes))
}

/// It is empty if the header lacks the tag.
fn string(value: Option<impl Read>) -> io::Result<String> {
    let Some(value) = value else { return Ok(String::new()) };
    let mut bytes = Vec::new();
    BufReader::new(value.take(MAX_VALUE_BYTES as u64 + 1)).read_until(0, &mut bytes)?;
    let string = bytes.strip_suffix(&[0]).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    string.ok_or_else(|| io::Error::other("a name or a version is truncated or too long"))
}

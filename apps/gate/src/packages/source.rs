//! Reads from a package file which source package it was built from.
//!
//! apt does not tell its hooks, and a local file is in no index. Reading the file also keeps the input of `quorate gate packages`
//! the same for every release of the dnf plugin.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Command, Stdio};

/// How the current and the old format of Debian packages begin.
const DEB_MAGIC: [&[u8]; 2] = [b"!<arch>\n", b"0.93"];
const RPM_MAGIC: [u8; 4] = [0xed, 0xab, 0xee, 0xdb];
const RPM_LEAD_BYTES: u64 = 96;
const HEADER_MAGIC: [u8; 4] = [0x8e, 0xad, 0xe8, 0x01];
const TAG_SOURCERPM: u32 = 1044;
/// The value is a file name.
const MAX_SOURCE_BYTES: u64 = 4096;

/// The file's statement for [`Package::source`](quorate_notary::Package::source). It is empty if the file has none or is not a
/// package, which no package manager would install. A damaged package is an error.
pub(super) fn read(path: &Path) -> io::Result<String> {
    let mut file = BufReader::new(File::open(path)?);
    let start = file.fill_buf()?;
    if start.starts_with(&RPM_MAGIC) {
        source_rpm(file)
    } else if DEB_MAGIC.iter().any(|magic| start.starts_with(magic)) {
        source_field(path)
    } else {
        Ok(String::new())
    }
}

fn source_field(path: &Path) -> io::Result<String> {
    let mut command = Command::new("dpkg-deb");
    command.args(["--field", "--"]).arg(path).arg("Source").stdin(Stdio::null());
    let output =
        command.output().map_err(|error| io::Error::other(format!("cannot run dpkg-deb: {error}")))?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The name of the source RPM in the header of an RPM file; empty if it has none.
///
/// The command `rpm` is not used, because it expands macros in file names, and a repository chooses those.
pub fn source_rpm(mut file: impl BufRead) -> io::Result<String> {
    skip(&mut file, RPM_LEAD_BYTES)?;
    // The signatures come first, in a header that is padded to a multiple of eight bytes.
    let (entries, size) = header_start(&mut file)?;
    skip(&mut file, (16 * u64::from(entries) + u64::from(size)).next_multiple_of(8))?;
    let (entries, size) = header_start(&mut file)?;
    let mut found = None;
    for _ in 0..entries {
        let [tag, _, offset, _] = words(&mut file)?;
        if tag == TAG_SOURCERPM && (found.replace(offset).is_some() || offset >= size) {
            return Err(damaged());
        }
    }
    let Some(offset) = found else { return Ok(String::new()) };
    skip(&mut file, offset.into())?;
    let mut name = Vec::new();
    file.take(MAX_SOURCE_BYTES.min((size - offset).into())).read_until(0, &mut name)?;
    name.strip_suffix(&[0]).map(|name| String::from_utf8_lossy(name).into_owned()).ok_or_else(damaged)
}

/// Returns the number of entries and the size of their data.
fn header_start(file: &mut impl Read) -> io::Result<(u32, u32)> {
    let [magic, _, entries, size] = words(file)?;
    (magic.to_be_bytes() == HEADER_MAGIC).then_some((entries, size)).ok_or_else(damaged)
}

fn words(file: &mut impl Read) -> io::Result<[u32; 4]> {
    let mut bytes = [[0; 4]; 4];
    file.read_exact(bytes.as_flattened_mut())
        .map_err(|error| if error.kind() == io::ErrorKind::UnexpectedEof { damaged() } else { error })?;
    Ok(bytes.map(u32::from_be_bytes))
}

fn skip(file: &mut impl Read, bytes: u64) -> io::Result<()> {
    if io::copy(&mut file.take(bytes), &mut io::sink())? == bytes { Ok(()) } else { Err(damaged()) }
}

fn damaged() -> io::Error {
    io::Error::other("its RPM header is damaged; download the package again")
}

//! The packages that are zip archives: wheels, jars and old sdists. Only the central directory and the metadata files are read.
//!
//! An archive can be several packages, as a shaded jar is. Archives within it are not opened.

use std::collections::BTreeSet;
use std::io;

use flate2::read::DeflateDecoder;
use quorate_verdict::Package;
use rawzip::{
    CompressionMethod, RECOMMENDED_BUFFER_SIZE, ReaderAt, ZipArchive, ZipFileHeaderRecord, ZipLocator,
};

use super::input::{Input, text, within};
use super::metadata::{MAX_FIELDS_BYTES, pom_properties, python_metadata, python_pkg_info};

pub(super) const MAGIC: &[u8] = b"PK\x03\x04";
/// Where the name of the first file is.
const FIRST_NAME_OFFSET: usize = 30;
/// How much of the end of a script is searched for the end of an archive.
const SCRIPT_TAIL_BYTES: usize = 1024;
/// The largest shaded jars have several hundred.
pub(super) const MAX_METADATA_FILES: usize = 4096;
/// The limit for all metadata files together. Many entries can share one compressed stream.
const MAX_TOTAL_BYTES: usize = 256 << 20;

type Archive<'a> = ZipArchive<&'a dyn ReaderAt>;

enum Metadata<'a> {
    Wheel,
    Sdist,
    Maven { group: &'a str, artifact: &'a str },
}

impl<'a> Metadata<'a> {
    fn at(path: &'a str) -> Option<Self> {
        match path.splitn(6, '/').collect::<Vec<_>>()[..] {
            [directory, "METADATA"] if directory.ends_with(".dist-info") => Some(Self::Wheel),
            [_, "PKG-INFO"] => Some(Self::Sdist),
            ["META-INF", "maven", group, artifact, "pom.properties"] => Some(Self::Maven { group, artifact }),
            _ => None,
        }
    }

    fn parse(self, text: &str) -> io::Result<Option<Package>> {
        match self {
            Self::Wheel => python_metadata(text).map(Some),
            Self::Sdist => python_pkg_info(text),
            Self::Maven { group, artifact } => pom_properties(text, group, artifact).map(Some),
        }
    }
}

pub(super) fn read(file: Input<'_>, head: &[u8]) -> io::Result<Vec<Package>> {
    let is_jar = head.get(FIRST_NAME_OFFSET..).is_some_and(|name| name.starts_with(b"META-INF/"));
    let is_likely = is_jar || file.has_package_name;
    match ZipLocator::new().locate_in_reader(file.bytes, &mut vec![0; RECOMMENDED_BUFFER_SIZE], file.len) {
        Ok(archive) => packages(&archive, is_likely),
        Err((_, error)) if is_likely => Err(damaged(&error)),
        Err(_) => Ok(Vec::new()),
    }
}

/// An executable jar begins with a script that starts Java.
pub(super) fn read_after_script(file: Input<'_>) -> io::Result<Vec<Package>> {
    let locator = ZipLocator::new().max_search_space(SCRIPT_TAIL_BYTES as u64);
    let archive = locator.locate_in_reader(file.bytes, &mut [0; SCRIPT_TAIL_BYTES], file.len);
    archive.map_or(Ok(Vec::new()), |archive| packages(&archive, file.has_package_name))
}

/// `is_likely` makes a damaged central directory an error even before a metadata file was found in it.
fn packages(archive: &Archive<'_>, is_likely: bool) -> io::Result<Vec<Package>> {
    // An entry has a name, extra fields and a comment of up to 64 KiB each.
    let mut buffer = vec![0; 4 * RECOMMENDED_BUFFER_SIZE];
    let mut entries = archive.entries(&mut buffer);
    let (mut found, mut files, mut bytes) = (BTreeSet::new(), 0, 0);
    loop {
        let entry = match entries.next_entry() {
            Ok(Some(entry)) => entry,
            Err(error) if is_likely || files > 0 => return Err(damaged(&error)),
            Ok(None) | Err(_) => return Ok(found.into_iter().collect()),
        };
        let path = entry.file_path();
        let path = String::from_utf8_lossy(path.as_ref());
        // No package manager decrypts an archive.
        let Some(metadata) = Metadata::at(&path).filter(|_| !entry.flags().is_encrypted()) else { continue };
        let text = contents(archive, &entry).map_err(within(&path))?;
        found.extend(metadata.parse(&text).map_err(within(&path))?);
        (files, bytes) = (files + 1, bytes + text.len());
        if files > MAX_METADATA_FILES || bytes > MAX_TOTAL_BYTES {
            let limits = format!("{MAX_METADATA_FILES} metadata files, or {MAX_TOTAL_BYTES} bytes of them");
            return Err(io::Error::other(format!("the zip archive has more than {limits}")));
        }
    }
}

/// Fails if the checksum is wrong.
fn contents(archive: &Archive<'_>, header: &ZipFileHeaderRecord<'_>) -> io::Result<String> {
    let entry = archive.get_entry(header.wayfinder()).map_err(io::Error::other)?;
    match header.compression_method() {
        CompressionMethod::STORE => text(entry.verifying_reader(entry.reader()), MAX_FIELDS_BYTES),
        CompressionMethod::DEFLATE => {
            text(entry.verifying_reader(DeflateDecoder::new(entry.reader())), MAX_FIELDS_BYTES)
        }
        method => Err(io::Error::other(format!("its compression method {method} is not supported"))),
    }
}

fn damaged(error: &rawzip::Error) -> io::Error {
    io::Error::other(format!("the zip archive is damaged or truncated ({error})"))
}

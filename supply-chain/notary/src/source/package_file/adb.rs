//! The packages of apk-tools 3, as apk-v3(5) describes them. Those of apk-tools 2 are [tar archives](super::tarball).
//!
//! The first block is a tree of 32-bit values. The top four bits of each are its type, and the others its position in the block.

use std::io::{self, Read};

use flate2::read::DeflateDecoder;
use quorate_verdict::Package;

use super::input::{Input, array, within};
use super::metadata::built;
use crate::source::compression::unpack;

pub(super) const MAGIC: &[u8] = b"ADB";
const PACKAGE_HEADER: [u8; 8] = *b"ADB.pckg";
/// The block also lists the files of the package, with about 100 bytes for each.
const MAX_BLOCK_BYTES: u32 = 64 << 20;
const OBJECT: usize = 0xe;
const ROOT_POSITION: usize = 4;
const INFO_FIELD: usize = 1;
/// The name, the version and the origin.
const FIELDS: [usize; 3] = [1, 2, 7];

pub(super) fn read(file: Input<'_>, head: &[u8]) -> io::Result<Vec<Package>> {
    let mut stream: Box<dyn Read> = match head[MAGIC.len()..] {
        [b'.', ..] => Box::new(file.rest(0)),
        [b'd', ..] => Box::new(DeflateDecoder::new(file.rest(4))),
        // The algorithm and its level follow.
        [b'c', 1, ..] => Box::new(DeflateDecoder::new(file.rest(6))),
        [b'c', 0 | 2, ..] => unpack(file.rest(6))?,
        _ => return Ok(Vec::new()),
    };
    let packages = match array(&mut stream) {
        Ok(PACKAGE_HEADER) => first_block(stream).and_then(|block| info(&block)),
        Err(error) if file.has_package_name => Err(error),
        // An index, or a text that begins with the same letters.
        _ => Ok(Vec::new()),
    };
    packages.map_err(within("the metadata of the apk"))
}

fn first_block(mut stream: impl Read) -> io::Result<Vec<u8>> {
    // The length includes these four bytes. Its top bits are the type of the block, which must be 0.
    let len = u32::from_le_bytes(array(&mut stream)?);
    if !(4..=MAX_BLOCK_BYTES).contains(&len) {
        return Err(io::Error::other(format!("it is missing or longer than {MAX_BLOCK_BYTES} bytes")));
    }
    let mut block = Vec::new();
    stream.take((len - 4).into()).read_to_end(&mut block)?;
    Ok(block)
}

fn info(block: &[u8]) -> io::Result<Vec<Package>> {
    let info = number(block, ROOT_POSITION, 4).and_then(|root| field(block, root, INFO_FIELD));
    match FIELDS.map(|index| string(block, field(block, info?, index)?)) {
        [Some(name), Some(version), Some(origin)] => built("apk", name, version, origin),
        _ => Err(io::Error::other("it is damaged or truncated")),
    }
}

/// A little-endian number of at most four bytes.
fn number(block: &[u8], position: usize, len: usize) -> Option<usize> {
    let bytes = block.get(position..)?.get(..len)?;
    Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}

const fn type_and_position(value: usize) -> (usize, usize) {
    (value >> 28, value & 0x0fff_ffff)
}

/// An object is its number of values, which counts itself, and then its fields. A field that it lacks is 0.
fn field(block: &[u8], object: usize, index: usize) -> Option<usize> {
    let (OBJECT, position) = type_and_position(object) else { return None };
    if index < number(block, position, 4)? { number(block, position + 4 * index, 4) } else { Some(0) }
}

fn string(block: &[u8], value: usize) -> Option<&str> {
    let (width, position) = match type_and_position(value) {
        (0, 0) => return Some(""),
        (0x8, position) => (1, position),
        (0x9, position) => (2, position),
        (0xa, position) => (4, position),
        _ => return None,
    };
    str::from_utf8(block.get(position + width..)?.get(..number(block, position, width)?)?).ok()
}

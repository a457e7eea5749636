//! The files of a layout or an archive, hashed as they are stored and as they are unpacked.
//!
//! Contract: an archive is read once, in its own order, so it may be a pipe. Nothing is written to disk, and only JSON is kept
//! in memory. An archive in which one entry could replace another is refused: whoever loads it might get the other one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use quorate_core::hash::{Hash, sha256};
use tar::EntryType;

use crate::source::compression::{is_compressed, unpack};
use crate::source::digest::Hashing;

/// The longest manifest or configuration, bytes. Registries take manifests of 4 MiB.
const MAX_JSON: u64 = 16 << 20;
/// All of them in an archive, bytes.
const MAX_ALL_JSON: usize = 512 << 20;
const TAR_HEADER: usize = 512;

pub(super) struct Blob {
    pub(super) stored: Hash,
    /// `None` if it cannot be unpacked.
    pub(super) unpacked: Option<Content>,
    /// Empty unless it begins like JSON.
    pub(super) json: Vec<u8>,
}

/// A blob without its compression.
#[derive(Clone, Copy)]
pub(super) struct Content {
    pub(super) digest: Hash,
    pub(super) len: u64,
    pub(super) is_tar: bool,
}

#[derive(Default)]
pub(super) struct Blobs {
    /// Where files are read from when they are first asked for; `None` for an archive.
    folder: Option<PathBuf>,
    files: BTreeMap<PathBuf, Arc<Blob>>,
    /// `docker save` links a layer that occurs twice.
    links: BTreeMap<PathBuf, PathBuf>,
}

impl Blobs {
    pub(super) fn of_folder(folder: &Path) -> Self {
        Self { folder: Some(folder.to_owned()), ..Self::default() }
    }

    pub(super) fn of_archive(from: impl Read) -> io::Result<Self> {
        let (mut blobs, mut kept) = (Self::default(), 0);
        let mut archive = tar::Archive::new(unpack(from)?);
        for (number, entry) in archive.entries()?.enumerate() {
            // The library would quote the bytes that it took for a header.
            let entry = entry.map_err(|error| match error.kind() {
                io::ErrorKind::Other if number == 0 => io::Error::other("it is no tar file"),
                _ => error,
            })?;
            let path = inside(&entry.path()?)?;
            if blobs.files.contains_key(&path)
                || path.ancestors().any(|above| blobs.links.contains_key(above))
            {
                return Err(io::Error::other(format!("{} is in it twice, or below a link", path.display())));
            }
            let (kind, size) = (entry.header().entry_type(), entry.size());
            if matches!(kind, EntryType::Symlink | EntryType::Link) {
                let from = path.parent().filter(|_| kind.is_symlink()).unwrap_or(Path::new(""));
                let target = inside(&from.join(entry.link_name()?.unwrap_or_default()))?;
                if blobs.files.range(path.clone()..).next().is_some_and(|(next, _)| next.starts_with(&path)) {
                    return Err(io::Error::other(format!(
                        "{} is both a directory and a link",
                        path.display()
                    )));
                }
                blobs.links.insert(path, target);
            } else if !kind.is_dir() {
                let blob = Blob::read(entry, size)?;
                kept += blob.json.len();
                if kept > MAX_ALL_JSON {
                    return Err(io::Error::other(format!(
                        "it has more than {} MiB of JSON",
                        MAX_ALL_JSON >> 20
                    )));
                }
                blobs.files.insert(path, Arc::new(blob));
            }
        }
        // The padding at the end: whoever writes into a pipe fails if it is not taken.
        io::copy(&mut archive.into_inner(), &mut io::sink())?;
        Ok(blobs)
    }

    /// `None` if nothing has this name.
    pub(super) fn get(&mut self, name: &str) -> io::Result<Option<Arc<Blob>>> {
        let path = inside(name.as_ref())?;
        if let Some(target) = self.links.get(&path) {
            let blob = self.files.get(target).cloned();
            return blob.map(Some).ok_or_else(|| io::Error::other("it is a link that leads to no file"));
        }
        let known = self.files.get(&path).cloned();
        let (None, Some(folder)) = (&known, &self.folder) else {
            return Ok(known);
        };
        let file = folder.join(&path);
        let blob = match fs::metadata(&file) {
            Ok(there) if there.is_file() => Arc::new(Blob::read(File::open(file)?, there.len())?),
            Ok(_) => return Err(io::Error::other("it is no regular file")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        self.files.insert(path, Arc::clone(&blob));
        Ok(Some(blob))
    }
}

impl Blob {
    /// A manifest or a configuration, which is never unpacked.
    pub(super) fn of_document(json: Vec<u8>) -> Self {
        Self { stored: sha256(&[&json]), unpacked: None, json }
    }

    /// Fails only if `from` fails or does not have exactly `size` bytes.
    pub(super) fn read(from: impl Read, size: u64) -> io::Result<Self> {
        let mut stored = Hashing::new(from);
        let mut head = read_head(&mut stored)?;
        let unpacked = is_compressed(&head).then(|| Content::unpack(head.as_slice().chain(&mut stored)).ok());
        let is_tar = is_tar(&head);
        if size <= MAX_JSON && matches!(head.trim_ascii_start(), [b'{' | b'[', ..]) {
            stored.read_to_end(&mut head)?;
        } else {
            head = Vec::new();
        }
        let (stored, len) = stored.finish()?;
        if len != size {
            return Err(io::Error::other("it ends in the middle of a file"));
        }
        Ok(Self {
            stored,
            unpacked: unpacked.unwrap_or(Some(Content { digest: stored, len, is_tar })),
            json: head,
        })
    }
}

impl Content {
    fn unpack(from: impl Read) -> io::Result<Self> {
        let mut unpacked = Hashing::new(unpack(from)?);
        let head = read_head(&mut unpacked)?;
        let (digest, len) = unpacked.finish()?;
        // A runtime may decompress a layer once when it fetches it, and again when it applies it.
        Ok(Self { digest, len, is_tar: is_tar(&head) || is_compressed(&head) })
    }
}

fn read_head(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    from.take(TAR_HEADER as u64).read_to_end(&mut head)?;
    Ok(head)
}

/// Whether Go's tar reader could accept these first bytes: an empty archive, or a header with a signed or unsigned checksum.
fn is_tar(head: &[u8]) -> bool {
    const CHECKSUM: std::ops::Range<usize> = 148..156;
    if head.iter().all(|byte| *byte == 0) {
        return true;
    }
    let Ok(mut header) = <[u8; TAR_HEADER]>::try_from(head) else { return false };
    let digits = head[CHECKSUM]
        .iter()
        .skip_while(|byte| !byte.is_ascii_digit())
        .take_while(|byte| byte.is_ascii_digit());
    let stated = digits.fold(0, |sum, digit| sum * 8 + i64::from(digit - b'0'));
    header[CHECKSUM].fill(b' ');
    stated == header.iter().map(|byte| i64::from(*byte)).sum::<i64>()
        || stated == header.iter().map(|byte| i64::from(byte.cast_signed())).sum::<i64>()
}

/// The one spelling of a path that stays inside.
fn inside(path: &Path) -> io::Result<PathBuf> {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => plain.push(name),
            Component::CurDir => {}
            Component::ParentDir if plain.pop() => {}
            _ => return Err(io::Error::other(format!("the path {} leads out of it", path.display()))),
        }
    }
    Ok(plain)
}

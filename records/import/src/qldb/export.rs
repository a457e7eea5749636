//! The files of one or more exports of a journal, in a folder or a bucket.
//!
//! QLDB writes `yyyy/mm/dd/hh/STRAND.FIRST-LAST.ion` (or `.json`) after `EXPORT.started.manifest`, and at the end
//! `EXPORT.STRAND.completed.manifest`, which lists them.
//!
//! Contract: files are given in the order of their blocks, and none is missing that a manifest lists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread;

use ion_rs::{Element, IonError};
use quorate_archive::Storage;
use quorate_archive_s3::Location;
use quorate_core::display;

use super::block::field;
use super::flaw::Flaw;
use super::guard;
use crate::error::Error;

/// Files that are fetched at once: most are small, and a store takes long to begin an answer.
const AT_ONCE: usize = 8;
/// Files that are fetched together have at most this many bytes, unless one has more.
const AT_ONCE_BYTES: usize = 64 << 20;
/// A file is read into memory as a whole.
const MAX_FILE_BYTES: usize = 256 << 20;
pub(super) const COPY_AGAIN: &str =
    "the export is damaged, incomplete or was changed: get another copy of it";

pub(super) struct Export {
    storage: Arc<dyn Storage>,
    pub(super) files: Vec<DataFile>,
    /// Why files may be missing at its end.
    pub(super) doubt: Option<String>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DataFile {
    /// The blocks that its name promises.
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) name: String,
    pub(super) is_json: bool,
    bytes: usize,
}

impl DataFile {
    fn parse(name: &str, bytes: usize) -> Option<Self> {
        let (stem, ending) = name.rsplit_once('.').filter(|(_, ending)| ["ion", "json"].contains(ending))?;
        let (first, last) = stem.rsplit_once('.')?.1.split_once('-')?;
        let (first, last) = (first.parse().ok()?, last.parse().ok()?);
        Some(Self { first, last, name: name.to_owned(), is_json: ending == "json", bytes })
    }
}

/// The blocks `first..=last`, and the file from which they are imported.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Part<'a> {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) file: &'a DataFile,
}

impl Export {
    pub(super) fn open(location: &Location) -> Result<Self, Error> {
        let storage =
            location.open().map_err(|error| Error::invalid_options(error, "set these variables"))?;
        let names = list(&*storage)?;
        let mut files: Vec<DataFile> =
            names.iter().filter_map(|(name, bytes)| DataFile::parse(name, *bytes)).collect();
        files.sort();
        if files.is_empty() {
            let message =
                format!("there is no file named STRAND.FIRST-LAST.ion or .json in or below {location}");
            return Err(Error::rejected(
                message,
                "give the directory or prefix that the journal was exported to",
            ));
        }
        let mut export = Self { storage, files, doubt: None };
        if let Some(file) = export.files.iter().find(|file| file.bytes > MAX_FILE_BYTES) {
            return Err(export.flawed(&file.name, Flaw::OverLimit(MAX_FILE_BYTES, "bytes in a file")));
        }
        export.doubt = export.check_manifests(&names)?;
        Ok(export)
    }

    /// Refuses an export that lacks a listed file, and returns the doubt about one that may lack files that nothing lists.
    fn check_manifests(&self, names: &BTreeMap<String, usize>) -> Result<Option<String>, Error> {
        let present: BTreeSet<&str> = names.keys().map(|name| last_name(name)).collect();
        let (mut completed, mut listed) = (BTreeSet::new(), BTreeSet::new());
        for (manifest, bytes) in names.iter().filter(|(name, _)| name.ends_with(".completed.manifest")) {
            if *bytes > MAX_FILE_BYTES {
                return Err(self.flawed(manifest, Flaw::OverLimit(MAX_FILE_BYTES, "bytes in a file")));
            }
            completed.insert(export_id(manifest));
            self.parse(manifest, &self.fetch(manifest)?, &mut |content| {
                let keys = field(content, "keys").and_then(Element::as_sequence);
                let keys = keys.ok_or_else(|| self.flawed(manifest, Flaw::EmptyManifest))?;
                for key in keys.elements().filter_map(Element::as_text) {
                    let file = present.get(last_name(key));
                    listed.insert(
                        *file.ok_or_else(|| self.flawed(manifest, Flaw::MissingFile(key.to_owned())))?,
                    );
                }
                Ok(())
            })?;
        }
        let started =
            names.keys().filter(|name| name.ends_with(".started.manifest")).map(|name| export_id(name));
        let unfinished: Vec<&str> = started.filter(|id| !completed.contains(id)).collect();
        let unlisted = self.files.iter().rfind(|file| !listed.contains(last_name(&file.name)));
        let problem = match (unfinished.as_slice(), unlisted) {
            ([], None) => return Ok(None),
            ([], Some(file)) => format!("no completed manifest lists {}", file.name),
            (ids, _) => format!("the export {} was started, but has no completed manifest", ids.join(", ")),
        };
        let last = self.files.iter().map(|file| file.last).max().unwrap_or_default();
        Ok(Some(format!("{problem}, so the journal may continue after block {last}")))
    }

    /// Assigns each block to one file, in order. Exports may overlap, and Ion is preferred because it can be verified.
    pub(super) fn parts(&self) -> Vec<Part<'_>> {
        let cover = |is_json| {
            let mut parts: Vec<Part<'_>> = Vec::new();
            for file in self.files.iter().filter(|file| file.is_json == is_json) {
                let first = parts.last().map_or(0, |part| part.last.saturating_add(1)).max(file.first);
                parts.extend((first <= file.last).then_some(Part { first, last: file.last, file }));
            }
            parts
        };
        let ion = cover(false);
        let mut parts = ion.clone();
        for mut json in cover(true) {
            let overlapping = &ion[ion.partition_point(|part| part.last < json.first)..];
            for part in overlapping.iter().take_while(|part| part.first <= json.last) {
                parts.extend((json.first < part.first).then(|| Part { last: part.first - 1, ..json }));
                json.first = part.last.saturating_add(1);
            }
            parts.extend((json.first <= json.last).then_some(json));
        }
        parts.sort();
        parts
    }

    /// Gives the bytes of the file of each part.
    pub(super) fn read(
        &self,
        mut parts: &[Part<'_>],
        mut sink: impl FnMut(&Part<'_>, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        while !parts.is_empty() {
            let mut bytes = 0;
            let fitting = parts.iter().take(AT_ONCE).take_while(|part| {
                bytes += part.file.bytes;
                bytes <= AT_ONCE_BYTES
            });
            let (some, rest) = parts.split_at(fitting.count().max(1));
            thread::scope(|scope| {
                let fetches: Vec<_> =
                    some.iter().map(|part| scope.spawn(|| self.fetch(&part.file.name))).collect();
                some.iter().zip(fetches).try_for_each(|(part, fetch)| {
                    sink(part, &fetch.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
                })
            })?;
            parts = rest;
        }
        Ok(())
    }

    fn fetch(&self, name: &str) -> Result<Vec<u8>, Error> {
        self.storage.read(name)?.ok_or_else(|| self.flawed(name, Flaw::Disappeared))
    }

    /// Gives the values of a file of Ion, text or binary. JSON is a subset of Ion text.
    pub(super) fn parse(
        &self,
        name: &str,
        bytes: &[u8],
        sink: &mut dyn FnMut(&Element) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let not_ion = |error: IonError| {
            let said = error.to_string();
            self.flawed(name, Flaw::NotIon(display::shorten(said.lines().next().unwrap_or_default(), 200)))
        };
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        guard::check(bytes).map_err(|flaw| self.flawed(name, flaw))?;
        Element::iter(bytes).map_err(not_ion)?.try_for_each(|value| sink(&value.map_err(not_ion)?))
    }

    pub(super) fn flawed(&self, name: &str, flaw: Flaw) -> Error {
        let message = format!("{}: {flaw}", self.storage.path(name).display());
        match flaw {
            Flaw::OverLimit(..) => Error::rejected(message, "check that this is a file that QLDB exported"),
            _ => Error::unverified(message, COPY_AGAIN),
        }
    }
}

/// The names and sizes of all files. Hidden ones are left out: macOS puts one beside each file that it copies.
fn list(storage: &dyn Storage) -> Result<BTreeMap<String, usize>, Error> {
    let (mut folders, mut names) = (vec![String::new()], BTreeMap::new());
    while let Some(folder) = folders.pop() {
        for item in storage.list(&folder)?.into_iter().filter(|item| !item.name.starts_with('.')) {
            let name = if folder.is_empty() { item.name } else { format!("{folder}/{}", item.name) };
            match item.bytes {
                Some(bytes) => drop(names.insert(name, usize::try_from(bytes).unwrap_or(usize::MAX))),
                None => folders.push(name),
            }
        }
    }
    Ok(names)
}

fn export_id(manifest: &str) -> &str {
    last_name(manifest).split('.').next().unwrap_or_default()
}

fn last_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

//! The files of one or more exports of a journal, in a folder or a bucket.
//!
//! QLDB writes `yyyy/mm/dd/hh/STRAND.FIRST-LAST.ion`, and at the end `EXPORT.STRAND.completed.manifest`, which lists them.
//! Contract: files are given in the order of their blocks, and none is missing that a manifest lists.

use std::collections::BTreeSet;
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
use crate::event::{Event, Observer};

/// Files that are fetched at once: most are small, and a store takes long to begin an answer.
const AT_ONCE: usize = 8;
pub(super) const COPY_AGAIN: &str =
    "the export is damaged, incomplete or was changed: get another copy of it";

pub(super) struct Export {
    storage: Arc<dyn Storage>,
    pub(super) files: Vec<DataFile>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DataFile {
    /// The blocks that its name promises.
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) name: String,
}

impl DataFile {
    fn parse(name: &str, ending: &str) -> Option<Self> {
        let (first, last) = name.strip_suffix(ending)?.rsplit_once('.')?.1.split_once('-')?;
        Some(Self { first: first.parse().ok()?, last: last.parse().ok()?, name: name.to_owned() })
    }
}

impl Export {
    pub(super) fn open(location: &Location, observer: Observer<'_>) -> Result<Self, Error> {
        let storage =
            location.open().map_err(|error| Error::invalid_options(error, "set these variables"))?;
        let names = list(&*storage)?;
        let mut files: Vec<DataFile> =
            names.iter().filter_map(|name| DataFile::parse(name, ".ion")).collect();
        files.sort();
        if files.is_empty() && names.iter().any(|name| DataFile::parse(name, ".json").is_some()) {
            return Err(Error::rejected(
                format!("{location} was exported as JSON, which lacks the types that QLDB's hashes cover"),
                "use an export in Ion; `quorate import jsonl --key blockAddress.sequenceNo` keeps these blocks unchecked",
            ));
        }
        if files.is_empty() {
            let message = format!("there is no file named STRAND.FIRST-LAST.ion in or below {location}");
            return Err(Error::rejected(
                message,
                "give the directory or prefix that the journal was exported to",
            ));
        }
        let export = Self { storage, files };
        let manifests: Vec<&String> =
            names.iter().filter(|name| name.ends_with(".completed.manifest")).collect();
        if manifests.is_empty() {
            observer(Event::Warning(
                "the export has no completed manifest, so files may be missing at its end",
            ));
        }
        let present = names.iter().map(|name| last_name(name)).collect();
        manifests.into_iter().try_for_each(|manifest| export.check_manifest(manifest, &present))?;
        Ok(export)
    }

    fn check_manifest(&self, manifest: &str, present: &BTreeSet<&str>) -> Result<(), Error> {
        self.parse(manifest, self.fetch(manifest)?, &mut |content| {
            let keys = field(content, "keys").and_then(Element::as_sequence);
            let mut keys = keys
                .ok_or_else(|| self.flawed(manifest, Flaw::EmptyManifest))?
                .elements()
                .filter_map(Element::as_text);
            match keys.find(|key| !present.contains(last_name(key))) {
                Some(key) => Err(self.flawed(manifest, Flaw::MissingFile(key.to_owned()))),
                None => Ok(()),
            }
        })
    }

    /// Gives the bytes of each file that has this block or a later one.
    pub(super) fn read(
        &self,
        from: u64,
        mut sink: impl FnMut(&DataFile, Vec<u8>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let files: Vec<&DataFile> = self.files.iter().filter(|file| file.last >= from).collect();
        files.chunks(AT_ONCE).try_for_each(|files| {
            thread::scope(|scope| {
                let fetches: Vec<_> =
                    files.iter().map(|file| scope.spawn(|| self.fetch(&file.name))).collect();
                files.iter().zip(fetches).try_for_each(|(file, fetch)| {
                    sink(file, fetch.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
                })
            })
        })
    }

    fn fetch(&self, name: &str) -> Result<Vec<u8>, Error> {
        self.storage.read(name)?.ok_or_else(|| self.flawed(name, Flaw::Disappeared))
    }

    /// Gives the values of a file of Ion, text or binary.
    pub(super) fn parse(
        &self,
        name: &str,
        bytes: Vec<u8>,
        sink: &mut dyn FnMut(&Element) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let not_ion = |error: IonError| {
            let said = error.to_string();
            self.flawed(name, Flaw::NotIon(display::shorten(said.lines().next().unwrap_or_default(), 200)))
        };
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        guard::check(bytes).map_err(|flaw| self.flawed(name, flaw))?;
        Element::iter(bytes).map_err(not_ion)?.try_for_each(|value| sink(&value.map_err(not_ion)?))
    }

    pub(super) fn flawed(&self, name: &str, flaw: Flaw) -> Error {
        Error::unverified(format!("{}: {flaw}", self.storage.path(name).display()), COPY_AGAIN)
    }
}

/// The names of all files. Hidden ones are left out: macOS puts one beside each file that it copies.
fn list(storage: &dyn Storage) -> Result<Vec<String>, Error> {
    let (mut folders, mut names) = (vec![String::new()], Vec::new());
    while let Some(folder) = folders.pop() {
        for item in storage.list(&folder)?.into_iter().filter(|item| !item.name.starts_with('.')) {
            let name = if folder.is_empty() { item.name } else { format!("{folder}/{}", item.name) };
            if item.bytes.is_some() { names.push(name) } else { folders.push(name) }
        }
    }
    Ok(names)
}

fn last_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

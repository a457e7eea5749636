//! The SBOMs and attestations that have been read, or that are known without reading them.

use std::collections::BTreeMap;

use quorate_core::position::LogIndex;

use super::footprint;
use super::listing::Listings;
use super::needs::Statement;
use super::parsed_file::{Held, ParsedFile};
use crate::stored_file::StoredFile;

#[derive(Debug, Default)]
pub(super) struct Files {
    pub(super) read: BTreeMap<StoredFile, Held>,
    /// For a file that is present but unread, the newest write of any of its parts.
    unchanged: BTreeMap<StoredFile, LogIndex>,
    pub(super) listings: Listings,
    footprint: usize,
}

impl Files {
    pub(super) fn insert(&mut self, ParsedFile { file, content, listed }: ParsedFile) {
        listed.into_iter().for_each(|listed| self.listings.insert(listed));
        self.footprint += content.footprint();
        self.read.insert(file, content);
    }

    pub(super) fn insert_unchanged(&mut self, file: StoredFile, since: LogIndex) {
        self.footprint += footprint::KEY;
        self.unchanged.insert(file, since);
    }

    /// The listing that a statement claims for an unread file, if an SBOM with that listing was read. The claim counts for this
    /// statement alone, because its writer could as well have attached that other SBOM.
    pub(super) fn presumed(&self, file: &StoredFile, statement: &Statement) -> Option<Held> {
        let is_as_stated = self.unchanged.get(file).is_some_and(|since| *since < statement.index);
        statement.listing.filter(|it| is_as_stated && self.listings.listings.contains_key(it)).map(Held::Sbom)
    }

    pub(super) const fn footprint(&self) -> usize {
        self.footprint + self.listings.footprint
    }
}

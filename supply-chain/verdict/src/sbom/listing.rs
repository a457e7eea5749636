//! What one document lists: its components, and separately its subject.

use std::collections::BTreeSet;

use super::component::Component;
use crate::allowance::{self, Heap, Limit};

/// The content of one document.
pub(super) struct Listing {
    pub(super) format: &'static str,
    pub(super) components: Vec<Component>,
    /// What the document describes.
    pub(super) subjects: Vec<Component>,
}

impl Heap for Listing {
    fn heap(&self) -> usize {
        self.components.heap() + self.subjects.heap()
    }
}

impl Listing {
    /// The name and the version of the operating system, if the document has exactly one.
    pub(super) fn system(&self) -> Result<Option<String>, Limit> {
        let systems = self.components.iter().chain(&self.subjects).filter(|it| it.is_system);
        let mut systems = systems.map(|it| format!("{} {}", it.name.trim(), it.version.trim()));
        match systems.next().filter(|first| systems.all(|other| other == *first)) {
            Some(system) if system.len() > Limit::SYSTEM => Err(allowance::exceed(Limit::System)),
            system => Ok(system),
        }
    }

    /// SPDX lists what it describes among the components. A document that describes several is a plain list of them.
    pub(super) fn spdx(mut components: Vec<Component>, described: &BTreeSet<String>) -> Self {
        let is_described = |place: &usize| {
            let id = &components[*place].id;
            !id.is_empty() && described.contains(id)
        };
        let subjects = match (0..components.len()).filter(is_described).collect::<Vec<_>>()[..] {
            [place] if components.len() > 1 => vec![components.remove(place)],
            _ => Vec::new(),
        };
        Self { format: "SPDX", components, subjects }
    }
}

/// What a relationship of SPDX 2 says that the document describes.
pub(super) fn described_in<'a>(from: &'a str, relationship: &str, to: &'a str) -> Option<&'a str> {
    match (from, relationship, to) {
        ("SPDXRef-DOCUMENT", "DESCRIBES", id) | (id, "DESCRIBED_BY", "SPDXRef-DOCUMENT") => Some(id),
        _ => None,
    }
}

/// Adds a copy of an id to a set.
pub(super) fn insert_id(ids: &mut BTreeSet<String>, id: &str) -> Result<(), Limit> {
    if !ids.contains(id) {
        allowance::spend(3 * size_of::<String>())?;
        ids.insert(allowance::own(id)?);
    }
    Ok(())
}

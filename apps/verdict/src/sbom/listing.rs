//! What one document lists: its components, and separately its subject.

use std::collections::BTreeSet;

use super::component::Component;

/// The content of one document.
pub(super) struct Listing {
    pub(super) format: &'static str,
    pub(super) components: Vec<Component>,
    /// What the document describes.
    pub(super) subjects: Vec<Component>,
}

impl Listing {
    /// The name and the version of the operating system, if the document has exactly one.
    pub(super) fn system(&self) -> Option<String> {
        let systems = self.components.iter().chain(&self.subjects).filter(|it| it.is_system);
        let mut systems: BTreeSet<_> =
            systems.map(|it| format!("{} {}", it.name.trim(), it.version.trim())).collect();
        systems.pop_first().filter(|_| systems.is_empty())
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
pub(super) fn described_in(from: &str, relationship: &str, to: &str) -> Option<String> {
    match (from, relationship, to) {
        ("SPDXRef-DOCUMENT", "DESCRIBES", id) | (id, "DESCRIBED_BY", "SPDXRef-DOCUMENT") => {
            Some(id.to_owned())
        }
        _ => None,
    }
}

//! The names of advisories, and the vulnerabilities that imports follow by name.
//!
//! Both are stored under privileged keys. A name decides what a lift or an exception applies to, so a writer that may only add
//! ranges must not be able to give one.

use serde::{Deserialize, Serialize};

use super::history::Write;

/// An id, and the other names of the same thing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names {
    /// The id of an advisory, or the name that a user has selected.
    pub id: String,
    /// For an advisory, these include the vulnerabilities that it fixes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
}

/// A vulnerability whose records every import takes, including those that are published later.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selected {
    /// Its names.
    #[serde(flatten)]
    pub names: Names,
    /// The ecosystems and releases for which it is followed; empty for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ecosystems: Vec<String>,
}

/// One value in the history of the selection's key.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SelectionChange {
    /// Each replaces an earlier one with the same id.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub selects: Vec<Selected>,
    /// The ids that are no longer followed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<String>,
}

impl Names {
    /// The id and the aliases.
    pub fn all(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.id).chain(&self.aliases)
    }

    /// Whether `name` is its id. People type ids in any letter case.
    pub fn has_id(&self, name: &str) -> bool {
        self.id.eq_ignore_ascii_case(name)
    }

    /// Whether `name` is its id or an alias.
    pub fn is_called(&self, name: &str) -> bool {
        self.all().any(|own| own.eq_ignore_ascii_case(name))
    }

    /// Another of these vulnerabilities that the advisory also blocks, unless `name` is the advisory's own id. Lifting it under an
    /// alias would then let more pass than was asked for.
    pub fn also_blocks<'a>(
        &self,
        name: &str,
        mut others: impl Iterator<Item = &'a Selected>,
    ) -> Option<&'a str> {
        let other = others.find(|other| !self.has_id(name) && self.is_called(&other.names.id))?;
        Some(&other.names.id)
    }
}

/// The vulnerabilities that are selected after these writes.
pub(super) fn selected(writes: &[&Write]) -> Vec<Selected> {
    let mut all = Vec::<Selected>::new();
    let changes = writes.iter().filter_map(|write| serde_json::from_slice(write.value()?).ok());
    for SelectionChange { selects, ends } in changes {
        let replaced = || ends.iter().chain(selects.iter().map(|it| &it.names.id));
        all.retain(|it| !replaced().any(|id| it.names.has_id(id)));
        all.extend(selects);
    }
    all
}

//! What a table looks like, and which changes of that need an acceptance.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A table as the capture saw it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    /// The captured columns, in order.
    pub(crate) columns: Vec<Column>,
    /// The columns of the primary key.
    pub(crate) key: Vec<String>,
    pub(crate) excluded: Vec<String>,
    pub(crate) append_only: bool,
    /// By the kind and the OID of a catalog row.
    pub(crate) marks: BTreeMap<String, Mark>,
    /// Why some changes of the table do not reach the stream. No acceptance covers these.
    pub(crate) blind_spots: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) type_name: String,
}

/// A catalog row through which a table can be changed outside the stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    pub(crate) about: String,
    /// The transaction that wrote the row. Undoing a change writes it again, and `VACUUM` does not.
    pub(crate) xmin: String,
}

impl Definition {
    /// Describes what needs an acceptance. A new partition or enum label changes no existing row, so it needs none.
    pub(crate) fn changes_since(&self, old: &Self) -> Vec<String> {
        let type_in = |definition: &Self, name: &str| {
            definition.columns.iter().find(|it| it.name == name).map(|it| it.type_name.clone())
        };
        let mut changes = Vec::new();
        for Column { name, type_name } in &old.columns {
            changes.extend(match type_in(self, name) {
                None if self.excluded.contains(name) => Some(format!("the column {name} is now left out")),
                None => Some(format!("the column {name} was dropped or renamed")),
                Some(new) if new != *type_name => {
                    Some(format!("the column {name} changed from {type_name} to {new}"))
                }
                Some(_) => None,
            });
        }
        let added = self.columns.iter().filter(|it| type_in(old, &it.name).is_none());
        changes.extend(added.map(|it| format!("the column {} ({}) was added", it.name, it.type_name)));
        let hidden =
            self.excluded.iter().filter(|it| !old.excluded.contains(it) && type_in(old, it).is_none());
        changes.extend(hidden.map(|name| format!("the new column {name} is left out")));
        if self.key != old.key {
            changes.push(format!(
                "the primary key changed from ({}) to ({})",
                old.key.join(", "),
                self.key.join(", ")
            ));
        }
        if old.append_only && !self.append_only {
            changes.push("it is no longer declared append-only".to_owned());
        }
        for (id, Mark { about, xmin }) in &old.marks {
            changes.extend(match self.marks.get(id) {
                None => Some(format!("{about} was removed or replaced")),
                Some(new) if new.xmin != *xmin => Some(format!("{about} was altered")),
                Some(_) => None,
            });
        }
        changes
    }
}

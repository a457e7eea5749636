//! What later blocks of a QLDB journal say about the documents in earlier ones. Pure.

use quorate_client::Value;

/// The attribute with the block that wrote a revision.
pub(crate) const BLOCK: &str = "qldb.block";
/// The attribute with the id of a revision's table.
pub(crate) const TABLE_ID: &str = "qldb.table_id";

#[derive(Default)]
pub(crate) struct Amendments {
    /// With their blocks, in the order of the journal.
    pub(crate) tables: Vec<(u64, TableChange)>,
    pub(crate) redactions: Vec<Redaction>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TableChange {
    /// Only one active table can have a name, but a new table can take the name of a dropped one.
    Drop {
        name: String,
    },
    Undrop {
        id: String,
    },
}

/// A revision whose data QLDB has destroyed.
pub(crate) struct Redaction {
    /// The block that wrote the revision.
    pub(crate) block: u64,
    pub(crate) document: String,
    /// `None` if the export does not name the document's table.
    pub(crate) table: Option<String>,
}

impl Amendments {
    /// The block that left a table dropped, given that it was active in block `active`.
    pub(crate) fn dropped_in(&self, table: &str, table_id: &str, active: u64) -> Option<u64> {
        let later = self.tables.iter().filter(|(block, _)| *block > active);
        later.fold(None, |dropped, (block, change)| match change {
            TableChange::Drop { name } if name == table => dropped.or(Some(*block)),
            TableChange::Undrop { id } if id == table_id => None,
            _ => dropped,
        })
    }

    pub(crate) fn is_undropped_after(&self, table_id: &str, dropped: u64) -> bool {
        let undrop = TableChange::Undrop { id: table_id.to_owned() };
        self.tables.iter().any(|(block, change)| *block > dropped && *change == undrop)
    }
}

/// The attributes [`BLOCK`] and [`TABLE_ID`] of a value, if an import from QLDB wrote it.
pub(crate) fn origin(value: &Value) -> Option<(u64, String)> {
    let attributes = value.described()?.attributes;
    let named = |name| attributes.iter().find(|attribute| attribute.name == name).map(|found| &found.value);
    Some((named(BLOCK)?.parse().ok()?, named(TABLE_ID)?.clone()))
}

//! The keys and values that captures and decisions write (`docs/reference/formats.md`, "Captured tables").
//!
//! Row operations are grouped into *units*: a PostgreSQL transaction, a baseline, or the rows of a decision. A unit can span many of
//! the ledger's transactions, and counts only once a record closes it. Keys hold counters and table names, and never data.

use std::collections::BTreeMap;

use quorate_keys::Key;
use quorate_keys::registry::{EVENT_POSITION, TABLE_ROW};
use serde::{Deserialize, Serialize};

use crate::definition::Definition;
use crate::name::TableName;
use crate::row::Row;
use crate::visibility::Snapshot;

pub(crate) const FORMAT: u32 = 1;
/// A longer value continues in operations of the kind [`Kind::More`].
const PART_BYTES: usize = 512 << 10;

/// The capture's state is stored among the positions of file followers, which a rotation carries over.
pub(crate) fn position_key() -> Key {
    EVENT_POSITION.key("_tables/position")
}

pub(crate) fn table_key(table: &TableName) -> Key {
    EVENT_POSITION.key(format!("_tables/table/{table}"))
}

/// Where a capture stands after a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) batch: i64,
    /// The name of the slot and of the publication.
    pub(crate) slot: String,
    pub(crate) system: String,
    pub(crate) timeline: u32,
    /// Counts the breaks in the stream. Transaction IDs are comparable only within one era.
    pub(crate) era: i64,
    /// Every transaction that committed before this is recorded.
    pub(crate) lsn: i64,
    /// The last unit that was started.
    pub(crate) unit: i64,
    pub(crate) open: Option<Open>,
}

/// A transaction of which only the first changes are recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Open {
    /// Its commit record.
    pub(crate) lsn: i64,
    pub(crate) changes: u64,
    #[serde(flatten)]
    pub(crate) unit: Unit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unit {
    pub(crate) unit: i64,
    pub(crate) operations: i64,
}

/// What one transaction of the capture records besides rows.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Batch {
    pub(crate) format: u32,
    /// Readers compare it with the previous batch, so a writer who changes the stored position causes a gap.
    pub(crate) from: Position,
    pub(crate) to: Position,
    pub(crate) records: Vec<Record>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Record {
    Commit(Commit),
    Baseline(Baseline),
    /// All tables that the capture follows from here on.
    Following(Vec<TableName>),
    /// `None` if there is no table of that name.
    Definition {
        table: TableName,
        definition: Option<Definition>,
    },
    Gap {
        table: Option<TableName>,
        description: String,
    },
    /// The stream has reached the message of a verifier.
    Marker(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Commit {
    #[serde(flatten)]
    pub(crate) unit: Unit,
    pub(crate) xid: i64,
    pub(crate) lsn: i64,
    /// By the database's clock, in microseconds since 1970.
    pub(crate) time: i64,
}

/// All rows of a table in a snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Baseline {
    pub(crate) table: TableName,
    #[serde(flatten)]
    pub(crate) unit: Unit,
    pub(crate) key: Vec<String>,
    pub(crate) era: i64,
    pub(crate) snapshot: Snapshot,
}

/// A transaction of a trail.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Place {
    pub(crate) ledger: String,
    pub(crate) index: i64,
}

/// A privileged record. It is permanent, so it names no row.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Decision {
    pub(crate) format: u32,
    pub(crate) number: i64,
    pub(crate) reason: String,
    #[serde(flatten)]
    pub(crate) action: Action,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Acceptance {
        /// It covers the findings up to here.
        through: Place,
        baselines: Vec<Baseline>,
        /// The number of values that were erased without a decision, by ledger.
        erased: BTreeMap<String, i64>,
        /// What its author was shown.
        shown: Vec<String>,
    },
    Erasure(Unit),
}

/// What a row operation does. It is part of the key, and so outlives an erasure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Baseline,
    Insert,
    Update,
    Delete,
    Truncate,
    /// A [`Placeholder`].
    Erased,
    /// The keys that an erasure destroys.
    List,
    /// The next part of the previous value.
    More,
}

impl Kind {
    const ALL: [Self; 8] = [
        Self::Baseline,
        Self::Insert,
        Self::Update,
        Self::Delete,
        Self::Truncate,
        Self::Erased,
        Self::List,
        Self::More,
    ];

    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Baseline => "baseline",
            Self::Insert => "insert",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::Truncate => "truncate",
            Self::Erased => "erased",
            Self::List => "list",
            Self::More => "more",
        }
    }

    /// The kind and the table in the key of a row operation.
    pub(crate) fn of_key(key: &str) -> Option<(Self, &str)> {
        let mut parts = key.strip_prefix(TABLE_ROW.prefix())?.splitn(4, '/').skip(2);
        let word = parts.next()?;
        Some((Self::ALL.into_iter().find(|kind| kind.word() == word)?, parts.next()?))
    }
}

/// The value of a row operation.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Change {
    /// The new row, or the one that was deleted.
    pub(crate) row: Row,
    /// The earlier values of the columns that an update changed. It is absent if PostgreSQL did not send the old row.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) was: Option<BTreeMap<String, Option<String>>>,
    /// The OID of the partition, which `TRUNCATE` can empty on its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) partition: Option<u32>,
}

impl Change {
    /// The row before an update.
    pub(crate) fn old_row(&self) -> Option<Row> {
        let mut row = self.row.clone();
        for (column, value) in self.was.as_ref()? {
            match value {
                Some(value) => row.insert(column.clone(), value.clone()),
                None => row.remove(column),
            };
        }
        Some(row)
    }
}

/// Stands in the multiset for an erased row that the table still has, or for a difference that is not accepted yet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Placeholder {
    pub(crate) id: i64,
    /// In hex.
    pub(crate) digest: String,
    pub(crate) is_negative: bool,
    pub(crate) partition: Option<u32>,
}

impl Unit {
    pub(crate) const fn new(unit: i64) -> Self {
        Self { unit, operations: 0 }
    }

    pub(crate) fn prefix(self) -> Key {
        TABLE_ROW.key(format!("{:012x}/", self.unit))
    }

    /// Adds a value, and returns the operations that store it.
    pub(crate) fn add(&mut self, mut kind: Kind, table: &TableName, mut json: &str) -> Vec<(Key, String)> {
        let mut operations = Vec::with_capacity(1);
        while !json.is_empty() {
            let (part, rest) = json.split_at(json.floor_char_boundary(PART_BYTES));
            let key = self.prefix().join(format!("{:010x}/{}/{table}", self.operations, kind.word()));
            operations.push((key, part.to_owned()));
            self.operations += 1;
            (kind, json) = (Kind::More, rest);
        }
        operations
    }
}

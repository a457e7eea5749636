//! The tables, indexes and views of a copy.

use quorate_base::time::rfc3339;
use quorate_client::Micros;
use quorate_core::mark::Stamp;

/// The format of the tables. It must change with anything that changes a derived row, such as a parser that finds more components
/// in an SBOM, because verification would otherwise report older copies as modified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// It lacks `copy_ledgers` and the [added columns](ADDED_COLUMNS). An update converts it.
    SingleLedger = 1,
    /// Its views lack the [names](RENAMED_COLUMNS) that tell a record from a verdict, and show records that confer no trust. It can
    /// be verified, and an update converts it.
    Trail = 2,
    RecordedStatus = 3,
}

/// The view, the earlier name and the name in format 3 of each column that shows the status in a record.
pub(crate) const RENAMED_COLUMNS: [(&str, &str, &str); 2] = [
    ("artifacts", "status", "recorded_status"),
    ("components", "artifact_status", "artifact_recorded_status"),
];

/// The columns that format 1 lacks. They come last in their tables and views.
const ADDED_COLUMNS: [&str; 3] = ["normalised_json", "erased_in", "ledger"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Sqlite,
    Postgres,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    Integer,
    Text,
    Blob,
    Time,
}

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) name: &'static str,
    /// The columns that are written, in the order of a row's cells.
    pub(crate) columns: &'static [(&'static str, Type)],
    primary_key: &'static str,
}

use Type::{Blob, Integer, Text, Time};

pub(crate) const STATUS: Table = Table {
    name: "copy_status",
    columns: &[
        ("format", Integer),
        ("origin", Text),
        ("size", Integer),
        ("edge", Blob),
        ("checkpoint", Text),
        ("needs_purge", Integer),
    ],
    primary_key: "format",
};

pub(crate) const LEDGERS: Table = Table {
    name: "copy_ledgers",
    columns: &[("ledger", Text), ("origin", Text), ("size", Integer), ("edge", Blob), ("checkpoint", Text)],
    primary_key: "ledger",
};

pub(crate) const LOG: Table = Table {
    name: "log",
    columns: &[
        ("log_index", Integer),
        ("kind", Text),
        ("time", Time),
        ("author", Text),
        ("leaf", Blob),
        ("meta", Blob),
        ("meta_salt", Blob),
        ("ledger", Text),
    ],
    primary_key: "ledger, log_index",
};

pub(crate) const OPERATIONS: Table = Table {
    name: "operations",
    columns: &[
        ("log_index", Integer),
        ("position", Integer),
        ("time", Time),
        ("author", Text),
        ("operation", Text),
        ("key", Text),
        ("key_bytes", Blob),
        ("revision", Integer),
        ("expires_at", Time),
        ("stream", Text),
        ("superseded_at", Integer),
        ("erased_at", Integer),
        ("encoded", Blob),
        // An erasure clears the columns from here to `normalised_json`.
        ("salt", Blob),
        ("is_json", Integer),
        ("content_type", Text),
        ("attributes", Text),
        ("encoded_attributes", Blob),
        ("notary", Text),
        ("value", Text),
        ("value_bytes", Blob),
        ("normalised_json", Text),
        ("erased_in", Text),
        ("ledger", Text),
    ],
    primary_key: "ledger, log_index, position",
};

pub(crate) const DOCUMENTS: Table = Table {
    name: "documents",
    columns: &[("document", Text), ("is_intact", Integer), ("sbom_format", Text)],
    primary_key: "document",
};

pub(crate) const SBOM_COMPONENTS: Table = Table {
    name: "sbom_components",
    columns: &[
        ("document", Text),
        ("position", Integer),
        ("name", Text),
        ("version", Text),
        ("purl", Text),
        ("sha256", Text),
        ("index_name", Text),
    ],
    primary_key: "document, position",
};

/// The tables from here on belong to the [index](crate::index), which has a format of its own.
pub(crate) const INDEX_STATUS: Table =
    Table { name: "index_status", columns: &[("format", Integer), ("size", Integer)], primary_key: "format" };

pub(crate) const OUTLINES: Table = Table {
    name: "sbom_outlines",
    columns: &[
        ("document", Text),
        ("kind", Integer),
        ("size", Integer),
        ("components", Blob),
        ("ancestors", Text),
    ],
    primary_key: "document",
};

pub(crate) const IDENTITIES: Table =
    Table { name: "sbom_identities", columns: &[("id", Blob), ("definition", Text)], primary_key: "id" };

pub(crate) const TERMS: Table =
    Table { name: "sbom_terms", columns: &[("term", Integer), ("id", Blob)], primary_key: "term, id" };

pub(crate) const INDEX_TABLES: [Table; 4] = [INDEX_STATUS, OUTLINES, IDENTITIES, TERMS];

const COMPONENTS_BY_NAME: &str = "sbom_components_by_name ON sbom_components (index_name)";

/// Selects the events whose value is not JSON.
pub(crate) const IS_NOT_JSON: &str = "stream IS NOT NULL AND is_json = 0";

/// Selects the puts whose value is absent although the copy holds no erasure for them.
pub(crate) const IS_UNACCOUNTED: &str = "operation = 'put' AND salt IS NULL AND erased_at IS NULL";

/// Selects the keys that an impact query reads for every artifact: records, alias entries of digests, and the index of attestations.
pub(crate) const IS_ABOUT_ARTIFACT: &str =
    "(length(key) = 64 OR substr(key, 1, 14) = 'notary/digest/' OR substr(key, 1, 12) = 'attestation/')";

/// The columns of `operations` from which a history is read, besides `log_index`.
pub(crate) const HISTORY_COLUMNS: &str =
    "key, revision, operation, erased_at, superseded_at, expires_at, encoded_attributes, value, value_bytes";

/// Selects the rows of some ledgers, whose names must be valid. Whatever the statistics say, the expression keeps the planner from
/// preferring a scan of a whole ledger to a better index.
pub(crate) fn in_ledgers(ledgers: &[impl AsRef<str>]) -> String {
    let names: Vec<_> = ledgers.iter().map(|name| format!("'{}'", name.as_ref())).collect();
    format!("ledger || '' IN ({})", names.join(", "))
}

/// The statements that replace the tables and views of an SQLite copy, for one connection, with what these ledgers held at a time.
pub(crate) fn as_of(time: Micros, ledgers: &[impl AsRef<str>]) -> String {
    let (time, selected) = (format!("'{}'", rfc3339(time)), in_ledgers(ledgers));
    let superseded = format!(
        "(SELECT l.log_index FROM main.log AS l WHERE l.ledger = o.ledger AND l.log_index = o.superseded_at AND l.time <= {time}) \
         AS superseded_at"
    );
    let columns = OPERATIONS.column_list().replace("superseded_at", &superseded);
    let tables = [
        (LEDGERS.name, format!("SELECT * FROM main.copy_ledgers WHERE {selected}")),
        (LOG.name, format!("SELECT * FROM main.log WHERE {selected} AND time <= {time}")),
        (
            OPERATIONS.name,
            format!("SELECT {columns}, json FROM main.operations AS o WHERE {selected} AND time <= {time}"),
        ),
    ];
    let views = tables.into_iter().chain(Dialect::Sqlite.views_at(Format::CURRENT, &time));
    views.map(|(name, query)| format!("CREATE TEMPORARY VIEW {name} AS {query};")).collect()
}

/// The tables, without those of the index.
pub(crate) const TABLES: [Table; 6] = [STATUS, LOG, OPERATIONS, DOCUMENTS, SBOM_COMPONENTS, LEDGERS];

impl Format {
    pub(crate) const CURRENT: Self = Self::RecordedStatus;

    pub(crate) const fn number(self) -> i64 {
        self as i64
    }

    pub(crate) fn from_number(number: i64) -> Option<Self> {
        [Self::SingleLedger, Self::Trail, Self::RecordedStatus]
            .into_iter()
            .find(|format| format.number() == number)
    }
}

impl Table {
    pub(crate) fn in_format_1(&self) -> Self {
        let kept = self.columns.iter().take_while(|(name, _)| !ADDED_COLUMNS.contains(name)).count();
        let primary_key = self.primary_key.trim_start_matches("ledger, ");
        Self { name: self.name, columns: &self.columns[..kept], primary_key }
    }

    pub(crate) fn column_list(&self) -> String {
        self.columns.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
    }

    /// The position of a column in a row.
    pub(crate) fn position(&self, column: &str) -> usize {
        self.columns.iter().position(|(name, _)| *name == column).expect("the table has this column")
    }
}

impl Dialect {
    /// The statements that create an empty copy.
    pub(crate) fn create(self, format: Format) -> String {
        let tables: Vec<_> = TABLES.iter().map(|table| self.create_table(table)).collect();
        let views = self.views(format).map(|(name, query)| format!("CREATE VIEW {name} AS {query};"));
        [tables.join("\n"), Self::create_indexes(), views.join("\n")].join("\n")
    }

    /// The statements that create the missing indexes.
    pub(crate) fn create_indexes() -> String {
        let indexes = [
            "operations_by_key ON operations (key, revision)",
            "operations_by_key_bytes ON operations (key_bytes, revision) WHERE key_bytes IS NOT NULL",
            "operations_by_time ON operations (time)",
            "operations_of_notary ON operations (log_index) WHERE notary IS NOT NULL",
            &format!("operations_unaccounted ON operations (log_index) WHERE {IS_UNACCOUNTED}"),
            COMPONENTS_BY_NAME,
            // These two serve the queries that name a log index but no ledger.
            "log_by_log_index ON log (log_index)",
            "operations_by_log_index ON operations (log_index, position)",
            &format!("operations_not_json ON operations (is_json, stream, ledger) WHERE {IS_NOT_JSON}"),
        ];
        indexes.map(|index| format!("CREATE INDEX IF NOT EXISTS {index};\n")).concat()
    }

    /// The statements that drop the index of the components' names before a new copy is filled, and that create it if it is missing.
    /// Its entries arrive in random order, so each batch would rewrite most of it once it outgrows SQLite's cache.
    pub(crate) fn postpone_index(self) -> Option<(&'static str, String)> {
        let create = format!("CREATE INDEX IF NOT EXISTS {COMPONENTS_BY_NAME}");
        (self == Self::Sqlite).then_some(("DROP INDEX IF EXISTS sbom_components_by_name", create))
    }

    /// The assignments with which an erasure clears a row of `operations`.
    pub(crate) fn clear_contents(self) -> String {
        let contents =
            &OPERATIONS.columns[OPERATIONS.position("salt")..=OPERATIONS.position("normalised_json")];
        let columns =
            contents.iter().map(|(name, _)| *name).chain((self == Self::Postgres).then_some("json"));
        columns.map(|column| format!("{column} = NULL")).collect::<Vec<_>>().join(", ")
    }

    /// The statements that index `operations` for impact queries. To find one row of that table, SQLite reads every row on the way
    /// in full, and those can be parts of SBOMs. With these indexes, it does not use the table at all.
    pub(crate) fn index_histories(self) -> String {
        match self {
            Self::Sqlite => format!(
                "CREATE INDEX IF NOT EXISTS operations_of_artifacts ON operations ({HISTORY_COLUMNS}) WHERE {IS_ABOUT_ARTIFACT}; \
                 CREATE INDEX IF NOT EXISTS operations_expiring ON operations (key, revision) WHERE expires_at IS NOT NULL;"
            ),
            Self::Postgres => String::new(),
        }
    }

    pub(crate) fn create_table(self, table: &Table) -> String {
        let mut columns: Vec<_> =
            table.columns.iter().map(|(name, kind)| format!("{name} {}", self.type_name(*kind))).collect();
        if table.name == OPERATIONS.name {
            let json = match self {
                Self::Sqlite => {
                    "json TEXT GENERATED ALWAYS AS (CASE WHEN is_json = 1 THEN coalesce(normalised_json, value) END) VIRTUAL"
                }
                // PostgreSQL could change the expression of format 1 only by dropping the column with users' indexes and views.
                Self::Postgres => "json jsonb",
            };
            columns.insert(table.position("value_bytes") + 1, json.to_owned());
        }
        // Without a rowid, SQLite would store the long rows of outlines in the inner pages of its tree too.
        let options = if self == Self::Sqlite && table.name != OUTLINES.name { " WITHOUT ROWID" } else { "" };
        format!(
            "CREATE TABLE {} ({}, PRIMARY KEY ({})){options};",
            table.name,
            columns.join(", "),
            table.primary_key
        )
    }

    const fn type_name(self, kind: Type) -> &'static str {
        match (self, kind) {
            (Self::Sqlite, Integer) => "INTEGER",
            (Self::Sqlite, Text | Time) => "TEXT",
            (Self::Sqlite, Blob) => "BLOB",
            (Self::Postgres, Integer) => "bigint",
            // Keys sort by their bytes, as in the ledger.
            (Self::Postgres, Text) => r#"text COLLATE "C""#,
            (Self::Postgres, Time) => "timestamptz",
            (Self::Postgres, Blob) => "bytea",
        }
    }

    /// The further condition that leaves out a trusted record whose author could not approve. The stamp of its transaction tells,
    /// because the leader accepts no mark from such an author.
    fn record_counts(self, status: &str) -> String {
        let salt = Stamp::Ordinary.apply(Default::default());
        let start = salt.iter().take_while(|byte| **byte == 0).count();
        let stamp = match (self, hex::encode(&salt[start..])) {
            (Self::Sqlite, hex) => format!("X'{hex}'"),
            (Self::Postgres, hex) => format!("decode('{hex}', 'hex')"),
        };
        format!(
            " AND ({status} <> 'trusted' OR (SELECT substr(l.meta_salt, {}) FROM log AS l \
             WHERE l.ledger = operations.ledger AND l.log_index = operations.log_index) <> {stamp})",
            start + 1
        )
    }

    /// The name and the query of each view. A view uses only those before it.
    pub(crate) fn views(self, format: Format) -> [(&'static str, String); 7] {
        let now = match self {
            Self::Sqlite => "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')",
            Self::Postgres => "now()",
        };
        self.views_at(format, now)
    }

    /// `now` is the expression for the time by which values have expired.
    fn views_at(self, format: Format, now: &str) -> [(&'static str, String); 7] {
        let cast = if self == Self::Postgres { "::jsonb" } else { "" };
        let written = "key, revision, log_index, position, time, author";
        let contents =
            format!("value, json, content_type, attributes{cast} AS attributes, key_bytes, value_bytes");
        let is_current = format!("superseded_at IS NULL AND (expires_at IS NULL OR expires_at > {now})");
        let is_renamed = format == Format::RecordedStatus;
        let of_notary = |name: &str| match self {
            // SQLite before 3.38 cannot open a database in which a view has the operator. Format 2 is verified as it is.
            Self::Sqlite if is_renamed => format!("json_extract(notary, '$.{name}')"),
            _ => format!("notary{cast} ->> '{name}'"),
        };
        let field = |name: &&str| format!("{} AS {name}", of_notary(name));
        let fields = |names: &[&str]| names.iter().map(field).collect::<Vec<_>>().join(", ");
        let current =
            |kind: &str| format!("notary IS NOT NULL AND {} = '{kind}' AND {is_current}", of_notary("type"));
        let [status, artifact_status] =
            RENAMED_COLUMNS.map(|(_, old, new)| if is_renamed { new } else { old });
        let (named, rest) = (fields(&["name", "kind"]), fields(&["signer", "manifest", "document"]));
        let recorded = of_notary("status");
        let artifact =
            format!("key AS sha256, {named}, {recorded} AS {status}, {rest}, {written}, json, ledger");
        let counts = if is_renamed { self.record_counts(&recorded) } else { String::new() };
        let stated = fields(&["subject", "predicate_type", "format", "document"]);
        let attestation = format!("{stated}, {written}, ledger");
        let [is_artifact, is_attestation] = ["artifact", "attestation"].map(current);
        let link = fields(&["subject", "document"]);
        let history =
            format!("operation, expires_at, superseded_at, erased_at, {contents}, ledger, erased_in");
        [
            ("history", format!("SELECT {written}, {history} FROM operations")),
            (
                "current_values",
                format!(
                    "SELECT {written}, expires_at, {contents}, ledger FROM operations WHERE salt IS NOT NULL AND {is_current}"
                ),
            ),
            (
                "events",
                format!(
                    "SELECT stream, {written}, erased_at, {contents}, ledger, erased_in FROM operations WHERE stream IS NOT NULL"
                ),
            ),
            ("artifacts", format!("SELECT {artifact} FROM operations WHERE {is_artifact}{counts}")),
            ("attestations", format!("SELECT {attestation} FROM operations WHERE {is_attestation}")),
            // Every revision counts: a release still contains its components after it is notarized again without the SBOM.
            (
                "artifact_documents",
                format!(
                    "SELECT subject AS artifact, document, min(log_index) AS log_index, ledger \
                 FROM (SELECT {link}, log_index, ledger FROM operations WHERE notary IS NOT NULL) AS links \
                 WHERE document IS NOT NULL GROUP BY subject, document, ledger"
                ),
            ),
            (
                "components",
                format!(
                    "SELECT d.artifact, a.name AS artifact_name, a.{status} AS {artifact_status}, c.name, c.version, c.purl, \
                 c.sha256, c.index_name, d.document, d.log_index, d.ledger FROM sbom_components AS c \
                 JOIN artifact_documents AS d ON d.document = c.document LEFT JOIN artifacts AS a ON a.sha256 = d.artifact AND a.ledger || '' = d.ledger"
                ),
            ),
        ]
    }
}

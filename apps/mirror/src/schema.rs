//! The tables, indexes and views of a copy.

/// The format of the tables. It must change with anything that changes a derived row, such as a parser that finds more components
/// in an SBOM, because verification would otherwise report older copies as modified.
pub(crate) const FORMAT: i64 = 1;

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
    ],
    primary_key: "log_index",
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
        // An erasure clears the columns from here on.
        ("salt", Blob),
        ("is_json", Integer),
        ("content_type", Text),
        ("attributes", Text),
        ("encoded_attributes", Blob),
        ("notary", Text),
        ("value", Text),
        ("value_bytes", Blob),
    ],
    primary_key: "log_index, position",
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

/// Selects the puts whose value is absent although the copy holds no erasure for them.
pub(crate) const IS_UNACCOUNTED: &str = "operation = 'put' AND salt IS NULL AND erased_at IS NULL";

/// Selects the keys that an impact query reads for every artifact: records, alias entries of digests, and the index of attestations.
pub(crate) const IS_ABOUT_ARTIFACT: &str =
    "(length(key) = 64 OR substr(key, 1, 14) = 'notary/digest/' OR substr(key, 1, 12) = 'attestation/')";

/// The columns of `operations` from which a history is read, besides `log_index`.
pub(crate) const HISTORY_COLUMNS: &str =
    "key, revision, operation, erased_at, superseded_at, expires_at, encoded_attributes, value, value_bytes";

impl Table {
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
    pub(crate) fn create(self) -> String {
        let tables =
            [STATUS, LOG, OPERATIONS, DOCUMENTS, SBOM_COMPONENTS].map(|table| self.create_table(&table));
        let indexes = [
            "operations_by_key ON operations (key, revision)",
            "operations_by_key_bytes ON operations (key_bytes, revision) WHERE key_bytes IS NOT NULL",
            "operations_by_time ON operations (time)",
            "operations_of_notary ON operations (log_index) WHERE notary IS NOT NULL",
            &format!("operations_unaccounted ON operations (log_index) WHERE {IS_UNACCOUNTED}"),
            "sbom_components_by_name ON sbom_components (index_name)",
        ]
        .map(|index| format!("CREATE INDEX {index};"));
        let views = self.views().map(|(name, query)| format!("CREATE VIEW {name} AS {query};"));
        [tables.join("\n"), indexes.join("\n"), views.join("\n")].join("\n")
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

    /// The expression of the generated column `operations.json`.
    pub(crate) const fn json_column(self) -> &'static str {
        match self {
            Self::Sqlite => "CASE WHEN is_json = 1 THEN value END",
            Self::Postgres => "CASE WHEN is_json = 1 THEN value::jsonb END",
        }
    }

    pub(crate) fn create_table(self, table: &Table) -> String {
        let mut columns: Vec<_> =
            table.columns.iter().map(|(name, kind)| format!("{name} {}", self.type_name(*kind))).collect();
        let (json, storage, options) = match self {
            // Without a rowid, SQLite would store these long rows in the inner pages of its tree too.
            Self::Sqlite if table.name == OUTLINES.name => ("TEXT", "VIRTUAL", ""),
            Self::Sqlite => ("TEXT", "VIRTUAL", " WITHOUT ROWID"),
            Self::Postgres => ("jsonb", "STORED", ""),
        };
        if table.name == OPERATIONS.name {
            columns.push(format!("json {json} GENERATED ALWAYS AS ({}) {storage}", self.json_column()));
        }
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

    /// The name and the query of each view. A view uses only those before it.
    pub(crate) fn views(self) -> [(&'static str, String); 7] {
        let (now, cast) = match self {
            Self::Sqlite => ("strftime('%Y-%m-%dT%H:%M:%fZ', 'now')", ""),
            Self::Postgres => ("now()", "::jsonb"),
        };
        let written = "key, revision, log_index, position, time, author";
        let contents =
            format!("value, json, content_type, attributes{cast} AS attributes, key_bytes, value_bytes");
        let is_current = format!("superseded_at IS NULL AND (expires_at IS NULL OR expires_at > {now})");
        let fields = |names: &[&str]| {
            names
                .iter()
                .map(|name| format!("notary{cast} ->> '{name}' AS {name}"))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let current = |kind: &str| {
            format!("notary IS NOT NULL AND notary{cast} ->> 'type' = '{kind}' AND {is_current}")
        };
        let artifact = fields(&["name", "kind", "status", "signer", "manifest", "document"]);
        let attestation = fields(&["subject", "predicate_type", "format", "document"]);
        let link = fields(&["subject", "document"]);
        [
            ("history", format!("SELECT {written}, operation, expires_at, superseded_at, erased_at, {contents} FROM operations")),
            ("current_values", format!("SELECT {written}, expires_at, {contents} FROM operations WHERE salt IS NOT NULL AND {is_current}")),
            ("events", format!("SELECT stream, {written}, erased_at, {contents} FROM operations WHERE stream IS NOT NULL")),
            ("artifacts", format!("SELECT key AS sha256, {artifact}, {written}, json FROM operations WHERE {}", current("artifact"))),
            ("attestations", format!("SELECT {attestation}, {written} FROM operations WHERE {}", current("attestation"))),
            // Every revision counts: a release still contains its components after it is notarized again without the SBOM.
            ("artifact_documents", format!(
                "SELECT subject AS artifact, document, min(log_index) AS log_index \
                 FROM (SELECT {link}, log_index FROM operations WHERE notary IS NOT NULL) AS links \
                 WHERE document IS NOT NULL GROUP BY subject, document"
            )),
            ("components", "SELECT d.artifact, a.name AS artifact_name, a.status AS artifact_status, c.name, c.version, c.purl, \
                 c.sha256, c.index_name, d.document, d.log_index FROM sbom_components AS c \
                 JOIN artifact_documents AS d ON d.document = c.document LEFT JOIN artifacts AS a ON a.sha256 = d.artifact".to_owned()),
        ]
    }
}

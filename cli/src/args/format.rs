//! The values of `--output`.

use clap::ValueEnum;

use crate::output::Format;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum OutputFormat {
    #[default]
    Table,
    Json,
    Yaml,
    Csv,
    Jsonl,
}

impl OutputFormat {
    /// The format of everything but rows.
    pub(crate) const fn documents(self) -> Format {
        match self {
            Self::Table | Self::Csv | Self::Jsonl => Format::Table,
            Self::Json => Format::Json,
            Self::Yaml => Format::Yaml,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Json => "json",
            Self::Yaml => "yaml",
            Self::Csv => "csv",
            Self::Jsonl => "jsonl",
        }
    }

    /// The names of the formats that a command supports. `path` is its name, with those of the commands above it.
    pub(crate) fn supported_by(path: &str) -> Vec<&'static str> {
        let is_supported = |format: &&Self| match format {
            Self::Table | Self::Json | Self::Yaml => true,
            Self::Csv => matches!(path, "export" | "impact" | "sql"),
            Self::Jsonl => matches!(path, "export" | "sql"),
        };
        Self::value_variants().iter().filter(is_supported).map(|format| format.name()).collect()
    }
}

//! The values of `--output`, and the earlier spelling `--format` of those that print rows.

use clap::ValueEnum;

use crate::output::Format;

/// The ID of the hidden option `--format`. A command supports the row formats that are its possible values.
const ROW_OPTION: &str = "format";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum OutputFormat {
    #[default]
    Table,
    Json,
    Yaml,
    Csv,
    Jsonl,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RowFormat {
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

    pub(crate) const fn rows(self) -> Option<RowFormat> {
        match self {
            Self::Table | Self::Json | Self::Yaml => None,
            Self::Csv => Some(RowFormat::Csv),
            Self::Jsonl => Some(RowFormat::Jsonl),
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

    /// The names of the formats that a command supports.
    pub(crate) fn supported_by(command: &clap::Command) -> Vec<&'static str> {
        let option = command.get_arguments().find(|argument| argument.get_id() == ROW_OPTION);
        let rows = option.map(clap::Arg::get_possible_values).unwrap_or_default();
        let is_supported = |format: &&Self| {
            format.rows().is_none() || rows.iter().any(|value| value.get_name() == format.name())
        };
        Self::value_variants().iter().filter(is_supported).map(|format| format.name()).collect()
    }
}

//! The names of tables and columns, as they are written in SQL.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A table in a schema. Names from a ledger reach SQL only through [`quote`], because any writer can choose them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TableName {
    pub(crate) schema: String,
    pub(crate) name: String,
}

/// A column, written as `TABLE.COLUMN` or `SCHEMA.TABLE.COLUMN`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnName {
    /// Its table.
    pub table: TableName,
    /// Its name, without quotes.
    pub column: String,
}

/// A text is not a name of the expected form.
#[derive(Debug, thiserror::Error)]
#[error("expected {0}; as in SQL, a name with capitals or punctuation needs double quotes")]
pub struct NameError(&'static str);

/// PostgreSQL truncates a longer name.
const MAX_NAME_BYTES: usize = 63;

/// An identifier for PostgreSQL or SQLite.
pub(crate) fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn is_plain(letter: char) -> bool {
    letter.is_ascii_lowercase()
        || letter.is_ascii_digit()
        || letter == '_'
        || letter == '$'
        || !letter.is_ascii()
}

/// Splits a text at the dots outside quotes, and folds what is not quoted to lowercase.
fn identifiers(text: &str) -> Option<Vec<String>> {
    let (mut parts, mut part, mut is_quoted) = (Vec::new(), String::new(), false);
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' if is_quoted && letters.next_if_eq(&'"').is_some() => part.push('"'),
            '"' => is_quoted = !is_quoted,
            '\0' => return None,
            _ if is_quoted => part.push(letter),
            '.' => parts.push(std::mem::take(&mut part)),
            _ => part.push(Some(letter.to_ascii_lowercase()).filter(|it| is_plain(*it))?),
        }
    }
    parts.push(part);
    (!is_quoted && parts.iter().all(|part| (1..=MAX_NAME_BYTES).contains(&part.len()))).then_some(parts)
}

impl TableName {
    fn from_parts(parts: &[String]) -> Option<Self> {
        match parts {
            [name] => Some(Self { schema: "public".to_owned(), name: name.clone() }),
            [schema, name] => Some(Self { schema: schema.clone(), name: name.clone() }),
            _ => None,
        }
    }

    pub(crate) fn quoted(&self) -> String {
        format!("{}.{}", quote(&self.schema), quote(&self.name))
    }
}

impl FromStr for TableName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        identifiers(text).and_then(|parts| Self::from_parts(&parts)).ok_or(NameError("TABLE or SCHEMA.TABLE"))
    }
}

impl FromStr for ColumnName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let name = identifiers(text).and_then(|mut parts| {
            let column = parts.pop()?;
            Some(Self { table: TableName::from_parts(&parts)?, column })
        });
        name.ok_or(NameError("TABLE.COLUMN or SCHEMA.TABLE.COLUMN"))
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |name: &str| if name.chars().all(is_plain) { name.to_owned() } else { quote(name) };
        write!(f, "{}.{}", shown(&self.schema), shown(&self.name))
    }
}

impl TryFrom<String> for TableName {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        text.parse()
    }
}

impl From<TableName> for String {
    fn from(name: TableName) -> Self {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_as_postgresql_reads_it() {
        for (text, shown, quoted) in [
            ("Accounts", "public.accounts", r#""public"."accounts""#),
            ("sales.größe", "sales.größe", r#""sales"."größe""#),
            (r#""My.Schema"."a""; DROP""#, r#""My.Schema"."a""; DROP""#, r#""My.Schema"."a""; DROP""#),
        ] {
            let name: TableName = text.parse().unwrap();
            assert_eq!((name.to_string(), name.quoted()), (shown.to_owned(), quoted.to_owned()));
            assert_eq!(shown.parse::<TableName>().unwrap(), name);
        }
        for invalid in ["", "a.", "a.b.c", "a b", "a,b", "\"a", "\"\0\"", &"a".repeat(64)] {
            assert!(invalid.parse::<TableName>().is_err(), "{invalid}");
        }
    }
}

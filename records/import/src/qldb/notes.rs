//! Collects the redactions and the dropped tables of a journal while it is checked.
//!
//! A redaction rewrites an old block, so an older export still has the data. It shows in the rewritten block, and in the
//! `redactionInfo` of a later one. A dropped table shows only in the text of the statement.

use std::collections::BTreeMap;

use ion_rs::Element;

use super::block::{Redacted, field, is_redacted, list, sequence_number};
use crate::amendments::{Amendments, Redaction, TableChange};
use crate::event::{Event, Observer};

#[derive(Default)]
pub(super) struct Notes {
    /// The id of the table of each redacted revision, if it is known.
    redacted: BTreeMap<(u64, String), Option<String>>,
    /// The names of tables by id.
    names: BTreeMap<String, String>,
    /// The statements of each block that drop or undrop a table. `None` is one that is not understood.
    changes: BTreeMap<u64, Vec<Option<TableChange>>>,
}

impl Notes {
    pub(super) fn take(&mut self, number: u64, block: &Element, is_json: bool) {
        let info = field(block, "transactionInfo");
        let documents = info.and_then(|info| field(info, "documents"));
        for (_, table) in documents.and_then(Element::as_struct).into_iter().flat_map(|all| all.fields()) {
            if let Some((id, name)) = text(table, "tableId").zip(text(table, "tableName")) {
                self.names.entry(id.to_owned()).or_insert_with(|| name.to_owned());
            }
        }
        for revision in list(block, "revisions").filter(|revision| is_redacted(revision)) {
            if let Some(id) = field(revision, "metadata").and_then(|metadata| text(metadata, "id")) {
                let table = documents.and_then(|all| text(field(all, id)?, "tableId"));
                self.redacted.insert((number, id.to_owned()), table.map(str::to_owned));
            }
        }
        for revision in field(block, "redactionInfo").into_iter().flat_map(|info| list(info, "revisions")) {
            if let Some((block, id)) = sequence_number(revision).zip(text(revision, "documentId")) {
                self.redacted.insert((block, id.to_owned()), text(revision, "tableId").map(str::to_owned));
            }
        }
        let statements = info.into_iter().flat_map(|info| list(info, "statements"));
        let changes: Vec<_> = statements.filter_map(|each| table_change(text(each, "statement")?)).collect();
        let is_copy_in_json = is_json && self.changes.contains_key(&number);
        if !changes.is_empty() && !is_copy_in_json {
            self.changes.insert(number, changes);
        }
    }

    pub(super) fn finish(self, observer: Observer<'_>) -> (Redacted, Amendments) {
        let mut amendments = Amendments::default();
        for (block, changes) in self.changes {
            if changes.contains(&None) {
                observer(Event::Warning(&format!(
                    "block {block} drops or undrops a table that its statement does not name: check the documents of \
                     that table yourself"
                )));
            }
            amendments.tables.extend(changes.into_iter().flatten().map(|change| (block, change)));
        }
        for ((block, document), table_id) in &self.redacted {
            let table = table_id.as_ref().and_then(|id| self.names.get(id)).cloned();
            amendments.redactions.push(Redaction { block: *block, document: document.clone(), table });
        }
        (self.redacted.into_keys().collect(), amendments)
    }
}

fn text<'a>(of: &'a Element, name: &str) -> Option<&'a str> {
    field(of, name)?.as_text()
}

/// `None` for any other statement, and `Some(None)` if the table is not named literally.
fn table_change(mut statement: &str) -> Option<Option<TableChange>> {
    let verb = word(&mut statement)?.to_ascii_uppercase();
    if !["DROP", "UNDROP"].contains(&verb.as_str()) || !word(&mut statement)?.eq_ignore_ascii_case("TABLE") {
        return None;
    }
    Some(word(&mut statement).map(str::to_owned).map(|table| match verb.as_str() {
        "DROP" => TableChange::Drop { name: table },
        _ => TableChange::Undrop { id: table },
    }))
}

/// Takes the next keyword, identifier or quoted text of a PartiQL statement, and skips comments.
fn word<'a>(rest: &mut &'a str) -> Option<&'a str> {
    loop {
        let text = rest.trim_start();
        if let Some(comment) = text.strip_prefix("--") {
            *rest = comment.split_once('\n')?.1;
        } else if let Some(comment) = text.strip_prefix("/*") {
            *rest = comment.split_once("*/")?.1;
        } else {
            let word;
            (word, *rest) = match text.chars().next()? {
                quote @ ('"' | '\'') => text[1..].split_once(quote)?,
                _ => {
                    text.split_at(text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len()))
                }
            };
            return Some(word).filter(|word| !word.is_empty());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_that_drop_and_undrop_tables_are_recognised() {
        let drop = Some(Some(TableChange::Drop { name: "Cars_2".to_owned() }));
        for (statement, expected) in [
            ("DROP TABLE Cars_2", drop.clone()),
            ("-- old\n drop /* it */ table\"Cars_2\" WITH (purge = false);", drop),
            ("UNDROP TABLE '5PLf9'", Some(Some(TableChange::Undrop { id: "5PLf9".to_owned() }))),
            ("UNDROP TABLE ?", Some(None)),
            ("DROP INDEX \"4tPW\" ON Cars WITH (purge = true)", None),
            ("INSERT INTO Notes 'DROP TABLE Cars'", None),
        ] {
            assert_eq!(table_change(statement), expected, "{statement}");
        }
    }
}

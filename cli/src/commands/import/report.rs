//! The result of `quorate import`, as a document and as a table.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_import::{Preview, Report};
use serde::Serialize;

use crate::output::{json, text, time};

/// The document `import`.
#[derive(Serialize)]
pub(super) struct Document {
    ledger: String,
    source: &'static str,
    name: Option<String>,
    dry_run: bool,
    units: &'static str,
    first: String,
    last: String,
    digests: BTreeMap<&'static str, String>,
    checked: Vec<&'static str>,
    unverified: String,
    values: String,
    deletes: String,
    left_out: BTreeMap<String, String>,
    already_there: String,
    written: String,
    transactions: String,
    seconds: String,
    checkpoint: Option<json::Checkpoint>,
    preview: Vec<Entry>,
}

/// An entry as it would be stored. A deletion has no value.
#[derive(Serialize)]
struct Entry {
    key: json::Bytes,
    value: Option<json::Bytes>,
}

impl Entry {
    fn of(Preview { key, value }: &Preview) -> Self {
        Self { key: json::Bytes::of(key), value: value.as_deref().map(json::Bytes::of) }
    }

    fn line(&self) -> String {
        let shown = |bytes: &json::Bytes| match bytes {
            json::Bytes::Utf8(text) => text::shorten(&text::line(text), 300),
            binary @ json::Bytes::Base64(_) => binary.cell(),
        };
        format!(
            "  {}  {}\n",
            shown(&self.key),
            self.value.as_ref().map_or_else(|| "(deleted)".to_owned(), shown)
        )
    }
}

impl Document {
    pub(super) fn new(ledger: &str, dry_run: bool, report: &Report, took: Duration) -> Self {
        let Report { survey, counts, .. } = report;
        Self {
            ledger: ledger.to_owned(),
            source: survey.kind,
            name: report.name.clone(),
            dry_run,
            units: survey.units,
            first: survey.first.to_string(),
            last: survey.last.to_string(),
            digests: survey.digests.iter().cloned().collect(),
            checked: survey.checked.clone(),
            unverified: survey.unverified.to_string(),
            values: counts.values.to_string(),
            deletes: counts.deletes.to_string(),
            left_out: counts.left_out.iter().map(|(what, count)| (what.clone(), count.to_string())).collect(),
            already_there: counts.entries().saturating_sub(report.written).to_string(),
            written: report.written.to_string(),
            transactions: report.transactions.to_string(),
            seconds: time::seconds_exact(took),
            checkpoint: report.checkpoint.as_deref().map(json::Checkpoint::of),
            preview: report.preview.iter().map(Entry::of).collect(),
        }
    }
}

pub(super) fn table(document: &Document) -> String {
    let Document { ledger, source, units, first, last, seconds, .. } = document;
    let number = |digits: &String| digits.parse().map_or_else(|_| digits.clone(), text::thousands);
    let words = |name: &str| name.replace('_', " ");
    let range = if first == "1" && last == "0" {
        format!("no {units}")
    } else {
        format!("{units} {first} to {last}")
    };
    let mut lines = vec![("source", format!("{}, {range}", document.name.as_deref().unwrap_or(source)))];
    lines.extend(document.digests.iter().map(|(name, digest)| (*name, digest.clone())));
    lines.push(("checked", words(&document.checked.join(", "))));
    if document.unverified != "0" {
        lines.push(("unverified", format!("{} of the {units}", number(&document.unverified))));
    }
    lines.push(("values", number(&document.values)));
    lines.push(("deletes", number(&document.deletes)));
    lines.extend(
        document
            .left_out
            .iter()
            .map(|(what, count)| ("left out", format!("{} ({})", number(count), words(what)))),
    );
    lines.push(("already there", number(&document.already_there)));
    let written = number(&document.written);
    lines.push(if document.dry_run {
        ("would write", format!("{written} to the ledger {ledger}; this was a dry run"))
    } else {
        ("written", format!("{written} to the ledger {ledger}, in {seconds} s"))
    });
    let checkpoint = document.checkpoint.iter();
    lines.extend(checkpoint.map(|at| ("checkpoint", format!("size {}, root {}", at.size, at.log_root))));
    let lines = lines.iter().map(|(name, value)| format!("{:15}{}\n", words(name), text::line(value)));
    let heading = document
        .preview
        .first()
        .map(|_| "\nThe first keys and values, as they would be stored:\n".to_owned());
    lines.chain(heading).chain(document.preview.iter().map(Entry::line)).collect()
}

#[cfg(test)]
mod tests {
    use quorate_import::{Counts, Survey};

    use super::*;
    use crate::output::golden;

    #[test]
    fn the_document_is_what_programs_rely_on() {
        let (digests, checked) = (vec![("file_sha256", "ab".to_owned())], vec!["syntax"]);
        let survey =
            Survey { kind: "csv", units: "rows", first: 1, last: 3, digests, checked, unverified: 0 };
        let counts = Counts { values: 3, ..Counts::default() };
        let preview = vec![Preview { key: "a/1".into(), value: Some("{}".into()) }];
        let (omissions, unerased) = (Vec::new(), Vec::new());
        let report = Report {
            survey,
            name: None,
            counts,
            written: 1,
            transactions: 0,
            checkpoint: None,
            preview,
            omissions,
            unerased,
        };
        let document = Document::new("default", true, &report, Duration::from_secs(1));
        let expected = concat!(
            r#"{"schema": 1,"kind": "import","ledger": "default","source": "csv","name": null,"dry_run": true,"#,
            r#""units": "rows","first": "1","last": "3","digests": {"file_sha256": "ab"},"checked": ["syntax"],"#,
            r#""unverified": "0","values": "3","deletes": "0","left_out": {},"already_there": "2","written": "1","transactions": "0","#,
            r#""seconds": "1.000","checkpoint": null,"preview": [{"key": {"utf8": "a/1"},"value": {"utf8": "{}"}}]}"#
        );
        assert_eq!(golden::compact("import", &document), expected);
    }
}

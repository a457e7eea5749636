//! The result of `quorate import` as text.

use std::collections::BTreeMap;

use quorate_import::{Preview, Report};

use crate::output::text::{self, thousands};
use crate::output::{json, time};

pub(super) fn table(ledger: &str, report: &Report) -> String {
    let Report { survey, counts, .. } = report;
    let units = survey.units;
    let words = |name: &str| name.replace('_', " ");
    let range = match (survey.first, survey.last) {
        (1, 0) => format!("no {units}"),
        (first, last) => format!("{units} {first} to {last}"),
    };
    let mut lines = vec![("source", format!("{}, {range}", report.name.as_deref().unwrap_or(survey.kind)))];
    lines.extend(BTreeMap::from_iter(survey.digests.clone()));
    lines.push(("checked", words(&survey.checked.join(", "))));
    if survey.unverified > 0 {
        let count = thousands(survey.unverified);
        lines.push(("unverified", format!("{count} of the {units}")));
    }
    lines.push(("values", thousands(counts.values)));
    lines.push(("deletes", thousands(counts.deletes)));
    for (what, count) in &counts.left_out {
        lines.push(("left out", format!("{} ({})", thousands(*count), words(what))));
    }
    lines.push(("already there", thousands(report.already_there())));
    let written = format!("{} to the ledger {ledger}", thousands(report.written));
    lines.push(if report.dry_run {
        ("would write", format!("{written}; this was a dry run"))
    } else {
        ("written", format!("{written}, in {} s", time::seconds_exact(report.elapsed)))
    });
    if let Some(at) = report.checkpoint.as_ref().map(|certified| certified.checkpoint()) {
        lines.push(("checkpoint", format!("size {}, root {}", at.size, at.root)));
    }
    let lines = lines.iter().map(|(name, value)| format!("{:15}{}\n", words(name), text::line(value)));
    let heading =
        report.preview.first().map(|_| "\nThe first keys and values, as they would be stored:\n".to_owned());
    lines.chain(heading).chain(report.preview.iter().map(preview_line)).collect()
}

fn preview_line(Preview { key, value }: &Preview) -> String {
    let shown = |bytes: &json::Bytes| match bytes {
        json::Bytes::Utf8(text) => text::shorten(&text::line(text), 300),
        binary @ json::Bytes::Base64(_) => binary.cell(),
    };
    format!("  {}  {}\n", shown(key), value.as_ref().map_or_else(|| "(deleted)".to_owned(), shown))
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
        let preview = vec![Preview { key: json::Bytes::of(b"a/1"), value: Some(json::Bytes::of(b"{}")) }];
        let (omissions, unerased) = (Vec::new(), Vec::new());
        let report = Report {
            survey,
            name: None,
            dry_run: true,
            elapsed: std::time::Duration::from_secs(1),
            counts,
            written: 1,
            transactions: 0,
            checkpoint: None,
            preview,
            omissions,
            unerased,
            largest_value: 2,
        };
        let document = json::about("ledger", "default", report);
        let expected = concat!(
            r#"{"schema": 1,"kind": "import","ledger": "default","source": "csv","name": null,"dry_run": true,"#,
            r#""units": "rows","first": "1","last": "3","digests": {"file_sha256": "ab"},"checked": ["syntax"],"#,
            r#""unverified": "0","values": "3","deletes": "0","left_out": {},"already_there": "2","written": "1","transactions": "0","#,
            r#""seconds": "1.000","checkpoint": null,"preview": [{"key": {"utf8": "a/1"},"value": {"utf8": "{}"}}]}"#
        );
        assert_eq!(golden::compact("import", &document), expected);
    }
}

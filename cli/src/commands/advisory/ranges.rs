//! `quorate advisory list`, `show` and `withdraw`.

use quorate_notary::Package;
use quorate_notary::report::{Exception, Range};
use quorate_notary::rule::StatedRange;
use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::output::listing::Listing;
use crate::output::{Table, text};
use crate::session::Session;

/// The start of the document `advisories`.
#[derive(Debug, Serialize)]
struct Head<'a> {
    ledger: &'a str,
    package: Option<&'a str>,
}

#[derive(Debug, Serialize)]
struct Tail {
    exceptions: Vec<Exception>,
}

/// The documents `advisory` and `advisory_withdrawal`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    ledger: &'a str,
    advisory: &'a str,
    ranges: Vec<Range>,
    #[serde(flatten)]
    tail: Option<Tail>,
}

pub(super) async fn list(session: &Session, url: Option<&str>) -> Result<Exit, CliError> {
    let (output, notary, ledger) = (session.output, session.notary(), &session.ledger_name);
    let package = url.map(parse_package).transpose()?;
    let mut exceptions = notary.exceptions().await?;
    let mut listing = Listing::begin(output, "advisories", &Head { ledger, package: url }, "ranges")?;
    let mut table = Table::new(["ADVISORY", "RANGE", "STATUS", "REASON"]);
    let (mut count, mut printed) = (0, Ok(()));
    let mut print = |mut page: Vec<StatedRange>| {
        page.retain(|it| it.lifted_at.is_none());
        let ranges = Range::distinct(page);
        count += ranges.len();
        if printed.is_ok() && output.is_document() {
            printed = listing.items(&ranges);
        } else if printed.is_ok() {
            ranges
                .iter()
                .for_each(|it| table.row([&it.advisory, &it.url, it.status, &text::shorten(&it.reason, 60)]));
            printed = output.text(&table.take_block());
        }
    };
    if let Some(package) = &package {
        let mut ranges = notary.ranges_of(package).await?;
        ranges.retain(|it| it.stated.range.coverage(package).is_covered());
        exceptions.retain(|exception| ranges.iter().any(|it| it.stated.advisory == exception.advisory));
        print(ranges);
    } else {
        notary.ranges(print).await?;
    }
    printed?;
    let tail = Tail { exceptions: exceptions.iter().map(Exception::from).collect() };
    if !output.is_document() {
        output.text(&format!("{table}{}", exception_table(&tail.exceptions)))?;
    }
    listing.end(&tail)?;
    let subject = url.map_or_else(String::new, |url| format!(" for {}", text::line(url)));
    output.hint(&format!("the ledger {ledger} has {} in force{subject}", text::count(count, "range")));
    Ok(Exit::Done)
}

pub(super) async fn show(session: &Session, id: &str) -> Result<Exit, CliError> {
    let ranges = Range::distinct(known_ranges(session, id).await?);
    let exceptions = session.notary().exceptions().await?;
    let exceptions = exceptions
        .iter()
        .filter(|it| ranges.iter().any(|range| range.advisory == it.advisory))
        .map(Exception::from)
        .collect();
    let document =
        Document { ledger: &session.ledger_name, advisory: id, ranges, tail: Some(Tail { exceptions }) };
    session.output.result("advisory", &document, |Document { ledger, ranges, tail, .. }| {
        let in_force = text::count(ranges.iter().filter(|it| it.lifted_at.is_none()).count(), "range");
        let exceptions = tail.as_ref().map(|it| exception_table(&it.exceptions)).unwrap_or_default();
        format!(
            "{} has {in_force} in force in the ledger {ledger}\n\n{}{exceptions}",
            text::line(id),
            range_table(ranges)
        )
    })
}

pub(super) async fn withdraw(session: &Session, id: &str, reason: &str) -> Result<Exit, CliError> {
    let lifted = session.notary().withdraw_advisory(id, reason).await?;
    let ranges = Range::distinct(lifted.ok_or_else(|| unknown_advisory(session, id))?);
    let document = Document { ledger: &session.ledger_name, advisory: id, ranges, tail: None };
    session.output.result("advisory_withdrawal", &document, |Document { ledger, ranges, .. }| {
        let id = text::line(id);
        match ranges.len() {
            0 => format!("{id} has no range left to lift in the ledger {ledger}\n"),
            count => format!(
                "{}withdrew {id} in the ledger {ledger}, which lifted {}\n",
                range_table(ranges),
                text::count(count, "range")
            ),
        }
    })
}

async fn known_ranges(session: &Session, id: &str) -> Result<Vec<StatedRange>, CliError> {
    let ranges = session.notary().advisory(id).await?;
    if ranges.is_empty() {
        return Err(unknown_advisory(session, id));
    }
    Ok(ranges)
}

fn unknown_advisory(session: &Session, id: &str) -> CliError {
    CliError::not_found(
        format!("the ledger {} has no range of the advisory {}", session.ledger_name, text::line(id)),
        "check --ledger; `quorate advisory list PACKAGE` shows the IDs",
    )
}

/// A range selects every version of its package, so the list has all that could overlap it.
fn parse_package(url: &str) -> Result<Package, CliError> {
    let next = "write pkg:TYPE/NAME or pkg:TYPE/NAME@VERSION; `quorate advisory show ID` takes an ID";
    let package =
        Package::parse_with_range(url).map_err(|error| CliError::usage(format!("{url}: {error}"), next))?;
    let package = package.ok_or_else(|| CliError::usage(format!("{url} is not a package URL"), next))?;
    let range = package.range().ok().flatten();
    Ok(range.map_or(package, |range| range.package().clone()))
}

fn range_table(ranges: &[Range]) -> String {
    let mut table = Table::new(["ADVISORY", "RANGE", "STATUS", "INDEX", "MODIFIED", "REASON"]);
    for range in ranges {
        let status = range
            .lifted_at
            .as_ref()
            .map_or_else(|| range.status.to_owned(), |at| format!("lifted at index {at}"));
        table.row([
            &range.advisory,
            &range.url,
            &status,
            &range.index,
            range.modified.as_deref().unwrap_or("-"),
            &range.reason,
        ]);
    }
    table.to_string()
}

fn exception_table(exceptions: &[Exception]) -> String {
    let mut table = Table::new(["ADVISORY", "EXEMPT ARTIFACT", "UNTIL", "REASON"]);
    exceptions
        .iter()
        .for_each(|it| table.row([&it.advisory, &format!("hash:{}", it.sha256), &it.expires_at, &it.reason]));
    if exceptions.is_empty() { String::new() } else { format!("\n{table}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_documents_keep_their_form() {
        let range = Range {
            advisory: "MAL-1".into(),
            package: "pkg:npm/a".into(),
            versions: "vers:npm/*".into(),
            status: "untrusted",
            modified: None,
            reason: "r".into(),
            index: "3".into(),
            lifted_at: some("5"),
            url: String::new(),
        };
        let document = Document {
            ledger: "default",
            advisory: "MAL-1",
            ranges: vec![range],
            tail: Some(Tail { exceptions: vec![] }),
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "advisory","ledger": "default","advisory": "MAL-1","ranges": [{"advisory": "MAL-1","#,
            r#""package": "pkg:npm/a","versions": "vers:npm/*","status": "untrusted","modified": null,"reason": "r","index": "3","#,
            r#""lifted_at": "5"}],"exceptions": []}"#
        );
        assert_eq!(compact("advisory", &document), expected);
        assert!(!compact("advisory_withdrawal", &Document { tail: None, ..document }).contains("exceptions"));
    }
}

//! `quorate advisory`: imports, lists and lifts advisories, which untrust ranges of package versions.

mod exempt;
mod import;

use clap::Subcommand;
use clap::builder::NonEmptyStringValueParser;
use quorate_notary::Package;
use quorate_notary::report::{Exception, ProductException, Range};
use quorate_notary::rule::StatedRange;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::listing::Listing;
use crate::output::{Table, text};
use crate::session::{Session, online};

/// Import OSV advisories, and list or lift the version ranges that they block
#[derive(Debug, Subcommand)]
#[command(after_help = "\
An advisory untrusts ranges of package versions, including versions that are recorded later. It
comes from an OSV feed, or from `quorate untrust` with a range.

  quorate advisory import all.zip
  quorate advisory show MAL-2026-1
  quorate authenticate sbom://app.cdx.json --allow unknown
  quorate advisory list pkg:npm/left-pad")]
pub(crate) enum Command {
    Import(import::Args),
    /// List the ranges and exceptions that are in force
    List {
        /// List only the ranges of this package, such as pkg:npm/left-pad; with a version, only those that cover it
        #[arg(value_name = "PACKAGE")]
        package: Option<String>,
    },
    /// Show the ranges and exceptions of an advisory, including the ranges that were lifted
    Show {
        /// The ID of the advisory, or an alias such as a CVE
        #[arg(value_name = "ID")]
        id: String,
    },
    /// Lift all ranges of an advisory
    #[command(after_help = "\
The packages are no longer untrusted because of this advisory, but do not become trusted. It needs
the role notary or administrator. An import restores the advisory only if the feed has modified it,
or if --id names it. Withdrawing a name that --id has selected also ends that selection.

  quorate advisory withdraw MAL-2026-1 --reason 'false positive'")]
    Withdraw {
        /// The ID of the advisory, or an alias such as a CVE
        #[arg(value_name = "ID")]
        id: String,

        /// Why it is withdrawn; stored with the decision
        #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
        reason: Option<String>,
    },
    Exempt(exempt::Args),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    online(global, async |session| match command {
        Command::Import(args) => import::run(session, args).await,
        Command::List { package } => list(session, package.as_deref()).await,
        Command::Show { id } => show(session, id).await,
        Command::Withdraw { id, reason } => {
            withdraw(session, id, reason.as_deref().unwrap_or_default()).await
        }
        Command::Exempt(args) => exempt::run(session, args).await,
    })
}

/// The start of the document `advisories`.
#[derive(Debug, Serialize)]
struct Head<'a> {
    ledger: &'a str,
    package: Option<&'a str>,
}

#[derive(Debug, Default, Serialize)]
struct Tail {
    exceptions: Vec<Exception>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    product_exceptions: Vec<ProductException>,
}

impl Tail {
    async fn read(session: &Session) -> Result<Self, CliError> {
        let notary = session.notary();
        Ok(Self {
            exceptions: notary.exceptions().await?.iter().map(Exception::from).collect(),
            product_exceptions: notary
                .product_exceptions()
                .await?
                .into_iter()
                .map(ProductException::from)
                .collect(),
        })
    }

    fn retain_advisories(&mut self, is_wanted: impl Fn(&str) -> bool) {
        self.exceptions.retain(|it| is_wanted(&it.advisory));
        self.product_exceptions.retain(|it| is_wanted(&it.advisory));
    }

    fn tables(&self) -> String {
        let mut products =
            Table::new(["ADVISORY", "EXEMPT PRODUCT", "COMPONENTS", "AUTHORS", "UNTIL", "REASON"]);
        for it in &self.product_exceptions {
            products.row([
                &it.advisory,
                &it.product,
                &it.components.join(" "),
                &it.authors.join(" "),
                &it.expires_at,
                &it.reason,
            ]);
        }
        let tables = [exception_table(&self.exceptions), products.to_string()];
        tables.iter().filter(|table| !table.is_empty()).flat_map(|table| ["\n", table.as_str()]).collect()
    }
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

async fn list(session: &Session, url: Option<&str>) -> Result<Exit, CliError> {
    let (output, notary, ledger) = (session.output, session.notary(), &session.ledger_name);
    let package = url.map(parse_package).transpose()?;
    let mut tail = Tail::read(session).await?;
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
        tail.retain_advisories(|id| ranges.iter().any(|it| it.stated.advisory == id));
        print(ranges);
    } else {
        notary.ranges(print).await?;
    }
    printed?;
    if !output.is_document() {
        output.text(&format!("{table}{}", tail.tables()))?;
    }
    listing.end(&tail)?;
    let subject = url.map_or_else(String::new, |url| format!(" for {}", text::line(url)));
    output.hint(&format!("the ledger {ledger} has {} in force{subject}", text::count(count, "range")));
    Ok(Exit::Done)
}

async fn show(session: &Session, id: &str) -> Result<Exit, CliError> {
    let ranges = Range::distinct(known_ranges(session, id).await?);
    let mut tail = Tail::read(session).await?;
    tail.retain_advisories(|id| ranges.iter().any(|range| range.advisory == id));
    let document = Document { ledger: &session.ledger_name, advisory: id, ranges, tail: Some(tail) };
    session.output.result("advisory", &document, |Document { ledger, ranges, tail, .. }| {
        let in_force = text::count(ranges.iter().filter(|it| it.lifted_at.is_none()).count(), "range");
        let exceptions = tail.as_ref().map(Tail::tables).unwrap_or_default();
        format!(
            "{} has {in_force} in force in the ledger {ledger}\n\n{}{exceptions}",
            text::line(id),
            range_table(ranges)
        )
    })
}

async fn withdraw(session: &Session, id: &str, reason: &str) -> Result<Exit, CliError> {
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
    for it in exceptions {
        let justification = it.justification.map(|it| format!(" ({})", it.word())).unwrap_or_default();
        table.row([
            &it.advisory,
            &format!("hash:{}", it.sha256),
            &it.expires_at,
            &format!("{}{justification}", it.reason),
        ]);
    }
    table.to_string()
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
            tail: Some(Tail::default()),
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

//! `quorate advisory`: imports, lists and lifts advisories, which untrust ranges of package versions.

mod import;

use std::ffi::OsString;
use std::time::Duration;

use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Subcommand};
use quorate_base::time::clock;
use quorate_client::Micros;
use quorate_notary::report::{Exception, Range};
use quorate_notary::rule::{Justification, StatedRange};
use quorate_notary::{AdvisoryError, Artifact, Error, Grounds, Kind, Package};
use serde::Serialize;

use crate::args::{Global, hash_named, parse_duration, parse_nonzero_duration, parse_until};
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
    Exempt(ExemptArgs),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    online(global, async |session| match command {
        Command::Import(args) => import::run(session, args).await,
        Command::List { package } => list(session, package.as_deref()).await,
        Command::Show { id } => show(session, id).await,
        Command::Withdraw { id, reason } => {
            withdraw(session, id, reason.as_deref().unwrap_or_default()).await
        }
        Command::Exempt(args) => exempt(session, args).await,
    })
}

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

async fn list(session: &Session, url: Option<&str>) -> Result<Exit, CliError> {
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

async fn show(session: &Session, id: &str) -> Result<Exit, CliError> {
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
    if exceptions.is_empty() { String::new() } else { format!("\n{table}") }
}

/// Exempt one artifact from one advisory for a limited time, or end such an exception
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("when").required(true).args(["until", "duration", "end"]))]
#[command(override_usage = "\
quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --reason <TEXT> --until <TIME>
       quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --reason <TEXT> --expires-in <DURATION>
       quorate advisory exempt [OPTIONS] <ID> <ARTIFACT> --undo")]
#[command(after_help = "\
The exception applies to the artifact and to the components in its SBOMs. Other artifacts with the
same components are still refused. It confers no trust, and overrides neither another advisory nor an
untrust of one version. It needs the role notary or administrator.

  quorate advisory exempt GHSA-jfh8-c2jp-5v3q app.jar --expires-in 14d --reason 'JNDI is off'
  quorate advisory exempt CVE-2021-44228 app.jar --expires-in 90d --reason 'JndiLookup is removed' \\
    --justification vulnerable_code_not_present
  quorate advisory exempt GHSA-jfh8-c2jp-5v3q app.jar --undo")]
pub(crate) struct ExemptArgs {
    /// The ID of the advisory, or an alias such as a CVE
    #[arg(value_name = "ID")]
    id: String,

    /// The artifact, in any form that `quorate explain` accepts
    #[arg(value_name = "ARTIFACT")]
    artifact: OsString,

    /// When the exception ends: 2026-12-01T09:30:00+01:00, or 2026-12-01 for the end of that day; UTC unless a time zone is given
    #[arg(long, value_name = "TIME", value_parser = parse_expiry)]
    until: Option<Micros>,

    /// How long the exception lasts, such as 12h or 14d
    #[arg(long = "expires-in", value_name = "DURATION", value_parser = parse_nonzero_duration)]
    duration: Option<Duration>,

    /// End the exception now
    #[arg(long = "undo", conflicts_with = "reason")]
    end: bool,

    /// Why the artifact is exempt; `quorate explain` shows it
    #[arg(long, value_name = "TEXT", required_unless_present = "end", value_parser = NonEmptyStringValueParser::new())]
    reason: Option<String>,

    /// Why the advisory does not affect the artifact, so that `quorate impact --vex` states not_affected [default: the exception
    /// only accepts the risk]
    #[arg(long, value_name = "LABEL", conflicts_with = "end", value_parser = justifications())]
    justification: Option<Justification>,

    /// Exclude files and subdirectories, as when the directory was notarized; may be repeated
    #[arg(long, value_name = "NAME")]
    exclude: Vec<String>,
}

/// The document `exemption`.
#[derive(Debug, Serialize)]
struct Exempted<'a> {
    ledger: &'a str,
    advisory: &'a str,
    exceptions: Vec<Exception>,
    ended: Vec<String>,
}

fn justifications() -> impl TypedValueParser<Value = Justification> {
    PossibleValuesParser::new(Justification::ALL.map(Justification::word)).try_map(Justification::try_from)
}

/// Other commands read a duration as a time in the past.
fn parse_expiry(text: &str) -> Result<Micros, &'static str> {
    let time = parse_until(text).ok().filter(|_| parse_duration(text).is_err());
    time.ok_or("expected 2026-12-01 or 2026-12-01T09:30:00+01:00; for a duration, use --expires-in")
}

/// `quorate advisory exempt`: grants and ends an artifact's exception from an advisory.
async fn exempt(session: &Session, args: &ExemptArgs) -> Result<Exit, CliError> {
    let artifacts = hash_named(&args.artifact, &args.exclude, session.output).await?;
    let artifacts = artifacts.distinct();
    // The platforms of an image are separate artifacts.
    if artifacts
        .iter()
        .any(|it| it.kind == Kind::Component || (artifacts.len() > 1 && it.kind != Kind::Image))
    {
        return Err(CliError::usage(
            "an exception is for one artifact, but this argument stands for several files or components",
            "name the file, image or dir://PATH that the SBOM is attached to, or one package URL",
        ));
    }
    let (ledger, id) = (&session.ledger_name, text::line(&args.id));
    let name = text::line(&args.artifact.to_string_lossy());
    let mut document = Exempted { ledger, advisory: &args.id, exceptions: Vec::new(), ended: Vec::new() };
    if let Some(reason) = &args.reason {
        document.exceptions = grant(session, args, artifacts, reason).await?;
    } else {
        for artifact in artifacts {
            if session.notary().end_exception(artifact.sha256, &args.id).await? {
                document.ended.push(artifact.key());
            }
        }
    }
    session.output.result("exemption", &document, |document| match document.exceptions.first() {
        Some(Exception { expires_at, .. }) => {
            format!("exempted {name} from {id} in the ledger {ledger} until {expires_at}\n")
        }
        None if document.ended.is_empty() => {
            format!("{name} has no exception from {id} in the ledger {ledger}; nothing was changed\n")
        }
        None => format!("ended the exception of {name} from {id} in the ledger {ledger}\n"),
    })
}

async fn grant(
    session: &Session,
    args: &ExemptArgs,
    artifacts: &[Artifact],
    reason: &str,
) -> Result<Vec<Exception>, CliError> {
    let after = |duration: Duration| clock::now().checked_add(u64::try_from(duration.as_micros()).ok()?);
    let expires = args.until.or_else(|| after(args.duration?));
    let expires = expires.ok_or_else(|| {
        CliError::usage("--expires-in is too long for any clock", "give a duration such as 14d")
    })?;
    let grounds = Grounds { reason, justification: args.justification };
    match session.notary().exempt_all(artifacts, &args.id, expires, grounds).await {
        Err(error @ Error::Advisory(AdvisoryError::NotCovered { .. })) => Err(CliError::not_found(
            error,
            format!("nothing was changed; check that {} is the right ledger", session.ledger_name),
        )),
        granted => Ok(granted?.iter().map(Exception::from).collect()),
    }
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

    #[test]
    fn the_document_keeps_its_form() {
        let [advisory, sha256, expires_at, reason, index] = ["MAL-1", "ab", "t", "r", "7"].map(str::to_owned);
        let exceptions = vec![Exception { advisory, sha256, expires_at, reason, justification: None, index }];
        let document = Exempted { ledger: "default", advisory: "MAL-1", exceptions, ended: Vec::new() };
        let expected = concat!(
            r#"{"schema": 1,"kind": "exemption","ledger": "default","advisory": "MAL-1","exceptions": [{"advisory": "MAL-1","#,
            r#""sha256": "ab","expires_at": "t","reason": "r","index": "7"}],"ended": []}"#
        );
        assert_eq!(compact("exemption", &document), expected);
    }
}

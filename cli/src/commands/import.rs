//! `quorate import`: copies what another database holds into a ledger.

mod table;

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use clap::builder::TypedValueParser as _;
use indicatif::ProgressBar;
use quorate_client::Hash;
use quorate_import::immudb::{self, Settings};
use quorate_import::qldb::{self, Location, Values};
use quorate_import::{Event, Options, Preview, Report, Source};

use crate::args::{Global, one_of};
use crate::error::{CliError, Exit};
use crate::output::text::{self, thousands};
use crate::output::{Output, json, time};
use crate::session::online;

/// Import data from immudb, Amazon QLDB, CSV or JSON lines into a ledger
#[derive(Debug, clap::Args)]
#[command(
    next_help_heading = "Common import options",
    after_help = "\
The source data is validated before it is written. To resume an interrupted import or add new data,
run the same command again on any machine. Nothing is written twice.

  quorate import immudb immudb.example.org:3322 --database builds --password-file password
  quorate import csv audit.csv --key event_id --prefix audit/ --dry-run
  quorate import jsonl events.jsonl.gz --key order.id --history
  quorate import qldb s3://exports/vehicle-registration"
)]
pub(crate) struct Args {
    #[command(subcommand)]
    kind: Kind,

    /// Read and validate the source and show the first rows as they would be stored, without writing anything
    #[arg(long, global = true)]
    dry_run: bool,

    /// Prefix to add to every key, such as audit/
    #[arg(long, global = true, value_name = "PREFIX", default_value = "", hide_default_value = true)]
    prefix: String,

    /// Name under which the ledger records the progress of a history import [default: derived from the source]
    #[arg(long, global = true, value_name = "NAME", value_parser = parse_name)]
    name: Option<String>,
}

#[derive(Debug, clap::Subcommand)]
enum Kind {
    Immudb(ImmudbArgs),
    Csv(table::CsvArgs),
    Jsonl(table::JsonlArgs),
    Qldb(QldbArgs),
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if (1..=200).contains(&text.len()) { Ok(text.to_owned()) } else { Err("a name has 1 to 200 bytes") }
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let source = match &args.kind {
            Kind::Immudb(args) => Source::Immudb(args.options()?),
            Kind::Csv(args) => Source::Csv(args.table.options(), args.dialect()),
            Kind::Jsonl(args) => Source::Jsonl(args.table.options(), args.wrapper()),
            Kind::Qldb(args) => Source::Qldb(args.options()),
        };
        let options = Options { prefix: args.prefix.clone(), name: args.name.clone(), dry_run: args.dry_run };
        let report = quorate_import::import(
            &session.client,
            &session.ledger,
            source,
            &options,
            printer(session.output),
        )
        .await?;
        let document = json::about("ledger", &session.ledger_name, &report);
        session.output.result("import", &document, |_| table(&session.ledger_name, &report))?;
        require_complete(session.output, &args.kind, &report)
    })
}

fn require_complete(output: Output, kind: &Kind, report: &Report) -> Result<Exit, CliError> {
    report.omissions.iter().chain(&report.unerased).for_each(|problem| output.warn(problem));
    if !report.unerased.is_empty() {
        let revisions = text::count(report.unerased.len(), "revision");
        return Err(CliError::failed(
            format!("the ledger holds the data of {revisions} that the source has redacted"),
            "erase them as the warnings say; everything else is imported",
        ));
    }
    let remedy = match kind {
        _ if report.omissions.is_empty() => return Ok(Exit::Done),
        Kind::Immudb(ImmudbArgs { allow_partial: true, .. })
        | Kind::Qldb(QldbArgs { allow_partial: true, .. }) => {
            return Ok(Exit::Done);
        }
        Kind::Immudb(_) => "export tables and documents as CSV or JSON lines, and import those",
        _ => "give all exports of the journal, with their manifests",
    };
    Err(CliError::failed(
        "the import is incomplete, as the warnings say",
        format!("{remedy}; --allow-partial accepts it as it is"),
    ))
}

fn printer(output: Output) -> impl Fn(Event<'_>) + Send + Sync {
    let bar = Mutex::new(ProgressBar::hidden());
    move |event| {
        let mut bar = bar.lock().unwrap_or_else(PoisonError::into_inner);
        match event {
            Event::Started { stage, total } => {
                *bar = output.progress_bar(stage, total);
            }
            Event::Reached(position) => bar.set_position(position),
            Event::Finished => bar.finish_and_clear(),
            Event::Warning(message) => output.warn(message),
            Event::Hint(message) => output.hint(message),
        }
    }
}

#[derive(Debug, Clone, clap::Args)]
struct Server {
    /// Server address as HOST:PORT. Another machine must prove its name with TLS, unless you write http://HOST:PORT
    #[arg(value_name = "ADDRESS")]
    address: Option<String>,

    /// Database to import [default: defaultdb]
    #[arg(long, value_name = "NAME")]
    database: Option<String>,

    /// Name of an immudb user with read access to the database [default: immudb]
    #[arg(long, value_name = "NAME")]
    username: Option<String>,

    /// File containing the user's password, or - for stdin [default: the IMMUCLIENT_PASSWORD environment variable, or immudb]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// CA certificate of the server [default: the system's CA certificates]
    #[arg(long, value_name = "FILE")]
    source_cacert: Option<PathBuf>,

    /// PEM file containing a client certificate and its key, if the server requires one
    #[arg(long, value_name = "FILE")]
    source_cert: Option<PathBuf>,
}

/// Import every key of an immudb database with its full history, verifying immudb's proofs
#[derive(Debug, clap::Args)]
#[command(after_help = "\
What the options leave open is taken from immuclient's environment variables, such as
IMMUCLIENT_IMMUDB_ADDRESS, IMMUCLIENT_USERNAME and IMMUCLIENT_MTLS (docs/import.md).")]
struct ImmudbArgs {
    #[command(flatten)]
    server: Server,

    /// Public key that verifies the server's signed state, in the format used by immudb clients
    #[arg(long, value_name = "FILE")]
    public_key: Option<PathBuf>,

    /// Previously recorded state (from `immuclient current`) that the history must contain
    #[arg(long, value_name = "TX:HASH", value_parser = parse_state)]
    state: Option<(NonZeroU64, Hash)>,

    /// First transaction to import; use this if older values were truncated
    #[arg(long, value_name = "TX", default_value = "1", value_parser = clap::value_parser!(u64).range(1..).try_map(NonZeroU64::try_from))]
    from: NonZeroU64,

    /// Exit with code 0 although SQL tables, documents, sorted sets or non-indexed entries are left out
    #[arg(long)]
    allow_partial: bool,
}

fn parse_state(text: &str) -> Result<(NonZeroU64, Hash), &'static str> {
    let state = text
        .split_once(':')
        .and_then(|(tx, hash)| tx.parse().ok().zip(Hash::from_hex(&hash.to_lowercase()).ok()));
    state.ok_or("give the id of a transaction, a colon, and its hash in 64 hex digits")
}

impl ImmudbArgs {
    fn options(&self) -> Result<immudb::Options, CliError> {
        let Server { address, database, username, password_file, source_cacert, source_cert } =
            self.server.clone();
        let public_key = self.public_key.clone();
        let settings =
            Settings { address, database, username, password_file, source_cacert, source_cert, public_key };
        let (server, public_key) = settings.complete_from_environment()?;
        Ok(immudb::Options { server, public_key, state: self.state, from: self.from })
    }
}

/// Import every revision from an Amazon QLDB journal export, recomputing its hashes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
S3 access is configured as for the AWS CLI, such as with AWS_PROFILE, or with AWS_ACCESS_KEY_ID
and AWS_SECRET_ACCESS_KEY.")]
struct QldbArgs {
    /// Location of the export: a directory or s3://BUCKET/PREFIX
    #[arg(value_name = "EXPORT", value_parser = parse_location)]
    export: Location,

    /// Previously saved ledger digest that the export must match, prefixed with the sequenceNo of its tip
    #[arg(long, value_name = "BLOCK:BASE64", value_parser = parse_digest)]
    digest: Option<(u64, Hash)>,

    /// Store documents as Ion text (lossless) or as JSON
    #[arg(long, value_name = "FORMAT", default_value = "ion", value_parser = one_of(&[("ion", Values::Ion), ("json", Values::Json)]))]
    values: Values,

    /// Also import blocks that were exported as JSON, whose documents cannot be checked against QLDB's hashes
    #[arg(long)]
    allow_unverified: bool,

    /// Exit with code 0 although the export may be incomplete
    #[arg(long)]
    allow_partial: bool,
}

/// Unlike a backup, an export may be at the top of its bucket.
fn parse_location(text: &str) -> Result<Location, &'static str> {
    match text.trim_end_matches('/').strip_prefix("s3://") {
        Some(bucket) if !bucket.contains('/') => {
            Ok(Location::S3 { bucket: bucket.to_owned(), prefix: String::new() })
        }
        _ => text.parse().map_err(|_| "give a directory, or s3://BUCKET/PREFIX"),
    }
}

fn parse_digest(text: &str) -> Result<(u64, Hash), &'static str> {
    let digest =
        text.split_once(':').and_then(|(block, hash)| block.parse().ok().zip(Hash::from_base64(hash).ok()));
    digest.ok_or("give the sequenceNo of the digest's tip address, a colon, and the digest in base64")
}

impl QldbArgs {
    fn options(&self) -> qldb::Options {
        qldb::Options {
            export: self.export.clone(),
            digest: self.digest,
            values: self.values,
            allow_unverified: self.allow_unverified,
        }
    }
}

/// The result of `quorate import` as text.
fn table(ledger: &str, report: &Report) -> String {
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

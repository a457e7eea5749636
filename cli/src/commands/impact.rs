//! `quorate impact`: the artifacts and running Pods that an untrust or an advisory affects.

use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser;
use quorate_base::time::clock;
use quorate_client::files::write_atomically;
use quorate_mirror::{Cell, ImpactReport, NoVex, Snapshot, Subject};
use quorate_notary::ReleaseFilter;

use super::sql::csv_line;
use crate::args::{Global, OutputFormat};
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::output::impact::{coverage, release_table, require_complete, select_product, table, warn};
use crate::output::{Output, Table, text};
use crate::session::{Session, online};

mod follow;
mod pods;

/// List the artifacts that contain a package, or that an untrust or advisory affects
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Without a subject, lists what is affected by any untrust or advisory that is in force, or by a
document that cannot be read. A subject does not have to be untrusted: the column CAUSE shows whether
it is. A package URL without a version stands for all versions. A component counts at any depth.
STATUS is the verdict of `quorate authenticate` for the artifact. Each affected release is listed
with the first later one that is not affected.

The command searches every SBOM through a verified copy of the records of artifacts, so the result is
complete as of the checkpoint that it names. It also counts the artifacts that have no SBOM. It exits
with code 0 whether or not anything is affected, with code 4 for an unknown advisory, and with code 1
if a document that cannot be read may list a subject.

  quorate impact
  quorate impact 'pkg:maven/org.apache.logging.log4j/log4j-core@>=2.0,<2.15'
  quorate impact --name openssl
  quorate impact MAL-2026-1 -o csv > affected.csv
  quorate impact CVE-2021-44228 --product shop --vex shop.vex.json --vex-author 'Example Ltd'
  quorate impact --follow --webhook https://alerts.example/hook --webhook-secret-file secret
  quorate impact --admission https://admission.example:8443")]
pub(crate) struct Args {
    /// A package URL with a version or a range, a SHA-256 digest, or the ID of an advisory
    #[arg(value_name = "SUBJECT")]
    subjects: Vec<String>,

    /// Search for the packages of any ecosystem that have this name; may be repeated
    #[arg(long, value_name = "NAME[@VERSION]")]
    name: Vec<String>,

    /// List only the artifacts of this product or release
    #[arg(long, value_name = "PRODUCT[@VERSION]", conflicts_with_all = ["admission", "admission_cacert", "admission_token_file"])]
    product: Option<ReleaseFilter>,

    /// Also write an OpenVEX document about the advisories that cover these artifacts
    #[arg(long, value_name = "FILE")]
    vex: Option<PathBuf>,

    /// The author that the OpenVEX document names [default: the origin of the ledger]
    #[arg(long, value_name = "NAME", requires = "vex", value_parser = NonEmptyStringValueParser::new())]
    vex_author: Option<String>,

    #[command(flatten)]
    gateway: pods::Gateway,

    #[command(flatten)]
    following: follow::Args,

    #[command(flatten)]
    copy: LocalCopy,
}

const COLUMNS: [&str; 16] = [
    "artifact",
    "digest",
    "status",
    "component",
    "matched_as",
    "path",
    "incomparable",
    "document",
    "advisory",
    "withdrawn",
    "reason",
    "exempt_until",
    "pods",
    "ledger",
    "checkpoint_size",
    "component_status",
];

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let next = "write pkg:TYPE/NAME@VERSION, a range in quotes (docs/incidents.md), sha256:HEX or the ID of an advisory";
    let parse = |text: &String| Subject::parse(text).map_err(|error| CliError::usage(error, next));
    let named = args.name.iter().map(|name| parse_package(name));
    let subjects = args.subjects.iter().map(parse).chain(named).collect::<Result<Vec<_>, _>>()?;
    let gateway = args.gateway.client(global.timeout)?;
    let is_csv = global.output == OutputFormat::Csv;
    if args.following.follow && is_csv {
        return Err(CliError::usage(
            "events have no CSV form",
            "use -o json, which prints one line for each",
        ));
    }
    if args.following.follow {
        return online(global, async |session| {
            follow::run(session, &args.following, &args.copy, args.product.as_ref()).await
        });
    }
    online(global, async |session| {
        let mut snapshot = args.copy.artifacts(session).await?;
        let impact = snapshot.impact(&subjects).await?;
        let unmatched: Vec<_> = impact.unmatched.iter().map(|position| &subjects[*position]).collect();
        require_advisories(session, &mut snapshot, &unmatched).await?;
        let mut document = snapshot.report(&session.ledger_name, impact, &unmatched).await?;
        select_product(&mut document, args.product.as_ref())?;
        // The artifacts are worth printing even if the gateway is down.
        let mut result = Ok(Exit::Done);
        if let Some(gateway) = gateway {
            result = gateway.add_pods(&mut document, &subjects).await.map(|()| Exit::Done);
        }
        if is_csv {
            session.output.text(&csv(&document, snapshot.updated.checkpoint.checkpoint().size.get()))?;
        } else {
            session.output.result("impact", &document, |document| layout(document, session.output))?;
        }
        warn(&document, session.output);
        if is_csv {
            session.output.hint(&summary(&document, session.output));
        }
        if let Some(file) = &args.vex {
            write_vex(&document, file, args.vex_author.as_deref(), session.output)?;
        }
        // Without a subject, the unreadable documents are themselves part of the result.
        if result.is_ok() && !subjects.is_empty() {
            require_complete(&document)?;
        }
        result
    })
}

fn write_vex(
    report: &ImpactReport,
    file: &Path,
    author: Option<&str>,
    output: Output,
) -> Result<(), CliError> {
    let name = text::line(&file.display().to_string());
    let author = author.unwrap_or(&report.checkpoint.origin);
    let document = report.impact.to_openvex(author, clock::now().as_secs()).map_err(|error| {
        let message = format!("{name} was not written: {error}");
        match error {
            NoVex::Empty => {
                CliError::not_found(message, "an earlier file of that name is out of date; do not publish it")
            }
            NoVex::AwaitsAcceptance => {
                CliError::failed(message, "run `quorate backup reconcile` and `quorate backup accept`")
            }
        }
    })?;
    write_atomically(file, format!("{document:#}\n").as_bytes())?;
    output.hint(&format!("wrote {name}, which names every artifact above that an advisory covers"));
    Ok(())
}

pub(super) fn parse_package(text: &str) -> Result<Subject, CliError> {
    let subject = Subject::parse_package(text).map_err(|error| {
        CliError::usage(error, "correct the range and keep it in quotes; docs/incidents.md lists the forms")
    })?;
    subject.ok_or_else(|| {
        let next =
            "write pkg:TYPE/NAME@VERSION, a name, or hash: and 64 hex digits; a range needs a package URL";
        CliError::usage(format!("{text:?} does not name a package"), next)
    })
}

/// A mistyped id must not look like an advisory that affects nothing.
async fn require_advisories(
    session: &Session,
    snapshot: &mut Snapshot,
    subjects: &[&Subject],
) -> Result<(), CliError> {
    match snapshot.unknown_advisory(subjects).await? {
        None => Ok(()),
        Some(id) => Err(CliError::not_found(
            format!("the ledger {} has no advisory {id:?}", session.ledger_name),
            "`quorate advisory list` shows the IDs; name a package as pkg:TYPE/NAME, or search by its name with --name",
        )),
    }
}

fn layout(document: &ImpactReport, output: Output) -> String {
    let mut pods = Table::new(["NAMESPACE", "POD", "CONTAINER", "IMAGE"]);
    for it in document.pods.iter().flat_map(|pods| &pods.containers) {
        pods.row([&it.namespace, &it.pod, &it.container, &it.image]);
    }
    let tables =
        [table(&document.impact.artifacts), release_table(&document.impact.releases), pods.to_string()];
    let tables: Vec<_> = tables.into_iter().filter(|table| !table.is_empty()).collect();
    format!("{}{}\n", tables.join("\n"), summary(document, output))
}

fn summary(document: &ImpactReport, output: Output) -> String {
    let artifacts = &document.impact.artifacts;
    let stopped = text::thousands(artifacts.iter().filter(|artifact| artifact.stopped).count());
    let pods = document.pods.as_ref().map(|pods| {
        let time = pods.checked_at.as_deref().map_or_else(|| "never".to_owned(), text::line);
        format!("; {} (last complete check: {time})", text::count(pods.containers.len(), "running container"))
    });
    let affected = text::count(artifacts.len(), "artifact");
    format!(
        "{affected} affected, {stopped} stopped{}\n{}",
        pods.unwrap_or_default(),
        coverage(document, output)
    )
}

/// One row for each cause of each finding, and one for each document that could not be read.
fn csv(document: &ImpactReport, size: u64) -> String {
    let size = size.to_string();
    let line = |cells: &[&str]| {
        csv_line(&Vec::from_iter(
            cells.iter().map(|it| if it.is_empty() { Cell::Null } else { Cell::Text((*it).to_owned()) }),
        ))
    };
    let row = |cells: [&str; 13], component_status: &str| {
        line(&[&cells[..], &[&document.ledger, &size, component_status]].concat())
    };
    let mut lines = line(&COLUMNS);
    for artifact in &document.impact.artifacts {
        let running = document
            .pods
            .iter()
            .flat_map(|pods| &pods.containers)
            .filter(|it| it.artifacts.contains(&artifact.digest));
        let pods = running.map(|it| format!("{}/{}", it.namespace, it.pod)).collect::<Vec<_>>().join(" ");
        for finding in &artifact.findings {
            for cause in finding.causes.iter().map(Some).chain(finding.causes.is_empty().then_some(None)) {
                let cells = [
                    artifact.name.as_deref().unwrap_or_default(),
                    &artifact.digest,
                    artifact.status,
                    finding.component.as_deref().unwrap_or_default(),
                    finding.matched_as.as_deref().unwrap_or_default(),
                    &finding.path.join(" > "),
                    if finding.incomparable { "true" } else { "false" },
                    finding.listed_in.as_ref().map_or("", |it| &it.document),
                    cause.and_then(|it| it.advisory.as_deref()).unwrap_or_default(),
                    cause.map_or("", |it| &it.withdrawn),
                    cause.and_then(|it| it.reason.as_deref()).unwrap_or_default(),
                    cause.and_then(|it| it.exception.as_ref()).map_or("", |it| &it.expires),
                    &pods,
                ];
                lines.push_str(&row(cells, finding.status));
            }
        }
    }
    for it in &document.impact.unreadable {
        let (name, stored) =
            (it.name.as_deref().unwrap_or_default(), it.document.as_deref().unwrap_or_default());
        let cells = [name, &it.digest, "unreadable", "", "", "", "", stored, "", "", &it.problem, "", ""];
        lines.push_str(&row(cells, ""));
    }
    lines
}

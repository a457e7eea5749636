//! `quorate doctor`: what is wrong with a node or a cluster, and what to do about it.
//!
//! With a configuration it examines the machine of that node first, and then the cluster.

use std::fs;
use std::path::PathBuf;

use quorate_admin::access::ClientKey;
use quorate_cluster::diagnosis::{self, Diagnosis};
use quorate_cluster::expiry;
use quorate_config::check::{Finding, Verdict, operator_certificate};
use quorate_runtime::clock::Clock;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::Table;
use crate::process::block_on;
use crate::session::Session;

#[cfg(feature = "server")]
mod node;
mod restore;
mod sigstore;
mod untrusts;

/// Diagnose problems with a node or a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
With --config, checks the node's configuration, keys, data directory, disk (file system, free space,
sync latency), kernel, certificates and ports, and then the cluster. Run it on the node's machine as
the node's user. The node may be running or stopped, and nothing is modified.

Without --config, checks the cluster as a client sees it, and whether any ledger that you can read
needs `quorate notary migrate`. Reports the keys and certificates that expire soon; an administrator
sees those of every principal.

Each check is reported as ok, warn or fail, and suggested fixes follow the list. Exits with code 0
if no check failed, 1 if a check failed, or 10 if the replicas' histories differ.

  quorate doctor --config node-1/quorate.toml
  quorate doctor -o json")]
pub(crate) struct Args {
    /// Configuration file of the node on this machine
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// The document `doctor`.
#[derive(Debug, Serialize)]
struct Document {
    /// `ok`, `warn` or `fail`: the worst of all.
    verdict: &'static str,
    findings: Vec<Line>,
}

/// A finding.
#[derive(Debug, Serialize)]
struct Line {
    check: &'static str,
    subject: String,
    verdict: &'static str,
    found: String,
    /// What to do; `null` if all is well.
    next: Option<String>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let Diagnosis { findings, roots_differ } = block_on(examine(global, args))?;
    let worst = findings.iter().map(|finding| finding.verdict).max().unwrap_or(Verdict::Ok);
    global.output().result("doctor", &document(findings, worst), table)?;
    Ok(match worst {
        _ if roots_differ => Exit::Unverified,
        Verdict::Fail => Exit::Error,
        Verdict::Ok | Verdict::Warn => Exit::Done,
    })
}

async fn examine(global: &Global, args: &Args) -> Result<Diagnosis, CliError> {
    let clock = Clock::system();
    let mut diagnosis = match &args.config {
        #[cfg(feature = "server")]
        Some(path) => node::examine(global, path, &clock).await,
        #[cfg(not(feature = "server"))]
        Some(_) => return Err(crate::client_only::unavailable("doctor --config")),
        None => {
            let session = Session::open(global).await?;
            let mut diagnosis = diagnosis::examine(&session.client, session.ledger_name.as_str(), None).await;
            // Reads from a failing cluster would only delay the report.
            if diagnosis.findings.iter().all(|finding| finding.verdict != Verdict::Fail) {
                diagnosis.findings.extend(restore::examine(&session.client).await);
                diagnosis.findings.extend(expiry::examine(&session.client).await);
                diagnosis.findings.extend(sigstore::examine(&session.client).await);
                diagnosis.findings.extend(untrusts::examine(&session).await);
            }
            diagnosis
        }
    };
    diagnosis.findings.extend(operator(global, &clock));
    Ok(diagnosis)
}

/// Checks the operator certificate, if one is given or in the context.
///
/// Other client certificates need not come from the cluster's CA. Only the nodes know whether they accept one, and they report its
/// expiry.
pub(super) fn operator(global: &Global, clock: &Clock) -> Option<Finding> {
    let settings = global.settings().ok()?;
    let (certificate, key, authority) = (settings.cert?, settings.cert_key?, settings.cacert?);
    let is_ordinary =
        fs::read(&certificate).is_ok_and(|pem| ClientKey::from_pem(&pem).is_ok_and(|key| !key.is_operator()));
    (!is_ordinary).then(|| operator_certificate(&certificate, &key, &authority, clock.now()))
}

fn document(findings: Vec<Finding>, worst: Verdict) -> Document {
    let line = |finding: Finding| Line {
        check: finding.check,
        subject: finding.subject,
        verdict: finding.verdict.name(),
        found: finding.found,
        next: Some(finding.next).filter(|next| !next.is_empty()),
    };
    Document { verdict: worst.name(), findings: findings.into_iter().map(line).collect() }
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["", "CHECK", "OF", "FOUND"]);
    let mut next = String::new();
    for line in &document.findings {
        table.row([line.verdict, line.check, &line.subject, &line.found]);
        if let Some(advice) = &line.next {
            next.push_str(&format!("{} {}: {advice}\n", line.verdict, line.check));
        }
    }
    if next.is_empty() { table.to_string() } else { format!("{table}\nnext:\n{next}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings() -> Vec<Finding> {
        vec![
            Finding::ok("disk space", "/data", "900 of 1000 MiB are free"),
            Finding::warn("swap", "this machine", "on, 1 areas", "swapoff -a"),
        ]
    }

    #[test]
    fn the_document_keeps_its_form() {
        let shown = serde_json::to_string(&document(findings(), Verdict::Warn)).unwrap();
        let expected = concat!(
            r#"{"verdict":"warn","findings":[{"check":"disk space","subject":"/data","verdict":"ok","#,
            r#""found":"900 of 1000 MiB are free","next":null},{"check":"swap","subject":"this machine","#,
            r#""verdict":"warn","found":"on, 1 areas","next":"swapoff -a"}]}"#
        );
        assert_eq!(shown, expected);
    }

    #[test]
    fn what_is_not_well_has_the_next_thing_to_do_under_the_table() {
        let text = table(&document(findings(), Verdict::Warn));
        assert!(text.contains("warn  swap") && text.ends_with("\nnext:\nwarn swap: swapoff -a\n"), "{text}");
        assert!(!table(&document(vec![findings().remove(0)], Verdict::Ok)).contains("next:"));
    }
}

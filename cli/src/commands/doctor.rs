//! `quorate doctor`: what is wrong with a node or a cluster, and what to do about it.
//!
//! With a configuration it examines the machine of that node first, and then the cluster.

use std::path::PathBuf;

use quorate_admin::access::ClientKey;
use quorate_base::time::clock;
use quorate_cluster::diagnosis::Diagnosis;
use quorate_config::check::{Finding, Verdict, operator_certificate};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::Table;
use crate::process::block_on;
use crate::session::Session;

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

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let diagnosis = block_on(examine(global, args))?;
    global.output().result("doctor", &diagnosis, table)?;
    Ok(match diagnosis.verdict {
        _ if diagnosis.roots_differ => Exit::Unverified,
        Verdict::Fail => Exit::Error,
        Verdict::Ok | Verdict::Warn => Exit::Done,
    })
}

async fn examine(global: &Global, args: &Args) -> Result<Diagnosis, CliError> {
    let mut diagnosis = Diagnosis::default();
    match &args.config {
        #[cfg(feature = "server")]
        Some(path) => {
            let clock = quorate_runtime::clock::Clock::system();
            let (findings, loaded) = quorate_node::doctor::examine(path, &clock).await;
            diagnosis.add(findings);
            if let Some((config, cluster)) = loaded {
                diagnosis.examine_from_node(&config, &cluster, global.timeout).await;
            }
        }
        #[cfg(not(feature = "server"))]
        Some(_) => return Err(crate::client_only::unavailable("doctor --config")),
        None => {
            let session = Session::open(global).await?;
            diagnosis.examine(&session.client, &session.ledger_name).await;
        }
    }
    diagnosis.add(operator(global));
    Ok(diagnosis)
}

/// Checks the operator certificate, if one is given or in the context.
///
/// Other client certificates need not come from the cluster's CA. Only the nodes know whether they accept one, and they report its
/// expiry.
pub(super) fn operator(global: &Global) -> Option<Finding> {
    let settings = global.settings().ok()?;
    let (certificate, key, authority) = (settings.cert?, settings.cert_key?, settings.cacert?);
    let is_ordinary = ClientKey::read(&certificate).is_ok_and(|key| !key.is_operator());
    (!is_ordinary).then(|| operator_certificate(&certificate, &key, &authority, clock::now()))
}

fn table(diagnosis: &Diagnosis) -> String {
    let mut table = Table::new(["", "CHECK", "OF", "FOUND"]);
    let mut steps = String::new();
    for Finding { check, subject, verdict, found, next } in &diagnosis.findings {
        table.row([verdict.name(), check, subject, found]);
        if !next.is_empty() {
            steps.push_str(&format!("{} {check}: {next}\n", verdict.name()));
        }
    }
    if steps.is_empty() { table.to_string() } else { format!("{table}\nnext:\n{steps}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(findings: Vec<Finding>) -> Diagnosis {
        let mut diagnosis = Diagnosis::default();
        diagnosis.add(findings);
        diagnosis
    }

    fn findings() -> Vec<Finding> {
        vec![
            Finding::ok("disk space", "/data", "900 of 1000 MiB are free"),
            Finding::warn("swap", "this machine", "on, 1 areas", "swapoff -a"),
        ]
    }

    #[test]
    fn the_document_keeps_its_form() {
        let shown = serde_json::to_string(&document(findings())).unwrap();
        let expected = concat!(
            r#"{"verdict":"warn","findings":[{"check":"disk space","subject":"/data","verdict":"ok","#,
            r#""found":"900 of 1000 MiB are free","next":null},{"check":"swap","subject":"this machine","#,
            r#""verdict":"warn","found":"on, 1 areas","next":"swapoff -a"}]}"#
        );
        assert_eq!(shown, expected);
    }

    #[test]
    fn what_is_not_well_has_the_next_thing_to_do_under_the_table() {
        let text = table(&document(findings()));
        assert!(text.contains("warn  swap") && text.ends_with("\nnext:\nwarn swap: swapoff -a\n"), "{text}");
        assert!(!table(&document(vec![findings().remove(0)])).contains("next:"));
    }
}

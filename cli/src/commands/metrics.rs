//! `quorate metrics`: what nodes and auditors measure. Dashboards and alert rules are generated from it (deploy/monitoring).

use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::{Table, json};

/// List the metrics that nodes, auditors, gateways, backups and captures export
#[derive(Debug, clap::Args)]
#[command(after_help = "\
This command does not contact a cluster. Each node serves the metric values in Prometheus format at
/metrics on its HTTP port. To watch a running cluster, use `quorate top`.

  quorate metrics
  quorate metrics -o json")]
pub(crate) struct Args {}

#[derive(Debug, Serialize)]
struct Metric {
    name: &'static str,
    r#type: &'static str,
    help: &'static str,
}

pub(crate) fn run(global: &Global, _: &Args) -> Result<Exit, CliError> {
    let all = quorate_runtime::metric_table::metric_list()
        .chain(quorate_audit::http::metric_list())
        .chain(quorate_admin::backup::METRICS)
        .chain(quorate_tables::METRICS)
        .chain(quorate_gateway::METRICS);
    let mut metrics: Vec<Metric> = all.map(|[name, r#type, help]| Metric { name, r#type, help }).collect();
    metrics.sort_by_key(|metric| metric.name);
    global.output().result("metrics", &json::field("metrics", &metrics), |_| {
        let mut table = Table::new(["NAME", "TYPE", "MEANING"]);
        for metric in &metrics {
            table.row([metric.name, metric.r#type, metric.help]);
        }
        table.to_string()
    })
}

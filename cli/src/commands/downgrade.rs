//! `quorate downgrade`: a stopped node's log in the format that release 0.1.0 reads.

use std::path::PathBuf;

use quorate_config::{NodeConfig, cluster::Cluster};
use quorate_node::setup::{DowngradeError, downgrade};
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};

/// Prepare a stopped node for a downgrade to release 0.1.0
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Rewrites the node's Raft log in the format of release 0.1.0, which temporarily needs free space
equal to the size of the log. Run it as the node's user before you install the old binary. Starting
the current release again reverses the conversion. A downgrade is not possible once the cluster has
used a feature that 0.1.0 does not support (see docs/operations/upgrade.md).

  sudo -u quorate quorate downgrade --config /etc/quorate/quorate.toml")]
pub(crate) struct Args {
    /// Configuration file of the node
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
}

/// The document `downgraded`.
#[derive(Debug, Serialize)]
struct Document {
    node: String,
    /// False if the log was in that format already.
    changed: bool,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let next = "--config names the quorate.toml that the node is started with";
    let config = NodeConfig::load(&args.config).map_err(|error| CliError::usage(error, next))?;
    let cluster = Cluster::load(&config.node.cluster_file).map_err(|error| CliError::usage(error, next))?;
    let changed = downgrade(&config, &cluster).map_err(|error| match &error {
        DowngradeError::OtherUser { owner, .. } => {
            CliError::usage(&error, format!("run this as that user: sudo -u '#{owner}' quorate downgrade …"))
        }
        DowngradeError::Log(_) => CliError::other(error),
    })?;
    let document = Document { node: config.node.id.to_string(), changed };
    global.output().result("downgraded", &document, |Document { node, changed }| {
        let is = if *changed { "is now" } else { "was already" };
        format!("the log of node {node} {is} in the format of release 0.1.0: install that release, and start the node\n")
    })
}

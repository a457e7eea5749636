//! `quorate certificates`: new certificates for nodes and operators, before the old ones expire.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use quorate_config::renew::{Renewal, Renewed, issue_operator};
use quorate_net::tls::Authority;
use serde::Serialize;

use crate::args::Global;
use crate::clock;
use crate::error::{CliError, Exit};
use crate::output::{Table, time};

/// Renew the certificates of nodes and operators
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Renew certificates that expire soon
    #[command(after_help = "\
Renews the certificates that a node shows to clients and to other nodes, and those of operators. Names
stay; keys are new, and valid for 825 days. Certificates that expire later are kept. A running node
uses the new ones within half a minute, without a restart, and at once after SIGHUP. The authority's
key must not be on any node: run this where the key is, and copy each node's tls/ to its machine. If
one folder cannot be used, the others are renewed all the same.

  quorate certificates renew --authority cluster/authority cluster/node-1 cluster/node-2 cluster/operator
  quorate certificates renew --authority cluster/authority --within 800 cluster/node-1
  quorate certificates renew --authority cluster/authority --host ledger-9.example cluster/node-1")]
    Renew {
        /// Folder with authority.crt and authority.key
        #[arg(long, value_name = "DIR")]
        authority: PathBuf,

        /// Renew certificates that expire within this many days, and those that cannot be used
        #[arg(long, value_name = "DAYS", default_value_t = 90)]
        within: u64,

        /// Host name or address by which clients reach the node, if it is to change; may be repeated. Only for one node
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,

        /// Folders of nodes (or their configuration files) and of operators
        #[arg(value_name = "FOLDER", required = true)]
        folders: Vec<PathBuf>,
    },
    /// Make a certificate for another operator, or in place of a lost one
    #[command(after_help = "\
Whoever has it may change the members of the cluster and freeze ledgers. It is valid for 825 days.

  quorate certificates operator --authority cluster/authority --cluster-file node-1/cluster.toml --out operator-2")]
    Operator {
        /// Folder with authority.crt and authority.key
        #[arg(long, value_name = "DIR")]
        authority: PathBuf,

        /// The cluster.toml of any node
        #[arg(long, value_name = "FILE")]
        cluster_file: PathBuf,

        /// Folder to write operator.crt and operator.key to
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
    },
}

/// The document `certificates`.
#[derive(Debug, Serialize)]
struct Document {
    certificates: Vec<Certificate>,
}

#[derive(Debug, Serialize)]
struct Certificate {
    /// `null` for an operator's.
    node: Option<String>,
    /// `server`, `peer` or `operator`.
    certificate: &'static str,
    file: String,
    renewed: bool,
    ends: Option<String>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    match &args.command {
        Command::Renew { authority, within, hosts, folders } => {
            if !hosts.is_empty() && folders.len() > 1 {
                return Err(wrong("--host is for one node, and several folders were given"));
            }
            let authority = Authority::load(authority).map_err(wrong)?;
            let within = Duration::from_secs(within.saturating_mul(24 * 60 * 60));
            renew(global, &Renewal { authority: &authority, within, hosts, now: clock::now() }, folders)
        }
        Command::Operator { authority, cluster_file, out } => {
            let authority = Authority::load(authority).map_err(wrong)?;
            let made = issue_operator(&authority, cluster_file, out, clock::now()).map_err(wrong)?;
            global.output().result("certificates", &Document { certificates: vec![certificate(made)] }, table)
        }
    }
}

fn wrong(error: impl ToString) -> CliError {
    CliError::usage(error, "`quorate certificates --help` shows examples")
}

/// Renews what can be renewed, and then reports what cannot.
fn renew(global: &Global, renewal: &Renewal<'_>, folders: &[PathBuf]) -> Result<Exit, CliError> {
    let (mut certificates, mut failed) = (Vec::new(), Vec::new());
    for folder in folders {
        match renewal.directory(folder) {
            Ok(renewed) => certificates.extend(renewed.into_iter().map(certificate)),
            Err(error) => failed.push(format!("{}: {error}", folder.display())),
        }
    }
    let of_nodes = certificates.iter().any(|certificate| certificate.renewed && certificate.node.is_some());
    if !certificates.is_empty() {
        global.output().result("certificates", &Document { certificates }, table)?;
    }
    if of_nodes {
        global.output().hint("copy each node's tls/ to its machine; the node uses it within half a minute");
    }
    if failed.is_empty() { Ok(Exit::Done) } else { Err(wrong(failed.join("; "))) }
}

fn certificate(renewed: Renewed) -> Certificate {
    Certificate {
        node: renewed.node.map(|node| node.to_string()),
        certificate: renewed.certificate,
        file: renewed.file.display().to_string(),
        renewed: renewed.renewed,
        ends: renewed.ends.map(|ends| time::rfc3339_secs(ends.as_secs())),
    }
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["NODE", "CERTIFICATE", "ENDS", "", "FILE"]);
    for one in &document.certificates {
        let renewed = if one.renewed { "new" } else { "kept" };
        let node = one.node.as_deref().unwrap_or("-");
        table.row([node, one.certificate, one.ends.as_deref().unwrap_or("-"), renewed, &one.file]);
    }
    table.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_document_keeps_its_form() {
        let renewed = Renewed {
            node: Some(quorate_core::position::NodeId::new(2)),
            certificate: "peer",
            file: "node-2/tls/peer.crt".into(),
            renewed: true,
            ends: Some(quorate_core::position::Micros::new(1_790_000_000_000_000)),
        };
        let document = serde_json::to_string(&Document { certificates: vec![certificate(renewed)] }).unwrap();
        let expected = concat!(
            r#"{"certificates":[{"node":"2","certificate":"peer","file":"node-2/tls/peer.crt","#,
            r#""renewed":true,"ends":"2026-09-21T14:13:20Z"}]}"#
        );
        assert_eq!(document, expected);
    }
}
